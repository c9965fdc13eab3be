// The first page: is all well, how busy is it, and who is there.

import { html } from '../third_party/htm-preact.js';
import { Alarms, tone } from '../alarms.js';
import { bytes, count, millis, seconds, short, some } from '../format.js';
import { here, link } from '../hooks.js';
import { Bar, Icon, MemberName, Same, State, Table, Tabs } from '../parts.js';
import { Plot, useHistory } from '../plot.js';

const PLOTS = [
  { title: 'Writes', series: { writes: 'per second' }, format: short, hue: 'hue0' },
  { title: 'Reads', series: { reads: 'per second' }, format: short, hue: 'hue1' },
  { title: 'Request latency', series: { p99_ms: 'p99', p50_ms: 'median' }, format: millis, hue: 'hue2' },
  { title: 'Failures', series: { failed: 'per second', unknown: 'outcome unknown' }, format: short, hue: 'bad' },
  { title: 'Commit latency', series: { commit_p99_ms: 'p99', sync_p99_ms: 'disk sync p99' }, format: millis, hue: 'hue3' },
  { title: 'Memory', series: { memory: 'highest of any member' }, format: bytes, binary: true, hue: 'hue4' },
];

function verdict(view, gone) {
  if (gone) return ['warn', 'Connection lost'];
  if (!view.formed) return ['warn', 'Waiting for a cluster'];
  if (view.alarms.length) return [tone(view.alarms[0]), `${some(view.alarms.length, 'alarm needs', 'alarms need')} attention`];
  if (view.members.some((m) => m.state !== 'ready')) return ['warn', 'Not every member is ready'];
  return ['good', 'Healthy'];
}

function summary({ formed, waiting, members, spaces, partitions, copies }) {
  if (!formed) return waiting;
  const entries = spaces.reduce((sum, s) => sum + s.entries, 0); // NaN if one is unknown
  return [
    `${members.filter((m) => m.state === 'ready').length} of ${some(members.length, 'member')} ready`,
    `${entries >= 0 ? `${some(entries, 'entry', 'entries')} in ` : ''}${some(spaces.length, 'space')}`,
    `${some(partitions.length, 'partition')}, ${some(Math.min(copies, members.length), 'copy', 'copies')} each`,
  ].join(' · ');
}

/** How much of the data a member holds. One that holds none still serves ports and runs units. */
function holding({ groups, partitions }, member) {
  const own = new Set(groups.filter((g) => g.replicas.some((r) => r.member === member)).map((g) => g.id));
  const held = partitions.filter((p) => own.has(p.group)).length;
  if (!partitions.length) return '–';
  return held ? `${Math.max(1, Math.floor((100 * held) / partitions.length))}%` : 'none';
}

function Members({ view }) {
  const alarmed = (m, prefix) => view.alarms.filter((a) => a.where === `member ${m.name}` && a.name.startsWith(prefix)).map(tone)[0];
  return html`<${Table} label="Members" rows=${view.members} id=${(m) => m.name} columns=${[
    ['Member', (m) => html`<a href=${link('events', { member: m.name })}><${MemberName} view=${view} name=${m.name} /></a>`],
    ['State', (m) => html`<span title=${m.error}><${State} is=${m.state} /> ${m.place && m.place !== 'active' && html`<${State} is=${m.place} />`}</span>`],
    ['Address', (m) => html`<code>${m.peer}</code> ${m.zone}`, 'dim roomy'],
    ['Data held', (m) => holding(view, m.name), 'number'],
    ['Partitions led', (m) => count(m.leads), 'number'],
    ['Entries', (m) => count(m.entries), 'number'],
    ['Memory', (m) => (m.memory ? html`<${Bar} share=${m.memory.used / m.memory.limit} tone=${alarmed(m, 'memory')} />${bytes(m.memory.used)}` : '–')],
    ['Disk', (m) => (m.disk?.total ? html`<${Bar} share=${1 - m.disk.free / m.disk.total} tone=${alarmed(m, 'disk-f')} />${bytes(m.disk.free)} free` : '–')],
    ['Version', (m) => m.version ?? '–', 'dim'],
    ['Uptime', (m) => seconds(m.uptime_s), 'number dim'],
  ]} />`;
}

const RESOURCES = { cpu: 'processors', log: 'raft log', latency: 'hot key, handler or another member' };

/** Admission control, once it has had something to do. */
function Load({ view }) {
  const rows = view.members.filter((m) => m.admission);
  const refused = ({ admission: a }) => a.refused + a.expired + a.over_quota;
  if (!rows.some((m) => m.admission.limit || refused(m))) return null;
  const state = ({ admission: a }) => (a.overloaded ? 'refusing' : a.limit ? 'queueing' : 'normal');
  return html`<h2>Load</h2><${Table} label="Load" rows=${rows} id=${(m) => m.name} columns=${[
    ['Member', (m) => html`<${MemberName} view=${view} name=${m.name} />`],
    ['State', state],
    ['Limited by', (m) => RESOURCES[m.admission.resource] ?? '–'],
    ['Busiest client', ({ admission: a }) => (a.busiest ? html`<code>${a.busiest}</code> ${Math.round(100 * a.busiest_share)}%` : '–')],
    ['Slots in use', ({ admission: a }) => (a.limit ? `${count(a.running)} of ${count(a.limit)}` : count(a.running)), 'number'],
    ['Waiting', (m) => count(m.admission.waiting), 'number'],
    ['Refused since start', (m) => count(refused(m)), 'number'],
  ]} />`;
}

export function Grid({ view, query, theme, gone }) {
  const minutes = Number(query.minutes) || 15;
  const points = useHistory().filter((p) => p.at > new Date(view.at) - minutes * 60_000);
  const [mood, title] = verdict(view, gone);
  return html`
    <div class="verdict ${mood}">
      <span class="seal"><${Icon} name=${mood} /></span>
      <div class="heading"><h1 aria-live="polite">${title}</h1><p>${summary(view)}</p></div>
      <${Tabs} label="Time" items=${[[5, '5 min'], [15, '15 min'], [60, '1 hour']].map(([n, text]) => [text, here({ minutes: n }), n === minutes])} />
    </div>
    <${Alarms} view=${view} alarms=${view.alarms} />
    <h2 class="unseen">Charts</h2>
    <div class="plots">${PLOTS.map((plot) => html`<${Plot} ...${plot} points=${points} theme=${theme} />`)}</div>
    <h2 class="unseen">Members</h2>
    <${Members} view=${view} />
    <${Load} view=${view} />
    <${Same} view=${view} args="doctor" route="GET /v1/overview" />`;
}
