// Queues, their jobs, and schedules.

import { html, useState } from '../third_party/htm-preact.js';
import { change, path, read } from '../api.js';
import { clip, count, keyText, moment, seconds, some, valueText } from '../format.js';
import { here, useLoad } from '../hooks.js';
import { Confirm, Failure, State, Table, Tabs, tell, useAction } from '../parts.js';

const STATES = ['dead', 'waiting', 'running', 'ready'];
const SHOWN = 25;

const post = (queue, verb, body) => change('POST', path`spaces/${queue}/jobs/${verb}`, { body: JSON.stringify(body) });
const when = (at) => (at ? moment(at) : '–');
const failure = (f) => f && html`${clip(f.error, 300)}<small>${f.last && `${moment(f.last)}, `}attempt ${f.attempts}</small>`;

/** The jobs of a queue in one state. A listing goes through the log, so only that of dead jobs follows their count. */
function Jobs({ queue, state, onChange }) {
  const { data, error, reload } = useLoad([queue.name, state, state === 'dead' && queue.dead].join(),
    () => read(path`spaces/${queue.name}/jobs?state=${state}&limit=${SHOWN}`));
  const [cancelling, setCancelling] = useState();
  const action = useAction();
  async function act(job, verb, body, done) {
    await post(queue.name, verb, { key: job.key, ...body });
    tell(`Job ${clip(keyText(job.key))} ${done}.`);
    reload();
    onChange();
  }
  const jobs = data?.jobs ?? [];
  return html`
    <div class="row">
      <h2 class="grow">Jobs of ${queue.name}</h2>
      <button onClick=${reload}>Refresh</button>
      <${Tabs} label="Job state" items=${STATES.map((s) => [`${count(queue[s])} ${s}`, here({ queue: queue.name, state: s }), s === state])} />
    </div>
    <${Failure} error=${action.error ?? error} />
    ${jobs.length > 0 && html`<${Table} label="Jobs" rows=${jobs} id=${(j) => keyText(j.key)} columns=${[
      ['Key and value', (j) => html`<code>${clip(keyText(j.key))}</code><small><code>${valueText(j.value)}</code></small>`, 'cut'],
      ['Attempts', (j) => count(j.attempts), 'number'],
      ...state === 'waiting' ? [['Due', (j) => j.awaits ? 'once stored' : when(j.due), 'dim']] : [],
      ['Last error', (j) => failure(j.failure), 'prose'],
      ['Actions', (j) => state !== 'running' && html`
        ${state === 'dead' && html`<button data-key="r" onClick=${() => action.run(() => act(j, 'retry', {}, 'is back in its queue'))}>Retry</button>`}
        ${state === 'waiting' && html`<button data-key="r" onClick=${() => action.run(() => act(j, 'reschedule', { in: '0s' }, 'is due'))}>Run now</button>`}
        <button data-key="d" onClick=${() => setCancelling(j)}>Cancel…</button>`, 'actions'],
    ]} />`}
    ${data && (jobs.length === 0 || jobs.length < data.counts[state]) && html`<p class="dim">${count(jobs.length)} of ${some(data.counts[state], `${state} job`)} shown.</p>`}
    ${cancelling && html`
      <${Confirm} verb="Cancel the job" name=${queue.name} onClose=${() => setCancelling()}
        action=${() => act(cancelling, 'cancel', { dead: state === 'dead' }, 'was cancelled')}>
        Job ${clip(keyText(cancelling.key))} will be removed, and will never run.
      <//>`}`;
}

export function Queues({ queues, query, onChange }) {
  const action = useAction();
  async function retryAll({ name }) {
    const { done, left } = await (await post(name, 'retry', { all: true })).json();
    onChange();
    if (left) throw new Error(`${some(done, 'job')} retried. ${count(left)} stay: retry one to see why.`);
    tell(`${some(done, 'job')} of ${name} retried.`);
  }
  const chosen = queues.find((q) => q.name === query.queue) ?? queues.find((q) => q.dead > 0);
  return queues.length > 0 && html`
    <h2>Queues</h2>
    <${Failure} error=${action.error} />
    <${Table} label="Queues" rows=${queues} id=${(q) => q.name} columns=${[
      ['Queue', (q) => html`<a href=${here({ queue: q.name, state: '' })}>${q.name}</a>`],
      ['Ready', (q) => count(q.ready), 'number'],
      ['Running', (q) => count(q.running), 'number'],
      ['Waiting', (q) => count(q.waiting), 'number'],
      ['Dead', (q) => count(q.dead), 'number'],
      ['Oldest ready', (q) => (q.ready ? seconds(q.oldest_seconds) : '–'), 'number dim'],
      ['Last error of a dead job', (q) => failure(q.failure), 'prose'],
      ['Actions', (q) => q.dead > 0 && html`<button disabled=${action.busy} onClick=${() => action.run(() => retryAll(q))}>Retry all</button>`, 'actions'],
    ]} />
    ${chosen && html`<${Jobs} queue=${chosen} onChange=${onChange}
      state=${STATES.includes(query.state) ? query.state : STATES.find((s) => chosen[s] > 0) ?? 'dead'} />`}`;
}

export function Schedules({ schedules, onChange }) {
  const action = useAction();
  async function run({ unit, name }) {
    await change('POST', path`schedules/${unit}/${name}/run`);
    tell(`${name} will run now.`);
    onChange();
  }
  return schedules.length > 0 && html`
    <h2>Schedules</h2>
    <${Failure} error=${action.error} />
    <${Table} label="Schedules" rows=${schedules} id=${(s) => s.name} columns=${[
      ['Schedule', (s) => html`<b>${s.name}</b><small><code>${s.schedule}</code></small>`],
      ['State', (s) => html`<${State} is=${s.attempts ? 'failing' : s.running ? 'running' : 'waiting'} />`],
      ['Last run', (s) => when(s.last_run)],
      ['Next run', (s) => when(s.next_run)],
      ['Last error', (s) => failure(s.failure), 'prose'],
      ['Actions', (s) => html`<button data-key="r" onClick=${() => action.run(() => run(s))}>Run now</button>`, 'actions'],
    ]} />`;
}
