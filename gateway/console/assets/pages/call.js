// Calls a handler of a unit, with a form that is made from its schema in /openapi.json.

import { html, useEffect, useRef, useState } from '../third_party/htm-preact.js';
import { change, describe, parse, path } from '../api.js';
import { command, indent, word } from '../format.js';
import { POLL, go, here, useLoad } from '../hooks.js';
import { Command, Dialog, Failure, Table, submitted, useAction } from '../parts.js';

const EFFECTS = {
  method: 'A method runs as one transaction, and its changes are real.',
  service: 'A service runs on any instance, and its effects are real.',
  scatter: 'A scatter runs in every partition, and its changes are real.',
};
const NUMBER = String.raw`-?(0|[1-9]\d*)(\.\d+)?`;
const quoted = (text) => JSON.stringify(text);

/** For each type of a field: the attributes of its input, and how the input's text becomes JSON. Numbers keep their digits. */
const INPUTS = {
  string: [{}, quoted],
  integer: [{ pattern: String.raw`-?(0|[1-9]\d*)`, inputmode: 'numeric' }, String],
  number: [{ pattern: String.raw`${NUMBER}([eE][\-+]?\d+)?`, inputmode: 'decimal' }, String],
  decimal: [{ pattern: NUMBER, inputmode: 'decimal' }, quoted],
  date: [{ type: 'date' }, quoted],
  time: [{ type: 'datetime-local', step: 1 }, (text) => quoted(new Date(text))],
  boolean: [{}, String],
  JSON: [{}, (text, name) => {
    try {
      parse(text);
    } catch (error) {
      throw new Error(`${name} is not JSON, so nothing was sent: ${error.message}`);
    }
    return text;
  }],
};

function typeOf(schema) {
  const { type, format } = schema.anyOf?.[0] ?? schema;
  return { decimal: 'decimal', date: 'date', 'date-time': 'time' }[format] ?? (Object.hasOwn(INPUTS, type) ? type : 'JSON');
}

/** Returns the handlers of a unit. A request that is no object has one field, without a name. */
function handlersOf(api, unit) {
  const resolve = (schema) => (schema.$ref ? api.components.schemas[schema.$ref.split('/').at(-1)] : schema);
  return Object.values(api.paths).map((p) => p.post).filter((post) => post?.['x-spacegrid']?.unit === unit).map((post) => {
    const call = resolve(post.requestBody.content['application/json'].schema);
    const request = resolve(call.properties.request);
    const record = request.type === 'object' && !request.additionalProperties;
    const fields = Object.entries(request.properties ?? {}).map(([name, schema]) => ({ name, type: typeOf(schema), required: request.required?.includes(name) }));
    return { ...post['x-spacegrid'], keyed: 'key' in call.properties, record, fields: record ? fields : [{ type: typeOf(request) }] };
  });
}

/** Returns the request as JSON. Empty fields are left out. */
function requestOf({ record, fields }, form) {
  const given = fields.flatMap((f, i) => (form[i] ? [[f.name, INPUTS[f.type][1](form[i], f.name ?? 'The request')]] : []));
  return record ? `{${given.map(([name, json]) => `${quoted(name)}:${json}`)}}` : given[0]?.[1] ?? 'null';
}

/** It keeps its value as state, because rendering a select again would reset it. */
function Choice({ name }) {
  const [value, setValue] = useState('');
  return html`
    <select name=${name} value=${value} onChange=${(e) => setValue(e.target.value)}>
      ${['', 'true', 'false'].map((v) => html`<option value=${v}>${v || 'not set'}</option>`)}
    </select>`;
}

function Input({ field: { name = 'request', type, required }, at }) {
  const common = { name: at, required, autocomplete: 'off', spellcheck: false };
  return html`
    <label>
      <span>${name} <span class="dim">${type}${required && ', selects the partition'}</span></span>
      ${type === 'boolean' ? html`<${Choice} name=${at} />`
    : type === 'JSON' ? html`<textarea ...${common} rows="2" />` : html`<input ...${common} ...${INPUTS[type][0]} />`}
    </label>`;
}

function Call({ view, handler, onClose }) {
  const { unit, handler: name, kind, keyed, fields } = handler;
  const [last, setLast] = useState({});
  const { run, busy, error } = useAction();
  const button = useRef();
  useEffect(() => { // below a long form, the outcome would be out of sight
    if (last.response || error) button.current.scrollIntoView();
  }, [last.response, error]);
  async function send(form) {
    setLast({});
    const request = requestOf(handler, form);
    const line = command(view, `call ${[unit, name, ...keyed ? [form.key] : [], request].map(word).join(' ')}`);
    setLast({ line });
    const response = await change('POST', path`units/${unit}/${name}`, { body: `{${keyed ? `"key":${quoted(form.key)},` : ''}"request":${request}}` });
    setLast({ line, response: indent((await response.text()).trim().slice('{"response":'.length, -1)) });
  }
  return html`
    <${Dialog} title="Call ${name}" onClose=${onClose}>
      <form class="stack" onSubmit=${submitted((form) => run(() => send(form)))}>
        ${keyed && html`<${Input} at="key" field=${{ name: 'key', type: 'string', required: true }} />`}
        ${fields.map((field, at) => html`<${Input} field=${field} at=${String(at)} />`)}
        <div class="row"><small class="grow">${EFFECTS[kind]}</small><button ref=${button} class="primary" disabled=${busy}>Call</button></div>
        <${Failure} error=${error} />
        ${last.response && html`<pre role="status" aria-label="Response">${last.response}</pre>`}
        ${last.line && html`<${Command} line=${last.line} />`}
      </form>
    <//>`;
}

/** The handlers that the user may call. called is the name of the one whose form is open. */
export function Handlers({ view, unit, called }) {
  const { data: handlers = [] } = useLoad(unit, async () => handlersOf(await describe(), unit), 15 * POLL);
  const open = handlers.find((h) => h.handler === called);
  return handlers.length > 0 && html`
    <h2>Handlers</h2>
    <${Table} label="Handlers" rows=${handlers} id=${(h) => h.handler} columns=${[
      ['Handler', (h) => html`<b>${h.handler}</b> <span class="dim">${h.kind}</span>`],
      ['Request', (h) => html`<code>${h.fields.map((f) => f.name ?? f.type).join(', ')}</code>`, 'prose'],
      ['Actions', (h) => html`<button aria-label="Call ${h.handler}" onClick=${() => go(here({ call: h.handler }))}>Call…</button>`, 'actions'],
    ]} />
    ${open && html`<${Call} key=${called} view=${view} handler=${open} onClose=${() => go(here({ call: '' }))} />`}`;
}
