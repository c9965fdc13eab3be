// Replicas and partitions on their way, and what the cluster is going to do next.

import { html } from '../third_party/htm-preact.js';
import { read } from '../api.js';
import { bytes, seconds, some } from '../format.js';
import { POLL, useLoad } from '../hooks.js';
import { Bar, MemberName, Table } from '../parts.js';

// The answer costs a question to every member, so it is asked for seldom unless something moves.
const CALM_POLL = 30_000;

export function Moves({ view }) {
  const moving = view.partitions.some((p) => p.to) || view.groups.some((g) => g.id && g.replicas.some((r) => !r.voter));
  const { data: scale } = useLoad('scale', () => read('scale'), moving ? POLL : CALM_POLL);
  const { copies = [], plan = [], notes = [] } = scale ?? {};
  return copies.length + plan.length + notes.length > 0 && html`
    <h2>Moves</h2>
    ${copies.length > 0 && html`<${Table} label="Moves" rows=${copies} id=${(c) => [c.group, c.member, c.partition].join()} columns=${[
      ['What', (c) => html`<b>${c.member ? `A replica of group ${c.group}` : `Partition ${c.partition}`}</b>`],
      ['Where', (c) => (c.member ? html`→ <${MemberName} view=${view} name=${c.member} />` : `group ${c.from} → group ${c.group}`)],
      ['Copied', (c) => html`<${Bar} share=${c.bytes_done / c.bytes_total} />${bytes(c.bytes_done)} of ${bytes(c.bytes_total)}`],
      ['Progress', (c) => c.waits ?? (c.bytes_per_second ? `${bytes(c.bytes_per_second)}/s, ${seconds(c.seconds_left)} left` : c.step), 'prose dim'],
    ]} />`}
    ${notes.map((note) => html`<p class="notice plain">${note[0].toUpperCase()}${note.slice(1)}.</p>`)}
    ${plan.length > 0 && html`<details class="plan"><summary>${some(plan.length, 'step')} planned</summary><pre>${plan.map((step) => step.what).join('\n')}</pre></details>`}`;
}
