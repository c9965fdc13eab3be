// Two buyers on the page of docs/examples/live. The test in ../../pages changes their orders and replaces the
// processes, and at last writes the number of changes into the file GOAL.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';

const { SHOP, GOAL, SECRETS } = process.env;
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? execSync('command -v chromium').toString().trim(),
  args: ['--disable-gpu', '--disable-quic', '--no-proxy-server'],
});

/** Opens the page with a session, and starts a second watch in it that records its events. */
async function visit(buyer) {
  const context = await browser.newContext();
  await context.addCookies([{ name: 'session', value: `session-of-${buyer}`, url: SHOP, httpOnly: true }]);
  const page = await context.newPage();
  page.setDefaultTimeout(120_000);
  const urls = [];
  const traffic = [];
  page.on('response', async (r) => urls.push(r.url()) && traffic.push(await r.text().catch(() => '')));
  page.on('websocket', (ws) => {
    urls.push(ws.url().replace('ws', 'http'));
    for (const way of ['framesent', 'framereceived']) ws.on(way, ({ payload }) => traffic.push(payload));
  });
  await page.goto(SHOP);
  await page.evaluate(async () => {
    const { watch } = await import('/live/spacegrid.js');
    Object.assign(window, { watch, events: [], connected: 0 });
    (async () => {
      for await (const e of watch('/live', 'orders', { timeout: 30_000, onState: ({ state }) => { window.connected += state === 'live'; } })) window.events.push(e);
    })().catch((error) => window.events.push({ op: String(error) }));
  });
  return { buyer, page, urls, traffic };
}

/** Returns why a watch ends. */
const refusal = (page, options) => page.evaluate(async (o) => {
  try {
    for await (const e of window.watch('/live', 'orders', { timeout: 30_000, ...o })) return e.op;
  } catch (error) {
    return `${error.name}: ${error.message}`;
  }
}, options);

try {
  const visits = [await visit('ann'), await visit('bob')];
  const stranger = (await visit('nobody')).page;
  assert.equal(await refusal(stranger, {}), 'LOGIN_FAILED: signed-out');
  assert.match(await refusal(visits[0].page, { where: 'margin > 1' }), /^BAD_MESSAGE/);
  await stranger.close();
  for (const { page } of visits) await page.waitForFunction(() => window.events.some((e) => e.op === 'snapshot_end'), null, { polling: 100 });

  let connected = 0;
  for (; !existsSync(GOAL); await sleep(200)) {
    const least = Math.min(...await Promise.all(visits.map(({ page }) => page.evaluate(() => window.connected))));
    while (connected < least) console.log(`connected ${++connected}`);
  }

  const last = Number(readFileSync(GOAL, 'utf8'));
  for (const { buyer, page, urls, traffic } of visits) {
    const keys = [0, 1, 2].map((n) => buyer + n);
    await page.waitForFunction(([shown, n]) => document.querySelector('#orders').textContent.split('\n').sort().join() === shown
      && window.events.filter((e) => e.value?.status === n).length >= 3, [keys.map((key) => `${key}: ${last}`).join(), String(last)], { polling: 100 });
    const events = await page.evaluate(() => window.events);
    assert.deepEqual(events.filter((e) => !keys.includes(e.key)), [{ op: 'snapshot_end' }]);
    for (const key of keys) {
      assert.deepEqual(events.filter((e) => e.key === key).map((e) => e.value), Array.from({ length: last + 1 }, (_, n) => ({ status: String(n) })));
    }
    assert.deepEqual(urls.filter((url) => !url.startsWith(SHOP)), []);
    const others = [0, 1, 2].map((n) => `"${buyer === 'ann' ? 'bob' : 'ann'}${n}"`);
    for (const secret of [...SECRETS.split(' '), ...others, '"margin"']) assert.ok(!traffic.some((text) => text.includes(secret)));
  }
  console.log(JSON.stringify({ changes_for_each_buyer: 3 * last, connections: connected }));
} finally {
  await browser.close();
}
