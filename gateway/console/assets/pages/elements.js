// The elements of a list, set, sorted set, map or stream, a page at a time.

import { html, useState } from '../third_party/htm-preact.js';
import { path, read } from '../api.js';
import { count, valueText } from '../format.js';
import { useLoad } from '../hooks.js';
import { Failure, Table } from '../parts.js';

const PAGE = 20;

/** The heading of the IDs, and that of the values and where they are, by kind. */
const COLUMNS = {
  list: ['Index', 'Item', (x) => x.value],
  set: ['Member'],
  sorted_set: ['Member', 'Score', (x) => x.score],
  map: ['Field', 'Value', (x) => x.value],
  stream: ['ID', 'Fields', (x) => x.value ?? { $bytes: x.bytes }],
};

/** search names the key, as in an address. */
export function Elements({ space, search }) {
  const [offset, setOffset] = useState(0);
  const address = `${path`spaces/${space}/elements?`}${search}&offset=${offset}&limit=${PAGE}`;
  const { data, error } = useLoad(address, () => read(address));
  if (!data) return html`<${Failure} error=${error} />`;
  const [first, second, value] = COLUMNS[data.kind];
  const rows = data.elements.map((x, i) => ({ ...x, index: offset + i }));
  const columns = [[first, (x) => valueText(data.kind === 'list' ? x.index : x.id), 'cut']];
  if (second) columns.push([second, (x) => valueText(value(x)), 'cut wide']);
  return html`
    <${Failure} error=${error} />
    <${Table} label="Elements" rows=${rows} id=${(x) => x.index} columns=${columns} />
    <div class="row dim">
      <span class="grow">A ${data.kind.replace('_', ' ')} of ${count(data.length)}</span>
      ${offset > 0 && html`<button type="button" onClick=${() => setOffset(offset - PAGE)}>Previous</button>`}
      ${data.next && html`<button type="button" onClick=${() => setOffset(offset + PAGE)}>Next</button>`}
    </div>`;
}
