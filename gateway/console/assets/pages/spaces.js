// The spaces, and one of them. Sizes come from the overview, for those who may see it.

import { html } from '../third_party/htm-preact.js';
import { path, read } from '../api.js';
import { bytes, command, count, short, some, word } from '../format.js';
import { link, useLoad } from '../hooks.js';
import { Bar, Command, Empty, Failure, Heading, Same, Table, Tabs } from '../parts.js';
import { Entries } from './entries.js';
import { HotKeys } from './hotkeys.js';
import { Live } from './live.js';
import { Story } from './story.js';
import { Views } from './views.js';

export const Spaces = (props) => (props.query.space ? html`<${Space} key=${props.query.space} ...${props} />` : html`<${List} ...${props} />`);

function List({ view }) {
  const sizes = new Map(view?.spaces.map((s) => [s.name, s]));
  const { data, error } = useLoad([...sizes.keys()].join(), () => read('spaces'));
  const spaces = data?.spaces.map((s) => ({ ...s, ...sizes.get(s.name) })) ?? [];
  const largest = Math.max(...spaces.map((s) => s.bytes ?? 0));
  return html`
    <${Heading} title="Spaces">Entry counts and memory are for one replica.<//>
    <${Failure} error=${error} />
    <${Table} label="Spaces" rows=${spaces} id=${(s) => s.name} columns=${[
      ['Space', (s) => html`<a href=${link('spaces', { space: s.name })}>${s.name}</a>`],
      ['Entries', (s) => html`${count(s.entries)}${s.hidden > 0 && html`<small>${count(s.hidden)} claimed or delayed</small>`}`, 'number'],
      ['Reads/s', (s) => short(s.rates?.reads), 'number'],
      ['Writes/s', (s) => short(s.rates?.writes), 'number'],
      ['Memory', (s) => html`<${Bar} share=${s.bytes / largest} />${bytes(s.bytes)}${s.memory_limit && ` of ${bytes(s.memory_limit)}`}`],
      ['Mode', (s) => s.mode ?? 'partitioned', 'dim'],
      ['Shape', (s) => s.shape, 'dim'],
      ['Key', (s) => html`<code>${s.key}</code>`],
      ['Indexes', (s) => s.indexes?.map((index) => html`<code class="tag">${index.name}</code>`)],
    ]} />
    ${data && spaces.every((s) => s.name === 'default') && html`
      <${Empty} title="No spaces of your own yet">
        <p>A space is a table of entries, with a key and indexes.</p>
        <${Command} line=${command(view, 'space create orders --key id --index status')} />
      <//>`}
    <${Same} view=${view} args="spaces" route="GET /v1/spaces" />`;
}

function Definition({ view, space }) {
  const { name, indexes, fields, ...settings } = space;
  return html`
    <dl class="card facts">
      ${Object.entries(settings).map(([setting, value]) => html`
        <div><dt>${setting.replace('_', ' ')}</dt><dd>${['memory_limit', 'max_size'].includes(setting) ? bytes(value) : String(value)}</dd></div>`)}
    </dl>
    ${indexes && html`<${Table} label="Indexes" rows=${indexes} id=${(x) => x.name} columns=${[
      ['Index', (x) => x.name],
      ['Fields', (x) => x.fields.map((field) => html`<code class="tag">${field}</code>`)],
      ['Supports', (x) => (x.ordered ? 'equality, ranges and sorting' : 'equality')],
      ['Built', (x) => html`<${Bar} share=${x.building ?? 1} />${Math.floor((x.building ?? 1) * 100)}%`],
    ]} />`}
    ${fields && html`<${Table} label="Fields" rows=${fields} id=${(f) => f.path} columns=${[['Field', (f) => f.path], ['Type', (f) => (f.precision ? `${f.type}(${f.precision},${f.scale ?? 0})` : f.type ?? 'any')]]} />`}
    <${Same} view=${view} args="space describe ${word(name)}" route="GET /v1/spaces/${name}" />`;
}

const TABS = [['Entries', undefined, Entries], ['Live', 'live', Live], ['Hot keys', 'hot', HotKeys], ['History', 'history', Story], ['Definition', 'definition', Definition]];

function Space({ view, query }) {
  const name = query.space;
  const { data: space, error } = useLoad(name, () => read(path`spaces/${name}`));
  const size = view?.spaces.find((s) => s.name === name);
  const tabs = size?.views || query.tab === 'views' ? [...TABS, ['Views', 'views', Views]] : TABS;
  const [, chosen, Tab] = tabs.find(([, tab]) => tab === query.tab) ?? TABS[0];
  return html`
    <div class="spread">
      <${Heading} title=${html`<a href=${link('spaces')}>Spaces</a><span class="slash">/</span>${name}`}>
        ${size?.entries >= 0 && `${some(size.entries, 'entry', 'entries')} · ${bytes(size.bytes)} in memory`}
        ${size?.hidden > 0 && ` · ${count(size.hidden)} claimed or delayed`}
      <//>
      <${Tabs} label="Space" items=${tabs.map(([text, tab]) => [text, link('spaces', { space: name, tab }), tab === chosen])} />
    </div>
    <${Failure} error=${error} />
    ${space && html`<${Tab} ...${{ view, space, query }} />`}`;
}
