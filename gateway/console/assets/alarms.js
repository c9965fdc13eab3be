// The grid's alarms, in the member's own words.

import { html } from './third_party/htm-preact.js';
import { seconds } from './format.js';
import { link } from './hooks.js';
import { Command, Icon } from './parts.js';

export const tone = (alarm) => (alarm.grave ? 'bad' : 'warn');

function placeOf(alarm) {
  const [kind, name] = alarm.where.split(' ');
  return { sink: link('pump', { sink: name }), reader: link('pump'), site: link('pump'), unit: link('units', { unit: name }), queue: link('units', { queue: name }), schedule: link('units', { unit: name?.split('/')[0] }), group: link('partitions'), member: link('events', { member: name }), space: link('spaces', { space: name, tab: 'views' }) }[kind] ?? link('events');
}

export const Alarms = ({ view, alarms }) => alarms.length > 0 && html`
  <ul class="card alarms" aria-label="Alarms">
    ${alarms.map((a) => html`
      <li key=${a.name + a.where} class=${tone(a)} data-row tabindex="-1">
        <${Icon} name=${tone(a)} />
        <div><strong>${a.says}</strong><p>${a.do}</p><${Command} line=${a.command} /></div>
        <p class="about">
          <span class="state">${a.name}</span>
          <span>${a.grave && 'grave · '}<a href=${placeOf(a)}>${a.where}</a> · ${seconds((new Date(view.at) - new Date(a.since)) / 1000)}</span>
        </p>
      </li>`)}
  </ul>`;
