// Two visitors of the shop that spacegrid new writes, while its operator pauses, opens and closes the waiting room. The test
// in ../../pages starts the processes. With SHOTS set to a directory, the waiting page is saved there.

import assert from 'node:assert/strict';
import { execFileSync, execSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';

const { SHOP, SPACEGRID, WORKER, SHOTS } = process.env;
/** A change of the room reaches every process within a second. */
const SETTLE_MS = 2000;
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? execSync('command -v chromium').toString().trim(),
  args: ['--disable-gpu', '--disable-quic', '--no-proxy-server'],
});
const faults = [];

const spacegrid = (...args) => execFileSync(SPACEGRID, args, { encoding: 'utf8' });

async function room(verb, ...flags) {
  spacegrid('room', verb, 'starter', 'sale', ...flags);
  await sleep(SETTLE_MS);
}

/** Opens the shop in a browser profile of its own, which must have to wait. */
async function arrive() {
  const page = await browser.newPage({ viewport: { width: 800, height: 500 } });
  page.setDefaultTimeout(90_000);
  page.on('pageerror', (error) => faults.push(error.stack));
  assert.equal((await page.goto(SHOP)).status(), 429);
  return page;
}

/** The page also reloads by itself, which aborts a reload that is under way. */
const ABORTED = /ERR_ABORTED|interrupted by another|Not attached to an active page/;
const reload = (page) => page.reload().catch((error) => (ABORTED.test(error.message) ? reload(page) : Promise.reject(error)));
const position = async (page) => Number((await page.innerText('h1')).match(/^You are number (\d+) in the queue/)[1]);
const buy = (page, product) => page.click(`button:has-text("${product}")`);
const row = (page, sku, status) => page.waitForSelector(`tr:has(td:text-is("${sku}")):has(td:text-is("${status}"))`);
const alert = (page, text) => page.waitForSelector(`[role=alert]:has-text("${text}")`);

try {
  await room('pause');
  const ann = await arrive();
  const bob = await arrive();
  assert.deepEqual([await position(ann), await position(bob)], [1, 2]);
  if (SHOTS) await bob.screenshot({ path: `${SHOTS}/waiting.png` });

  // The place outlasts a reload, and the worker that gave it.
  await reload(bob);
  assert.equal(await position(bob), 2);
  process.kill(Number(WORKER), 'SIGKILL');
  await sleep(SETTLE_MS);
  await reload(bob);
  assert.equal(await position(bob), 2);

  // With room for one, the first is admitted without doing anything, and the second when the first has bought.
  await room('set', '--active', '1');
  await room('open');
  await ann.waitForSelector('button');
  await bob.waitForSelector('h1:has-text("You are number 1 ")');
  await buy(ann, 'Green tea');
  await row(ann, 'tea', 'shipped');
  await bob.waitForSelector('button');

  // A second purchase takes another turn, for which the shop's own page waits.
  await buy(ann, 'Mug');
  await alert(ann, 'You are number 1 ');
  await buy(bob, 'Green tea');
  await row(ann, 'mug', 'shipped');
  assert.equal(await ann.innerText('[role=alert]'), '');

  await room('close', '--message', 'Sold out.');
  await buy(ann, 'Mug');
  await alert(ann, 'Sold out.');
  await ann.waitForSelector('button:enabled');

  const orders = spacegrid('query', 'orders').match(/"sku"/g).length;
  assert.deepEqual([orders, await ann.locator('tbody tr').count(), faults], [3, 3, []]);
  console.log(JSON.stringify({ orders }));
} finally {
  await browser.close();
}
