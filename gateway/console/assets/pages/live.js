// The changes of a space as they happen.

import { watch } from '../../spacegrid.js';
import { html, useEffect, useState } from '../third_party/htm-preact.js';
import { credentials, parse } from '../api.js';
import { clip, clock, keyParameter, keyText, valueText, word } from '../format.js';
import { POLL, link, sleep, useVisible } from '../hooks.js';
import { Empty, Failure, Same, State, Table } from '../parts.js';

// So many changes are shown, and asked for at a time. If they come within one POLL nobody can read
// along: then the tail takes samples, and a busy space costs the member no more than a calm one.
const ROWS = 100;
const DRAW = 250;

const SAYS = {
  connecting: '',
  live: 'Every change, newest first.',
  sampling: `Too many changes to show: sampling ${ROWS} every two seconds, newest first.`,
  reconnecting: 'The stream was interrupted. It will resume where it left off.',
  paused: 'Changes made while paused are skipped.',
  ended: '',
};

/** Follows a space until signal aborts. It starts again from now after a sample, or a reset. */
async function follow(space, signal, onChange, onState) {
  let state = 'live';
  const options = {
    ...credentials(), from: 'now', credit: ROWS, parse, signal, onState: (s) => onState({ state: s.state === 'live' ? state : s.state }),
  };
  while (!signal.aborted) {
    let began = Date.now();
    let count = 0;
    let gap = 'Some changes were skipped here.';
    for await (const change of watch('.', space, options)) {
      if (change.op === 'reset') { // a snapshot of the whole space would follow
        if (change.reason === 'changed') gap = 'The space was dropped and created again.';
        break;
      }
      onChange(change);
      if (++count % ROWS > 0) continue;
      state = Date.now() - began < POLL ? 'sampling' : 'live';
      onState({ state });
      if (state === 'sampling') break;
      began = Date.now();
    }
    onChange({ op: 'gap', key: '', value: gap });
    await sleep(POLL - (Date.now() - began));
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
    follow(name, end.signal, (c) => fresh.unshift({ ...c, value: valueText(c.value ?? c.cause), id: serial++, at: Date.now() }), setState)
      .catch((problem) => setState({ state: 'ended', error: problem }));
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
