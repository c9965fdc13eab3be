// The members' views of a replicated or eventual space.

import { html } from '../third_party/htm-preact.js';
import { bytes, count, millis, short, word } from '../format.js';
import { link } from '../hooks.js';
import { Bar, Empty, MemberName, Same, Table } from '../parts.js';

const duration = (s) => millis(s < 0 ? null : s * 1000);
const pending = (e) => (e.pending ? `${count(e.pending)}, for ${duration(e.pending_seconds)}` : '0');
const rate = (perSecond) => `${short(perSecond)}/s`;

export function Views({ view, space }) {
  const all = view?.spaces.find((s) => s.name === space.name)?.views;
  if (!all) return html`<${Empty} title="No figures"><p>No member has reported its view of this space, or you lack the rule <code>monitor</code>.</p><//>`;
  const e = all.eventual;
  const journal = `${space.name}-collisions`;
  const facts = [
    ['mode', all.mode],
    ['size', html`<${Bar} share=${all.bytes / all.max_size} />${bytes(all.bytes)} of ${bytes(all.max_size)}`],
    ['age', duration(all.age_seconds)],
    ['clients', count(all.clients)],
    ...(e ? [
      ['pending writes', pending(e)],
      ['delay', duration(e.delay_seconds)],
      ['collisions, measured', rate(e.collision_rate)],
      ['collisions, predicted', rate(e.predicted_rate)],
      ['journal', html`<a href=${link('spaces', { space: journal })}>${journal}</a>`],
    ] : []),
  ];
  // A member can still report a dropped space of this name, with another mode.
  const ofEventual = (cell) => (m) => (m.eventual ? cell(m.eventual) : '–');
  return html`
    <dl class="card facts">${facts.map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
    <${Table} label="Views" rows=${Object.entries(all.members).map(([name, m]) => ({ name, ...m }))} id=${(m) => m.name} columns=${[
      ['Member', (m) => html`<${MemberName} view=${view} name=${m.name} />`],
      ['Entries', (m) => (m.loaded ? count(m.entries) : 'loading'), 'number'],
      ['Size', (m) => bytes(m.bytes), 'number'],
      ['Age', (m) => duration(m.age_seconds), 'number'],
      ['Clients', (m) => count(m.clients), 'number'],
      ...(e ? [
        ['Pending writes', ofEventual(pending), 'number'],
        ['Collisions', ofEventual((x) => count(x.collisions)), 'number'],
        ['Dropped', ofEventual((x) => count(x.dropped)), 'number'],
      ] : []),
    ]} />
    <${Same} view=${view} args="space describe ${word(space.name)}" route="GET /v1/overview" />`;
}
