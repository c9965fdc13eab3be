// A processing unit: its functions, queues and schedules, its instances, and why their number has changed.

import { html } from '../third_party/htm-preact.js';
import { Alarms } from '../alarms.js';
import { path, read } from '../api.js';
import { count, millis, moment, short, some, word } from '../format.js';
import { POLL, link, useLoad } from '../hooks.js';
import { Empty, Failure, Heading, Same, State, Table, Tabs } from '../parts.js';
import { Plot } from '../plot.js';
import { Handlers } from './call.js';
import { Queues, Schedules } from './jobs.js';
import { Rooms } from './rooms.js';

const WINDOW = 15 * 60_000;

const PLOTS = [
  { title: 'Load', series: { concurrency: 'calls in flight', jobs: 'jobs' }, format: short, hue: 'hue0' },
  { title: 'Instances', series: { instances: 'running', need: 'needed' }, format: short, hue: 'hue1' },
  { title: 'Completed', series: { completed: 'calls per second' }, format: short, hue: 'hue2' },
];

/** An entry that the unit's provisioner has written, or undefined if it has none. */
const stored = (kind, unit) => read(path`spaces/spacegrid.units/entries/${`${kind}/${unit}`}`).catch((problem) => {
  if (problem.status !== 404) throw problem;
});

/** Adds the present load to the points. They begin with the provisioner's history, if there is one. */
async function follow(unit, at, had) {
  const before = had?.points ?? await stored('history', unit) ?? [];
  const load = await read(path`units/${unit}/load`);
  const point = { ...load, at: Math.max(at, (before.at(-1)?.at ?? 0) + 1), concurrency: load.running + load.waiting + load.rejected * load.duration };
  // Of the points that are too old the last one stays, since a steady load adds none.
  const first = Math.max(before.findLastIndex((p) => p.at < at - WINDOW), 0);
  return { load, points: [...before.slice(first), { ...point, list: undefined, functions: undefined }].map((p) => ({ ...p, at: Math.max(p.at, at - WINDOW) })) };
}

function summary(load, status, provisioner) {
  const versions = [...new Set(load?.list.map((i) => i.version).filter(Boolean))];
  return [
    versions.length && `version ${versions.join(' and ')}`,
    load && `${some(load.instances, 'instance')} running`,
    load?.reason && `${count(load.need)} needed (${load.reason})`,
    status && `provisioner ${provisioner} on ${status.host}, version ${status.version}`,
  ].filter(Boolean).join(' · ');
}

const KINDS = { handler: 'method', claim: 'jobs', every: 'schedule' };

const perSecond = (rate) => short(Math.round(rate * 100) / 100);

const functionName = (f) => html`<b>${f.name}</b> <span class="dim">${KINDS[f.kind] ?? f.kind}</span>`;

const Functions = ({ functions }) => functions?.length > 0 && html`
  <h2>Functions</h2>
  <${Table} label="Functions" rows=${functions} id=${(f) => [f.kind, f.name].join()} columns=${[
    ['Function', functionName],
    ['Runs/s', (f) => perSecond(f.rate), 'number'],
    ['Errors/s', (f) => perSecond(f.error_rate), 'number'],
    ['Mean time', (f) => millis(f.mean_ms), 'number'],
    ['p99 time', (f) => millis(f.p99_ms), 'number'],
    ['Runs', (f) => count(f.runs), 'number dim'],
    ['Refused', (f) => count(f.refused), 'number dim'],
    ['Errors', (f) => count(f.errors), 'number dim'],
    ['Sagas undone', (f) => count(f.undone), 'number dim'],
    ['Last error', ({ last_error: e }) => e && html`${e.error}<small>${moment(e.at)}, on ${e.instance}${e.request ? `, request ${e.request}` : ''}</small>`, 'prose'],
  ]} />`;

function Costs({ functions = [] }) {
  const rows = functions.filter((f) => f.per_call);
  return rows.length > 0 && html`
    <h2>Cost per call</h2>
    <${Table} label="Cost per call" rows=${rows} id=${(f) => [f.kind, f.name].join()} columns=${[
      ['Function', functionName],
      ['Time', (f) => millis(f.per_call.time_ms), 'number'],
      ['Entries read', (f) => f.per_call.reads.toFixed(1), 'number'],
      ['Entries written', (f) => f.per_call.writes.toFixed(1), 'number'],
      ['Partitions searched', (f) => f.per_call.partitions.toFixed(1), 'number'],
      ['Conflicts', (f) => f.per_call.conflicts.toFixed(3), 'number'],
      ['Calls', (f) => count(f.cost.calls), 'number dim'],
    ]} />`;
}

