// Puts load on a server with the Node.js libraries. The package comment of libraries describes the arguments.
"use strict";

const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");

const [load, address, name, warmup, duration] = process.argv.slice(2);
const url = `redis://${address}/0`;

let completed = 0;
let failed = 0;
let running = true;

// Repeats step in each of so many callers, and returns how fast completed grew after the warm-up. That
// begins once as many operations have ended as there are callers, so that a slow server is in a steady state.
async function measure(callers, step) {
  const loops = Array.from({ length: callers }, async (_, caller) => {
    while (running) await step(caller);
  });
  while (completed + failed < callers) await sleep(10);
  await sleep(Number(warmup) * 1000);
  const [before, begun] = [completed, performance.now()];
  await sleep(Number(duration) * 1000);
  const rate = ((completed - before) * 1000) / (performance.now() - begun);
  running = false;
  await Promise.all(loops);
  return rate;
}

// 16 producers share a connection, and one worker runs 16 jobs at a time. The backlog is bounded, so that
// jobs are added as fast as they are completed.
async function bullmq() {
  const { Queue, Worker } = require("bullmq");
  const backlogMax = 64;
  const [host, port] = address.split(":");
  const options = { connection: { host, port: Number(port) } };
  const queue = new Queue(name, options);
  const done = new Set();
  const worker = new Worker(name, async (job) => void done.add(job.data.n), { ...options, concurrency: 16 });
  const waiting = [];
  worker.on("completed", () => {
    completed++;
    waiting.shift()?.();
  });
  worker.on("error", (error) => {
    throw error;
  });
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  let added = 0;
  const rate = await measure(16, async () => {
    if (added - completed >= backlogMax) return new Promise((resolve) => waiting.push(resolve));
    await queue.add("report", { n: added++ });
  });
  while (completed < added) await sleep(10);
  assert.deepEqual([completed, done.size, await queue.getCompletedCount()], [added, added, added]);
  await worker.close();
  return rate;
}

// 16 callers share a connection, and consume points of 1,000 keys in turn.
async function limiter() {
  const { RateLimiterRedis } = require("rate-limiter-flexible");
  const keys = 1000;
  const limits = new RateLimiterRedis({ storeClient: new Redis(url), keyPrefix: name, points: 1e9, duration: 3600 });
  let calls = 0;
  return measure(16, async () => {
    const call = calls++;
    const { consumedPoints } = await limits.consume(call % keys);
    assert.equal(consumedPoints, Math.floor(call / keys) + 1);
    completed++;
  });
}

// 192 callers, each with a connection, sell one item. An order holds the stock that its sale left.
async function sales() {
  const script = "redis.call('set',KEYS[2],redis.call('decr',KEYS[1]))";
  const clients = Array.from({ length: 192 }, () => new Redis(url));
  await Promise.all(clients.map((client) => client.ping()));
  let orders = 0;
  const rate = await measure(clients.length, (caller) =>
    clients[caller].eval(script, 2, `${name}:stock`, `${name}:order:${orders++}`).then(
      () => completed++,
      (error) => failed++ || console.error(error.message),
    ),
  );
  const sold = -Number(await clients[0].get(`${name}:stock`));
  assert.ok(sold >= completed && sold <= completed + failed, `${sold} sold, ${completed} acknowledged, ${failed} failed`);
  return rate;
}

const loads = { bullmq, limiter, sales };
loads[load]().then((rate) => process.stdout.write(`${rate} ${failed}\n`, () => process.exit(0)));
