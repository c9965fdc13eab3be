// What has happened: the logs of all members, and the beginnings and ends of alarms.

import { html } from '../third_party/htm-preact.js';
import { read } from '../api.js';
import { moment, word } from '../format.js';
import { POLL, go, here, useLoad } from '../hooks.js';
import { Empty, Failure, Heading, MemberName, Same, State, Table, Tabs } from '../parts.js';

const KEPT = 1000;
const SHOWN = 200;
const LEVELS = ['info', 'warn', 'error'];

/** Adds new events. A member that has restarted tells old ones again, under other ids. */
async function more(had = { after: 0, events: [] }) {
  const { events } = await read(`events?after=${had.after}`);
  const all = new Map([...had.events, ...events].map((e) => [[e.at, e.member, e.alarm, e.says].join(), e]));
  return { after: events.at(-1)?.id ?? had.after, events: [...all.values()].sort((a, b) => new Date(b.at) - new Date(a.at) || b.id - a.id).slice(0, KEPT) };
}

export function Events({ view, query: { member = '', level = '', text = '' } }) {
  const { data, error } = useLoad('events', more, POLL);
  const events = (data?.events ?? []).filter((e) => (!member || e.member === member)
    && LEVELS.indexOf(e.level) >= LEVELS.indexOf(level)
    && [e.says, e.detail, e.alarm].join(' ').toLowerCase().includes(text.toLowerCase()));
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
    ${events.length ? html`<${Table} label="Events" rows=${events.slice(0, SHOWN)} id=${(e) => e.id} columns=${[
      ['Time', (e) => html`<time title=${e.at}>${moment(e.at)}</time>`, 'dim'],
      ['Level', (e) => html`<${State} is=${e.level} />`],
      ['Member', (e) => e.member && html`<${MemberName} view=${view} name=${e.member} />`],
      ['Event', (e) => html`${e.alarm && html`<code class="tag">${e.alarm}</code>`}${e.says} <code class="dim">${e.detail}</code>`, 'prose'],
    ]} />` : data && html`<${Empty} title="No matching events"><p>A member keeps the last ${KEPT}.</p><//>`}
    ${events.length > SHOWN && html`<p class="dim">The newest ${SHOWN} of ${events.length}. Filter to see older ones.</p>`}
    <${Same} view=${view} args="events${member && ` --member ${word(member)}`}${level && ` --level ${word(level)}`}" route="GET /v1/events" />`;
}
