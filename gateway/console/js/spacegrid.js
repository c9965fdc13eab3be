// Watches on a Spacegrid cluster, for browsers and Node. spacegrid.d.ts documents the API.

const CREDIT = 1000;
const TIMEOUT_MS = 5000;
const BACKOFF_MIN_MS = 100;
const BACKOFF_MAX_MS = 5000;
// Close codes that every member would repeat.
const REFUSALS = { 4400: 'BAD_MESSAGE', 4401: 'LOGIN_FAILED', 4413: 'MESSAGE_TOO_LARGE' };

export class WatchError extends Error {
  constructor({ name, message, code, hint, retryable = false }) {
    super(message);
    Object.assign(this, { name, code, hint, retryable });
  }
}

const lost = (message) => new WatchError({ name: 'CONNECTION_LOST', message, retryable: true });

export function watch(members, space, options = {}) {
  const urls = [members].flat().map(socketURL);
  const { credit = CREDIT, timeout = TIMEOUT_MS, parse = parseExactly, WebSocket = globalThis.WebSocket } = options;
  if (urls.length === 0) throw new TypeError('spacegrid: give the address of at least one member');
  if (!Number.isInteger(credit) || credit < 1 || !(timeout > 0)) throw new RangeError('spacegrid: credit is an integer from 1 up, and timeout is above 0');
  if (!WebSocket) throw new TypeError('spacegrid: there is no WebSocket: use Node 26 or later, or pass the option WebSocket');
  return new Watch(urls, space, { ...options, credit, timeout, parse, WebSocket });
}

export async function* mirror(events) {
  const entries = new Map();
  const partitions = new Map(); // by key
  let complete = false;
  for await (const e of events) {
    if (e.op === 'snapshot_end') {
      complete = true;
    } else if (e.op === 'reset') {
      complete = false;
      for (const [key, partition] of partitions) {
        if ((e.partition ?? partition) === partition) remove(key);
      }
    } else {
      const key = typeof e.key === 'string' ? e.key : JSON.stringify(e.key);
      if ('value' in e) {
        entries.set(key, e.value);
        partitions.set(key, e.partition);
      } else {
        remove(key);
      }
    }
    if (complete && !e.more) yield entries;
  }

  function remove(key) {
    entries.delete(key);
    partitions.delete(key);
  }
}

// Watch resumes from its last cursor when it loses a member. The events after that cursor arrive again, and
// are dropped by their seq. A reset voids the cursor until the new snapshot has ended: another member might
// resume from it without repeating the snapshot, of which the consumer has only a part.
class Watch {
  #urls;
  #space;
  #options;
  #events = this.#run();
  #from; // 'snapshot', 'now' or a cursor
  #seen = new Map(); // the last seq, by partition
  #dirty = false; // events were delivered that no cursor covers
  #live = false;

  constructor(urls, space, options) {
    this.#urls = urls;
    this.#space = space;
    this.#options = options;
    this.#from = options.from || 'snapshot';
  }

  get cursor() {
    return this.#from === 'snapshot' || this.#from === 'now' ? undefined : this.#from;
  }

  [Symbol.asyncIterator]() {
    return this.#events;
  }

