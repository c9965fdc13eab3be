// How pages come by their state: from the address, and from the member.

import { useEffect, useLayoutEffect, useRef, useState } from './third_party/htm-preact.js';

export const POLL = 2000;

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Calls the latest handler for events of a target. */
export function useEvent(target, type, handler) {
  const latest = useRef();
  latest.current = handler;
  useLayoutEffect(() => {
    const listener = (event) => latest.current(event);
    target.addEventListener(type, listener);
    return () => target.removeEventListener(type, listener);
  }, [target, type]);
}

export function useVisible() {
  const [visible, setVisible] = useState(!document.hidden);
  useEvent(document, 'visibilitychange', () => setVisible(!document.hidden));
  return visible;
}

/**
 * Loads something, and again every so many milliseconds while the tab is visible. load gets what
 * it returned last. After an error the last data stay; with another key they do not.
 * @returns {{data?: any, error?: Error, at?: number, reload: () => void}}
 */
export function useLoad(key, load, every = 0) {
  const [state, setState] = useState({});
  const [round, setRound] = useState(0);
  const active = useVisible() || !every;
  const current = state.key === key ? state : { key };
  useEffect(() => {
    let running = active;
    (async () => {
      for (let last = current; running; await sleep(every)) {
        try {
          last = { key, data: await load(last.data), at: Date.now() };
        } catch (error) {
          last = { ...last, error };
        }
        if (running) setState(last);
        if (!every || last.error?.status === 403) return;
      }
    })();
    return () => { running = false; };
  }, [key, every, active, round]);
  return { ...current, reload: () => setRound((n) => n + 1) };
}

/** Returns the address of a page. Empty parameters are left out. */
export function link(page, query = {}) {
  const search = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
  return `#/${page}${search && '?'}${search}`;
}

function route() {
  const [, page, search] = location.hash.match(/^#?\/?([^?]*)(.*)/);
  return { page: page || 'grid', query: Object.fromEntries(new URLSearchParams(search)) };
}

/** Returns the present address with some parameters changed. */
export const here = (changes) => link(route().page, { ...route().query, ...changes });

export function go(address) {
  location.hash = address;
}

export function useRoute() {
  const [now, setNow] = useState(route);
  useEvent(window, 'hashchange', () => setNow(route()));
  return now;
}
