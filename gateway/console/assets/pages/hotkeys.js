// The busiest keys of a space.

import { html } from '../third_party/htm-preact.js';
import { path, read } from '../api.js';
import { clip, keyText, short, word } from '../format.js';
import { POLL, useLoad } from '../hooks.js';
import { Bar, Empty, Failure, Same, Table } from '../parts.js';

export function HotKeys({ view, space: { name } }) {
  const { data, error } = useLoad(name, () => read(path`spaces/${name}/hot-keys`), POLL);
  return html`
    <${Failure} error=${error} />
    ${data?.missing.length > 0 && html`<p class="notice plain">Not counted, because they did not answer: ${data.missing.join(', ')}.</p>`}
    ${data?.keys.length > 0 ? html`<${Table} label="Hot keys" rows=${data.keys} id=${(k) => keyText(k.key)} columns=${[
      ['Key', (k) => html`<code>${clip(keyText(k.key))}</code>`, 'cut'],
      ['Operations per second, sampled', (k) => html`<${Bar} share=${k.rate / data.keys[0].rate} />${short(k.rate)}`],
    ]} />` : data && html`<${Empty} title="No hot keys"><p>No key of this space has been used in the last seconds.</p><//>`}
    <${Same} view=${view} args="top ${word(name)}" route="GET /v1/spaces/${name}/hot-keys" />`;
}