function Unit({ view, name, theme, query, reload }) {
  const { provisioner } = view.units?.find((u) => u.name === name) ?? {};
  // Points are on the member's clock, as those of the history are.
  const skew = new Date(view.at) - Date.now();
  const { data: { load, points = [] } = {}, error } = useLoad(name, (had) => follow(name, Date.now() + skew, had), POLL);
  const { data: status } = useLoad(name, () => stored('status', name), POLL);
  const { update, decisions = [] } = status ?? {};
  // Without an instance, it is unknown which queues are the unit's.
  const queues = (view.queues ?? []).filter((q) => !load?.list.length || q.name === query.queue || load.list.some((i) => i.job_spaces?.includes(q.name)));
  const schedules = (view.schedules ?? []).filter((s) => s.unit === name);
  const places = [`unit ${name}`, ...queues.map((q) => `queue ${q.name}`), ...schedules.map((s) => `schedule ${name}/${s.name}`)];
  return html`
    <${Heading} title=${name}>${summary(load, status, provisioner)}<//>
    <${Failure} error=${error} />
    <${Alarms} view=${view} alarms=${view.alarms.filter((a) => places.includes(a.where))} />
    ${update && html`<p class="notice plain">Update from ${update.from} to ${update.to ?? 'a new version'}, ${update.state}: ${update.detail}.</p>`}
    ${load?.method_advice && html`<p class="notice plain">Methods: ${load.method_advice}.</p>`}
    <${Rooms} unit=${name} />
    <${Queues} queues=${queues} query=${query} onChange=${reload} />
    <h2 class="unseen">Charts</h2>
    <div class="plots">${PLOTS.map((plot) => html`<${Plot} ...${plot} points=${points} theme=${theme} />`)}</div>
    <${Functions} functions=${load?.functions} />
    <${Costs} functions=${load?.functions} />
    <${Handlers} view=${view} unit=${name} called=${query.call} />
    <${Schedules} schedules=${schedules} onChange=${reload} />
    ${decisions.length > 0 && html`
      <h2>Decisions</h2>
      <${Table} label="Decisions" rows=${decisions.toReversed().slice(0, 20)} id=${(d) => [d.at, d.members].join()} columns=${[
        ['Time', (d) => moment(d.at), 'dim'],
        ['Change', (d) => html`<b>${d.from} → ${d.to}</b> ${d.members ? 'members' : 'instances'}`],
        ['Reason', (d) => d.reason],
        ['Detail', (d) => d.detail, 'prose dim'],
      ]} />`}
    ${load?.list?.length > 0 && html`
      <h2>Instances</h2>
      <${Table} label="Instances" rows=${load.list} id=${(i) => i.name} columns=${[
        ['Instance', (i) => html`<b>${i.name}</b>`],
        ['Role', (i) => (i.worker ? `worker of ${i.member}` : 'member'), 'dim'],
        ['State', (i) => html`<${State} is=${i.state} /> ${i.why}`],
        ['Version', (i) => [i.version, i.revision].filter(Boolean).join(' · ') || '–', 'dim'],
        ['Running', (i) => `${short(i.running && Math.round(i.running * 100) / 100)} of ${count(i.runs)}`, 'number'],
        ['Streams', (i) => count(i.streams), 'number'],
        ['Calls/s', (i) => short(i.completed), 'number'],
        ['CPU', (i) => `${Math.round(100 * i.cpu)}%`, 'number'],
        ['View age', (i) => millis(1000 * i.view_age), 'number dim'],
      ]} />`}
    <${Same} view=${view} args="unit status ${word(name)}" route=${path`GET /v1/units/${name}/load`} />`;
}

export function Units({ view, query, theme, reload }) {
  const { data, error } = useLoad('units', () => read('units?all=true'), 5 * POLL);
  const names = [...new Set([
    ...data?.units ?? [], ...view.units?.map((u) => u.name) ?? [], ...[...data?.functions ?? [], ...view.schedules ?? []].map((f) => f.unit),
  ])].filter(Boolean).sort();
  const name = query.unit ?? names[0];
  if (!name) {
    return html`
      <${Heading} title="Units" />
      <${Failure} error=${error} />
      ${data && html`<${Empty} title="No units"><p>Run one with <code>spacegrid unit run FILE</code>.</p><//>`}
      <${Queues} queues=${view.queues ?? []} query=${query} onChange=${reload} />`;
  }
  return html`
    ${names.length > 1 && html`<${Tabs} label="Units" items=${names.map((n) => [n, link('units', { unit: n }), n === name])} />`}
    <${Unit} key=${name} ...${{ view, name, theme, query, reload }} />`;
}
