// The entries of a space, a page at a time, filtered by a condition and sorted by a field. Nothing is read again unasked.

import { html } from '../third_party/htm-preact.js';
import { path, read } from '../api.js';
import { clip, command, count, isBytes, isTime, keyParameter, keyText, millis, some, valueText, word } from '../format.js';
import { go, here, link, useLoad } from '../hooks.js';
import { Command, Empty, Failure, Same, Table, submitted } from '../parts.js';
import { Entry } from './entry.js';

const PAGE = 50;
const FIELDS = 8;

/** A column title that sorts by its field: ascending, then descending, then not at all. */
function sortable(field, order) {
  if (/^-|[.,"]/.test(field)) return clip(field, 40); // an order cannot name it
  const [mark, next, action] = order === field ? [' ↑', `-${field}`, 'Sort descending by']
    : order === `-${field}` ? [' ↓', '', 'Stop sorting by'] : ['', field, 'Sort by'];
  return html`<a href=${here({ order: next, after: '' })} title="${action} ${field}">${clip(field, 40)}${mark}</a>`;
}

/** A field's value. Text that could be taken for a number or a word of JSON has quotes, unless the field is a decimal. */
function cell(value, decimal) {
  if (isTime(value)) return html`<time datetime=${value.$time} title=${value.$time}>${valueText(value)}</time>`;
  if (!decimal && typeof value === 'string' && /^([-+]?\d+(\.\d+)?(e[-+]?\d+)?|true|false|null)$/i.test(value)) return html`<span title="text">"${clip(value)}"</span>`;
  return valueText(value);
}

/** A column for each of the first fields and for the sort field, or one for the whole value if some are bytes. */
function valueColumns(space, entries, order) {
  if (entries.some((e) => e.kind || isBytes(e.value))) return [['Value', (e) => valueText(e.value), 'cut wide']];
  const names = new Set(entries.flatMap((e) => Object.keys(e.value)));
  names.delete(space.key);
  return [...names].filter((name, i) => i < FIELDS || name === order.replace(/^-/, '')).map((name) => {
    const of = (e) => (Object.hasOwn(e.value, name) ? e.value[name] : undefined);
    const decimal = space.fields?.some((f) => f.path === name && f.type === 'decimal');
    const title = html`${sortable(name, order)}${decimal && html` <span class="dim">decimal</span>`}`;
    return [title, (e) => cell(of(e), decimal), decimal || entries.every((e) => typeof (of(e) ?? 0) === 'number') ? 'number' : 'cut'];
  });
}

/** How a condition is answered, and what that costs. */
function Plan({ name, filter }) {
  const { data: plan } = useLoad(JSON.stringify(filter), () => read(path`spaces/${name}/explain`, filter));
  const way = (w) => `${w.index ? `Index ${w.index}` : 'No index'} in ${some(w.partitions, 'partition')}: ${count(w.examined)} examined, ${count(w.matched)} matched`;
  return plan && html`<details class="plan"><summary>${plan.ways.map(way).join(' · ') || 'Explain'}</summary><pre>${plan.text}</pre></details>`;
}

/** Marks where a condition is wrong; offset counts bytes. */
function Mistake({ where, offset }) {
  const before = new TextDecoder().decode(new TextEncoder().encode(where).slice(0, offset));
  return html`<pre>${before}<mark>${where.slice(before.length) || ' '}</mark></pre>`;
}

export function Entries({ view, space, query }) {
  const { name } = space;
  const { where = '', after = '', scan = '', order = '' } = query;
  const filter = { where, allow_scan: Boolean(scan), limit: PAGE };
  const queried = Boolean(where || order);
  const { data, error, reload } = useLoad(JSON.stringify([filter, order, after]),
    () => (queried ? read(path`spaces/${name}/query`, { ...filter, order_by: order, after }) : read(path`spaces/${name}/page?limit=${PAGE}&after=${after}`)));
  function run(form) {
    const address = here({ where: form.where.trim(), scan: form.scan, after: '' });
    if (address === location.hash) reload();
    else go(address);
  }
  const entries = data?.entries ?? [];
  const hidden = view?.spaces.find((s) => s.name === name)?.hidden;
  const args = `query ${word(name)}${where && ` --where ${word(where)}`}${order && ` --order=${word(order)}`}${scan && ' --allow-scan'}`;
  return html`
    <div class="spread">
      <form class="filter" onSubmit=${submitted(run)}>
        <label class="field">where<input name="where" data-key="f" defaultValue=${where} placeholder="price > 10 and status = 'open'" autocomplete="off" spellcheck=${false} /></label>
        <label class="check"><input type="checkbox" name="scan" defaultChecked=${Boolean(scan)} />Allow a scan</label>
        <button class="primary">Run</button>
        ${order && html`<a class="button" href=${here({ order: '', after: '' })}>Stop sorting</a>`}
      </form>
      <form onSubmit=${submitted(({ key }) => go(here({ key: keyParameter(key) })))}>
        <label class="field">key<input name="key" placeholder="Open one entry" autocomplete="off" spellcheck=${false} /></label>
      </form>
    </div>
    <${Failure} error=${error} />
    ${error?.offset >= 0 && html`<${Mistake} where=${where} offset=${error.offset} />`}
    ${data?.warning && html`<div class="notice warn" role="status"><p>${data.warning}</p></div>`}
    ${where && !order && (data || error?.name === 'SCAN_REFUSED') ? html`<${Plan} name=${name} filter=${filter} />` : null}
    ${entries.length > 0 && html`<${Table} label="Entries" rows=${entries} id=${(e) => keyParameter(e.key)} columns=${[
      [space.key ? sortable(space.key, order) : 'Key', (e) => html`<a href=${here({ key: keyParameter(e.key) })}><code>${clip(keyText(e.key))}</code></a>`, 'cut'],
      ...valueColumns(space, entries, order),
      ...(entries.some((e) => 'lease_ms' in e) ? [['Expires in', (e) => ('lease_ms' in e ? millis(Number(e.lease_ms)) : 'never'), 'number dim']] : []),
      ['Version', (e) => valueText(e.version), 'number dim'],
    ]} />`}
    ${hidden > 0 && html`
      <p class="dim">
        Not shown: ${some(hidden, 'entry that is', 'entries that are')} claimed or delayed.${' '}
        ${view.queues?.some((q) => q.name === name) ? html`<a href=${link('units', { queue: name })}>Show the jobs</a>` : html`<code>${command(view, `jobs list ${word(name)}`)}</code>`}
      </p>`}
    ${data && !entries.length && !data.next && !(hidden > 0 && !queried) && html`
      <${Empty} title=${queried ? `Nothing ${data.memory_only ? 'in memory ' : ''}matches` : `No ${after && 'more '}entries`}>
        ${!queried && !after && html`<${Command} line=${command(view, `write ${word(name)} ${space.key ? '' : 'first '}${word(JSON.stringify({ [space.key ?? 'name']: 'first' }))}`)} />`}
      <//>`}
    ${data && html`
      <div key="pager" class="row dim">
        <span class="grow">${count(entries.length)} shown${order && '; entries without the sort field are left out'}${data.memory_only && '; only entries in memory are searched'}</span>
        ${after && html`<a class="button" href=${here({ after: '' })}>First page</a>`}
        ${data.next && html`<a class="button" data-key="n" href=${here({ after: data.next })}>Next page</a>`}
      </div>`}
    ${query.key && html`<${Entry} key=${query.key} space=${name} parameter=${query.key} onChange=${reload} onClose=${() => go(here({ key: '' }))} />`}
    <${Same} view=${view} args=${args} route=${queried ? `POST /v1/spaces/${name}/query` : `GET /v1/spaces/${name}/page`} />`;
}
