// The keyboard: shortcuts, their list, and the box that finds things.

import { html, useRef, useState } from './third_party/htm-preact.js';
import { go, link, useEvent } from './hooks.js';
import { Dialog, submitted } from './parts.js';

// How long g waits for its second key, in milliseconds, and how many things are found at most.
const CHORD = 1500;
const FOUND = 9;

/** Moves the focus among the rows of the page. */
function step(by) {
  const rows = [...document.querySelectorAll('main [data-row]')];
  rows[Math.max(0, rows.indexOf(document.activeElement.closest('[data-row]')) + by)]?.focus();
}

/** A key presses the element that names it in data-key: in the row that has the focus, or outside of all rows. */
function target(key) {
  const row = document.activeElement.closest('[data-row]');
  if (key === 'Enter') return row === document.activeElement && row.querySelector('a');
  const named = [...document.querySelectorAll(`[data-key="${CSS.escape(key)}"]`)];
  return named.find((e) => row?.contains(e)) ?? named.find((e) => !e.closest('[data-row]'));
}

export function useKeys() {
  const chord = useRef(0);
  useEvent(window, 'keydown', (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
    if (event.target.matches('input, textarea, select')) {
      if (event.key === 'Escape') event.target.blur();
      return;
    }
    const key = Date.now() - chord.current < CHORD ? `g ${event.key}` : event.key;
    chord.current = key === 'g' ? Date.now() : 0;
    if (key === 'j' || key === 'k') step(key === 'j' ? 1 : -1);
    const element = target(key);
    if (!element) return;
    event.preventDefault();
    if (element.matches('input')) element.focus();
    else element.click();
  });
}

const KEYS = [
  ['/', 'Find a page, space, sink or member'], ['j', 'Next row'], ['k', 'Previous row'], ['Enter', 'Open the row'], ['y', 'Copy the command'],
  ['f', 'Filter'], ['n', 'Next page'], ['p', 'Pause the live tail'], ['r', 'Replay the dead letter'], ['d', 'Drop the dead letter'],
  ['t', 'Switch theme'], ['Esc', 'Close, or leave a field'],
];

export const KeyList = ({ pages, onClose }) => html`
  <${Dialog} title="Keyboard shortcuts" onClose=${onClose}>
    <dl class="keys">
      ${[...pages.map((p) => [p.keys, p.title]), ...KEYS].map(([keys, does]) => html`
        <div><dt>${keys.split(' ').map((key) => html`<kbd>${key}</kbd>`)}</dt><dd>${does}</dd></div>`)}
    </dl>
  <//>`;

export function Finder({ pages, view, onClose }) {
  const [{ text, at }, setState] = useState({ text: '', at: 0 });
  const things = (kind, page, list = []) => list.map(({ name }) => ({ kind, name, href: link(page, { [kind]: name }) }));
  const found = [
    ...pages.map((p) => ({ kind: 'page', name: p.title, href: link(p.name) })),
    ...things('space', 'spaces', view?.spaces), ...things('sink', 'pump', view?.sinks), ...things('member', 'events', view?.members),
  ].filter((thing) => thing.name.toLowerCase().includes(text.toLowerCase())).slice(0, FOUND);
  function open(thing) {
    onClose();
    go(thing.href);
  }
  function move(event) {
    const by = { ArrowDown: 1, ArrowUp: found.length - 1 }[event.key];
    if (!by || !found.length) return;
    event.preventDefault();
    setState({ text, at: (at + by) % found.length });
  }
  return html`
    <${Dialog} title="Find" onClose=${onClose}>
      <form class="stack" onSubmit=${submitted(() => found[at] && open(found[at]))}>
        <input role="combobox" aria-label="Name" aria-expanded="true" aria-controls="found" aria-activedescendant=${found[at] && `found${at}`}
          placeholder="A page, space, sink or member" autocomplete="off" onInput=${(e) => setState({ text: e.target.value, at: 0 })} onKeyDown=${move} />
        <ul id="found" role="listbox" aria-label="Results">
          ${found.map((thing, i) => html`
            <li id="found${i}" role="option" aria-selected=${String(i === at)} onClick=${() => open(thing)}>${thing.name}<small>${thing.kind}</small></li>`)}
        </ul>
        ${!found.length && html`<p class="dim">No matches.</p>`}
      </form>
    <//>`;
}
