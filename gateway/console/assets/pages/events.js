// What has happened: the logs of all members, and the beginnings and ends of alarms.

import { html } from '../third_party/htm-preact.js';
import { read } from '../api.js';
import { moment, word } from '../format.js';
import { POLL, go, here, useLoad } from '../hooks.js';
import { Empty, Failure, Heading, MemberName, Same, State, Table, Tabs } from '../parts.js';
import { sentence } from '../sentences.js';

const KEPT = 1000;
const SHOWN = 200;
const TOGETHER = 10_000;
const LEVELS = ['info', 'warn', 'error'];

/** Adds new events. A member that has restarted tells old ones again, under other ids. */
async function more(had = { after: 0, events: [] }) {
  const { events } = await read(`events?after=${had.after}`);
  const all = new Map([...had.events, ...events.map((e) => ({ ...e, logged: e.says, says: sentence(e) }))].map((e) => [[e.at, e.member, e.alarm, e.says].join(), e]));
  return { after: events.at(-1)?.id ?? had.after, events: [...all.values()].sort((a, b) => new Date(b.at) - new Date(a.at) || b.id - a.id).slice(0, KEPT) };
}

/** Merges events with the same message and level that are close in time. Events and groups are newest first. */
function grouped(events) {
  const groups = [];
  const open = new Map();
  for (const e of events) {
    const kind = [e.level, e.alarm, e.says].join();
    const group = open.get(kind);
    if (group && new Date(group.all.at(-1).at) - new Date(e.at) < TOGETHER) {
      group.all.push(e);
    } else {
      groups.push({ ...e, all: [e] });
      open.set(kind, groups.at(-1));
    }
  }
  return groups;
}

function Members({ view, group }) {
  const names = [...new Set(group.all.map((e) => e.member).filter(Boolean))].sort();
  if (names.length > 1) return html`<span title=${names.join(', ')}>${names.length} members</span>`;
  return names[0] && html`<${MemberName} view=${view} name=${names[0]} />`;
}

function Says({ group: { alarm, says, detail, all } }) {
  const title = html`${alarm && html`<code class="tag">${alarm}</code>`}${says}`;
  if (all.length === 1) return html`${title} <code class="dim">${detail}</code>`;
  return html`
    <details>
      <summary>${title} <span class="dim">${all.length} times since ${moment(all.at(-1).at)}</span></summary>
      ${all.map((e) => html`<small><code>${moment(e.at)} ${e.member} ${e.detail}</code></small>`)}
    </details>`;
}

export function Events({ view, query: { member = '', level = '', text = '' } }) {
  const { data, error } = useLoad('events', more, POLL);
  const events = grouped((data?.events ?? []).filter((e) => (!member || e.member === member)
    && LEVELS.indexOf(e.level) >= LEVELS.indexOf(level)
    && [e.says, e.logged, e.detail, e.alarm].join(' ').toLowerCase().includes(text.toLowerCase())));
  return html`
    <${Heading} title="Events">The logs of all members, and when alarms were raised and cleared.<//>
    <div class="filter">
      <label class="field">contains<input data-key="f" defaultValue=${text} placeholder="any text" onInput=${(e) => location.replace(here({ text: e.target.value }))} /></label>
      <select aria-label="Member" value=${member} onChange=${(e) => go(here({ member: e.target.value }))}>
        <option value="">All members</option>${view.members.map((m) => html`<option value=${m.name}>${m.name}</option>`)}
      </select>
      <${Tabs} label="Level" items=${[['All', ''], ['Warnings', 'warn'], ['Errors', 'error']].map(([label, l]) => [label, here({ level: l }), l === level])} />
    </div>
    <${Failure} error=${error} />
    ${events.length ? html`<${Table} label="Events" rows=${events.slice(0, SHOWN)} id=${(e) => e.all.at(-1).id} columns=${[
      ['Time', (e) => html`<time title=${e.at}>${moment(e.at)}</time>`, 'dim'],
      ['Level', (e) => html`<${State} is=${e.level} />`],
      ['Member', (e) => html`<${Members} view=${view} group=${e} />`],
      ['Event', (e) => html`<${Says} group=${e} />`, 'prose'],
    ]} />` : data && html`<${Empty} title="No matching events"><p>A member keeps the last ${KEPT}.</p><//>`}
    ${events.length > SHOWN && html`<p class="dim">The newest ${SHOWN} of ${events.length}. Filter to see older ones.</p>`}
    <${Same} view=${view} args="events${member && ` --member ${word(member)}`}${level && ` --level ${word(level)}`}" route="GET /v1/events" />`;
}
