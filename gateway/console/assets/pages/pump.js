// The sinks: how far each is, and what it has refused.

import { html, useState } from '../third_party/htm-preact.js';
import { Alarms } from '../alarms.js';
import { change, path, read } from '../api.js';
import { bytes, clip, command, count, keyText, millis, moment, short, valueText } from '../format.js';
import { here, link, useLoad } from '../hooks.js';
import { Command, Confirm, Empty, Failure, Heading, Same, State, Table, tell, useAction } from '../parts.js';
import { Plot, useHistory } from '../plot.js';

const LETTERS = 25;
// Listing letters is work for the sink, so it is done seldom.
const LETTERS_POLL = 10_000;

function Letters({ sink, after = '', onChange }) {
  const { data, error, reload } = useLoad(after, () => read(path`sinks/${sink.name}/letters?limit=${LETTERS}&after=${after}`), LETTERS_POLL);
  const [dropping, setDropping] = useState();
  const replaying = useAction();
  async function settle(letter, method, verb, done) {
    await change(method, path`sinks/${sink.name}/letters/${letter.id}` + verb);
    tell(`Dead letter ${letter.id} was ${done}.`);
    const row = document.activeElement.closest('tr');
    (row?.nextElementSibling ?? row?.previousElementSibling)?.focus();
    reload();
    onChange();
  }
  const letters = data?.letters ?? [];
  return html`
    <div class="row">
      <h2 class="grow">Dead letters of ${sink.name}</h2>
      ${after && html`<a class="button" href=${here({ after: '' })}>First page</a>`}
      ${letters.length > 0 && letters.length < sink.dead_letters + sink.parked && html`
        <a class="button" data-key="n" href=${here({ sink: sink.name, after: letters.at(-1).id })}>Next page</a>`}
    </div>
    <${Failure} error=${replaying.error ?? error} />
    ${letters.length > 0 && html`<${Table} label="Dead letters" rows=${letters} id=${(l) => l.id} columns=${[
      ['ID', (l) => html`<code>${l.id}</code><small>${moment(l.at)}</small>`],
      ['Entry', (l) => html`<code>${l.space}/${clip(keyText(l.key))}</code><small>${l.op}</small>`, 'cut'],
      ['Reason and value', (l) => html`${clip(l.reason, 500)}<small><code>${valueText(l.value)}</code></small>`, 'prose'],
      ['Actions', (l) => (l.parked ? html`<${State} is="parked" />` : html`
        <button data-key="r" onClick=${() => replaying.run(() => settle(l, 'POST', '/replay', 'replayed'))}>Replay</button>
        <button data-key="d" onClick=${() => setDropping(l)}>Drop…</button>`), 'actions'],
    ]} />`}
    ${dropping && html`
      <${Confirm} verb="Drop the dead letter" name=${dropping.id} action=${() => settle(dropping, 'DELETE', '', 'dropped')} onClose=${() => setDropping()}>
        ${sink.name} will never receive this change. The changes queued behind it will proceed.
      <//>`}`;
}

const loadOf = (t) => (t.loaded ? (t.on_miss ? 'on a miss' : t.new_rows_only ? 'new rows only' : 'loaded') : `${count(t.rows)} of about ${count(t.estimate)} rows`);

function Readers({ readers }) {
  return html`
    <h2>Readers</h2>
    <${Table} label="Readers" rows=${readers} id=${(r) => r.name} columns=${[
      ['Reader', (r) => html`<b>${r.name}</b><small>${r.kind}${r.host && ` on ${r.host}`}</small>`],
      ['State', (r) => html`<span title=${r.trouble ?? r.lookup_trouble}><${State} is=${r.state} /></span>`],
      ['Spaces', (r) => (r.tables ?? []).map((t) => html`<small>${t.space}: ${loadOf(t)}, ${t.owner === 'shared' ? 'shared with SQL' : `owned by the ${t.owner}`}</small>`), 'prose'],
      ['Lag', (r) => millis(r.lag_ms), 'number'],
      ['Log kept', (r) => bytes(r.retained_bytes), 'number'],
      ['Dead letters', (r) => count(r.dead_letters), 'number'],
    ]} />`;
}

const lagOf = (seconds) => (seconds === undefined ? 'unknown' : millis(Math.ceil(seconds * 1000)));

