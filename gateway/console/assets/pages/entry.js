// One entry, to read, change or remove. Both happen only if it still is as it was read.

import { html, useState } from '../third_party/htm-preact.js';
import { change, path, request } from '../api.js';
import { asText, bytes, bytesText, clip, indent } from '../format.js';
import { useLoad } from '../hooks.js';
import { Confirm, Dialog, Failure, submitted, tell, useAction } from '../parts.js';
import { Elements } from './elements.js';

async function load(address) {
  const response = await request(address);
  const data = new Uint8Array(await response.arrayBuffer());
  const type = response.headers.get('Content-Type');
  const fields = type.startsWith('application/json');
  return {
    type,
    structure: response.headers.has('Spacegrid-Kind'),
    size: data.length,
    version: response.headers.get('ETag').replace(/\D/g, ''),
    text: fields ? indent(new TextDecoder().decode(data)) : bytesText(data),
    binary: !fields && asText(data) === undefined,
  };
}

/** parameter is the key, percent-encoded: it need not be text. */
export function Entry({ space, parameter, onChange, onClose }) {
  const search = `key=${parameter.replace(/[&#]/g, encodeURIComponent)}`;
  const address = path`spaces/${space}/entries?` + search;
  const { data: entry, error } = useLoad(address, () => load(address));
  const [removing, setRemoving] = useState(false);
  const saving = useAction();
  async function send(method, done, body) {
    await change(method, address, { body, headers: { 'If-Match': `"${entry.version}"`, 'Content-Type': entry.type } });
    tell(done);
    onChange();
    onClose();
  }
  return html`
    <${Dialog} title=${new URLSearchParams(search).get('key')} onClose=${onClose}>
      <form class="stack" onSubmit=${submitted(({ value }) => saving.run(() => send('PUT', 'Saved.', value)))}>
        <${Failure} error=${error ?? saving.error} />
        ${entry?.structure && html`
          <${Elements} space=${space} search=${search} />
          <div class="row">
            <small class="grow">Version ${entry.version}.</small>
            <button type="button" onClick=${() => setRemoving(true)}>Remove…</button>
          </div>`}
        ${entry && !entry.structure && html`
          <textarea name="value" aria-label="Value" rows="12" spellcheck=${false} readonly=${entry.binary} defaultValue=${entry.text} />
          <div class="row">
            <small class="grow">Version ${entry.version}, ${bytes(entry.size)}. ${entry.binary ? 'Bytes, in hexadecimal.' : 'Saving resets its lease to the default.'}</small>
            <button type="button" onClick=${() => setRemoving(true)}>Remove…</button>
            <button class="primary" disabled=${entry.binary}>Save</button>
          </div>`}
      </form>
    <//>
    ${removing && html`
      <${Confirm} verb="Remove the entry" name=${space} action=${() => send('DELETE', 'Removed.')} onClose=${() => setRemoving(false)}>
        The entry will be removed from ${clip(space)} and from the sinks that receive its changes.
      <//>`}`;
}
