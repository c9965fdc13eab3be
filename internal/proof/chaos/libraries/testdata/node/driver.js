// Uses the Node.js libraries. The package comment of libraries describes the arguments.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");

const [library, address, mode, from, to] = process.argv.slice(2);
const url = `redis://${address}/0`;
const patience = 60_000;

async function redlock() {
  const Redlock = require("redlock");
  const locks = new Redlock([new Redis(url)]);
  const lock = await locks.lock(["redlock-a", "redlock-b"], patience);
  await assert.rejects(new Redlock([new Redis(url)], { retryCount: 0 }).lock("redlock-b", patience), { name: "LockError" });
  await (await lock.extend(patience)).unlock();
  await (await locks.lock("redlock-b", patience)).unlock();
}

async function rateLimiter() {
  const { RateLimiterRedis } = require("rate-limiter-flexible");
  const limiter = new RateLimiterRedis({ storeClient: new Redis(url), points: 5, duration: 600 });
  const results = await Promise.allSettled(Array.from({ length: 8 }, () => limiter.consume("ann")));
  assert.equal(results.filter((r) => r.status === "fulfilled").length, 5);
  assert.equal((await limiter.get("ann")).consumedPoints, 8);
}

// A client of one server gets what another server broadcasts, with the plain and the sharded adapter.
async function socketIO() {
  const { Server } = require("socket.io");
  const { io } = require("socket.io-client");
  const { createClient } = require("redis");
  const { createAdapter, createShardedAdapter } = require("@socket.io/redis-adapter");
  for (const create of [createAdapter, createShardedAdapter]) {
    const serve = async () => {
      const clients = await Promise.all([0, 1].map(() => createClient({ url }).connect()));
      const http = createServer().listen(0, "127.0.0.1");
      await once(http, "listening");
      const server = new Server(http, { adapter: create(...clients) });
      await clients[1].ping(); // its subscriptions are answered first
      return [server, http.address().port];
    };
    const [[, port], [other]] = [await serve(), await serve()];
    const client = io(`http://127.0.0.1:${port}`);
    await once(client, "connect");
    const received = once(client, "news");
    other.emit("news", "hello");
    assert.deepEqual(await received, ["hello"]);
    assert.deepEqual((await other.fetchSockets()).map((s) => s.id), [client.id]);
    client.close();
  }
}

async function bullmq() {
  const { Queue, QueueEvents, Worker, FlowProducer } = require("bullmq");
  const [host, port] = address.split(":");
  const options = { connection: { host, port: Number(port) } };
  if (mode === "work") {
    const worker = new Worker("jobs", async (job) => console.log("done", String(job.data.n)), { ...options, concurrency: 16 });
    worker.on("error", (error) => console.error(error.message));
    await once(process, "SIGTERM");
    return worker.close();
  }
  const queue = new Queue("jobs", options);
  if (mode === "produce") {
    for (let n = Number(from); n < Number(to); n++) {
      await queue.add("report", { n }).then(
        () => console.log(`ack ${n}`),
        (error) => sleep(100, console.log("error", error.message)),
      );
    }
    return queue.close();
  }
  const events = new QueueEvents("jobs", options);
  await events.waitUntilReady();
  const worker = new Worker("jobs", async (job) => {
    if (job.name === "flaky" && job.attemptsMade === 0) throw new Error("the first attempt fails");
    await job.updateProgress(50);
    return job.name === "parent" ? Object.values(await job.getChildrenValues()) : job.data.n * 2;
  }, options);
  const result = async (job) => (await job).waitUntilFinished(events, patience);
  assert.equal(await result(queue.add("plain", { n: 1 })), 2);
  assert.equal(await result(queue.add("delayed", { n: 2 }, { delay: 200, priority: 3 })), 4);
  assert.equal(await result(queue.add("flaky", { n: 3 }, { attempts: 2 })), 6);
  const flow = await new FlowProducer(options).add({
    name: "parent", queueName: "jobs", children: [{ name: "child", queueName: "jobs", data: { n: 4 } }],
  });
  assert.deepEqual(await result(flow.job), [8]);
  assert.equal(await queue.getCompletedCount(), 5);
  await worker.close();
  await queue.obliterate();
  assert.equal(await queue.getCompletedCount(), 0);
  for (const name of ["large", "{large}"]) await removeManyJobs(new Queue(name, options));
}

// drain and clean remove all jobs with one script, and obliterate a thousand with each.
async function removeManyJobs(queue) {
  const jobs = Array.from({ length: Number(process.env.JOBS) }, (_, n) => ({ name: "report", data: { n } }));
  for (const remove of [() => queue.drain(), () => queue.clean(0, 0, "wait"), () => queue.obliterate()]) {
    for (let n = 0; n < jobs.length; n += 1000) await queue.addBulk(jobs.slice(n, n + 1000));
    assert.equal(await queue.getWaitingCount(), jobs.length);
    const began = Date.now();
    // The error of a script quotes all of its source.
    await remove().catch((error) => assert.fail(`${queue.name}: ${remove}: ${error.message}`));
    console.log(`${queue.name}: ${remove} took ${Date.now() - began} ms`);
    assert.equal(await queue.getWaitingCount(), 0);
  }
  await queue.close();
}

async function sentinel() {
  const sentinels = address.split(",").map((one) => ({ host: one.split(":")[0], port: Number(one.split(":")[1]) }));
  const master = new Redis({ sentinels, name: "orders" });
  master.on("error", (error) => console.error(error.message));
  if (!mode) {
    await master.set("node-sentinel", "value");
    return assert.equal(await master.get("node-sentinel"), "value");
  }
  for (let n = Number(from); n < Number(to); n++) {
    await master.set(`ioredis-sentinel:${n}`, n).then(
      () => console.log(`ack ${n}`),
      (error) => sleep(100, console.log("error", error.message)),
    );
  }
}

const drivers = { redlock, "rate-limiter-flexible": rateLimiter, "socket.io": socketIO, bullmq, "ioredis-sentinel": sentinel };
drivers[library]().then(() => process.stdout.write("", () => process.exit(0)));
