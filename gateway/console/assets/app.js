// The frame around the pages: who is looking, the overview that all of them share, and the theme.

import { html, render, useEffect, useLayoutEffect, useState } from './third_party/htm-preact.js';
import { tone } from './alarms.js';
import { logOut, read } from './api.js';
import { clock, seconds } from './format.js';
import { POLL, link, useEvent, useLoad, useRoute } from './hooks.js';
import { Finder, KeyList, useKeys } from './keys.js';
import { Failure, Icon } from './parts.js';
import { Events } from './pages/events.js';
import { Grid } from './pages/grid.js';
import { Login } from './pages/login.js';
import { Partitions } from './pages/partitions.js';
import { Pump } from './pages/pump.js';
import { Spaces } from './pages/spaces.js';
import { Units } from './pages/units.js';

const PAGES = [
  { name: 'grid', title: 'Grid', keys: 'g g', Page: Grid },
  { name: 'spaces', title: 'Spaces', keys: 'g s', Page: Spaces },
  { name: 'units', title: 'Units', keys: 'g u', Page: Units },
  { name: 'pump', title: 'Pump', keys: 'g p', Page: Pump },
  { name: 'partitions', title: 'Partitions', keys: 'g a', Page: Partitions },
  { name: 'events', title: 'Events', keys: 'g e', Page: Events },
];

const THEME = 'spacegrid.theme';
const TOAST = 4000;
const systemDark = matchMedia('(prefers-color-scheme: dark)');

/** The system's theme, unless the other one was chosen. */
function useTheme() {
  const system = () => (systemDark.matches ? 'dark' : 'light');
  const current = () => localStorage.getItem(THEME) ?? system();
  const [theme, setTheme] = useState(current);
  useEvent(systemDark, 'change', () => setTheme(current()));
  useLayoutEffect(() => { document.documentElement.style.colorScheme = theme; }, [theme]);
  return [theme, () => {
    const other = theme === 'dark' ? 'light' : 'dark';
    if (other === system()) localStorage.removeItem(THEME);
    else localStorage.setItem(THEME, other);
    setTheme(other);
  }];
}

function Age({ at, by }) {
  const [, tick] = useState();
  useEffect(() => {
    const timer = setInterval(() => tick(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  const age = Date.now() - at;
  return html`<span class="age ${age > 2.5 * POLL ? 'bad' : 'good'}">${by}, ${seconds(age / 1000)} ago</span>`;
}

function Toast() {
  const [told, setTold] = useState();
  useEvent(window, 'tell', setTold);
  useEffect(() => {
    const timer = setTimeout(setTold, TOAST);
    return () => clearTimeout(timer);
  }, [told]);
  return html`<div class="toast" role="status">${told && html`<p>${told.detail}</p>`}</div>`;
}

/** Says that the member behind the page is gone, and leads to the others. */
function Gone({ view, at }) {
  const others = view.members.filter((m) => m.http && m.name !== view.by).slice(0, 5);
  return html`
    <div class="notice bad" role="alert">
      <${Icon} name="bad" />
      <p>
        ${view.by} does not answer, and it serves this page. The data shown is from ${clock(at)}.${' '}
        ${others.map((m) => html`<a href="${location.protocol}//${m.http}/${location.hash}">Open on ${m.name}</a>`)}
      </p>
    </div>`;
}

function Console({ who, theme, toggleTheme }) {
  const { page, query } = useRoute();
  const { data: view, error, at, reload } = useLoad('overview', () => read('overview'), POLL);
  const [Open, setOpen] = useState();
  const { name, title, Page } = PAGES.find((p) => p.name === page) ?? PAGES[0];
  const alarms = view?.alarms ?? [];
  const gone = view && error?.status === 0;
  useKeys();
  useEffect(() => { document.title = `${alarms.length ? `(${alarms.length}) ` : ''}${title} · ${view?.cluster ?? 'Spacegrid'}`; });
  useLayoutEffect(() => {
    document.querySelector('main').focus();
    scrollTo(0, 0);
  }, [name, query.space, query.after]);
  return html`
    <header>
      <a class="brand" href=${link('grid')}><img src="console/icon.svg" alt="" />${view?.cluster ?? 'Spacegrid'}</a>
      <nav aria-label="Pages">
        ${PAGES.map((p) => html`
          <a href=${link(p.name)} data-key=${p.keys} aria-current=${p.name === name ? 'page' : null}>
            ${p.title}${p.Page === Grid && alarms.length > 0 && html`<span class="badge ${tone(alarms[0])}" title="Alarms">${alarms.length}</span>`}
          </a>`)}
      </nav>
      <div class="tools">
        ${view && html`<${Age} at=${at} by=${view.by} />`}
        <button class="find" data-key="/" aria-label="Find" onClick=${() => setOpen(() => Finder)}><${Icon} name="find" /><span class="roomy">Find</span><kbd class="roomy">/</kbd></button>
        <button class="quiet roomy" data-key="?" aria-label="Keyboard shortcuts" title="Keyboard shortcuts" onClick=${() => setOpen(() => KeyList)}><${Icon} name="keys" /></button>
        <button class="quiet" data-key="t" aria-label="Switch theme" title="Switch theme" onClick=${toggleTheme}><${Icon} name="theme" /></button>
        ${who.closed && html`<button onClick=${logOut}>Log out<span class="roomy dim">${who.user}</span></button>`}
      </div>
    </header>
    <main tabindex="-1">
      ${gone ? html`<${Gone} view=${view} at=${at} />` : Page !== Spaces && html`<${Failure} error=${error} />`}
      ${Page !== Grid && alarms[0]?.grave && html`
        <div key="alarm" class="notice bad"><${Icon} name="bad" /><p>${alarms[0].says} <a href=${link('grid')}>What to do</a></p></div>`}
      ${(view || Page === Spaces) && html`<${Page} key=${name} ...${{ view, query, who, theme, gone, reload }} />`}
    </main>
    ${Open && html`<${Open} pages=${PAGES} view=${view} onClose=${() => setOpen()} />`}
    <${Toast} />`;
}

function App() {
  const [theme, toggleTheme] = useTheme();
  const [who, setWho] = useState(); // null: a login is needed
  useEvent(window, 'logout', () => setWho(null));
  // Whatever else keeps the member from saying is told by the first page.
  useEffect(() => { read('whoami').then(setWho, (problem) => problem.status !== 401 && setWho({})); }, []);
  if (who === null) return html`<${Login} onLogin=${setWho} />`;
  return who && html`<${Console} ...${{ who, theme, toggleTheme }} />`;
}

render(html`<${App} />`, document.getElementById('app'));
