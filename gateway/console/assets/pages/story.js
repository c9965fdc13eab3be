// What has become of one entry or request.

import { html } from '../third_party/htm-preact.js';
import { read } from '../api.js';
import { clip, moment, word } from '../format.js';
import { go, here, link, useLoad } from '../hooks.js';
import { Empty, Failure, Same, State, Table, submitted } from '../parts.js';

const numbered = (rows) => rows.map((row, id) => ({ ...row, id }));
const entryLink = (space, key) => key && html`<a href=${link('spaces', { space, tab: 'history', entry: key })}><code>${clip(key)}</code></a>`;

function Told({ view, search, args }) {
  const { data: story, error, reload } = useLoad(search, () => read(`story?${search}`));
  return html`
    <${Failure} error=${error} />
    ${story && html`
      <div class="row"><${State} is=${story.state} /><p class="grow">${story.why}</p><button onClick=${reload}>Refresh</button></div>
      ${story.events.length > 0 && html`<${Table} label="History" rows=${numbered(story.events)} id=${(e) => e.id} columns=${[
        ['Time', (e) => e.at && html`<time title=${e.at}>${moment(e.at)}</time>`, 'dim'],
        ['Event', (e) => e.what],
        ['Space', (e) => e.space],
        ['Key', (e) => entryLink(e.space, e.key), 'cut'],
        ['Detail', (e) => e.detail, 'prose'],
      ]} />`}
      ${story.jobs.length > 0 && html`<${Table} label="Jobs and timers" rows=${numbered(story.jobs)} id=${(j) => j.id} columns=${[
        ['Queue', (j) => j.queue],
        ['Key', (j) => entryLink(j.queue, j.key), 'cut'],
        ['State', (j) => html`<${State} is=${j.state} />`],
        ['Related by', (j) => (j.same_key ? 'key' : 'transaction'), 'dim'],
        ['Detail', (j) => j.detail, 'prose'],
      ]} />`}
      ${story.ends.map((end) => html`<p class="dim">${end}</p>`)}`}
    <${Same} view=${view} args="history ${args}" route="GET /v1/story?${search}" />`;
}

export function Story({ view, space: { name }, query: { entry = '', request = '' } }) {
  const search = String(new URLSearchParams(entry ? { space: name, key: entry } : { request }));
  return html`
    <div class="filter">
      <form onSubmit=${submitted(({ key }) => go(here({ entry: key, request: '' })))}>
        <label class="field">key<input key=${entry} name="key" data-key="f" defaultValue=${entry} /></label>
      </form>
      <form onSubmit=${submitted(({ id }) => go(here({ entry: '', request: id })))}>
        <label class="field">or request id<input key=${request} name="id" defaultValue=${request} /></label>
      </form>
    </div>
    ${entry || request ? html`<${Told} view=${view} search=${search} args=${entry ? `${word(name)} ${word(entry)}` : `--request ${word(request)}`} />`
      : html`<${Empty} title="Enter a key or a request id"><p>Its history has the calls, timers and jobs, and what the tables have made of it.</p><//>`}`;
}
