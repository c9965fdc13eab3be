// The changes of a space as they happen.

import { html, useEffect, useState } from '../third_party/htm-preact.js';
import { Problem, lines, request } from '../api.js';
import { clip, clock, keyParameter, keyText, valueText, word } from '../format.js';
import { POLL, link, sleep, useVisible } from '../hooks.js';
import { Empty, Failure, Same, State, Table } from '../parts.js';

// So many changes are shown, and asked for at a time. If they come within one POLL nobody can read
// along: then the tail takes samples, and a busy space costs the member no more than a calm one.
const ROWS = 100;
const DRAW = 250;
const CHANGES = ['written', 'updated', 'removed', 'dropped'];

const SAYS = {
  connecting: '',
  live: 'Every change, newest first.',
  sampling: `Too many changes to show: sampling ${ROWS} every two seconds, newest first.`,
  reconnecting: 'The stream was interrupted. It will resume where it left off.',
  paused: 'Changes made while paused are skipped.',
  ended: '',
};

/** Follows a space until signal aborts, over broken streams too. */
async function follow(space, signal, onChange, onState) {
  const seen = new Map(); // the last seq by partition: lines after a cursor come again
  let cursor = 'now';
  let state = 'live';
  while (!signal.aborted) {
    const began = Date.now();
    const stream = new AbortController();
    let last;
    try {
      const body = JSON.stringify({ spaces: [space], cursor, limit: ROWS });
      const response = await request('changes', { method: 'POST', body, signal: AbortSignal.any([signal, stream.signal]) });
      onState({ state });
      for await (last of lines(response)) {
        if (last.error) throw new Problem(last.error);
        if (last.op === 'reset') break; // a snapshot of the whole space would follow
        cursor = last.cursor ?? cursor;
        if (!CHANGES.includes(last.op) || last.seq <= seen.get(last.partition)) continue;
        seen.set(last.partition, last.seq);
        onChange(last);
      }
    } catch (error) {
      if (error.status >= 400 && error.status < 500) return onState({ state: 'ended', error });
    } finally {
      stream.abort();
    }
    const rest = POLL - (Date.now() - began);
    state = last?.reason === 'limit' && rest > 0 ? 'sampling' : 'live';
    if (state === 'sampling' || last?.op === 'reset') {
      cursor = 'now';
      seen.clear();
      onChange({ op: 'gap', key: '', value: last?.reason === 'changed' ? 'The space was dropped and created again.' : 'Some changes were skipped here.' });
    } else if (last?.op !== 'end' && !signal.aborted) {
      onState({ state: 'reconnecting' });
    }
    await sleep(rest);
  }
}

let serial = 0;

export function Live({ view, space: { name } }) {
  const [rows, setRows] = useState([]);
  const [{ state, error }, setState] = useState({ state: 'connecting' });
  const [paused, setPaused] = useState(false);
  const active = useVisible() && !paused;
  useEffect(() => {
    setState({ state: active ? 'connecting' : 'paused' });
    if (!active) return undefined;
    const end = new AbortController();
    const fresh = [];
    follow(name, end.signal, (c) => fresh.unshift({ ...c, value: valueText(c.value ?? c.cause), id: serial++, at: Date.now() }), setState);
    const timer = setInterval(() => {
      const added = fresh.splice(0);
      if (added.length) setRows((had) => [...added, ...had].slice(0, ROWS));
    }, DRAW);
    return () => {
      end.abort();
      clearInterval(timer);
    };
  }, [active]);
  return html`
    <div class="row">
      <${State} is=${state} /><span class="dim grow">${SAYS[state]}</span>
      <button data-key="p" onClick=${() => setPaused(!paused)}>${paused ? 'Resume' : 'Pause'}</button>
    </div>
    <${Failure} error=${error} />
    ${rows.length ? html`<${Table} label="Changes" rows=${rows} id=${(c) => c.id} columns=${[
      ['Seen', (c) => clock(c.at), 'dim'],
      ['Change', (c) => html`<${State} is=${c.op} />`],
      ['Key', (c) => c.key && html`<a href=${link('spaces', { space: name, key: keyParameter(c.key) })}><code>${clip(keyText(c.key))}</code></a>`, 'cut'],
      ['Value', (c) => html`<code>${c.value}</code>`, 'cut wide'],
      ['Position', (c) => c.seq && `${c.partition}:${c.seq}`, 'number dim'],
    ]} />` : html`<${Empty} title="Waiting for a change"><p>Changes to ${name} appear here.</p><//>`}
    <${Same} view=${view} args="watch ${word(name)}" route="GET /v1/changes?spaces=${name}&cursor=now" />`;
}
