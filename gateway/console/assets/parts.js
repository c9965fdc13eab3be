// What several pages are made of.

import { html, useLayoutEffect, useRef, useState } from './third_party/htm-preact.js';
import { command } from './format.js';

const ICONS = {
  good: 'M5 12.5l4.5 4.5L19 7.5',
  warn: 'M12 4l9 16H3zM12 10v4M12 17v.01',
  bad: 'M8.3 3h7.4L21 8.3v7.4L15.7 21H8.3L3 15.7V8.3zM12 8v5M12 16v.01',
  copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
  find: 'M4 10.5a6.5 6.5 0 1 0 13 0a6.5 6.5 0 1 0-13 0M15.5 15.5L20 20',
  theme: 'M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10z',
  keys: 'M3 6h18v12H3zM7 10h.01M12 10h.01M17 10h.01M8 14h8',
  close: 'M6 6l12 12M18 6L6 18',
};

export const Icon = ({ name }) => html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${ICONS[name]} /></svg>`;

const TONES = {
  good: ['ready', 'ok', 'written', 'live', 'following', 'loaded', 'open', 'stored'],
  bad: ['no answer', 'no leader', 'differs', 'away', 'held back', 'taken out', 'error', 'removed', 'dropped', 'rejected', 'dead-letter'],
  plain: ['info', 'updated', 'parked', 'connecting', 'waiting', 'running', 'before-start', 'absent', 'in-grid'],
};

/** A state in a word. Its colour only repeats what the word says. */
export const State = ({ is }) => html`<span class="state ${Object.keys(TONES).find((tone) => TONES[tone].includes(is)) ?? 'warn'}">${is}</span>`;

export const Bar = ({ share, tone = '' }) => html`<span class="bar ${tone}"><span style=${{ width: `${Math.min(1, share || 0) * 100}%` }} /></span>`;

/** The class of a member's colour and its letters, the same on every page. */
export function look(view, name) {
  const i = view.members.findIndex((m) => m.name === name);
  if (i < 0) return { hue: 'bad', letters: '?' };
  const letter = (n) => String.fromCharCode(65 + n);
  return { hue: `hue${i % 6}`, letters: (i < 26 ? '' : letter(Math.floor(i / 26) - 1)) + letter(i % 26) };
}

export function MemberName({ view, name }) {
  const { hue, letters } = look(view, name);
  return html`<span class="member"><span class="chip ${hue}" aria-hidden="true">${letters}</span>${name}</span>`;
}

export const Heading = ({ title, children }) => html`<div class="heading"><h1>${title}</h1><p>${children}</p></div>`;

/** Links of which one is the present choice; items are [label, address, chosen]. */
export const Tabs = ({ label, items }) => html`
  <nav class="tabs" aria-label=${label}>
    ${items.map(([text, href, chosen]) => html`<a key=${text} href=${href} aria-current=${chosen ? 'true' : null}>${text}</a>`)}
  </nav>`;

/**
 * A table whose rows keep their place and focus by id. columns are [title, cell of a row, class].
 */
export const Table = ({ label, rows, id, columns }) => html`
  <div class="card scroll" role="region" aria-label=${label} tabindex="0">
    <table>
      <thead><tr>${columns.map(([title, , kind]) => html`<th scope="col" class=${kind}>${title}</th>`)}</tr></thead>
      <tbody>
        ${rows.map((row) => html`
          <tr key=${id(row)} data-row tabindex="-1">${columns.map(([, cell, kind]) => html`<td class=${kind}>${cell(row)}</td>`)}</tr>`)}
      </tbody>
    </table>
  </div>`;

/** Says something in a corner, and to screen readers. */
export const tell = (text) => dispatchEvent(new CustomEvent('tell', { detail: text }));

export function Command({ line }) {
  const code = useRef();
  async function copy() {
    try {
      await navigator.clipboard.writeText(line);
      tell('Copied.');
    } catch { // there is no clipboard without TLS
      getSelection().selectAllChildren(code.current);
      tell(document.execCommand('copy') ? 'Copied.' : 'Selected: copy it with the keyboard.');
    }
  }
  return html`
    <span class="command">
      <code ref=${code}>${line}</code>
      <button type="button" class="quiet" data-key="y" aria-label="Copy the command" onClick=${copy}><${Icon} name="copy" /></button>
    </span>`;
}

/** The end of every page. */
export const Same = ({ view, args, route }) => html`
  <div class="same"><span>Equivalent command</span><${Command} line=${command(view, args)} /><code>${route}</code></div>`;

export const Empty = ({ title, children }) => html`<div class="card empty"><strong>${title}</strong>${children}</div>`;

export const Failure = ({ error }) => error && html`
  <div class="notice bad" role="alert"><${Icon} name="bad" /><p>${error.message}<small>${error.hint}</small></p></div>`;

/** Runs one action at a time, and keeps why the last has failed. */
export function useAction() {
  const [state, setState] = useState({});
  async function run(action) {
    if (state.busy) return;
    setState({ busy: true });
    try {
      await action();
      setState({});
    } catch (error) {
      setState({ error });
    }
  }
  return { ...state, run };
}

/** Returns a handler that gives the fields of a form to submit. */
export const submitted = (submit) => (event) => {
  event.preventDefault();
  submit(Object.fromEntries(new FormData(event.target)));
};

/** A modal dialog for as long as it is rendered. The focus returns to where it was. */
export function Dialog({ title, onClose, children }) {
  const element = useRef();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog.showModal();
    dialog.onclose = onClose;
    return () => {
      dialog.onclose = null;
      dialog.close();
    };
  }, []);
  return html`
    <dialog ref=${element} aria-label=${title}>
      <h2>${title}</h2>
      ${children}
      <button class="quiet close" aria-label="Close" onClick=${onClose}><${Icon} name="close" /></button>
    </dialog>`;
}

/** Asks for a name before something is destroyed. */
export function Confirm({ verb, name, action, onClose, children }) {
  const [typed, setTyped] = useState('');
  const { run, error } = useAction();
  return html`
    <${Dialog} title=${verb} onClose=${onClose}>
      <form class="stack" onSubmit=${submitted(() => run(() => action().then(onClose)))}>
        <p>${children}</p>
        <label><span>Type <code>${name}</code> to confirm</span><input autocomplete="off" onInput=${(e) => setTyped(e.target.value)} /></label>
        <${Failure} error=${error} />
        <button class="danger" disabled=${typed !== name}>${verb}</button>
      </form>
    <//>`;
}