function Sites({ site }) {
  const own = { name: site.name, role: site.sealed ? 'sealed' : 'primary', lag: site.stored_lag_seconds, of: 'stored', problem: site.sealed };
  const standbys = (site.standbys ?? []).map((s) => ({ ...s, role: 'standby', lag: s.applied_lag_seconds, of: 'applied' }));
  return html`
    <h2>Sites, in generation ${site.generation}</h2>
    <${Table} label="Sites" rows=${[own, ...standbys]} id=${(s) => s.name} columns=${[
      ['Site', (s) => html`<b>${s.name}</b>`],
      ['Role', (s) => s.role],
      ['Lag', (s) => html`${lagOf(s.lag)}<small>${s.of}</small>`, 'number'],
      ['Problem', (s) => s.problem ?? '', 'prose'],
    ]} />`;
}

export function Pump({ view, query, who, theme, reload }) {
  const points = useHistory();
  const [resyncing, setResyncing] = useState();
  const [error, setError] = useState();
  async function order(sink, verb, done) {
    setError();
    tell(`Waiting for ${sink.name}…`);
    await change('POST', path`sinks/${sink.name}/${verb}`);
    tell(`${sink.name} ${done}.`);
    reload();
  }
  const button = (sink, text, done) => html`<button onClick=${() => order(sink, text.toLowerCase(), done).catch(setError)}>${text}</button>`;
  const refusing = view.sinks.filter((s) => s.dead_letters > 0);
  const chosen = refusing.find((s) => s.name === query.sink) ?? refusing[0];
  return html`
    <${Heading} title="Pump">Every change is delivered to the sinks in order and takes effect once.<//>
    <${Alarms} view=${view} alarms=${view.alarms.filter((a) => /^(sink|reader|site) /.test(a.where))} />
    <${Failure} error=${error} />
    ${view.sinks.length > 0 && html`<${Table} label="Sinks" rows=${view.sinks} id=${(s) => s.name} columns=${[
      ['Sink', (s) => (s.dead_letters ? html`<a href=${link('pump', { sink: s.name })}>${s.name}</a>` : html`<b>${s.name}</b>`)],
      ['State', (s) => html`<span title=${s.trouble}><${State} is=${s.state} /></span>`],
      ['Kind', (s) => `${s.kind}, ${s.required ? 'required' : 'optional'}${s.host ? `, hosted by ${s.host}` : ''}`, 'dim roomy'],
      ['Backlog', (s) => count(s.backlog_changes), 'number'],
      ['Lag', (s) => millis(s.lag_ms), 'number'],
      ['Rate', (s) => `${short(Math.round(s.rate))}/s`, 'number'],
      ['Dead letters', (s) => count(s.dead_letters), 'number'],
      ['Actions', (s) => html`
        ${s.kind !== 'store' && who.closed && html`<button onClick=${() => setResyncing(s)}>Resync…</button>`}
        ${s.kind !== 'store' && (s.paused ? button(s, 'Resume', 'has resumed') : button(s, 'Pause', 'is paused'))}
        ${button(s, 'Flush', 'is up to date')}`, 'actions'],
    ]} />`}
    ${chosen && html`<${Letters} key=${chosen.name} sink=${chosen} after=${query.after} onChange=${reload} />`}
    ${view.site && html`<${Sites} site=${view.site} />`}
    ${view.readers && html`<${Readers} readers=${view.readers} />`}
    ${view.sinks.length > 0 && html`
      <h2>All sinks, in the last hour</h2>
      <div class="plots">
        <${Plot} title="Backlog" series=${{ backlog: 'changes' }} format=${short} hue="hue0" ...${{ points, theme }} />
        <${Plot} title="Lag" series=${{ lag_ms: 'of the oldest change' }} format=${millis} hue="hue2" ...${{ points, theme }} />
      </div>`}
    ${view.sinks.every((s) => s.kind === 'store') && html`
      <${Empty} title="No database sink yet">
        <p>Put the connection string in the members' environment, then run:</p>
        <${Command} line=${command(view, "sink add shop --kind postgres --config 'dsn: env:SHOP_DSN'")} />
      <//>`}
    ${resyncing && html`
      <${Confirm} verb="Resync the sink" name=${resyncing.name} action=${() => order(resyncing, 'resync', 'is being rebuilt')} onClose=${() => setResyncing()}>
        The sink's contents will be replaced with the grid's entries, and its dead letters will be discarded.
        ${resyncing.host && 'A broker keeps its messages, and gets a reset followed by the entries.'}
      <//>`}
    <${Same} view=${view} args="pump status" route="GET /v1/overview" />`;
}