  async *#run() {
    const { signal, onState } = this.#options;
    for (let attempt = 0, failures = 0; !signal?.aborted; attempt++) {
      const connection = new Connection(this.#urls[attempt % this.#urls.length], this.#options);
      try {
        yield* this.#follow(connection);
      } catch (error) {
        if (signal?.aborted) return;
        if (!(error instanceof WatchError && error.retryable)) throw error;
        onState?.({ state: 'reconnecting', member: connection.url, error });
      } finally {
        connection.close();
      }
      failures = this.#live ? 0 : failures + 1;
      this.#live = false;
      // Exponential backoff for each round through the members, with jitter.
      const most = Math.min(BACKOFF_MAX_MS, BACKOFF_MIN_MS * 2 ** Math.floor(failures / this.#urls.length));
      const [low, high] = connection.retryMs ?? [most / 2, most];
      await sleep(low + Math.random() * (high - low), signal);
    }
  }

  async *#follow(connection) {
    const { credit, user, password, token, where, args, template, before, claims, consistent, batchMs, onState, signal } = this.#options;
    if (!this.cursor && this.#dirty) yield this.#reset({ reason: 'interrupted' });
    const from = this.#from;
    let snapshot = from === 'snapshot';
    let used = 0;
    await connection.open({ t: 'hello', client: 'spacegrid.js', user, password, token });
    connection.send({ t: 'watch', id: 1, space: this.#space, from, credit, where, args, template, before, claims, consistent, batch_ms: batchMs });
    while (!signal?.aborted) {
      const frame = await connection.next();
      if (frame.t === 'error') throw new WatchError(frame);
      if (frame.t === 'reset') {
        snapshot = true;
        yield this.#reset(frame);
      }
      for (const e of frame.entries ?? frame.events ?? []) {
        if (signal?.aborted) return;
        if (frame.entries || !(e.seq <= this.#seen.get(e.partition))) {
          if (frame.events) this.#seen.set(e.partition, e.seq);
          this.#dirty = true;
          yield frame.entries ? { op: 'snapshot', ...e } : e;
        }
        // Credit returns only after the consumer has finished with an event.
        if (++used >= credit / 2) {
          connection.send({ t: 'credit', id: 1, n: used });
          used = 0;
        }
      }
      snapshot &&= frame.t !== 'snapshot_end';
      if (frame.cursor && !snapshot) this.#from = frame.cursor;
      // A watch from now can be resumed only once it has its first cursor.
      if (!this.#live && frame.t !== 'welcome' && this.#from !== 'now') {
        this.#live = true;
        onState?.({ state: 'live', member: connection.url });
      }
      if (frame.t === 'snapshot_end') yield { op: 'snapshot_end' };
    }
  }

  #reset({ reason, partition }) {
    this.#from = 'snapshot';
    this.#dirty = partition !== undefined; // the consumer keeps the other partitions
    if (partition === undefined) {
      this.#seen.clear();
      return { op: 'reset', reason };
    }
    this.#seen.delete(partition);
    return { op: 'reset', reason, partition };
  }
}

// Connection is one WebSocket as a queue of frames, whose length the credit bounds. It sends a ping in every
// period of the timeout, and ends after a period in which nothing has arrived.
class Connection {
  url;
  retryMs; // the pause that a member asks for when it shuts down
  #options;
  #socket;
  #timer;
  #frames = [];
  #error;
  #wake = () => {};

  constructor(url, options) {
    this.url = url;
    this.#options = options;
  }

  async open(hello) {
    const { WebSocket, timeout, parse, signal } = this.#options;
    if (signal?.aborted) return;
    let heard = true;
    this.#socket = Object.assign(new WebSocket(this.url, 'grid.v1'), {
      onopen: () => {
        this.send(hello);
        this.#wake();
      },
      onmessage: ({ data }) => {
        heard = true;
        try {
          this.#receive(parse(data));
        } catch (error) {
          this.#end(error);
        }
      },
      onerror: () => this.#end(lost(`no connection to ${this.url} (is the member up, and does it allow this origin?)`)),
      onclose: ({ code, reason }) => this.#end(code in REFUSALS
        ? new WatchError({ name: REFUSALS[code], message: reason })
        : lost(`${this.url} has closed the connection: ${reason || code}`)),
    });
    this.#timer = setInterval(() => {
      if (!heard) this.#end(lost(`${this.url} has not answered for ${timeout} ms`));
      heard = false;
      this.send({ t: 'ping' });
    }, timeout);
    signal?.addEventListener('abort', this.close);
    await this.#change();
  }

  send(frame) {
    if (!this.#error && this.#socket?.readyState === 1) this.#socket.send(JSON.stringify(frame));
  }

  /** Returns the next frame. After the last one, it throws the reason why the connection has ended. */
  async next() {
    while (this.#frames.length === 0) {
      if (this.#error) throw this.#error;
      await this.#change();
    }
    return this.#frames.shift();
  }

  close = () => this.#end(lost('the watch has ended'));

  #change() {
    return new Promise((resolve) => { this.#wake = resolve; });
  }

  #receive(frame) {
    if (this.#error || frame.t === 'pong') return;
    if (frame.t === 'bye') {
      this.retryMs = frame.retry_ms;
      return;
    }
    // Marks need no credit, so only the latest is kept for a consumer that has stalled.
    if (frame.t === 'mark' && this.#frames.at(-1)?.t === 'mark') this.#frames.pop();
    this.#frames.push(frame);
    this.#wake();
  }

  #end(error) {
    if (this.#error) return;
    this.#error = error;
    clearInterval(this.#timer);
    this.#options.signal?.removeEventListener('abort', this.close);
    this.#socket?.close();
    this.#wake();
  }
}

function socketURL(member) {
  const url = new URL(member, globalThis.location?.href);
  if (!/^(http|ws)s?:$/.test(url.protocol)) throw new TypeError(`spacegrid: ${member} is not an address like http://127.0.0.1:7380`);
  return `${url.protocol.replace('http', 'ws')}//${url.host}${url.pathname.replace(/\/$/, '')}/v1/ws${url.search}`;
}

/** JSON.parse that returns a BigInt for an integer that a number would round, where the runtime can. */
function parseExactly(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value, context) => (
    typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source) ? BigInt(context.source) : value));
}

function sleep(ms, signal) {
  return new Promise((resolve) => {
    const done = () => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, signal?.aborted ? 0 : ms);
    signal?.addEventListener('abort', done);
  });
}
