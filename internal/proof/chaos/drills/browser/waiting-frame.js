// Two visitors wait for the shop that spacegrid new writes, inside a frame of another site. The browser blocks third-party
// cookies, as in a private window. The test in ../../pages starts the processes.

import assert from 'node:assert/strict';
import { execFileSync, execSync } from 'node:child_process';
import { chromium } from 'playwright-core';

const { SHOP, PARTNER, SPACEGRID } = process.env;
assert.notEqual(new URL(SHOP).hostname, new URL(PARTNER).hostname);
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? execSync('command -v chromium').toString().trim(),
  args: ['--disable-gpu', '--disable-quic', '--no-proxy-server', '--test-third-party-cookie-phaseout'],
});
const faults = [];

const spacegrid = (...args) => execFileSync(SPACEGRID, args, { encoding: 'utf8' });
const room = () => JSON.parse(spacegrid('room', 'list', '-o', 'json'))[0];

/** Opens the partner's page in a browser profile of its own. */
async function arrive() {
  const page = await browser.newPage();
  page.setDefaultTimeout(90_000);
  page.on('pageerror', (error) => faults.push(error.stack));
  await page.goto(PARTNER);
  return page;
}

const shop = (page) => page.frameLocator('iframe');
const position = async (page) => Number((await shop(page).locator('h1').innerText()).match(/^You are number (\d+) in the queue/)[1]);

try {
  spacegrid('room', 'set', 'starter', 'sale', '--active', '1');
  spacegrid('room', 'pause', 'starter', 'sale');
  const ann = await arrive();
  const bob = await arrive();
  assert.deepEqual([await position(ann), await position(bob)], [1, 2]);

  // The place outlasts the frame's own reloads, and one of the whole page.
  for (let i = 0; i < 2; i++) await bob.waitForResponse((r) => r.url().startsWith(SHOP) && r.status() === 429);
  await bob.reload();
  assert.deepEqual([await position(ann), await position(bob), room().waiting], [1, 2, 2]);
  const cookies = (await bob.context().cookies()).map((c) => [c.name, Boolean(c.partitionKey)]);
  assert.deepEqual(cookies, [['spacegrid.starter.sale.embedded', true]]);

  // The first is admitted without doing anything, and stays so over a reload. Her purchase makes room for the second.
  spacegrid('room', 'open', 'starter', 'sale');
  await shop(ann).locator('button').first().waitFor();
  await ann.reload();
  await shop(bob).locator('h1:has-text("You are number 1 ")').waitFor();
  for (const [page, product, sku] of [[ann, 'Green tea', 'tea'], [bob, 'Mug', 'mug']]) {
    await shop(page).locator(`button:has-text("${product}")`).click();
    await shop(page).locator(`tr:has(td:text-is("${sku}")):has(td:text-is("shipped"))`).waitFor();
  }

  const orders = spacegrid('query', 'orders').match(/"sku"/g).length;
  const { admitted, waiting } = room();
  assert.deepEqual([orders, admitted, waiting, faults], [2, 2, 0, []]);
  console.log(JSON.stringify({ orders, places: admitted }));
} finally {
  await browser.close();
}
