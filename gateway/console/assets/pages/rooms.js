// The waiting rooms of a unit, and the form that changes their limits.

import { html, useState } from '../third_party/htm-preact.js';
import { change, path, read } from '../api.js';
import { count, moment, seconds } from '../format.js';
import { POLL, useLoad } from '../hooks.js';
import { Dialog, Failure, State, Table, submitted, tell, useAction } from '../parts.js';

const LIMITED_BY = { load: 'by the load', 'per-minute': 'by its limit', active: 'by active visitors' };

const NO_START = '0001-01-01T00:00:00Z';

const limit = (n) => (n ? count(n) : '–');

/** A time as the value of a datetime-local input. */
const local = (at) => (at ? new Date(new Date(at) - new Date(at).getTimezoneOffset() * 60_000).toISOString().slice(0, 19) : '');

function Limits({ room, set, onClose }) {
  const { run, error } = useAction();
  const send = (body) => run(() => set(room, body, 'has new limits').then(onClose));
  // Only what has been edited is sent, so that the other limits stay the program's.
  function save({ opens, ...numbers }) {
    const body = Object.fromEntries(Object.entries(numbers).map(([name, text]) => [name, Number(text)]).filter(([name, n]) => n !== room[name]));
    if (Date.parse(opens) !== Date.parse(local(room.opens)) && (opens || room.opens)) body.opens = opens ? new Date(opens) : NO_START;
    send(body);
  }
  return html`
    <${Dialog} title="Limits of ${room.room}" onClose=${onClose}>
      <form class="stack" onSubmit=${submitted(save)}>
        <label><span>Admissions a minute; 0 leaves it to the load</span><input name="per_minute" type="number" min="0" required defaultValue=${room.per_minute} /></label>
        <label><span>Active visitors; 0 is no limit</span><input name="active" type="number" min="0" required defaultValue=${room.active} /></label>
        <label><span>Places for one address in an hour</span><input name="per_address" type="number" min="1" required=${room.per_address > 0} defaultValue=${room.per_address || ''} /></label>
        <label><span>Stay, in seconds</span><input name="stay_seconds" type="number" min="1" step="any" required defaultValue=${room.stay_seconds} /></label>
        <label><span>Start, at which all who wait are shuffled</span><input name="opens" type="datetime-local" step="1" defaultValue=${local(room.opens)} /></label>
        <${Failure} error=${error} />
        <div class="row">
          <button>Save</button>
          ${room.overridden && html`<button type="button" onClick=${() => send({ defaults: true })}>Use the program's limits</button>`}
        </div>
      </form>
    <//>`;
}

function Close({ room, set, onClose }) {
  const { run, error } = useAction();
  return html`
    <${Dialog} title="Close ${room.room}" onClose=${onClose}>
      <form class="stack" onSubmit=${submitted(({ message }) => run(() => set(room, { closed: true, message }, 'is closed').then(onClose)))}>
        <p>Nobody will be admitted until you open the room again. Those who wait keep their places.</p>
        <label><span>What visitors are told</span><input name="message" autocomplete="off" /></label>
        <${Failure} error=${error} />
        <button class="danger">Close the room</button>
      </form>
    <//>`;
}

export function Rooms({ unit }) {
  const { data, error, reload } = useLoad('rooms', () => read('rooms'), POLL);
  const [editing, setEditing] = useState();
  const [closing, setClosing] = useState();
  const action = useAction();
  async function set({ room }, body, done) {
    await change('PATCH', path`rooms/${unit}/${room}`, { body: JSON.stringify(body) });
    tell(`Room ${room} ${done}.`);
    reload();
  }
  const button = (r, label, body, done) => html`<button onClick=${() => action.run(() => set(r, body, done))}>${label}</button>`;
  const rooms = data?.rooms.filter((r) => r.unit === unit) ?? [];
  return rooms.length > 0 && html`
    <h2>Waiting rooms</h2>
    <${Failure} error=${action.error ?? error} />
    <${Table} label="Waiting rooms" rows=${rooms} id=${(r) => r.room} columns=${[
      ['Room', (r) => html`<b>${r.room}</b>`],
      ['State', (r) => html`<${State} is=${r.state} /><small>${r.state === 'before-start' ? moment(r.opens) : r.message}</small>`],
      ['Waiting', (r) => count(r.waiting), 'number'],
      ['Longest wait', (r) => (r.wait_seconds ? seconds(r.wait_seconds) : '–'), 'number'],
      ['Admitted', (r) => count(r.admitted), 'number'],
      ['Refused by address', (r) => html`${count(r.refused)}<small>${r.refused_address}</small>`, 'number'],
      ['Allowed a minute', (r) => html`${count(r.rate_per_minute)}<small>${LIMITED_BY[r.limited_by]}</small>`, 'number'],
      ['Limit a minute', (r) => limit(r.per_minute), 'number dim'],
      ['Limit of active', (r) => limit(r.active), 'number dim'],
      ['Actions', (r) => html`
        <button onClick=${() => setEditing(r)}>Limits…</button>
        ${r.paused ? button(r, 'Resume', { paused: false }, 'is no longer paused') : button(r, 'Pause', { paused: true }, 'is paused')}
        ${r.state === 'closed' ? button(r, 'Open', { closed: false }, 'is no longer closed') : html`<button onClick=${() => setClosing(r)}>Close…</button>`}`, 'actions'],
    ]} />
    ${editing && html`<${Limits} room=${editing} set=${set} onClose=${() => setEditing()} />`}
    ${closing && html`<${Close} room=${closing} set=${set} onClose=${() => setClosing()} />`}`;
}
