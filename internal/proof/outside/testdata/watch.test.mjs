// The installed module against real members. The tests run in order, and the last one kills a member.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { WatchError, mirror, watch } from 'spacegrid';

const members = process.env.MEMBERS.trim().split(' ');
const pids = process.env.PIDS.trim().split(' ').map(Number);
const range = (n) => [...Array(n).keys()];
const check = (name, body) => test(name, { timeout: 120_000 }, body);

/** Sends a request to the last member, which is never killed. */
async function send(method, path, body) {
  const response = await fetch(`${members[2]}/v1/${path}`, { method, body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' } });
  assert.ok(response.ok, `${method} ${path}: ${await response.text()}`);
}

const put = (space, key, value) => send('PUT', `spaces/${space}/entries/${key}`, value);

async function create(space, entries) {
  await send('POST', 'spaces', { name: space });
  await Promise.all(range(entries).map((n) => put(space, `k${n}`, { n })));
  // Every member must know the space before a watch fails over to it.
  for (const member of members) assert.ok((await fetch(`${member}/v1/spaces/${space}`)).ok);
}

/** Returns the events up to the first with an op, and leaves the watch open. */
async function until(events, op) {
  const iterator = events[Symbol.asyncIterator]();
  const got = [];
  while (got.at(-1)?.op !== op) {
    const { value, done } = await iterator.next();
    assert.ok(!done, `the watch has ended before ${op}`);
    got.push(value);
  }
  return got;
}

/** A WebSocket class that keeps its instances. */
function spy() {
  return class Spy extends WebSocket {
    static all = [];
    constructor(...args) {
      super(...args);
      Spy.all.push(this);
    }
  };
}

check('members serve the module that npm installs', async () => {
  const response = await fetch(`${members[0]}/spacegrid.js`);
  assert.match(response.headers.get('Content-Type'), /^text\/javascript/);
  assert.equal(await response.text(), readFileSync('node_modules/spacegrid/spacegrid.js', 'utf8'));
});

check('the counter of the manual counts', async (t) => {
  await put('seats', 'A1', { row: 1 });
  await put('seats', 'A2', { row: 1 });
  const counter = spawn(process.execPath, ['counter.mjs'], { stdio: ['ignore', 'pipe', 'inherit'] });
  t.after(() => counter.kill());
  const lines = createInterface(counter.stdout)[Symbol.asyncIterator]();
  for (let line; line !== '2 seats left';) assert.ok(line = (await lines.next()).value, 'the counter has ended');
  await put('seats', 'A1', { buyer: 'ann' });
  assert.equal((await lines.next()).value, '1 seats left');
});

check('a member sends no more than the credit ahead of the loop', async () => {
  await create('credit', 50);
  let received = 0;
  let consumed = 0;
  const parse = (text) => {
    const frame = JSON.parse(text);
    received += frame.entries?.length ?? 0;
    return frame;
  };
  for await (const e of watch(members[2], 'credit', { credit: 4, batchMs: 0, parse })) {
    if (e.op === 'snapshot_end') break;
    await new Promise((resolve) => setTimeout(resolve, 2));
    assert.ok(received - consumed++ <= 4, `${received} sent, ${consumed} consumed`);
  }
  assert.equal(consumed, 50);
});

check('a cursor resumes on another member, and a signal ends the loop', async (t) => {
  await create('cursor', 3);
  const first = watch(members[0], 'cursor', { signal: t.signal });
  assert.equal(first.cursor, undefined);
  await until(first, 'snapshot_end');
  await put('cursor', 'late', { n: 9 });
  const stop = new AbortController();
  const keys = [];
  for await (const e of watch(members[1], 'cursor', { from: first.cursor, where: 'n > ?', args: [5], signal: stop.signal })) {
    keys.push(e.key);
    setTimeout(() => stop.abort());
  }
  assert.deepEqual(keys, ['late']);
});

check('a cursor of another space gives a reset and a snapshot', async (t) => {
  const other = watch(members, 'default', { signal: t.signal });
  await until(other, 'snapshot_end');
  const events = await until(watch(members[2], 'cursor', { from: other.cursor, signal: t.signal }), 'snapshot_end');
  assert.deepEqual(events[0], { op: 'reset', reason: 'changed' });
  assert.equal(events.length, 6);
});

check('a snapshot that is cut short starts again, and the mirror forgets what is gone', async (t) => {
  await create('cut', 20);
  const Spy = spy();
  let removed;
  async function* cutting(events) {
    for await (const e of events) {
      yield e;
      if (removed) continue;
      removed = e.key;
      Spy.all[0].close();
      await send('DELETE', `spaces/cut/entries/${removed}`);
    }
  }
  const { value } = await mirror(cutting(watch(members[2], 'cut', { credit: 2, WebSocket: Spy, signal: t.signal }))).next();
  assert.equal(value.size, 19);
  assert.ok(!value.has(removed));
});

check('the mirror drops one partition at a reset, and shows neither a partial snapshot nor a partial group', async () => {
  const entry = (key, partition, rest) => ({ op: 'snapshot', key, partition, value: 1, ...rest });
  const end = { op: 'snapshot_end' };
  const shown = [];
  for await (const entries of mirror([
    entry('a', 0), entry('b', 1), end, { op: 'reset', partition: 0 }, entry('c', 0), end,
    entry('d', 1, { op: 'written', more: true }), { op: 'removed', key: 'b', partition: 1 },
  ])) shown.push([...entries.keys()].join(''));
  assert.deepEqual(shown, ['ab', 'bc', 'cd']);
});

check('what no retry can mend is thrown', async (t) => {
  const first = (...args) => watch(...args)[Symbol.asyncIterator]().next();
  await assert.rejects(first(members, 'missing'), (error) => error instanceof WatchError && error.name === 'SPACE_NOT_FOUND');
  await assert.rejects(first(members, 'default', { where: 'n <' }), WatchError);
  await assert.rejects(first(members, 'default', { batchMs: 5000 }), { name: 'BAD_MESSAGE' });
  await assert.rejects(first(process.env.SECURED, 'default', { token: 'wrong' }), { name: 'LOGIN_FAILED' });
  await until(watch(process.env.SECURED, 'default', { token: readFileSync('token', 'utf8').trim(), signal: t.signal }), 'snapshot_end');
  assert.throws(() => watch('localhost:7380', 'default'), TypeError);
});

check('a watch leaves a member that has gone silent', async (t) => {
  await create('silent', 0);
  const Spy = spy();
  const states = [];
  const events = watch(members, 'silent', { timeout: 500, WebSocket: Spy, signal: t.signal, onState: (s) => states.push(s) });
  await until(events, 'snapshot_end');
  Spy.all.at(-1).onmessage = null; // as on a link that drops packets
  await put('silent', 'meanwhile', {});
  assert.deepEqual((await until(events, 'written')).map((e) => e.key), ['meanwhile']);
  assert.ok(states.some((s) => /has not answered/.test(s.error?.message)));
});

check('every change arrives once and in order when the member is killed', async () => {
  const [KEYS, STEPS] = [5, 30];
  await create('failover', KEYS);
  const seen = range(KEYS).map(() => []);
  const live = [];
  let writers;
  let count = 0;
  for await (const e of watch(members, 'failover', { onState: (s) => s.state === 'live' && live.push(s.member) })) {
    assert.notEqual(e.op, 'reset');
    if (e.op === 'snapshot_end') {
      writers = Promise.all(range(KEYS).map(async (k) => {
        for (const step of range(STEPS)) await put('failover', `k${k}`, { k, step });
      }));
    }
    if (e.op !== 'updated') continue;
    seen[e.value.k].push(e.value.step);
    if (++count === 20) process.kill(pids[0], 'SIGKILL');
    if (seen.every((steps) => steps.at(-1) === STEPS - 1)) break;
  }
  await writers;
  assert.deepEqual(seen, range(KEYS).map(() => range(STEPS)));
  assert.ok(live.length > 1, `only ${live} has served`);
});
