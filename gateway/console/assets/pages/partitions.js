// Where the partitions are: a cell for each, and the groups that carry them.

import { html } from '../third_party/htm-preact.js';
import { count, short, some } from '../format.js';
import { Empty, Heading, Icon, MemberName, Same, State, Table, look } from '../parts.js';
import { Moves } from './moves.js';

// With more partitions the cells have room for their leader's letters only.
const ROOMY = 128;

/** What is wrong with a group, or with one of its partitions. */
function trouble(group, partition) {
  if (!group.leader) return 'no leader';
  if (partition === undefined ? group.differs : group.differing?.includes(partition)) return 'differs';
  return group.replicas.some((r) => r.voter && r.state !== 'ok') ? 'under-replicated' : undefined;
}

function Cells({ view }) {
  const groups = new Map(view.groups.map((g) => [g.id, g]));
  const most = Math.max(1, ...view.partitions.map((p) => p.entries ?? 0));
  const label = (member) => (view.partitions.length > ROOMY ? look(view, member).letters : member ?? 'no leader');
  return html`
    <ol class="cells ${view.partitions.length > ROOMY ? 'dense' : ''}" aria-label="Partitions">
      ${view.partitions.map((p, id) => {
        const group = groups.get(p.group);
        const { hue } = look(view, group.leader);
        const wrong = trouble(group, id);
        const says = [
          `Partition ${id}: group ${p.group}`, `led by ${group.leader ?? 'no member'}`, some(p.entries, 'entry', 'entries'), wrong, p.to && `moving to group ${p.to}`,
        ].filter(Boolean).join(', ');
        return html`
          <li class="${wrong === 'differs' ? 'bad' : hue} ${p.to ? 'moving' : ''}" title=${says} aria-label=${says}>
            <b>${label(group.leader)}${p.to && `→${label(groups.get(p.to)?.leader)}`}</b><small>#${id}</small><span>${short(p.entries)} ${p.entries === 1 ? 'entry' : 'entries'}</span>${wrong && html`<${Icon} name="warn" />`}
            <i style=${{ width: `${((p.entries ?? 0) / most) * 100}%` }} />
          </li>`;
      })}
    </ol>`;
}

export function Partitions({ view }) {
  if (!view.formed) return html`<${Heading} title="Partitions" /><${Empty} title="There is no cluster yet"><p>${view.waiting}</p><//>`;
  const name = (member) => html`<${MemberName} view=${view} name=${member} />`;
  return html`
    <${Heading} title="Partitions">${some(view.partitions.length, 'partition')} in ${some(view.groups.length - 1, 'group')}. A cell shows the leader, the partition's number and its entries.<//>
    <div class="card map">
      <${Cells} view=${view} />
      <div class="row legend">
        ${view.members.map((m) => html`<span>${name(m.name)}<span class="dim">${m.leads >= 0 ? `leads ${some(m.leads, 'partition')}` : m.state}</span></span>`)}
        ${view.groups.some((g) => g.id && trouble(g)) && html`<span class="dim"><${Icon} name="warn" />a replica is away, lagging or diverged</span>`}
      </div>
    </div>
    <${Moves} view=${view} />
    <h2>Groups</h2>
    <${Table} label="Groups" rows=${view.groups} id=${(g) => g.id} columns=${[
      ['Group', (g) => html`<b>${g.id}</b> ${g.id === 0 && html`<span class="dim">control</span>`}`],
      ['State', (g) => html`<${State} is=${trouble(g) ?? 'ok'} />`],
      ['Leader', (g) => (g.leader ? name(g.leader) : '–')],
      ['Followers', (g) => html`
        <div class="row legend">
          ${g.replicas.filter((r) => r.member !== g.leader).map((r) => html`
            <span>${name(r.member)}${!r.voter && html`<span class="dim">learner</span>`}${r.state !== 'ok' && html`<${State} is=${r.state} />`}</span>`)}
        </div>`],
      ['Partitions', (g) => count(view.partitions.filter((p) => p.group === g.id).length), 'number'],
      ['Term', (g) => count(g.term), 'number dim'],
    ]} />
    <${Same} view=${view} args="scale status" route="GET /v1/scale" />`;
}
