// The console as an operator uses it, on a grid under load.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { once } from 'node:events';
import net from 'node:net';
import { CONSOLE, PAGES, drive, killLeader, put } from './browser.js';

// The page is reached through a relay, which can break its connections.
const connections = new Set();
let broken = false;
const relay = net.createServer((client) => {
  if (broken) return client.destroy();
  const { port, hostname } = new URL(CONSOLE);
  const member = net.connect(port, hostname);
  connections.add(client);
  for (const [from, to] of [[client, member], [member, client]]) from.on('error', () => {}).on('close', () => to.destroy()).pipe(to);
}).listen(0, '127.0.0.1');
await once(relay, 'listening');

const sql = (query) => execSync(`psql "$SHOP_DSN" -Atc "${query}"`).toString().trim();
const stored = async (path) => (await fetch(`${CONSOLE}v1/spaces/${path}`)).text();
const MARKUP = '<img src=x onerror=alert(1)><script>alert(2)</script>';

async function textStaysText({ page, open, fits }) {
  await put(`notes/entries?key=${encodeURIComponent(MARKUP)}`, JSON.stringify({ '<b>x</b>': MARKUP, node: { type: 'img', props: { src: 'x' } } }));
  await open('spaces?space=notes', 'th a:text("<b>x</b>")');
  await page.getByRole('link', { name: MARKUP }).click();
  assert.ok((await page.inputValue('textarea')).includes(MARKUP));
  assert.equal(await page.locator('main :is(img, script, th b)').count(), 0);
  await put('notes/entries/%FF%00', new Uint8Array([0, 255]), 'application/octet-stream');
  await open('spaces?space=long-keys', 'text=50 shown');
  await fits();
  const first = await page.innerText('td');
  await page.keyboard.press('n');
  await page.getByText('First page').waitFor();
  assert.notEqual(await page.innerText('td'), first);
  await open('spaces?space=notes', 'td:text("00 ff")');
  await page.getByRole('link', { name: '\\xff\\x00' }).click();
  assert.equal(await page.inputValue('textarea'), '00 ff');
}

async function entriesAreEdited({ page, open, press }) {
  await put('notes/entries/big', '{"n":9007199254740993,"s":"old"}');
  await open('spaces?space=notes&key=big', 'dialog[aria-label=big] textarea');
  await page.fill('textarea', (await page.inputValue('textarea')).replace('old', 'new'));
  await page.waitForTimeout(2500); // a poll must not undo what was typed
  await page.click('button:text("Save")');
  await page.waitForSelector('td:has-text("9007199254740993")');
  assert.equal(await stored('notes/entries/big'), '{"n":9007199254740993,"s":"new"}\n');
  await open('spaces?space=notes&key=big', 'textarea');
  await page.click('button:text("Remove…")');
  await page.getByLabel('to confirm').fill('notes');
  await press('Enter');
  await page.waitForSelector('dialog', { state: 'detached' });
  assert.match(await stored('notes/entries/big'), /NOT_FOUND/);
  await press('/', 'o', 'r', 'd', 'Enter');
  await page.waitForSelector('th a:text("buyer")');
  await press('f', ...'price >> 3', 'Enter');
  await page.waitForSelector('mark');
}

async function tailOutlivesItsStream({ page, open }) {
  await open('spaces?space=default&tab=live', '.state:text("sampling")');
  await open('spaces?space=notes&tab=live', '.state:text("live")');
  await page.waitForTimeout(500);
  await put('notes/entries/before', '{}');
  await page.waitForSelector('code:text-is("before")');
  broken = true;
  connections.forEach((c) => c.destroy());
  await page.waitForSelector('.state:text("reconnecting")');
  await page.getByText('Open on m2').waitFor();
  await put('notes/entries/meanwhile', '{}');
  broken = false;
  await page.waitForSelector('code:text-is("meanwhile")');
  assert.deepEqual(await page.locator('td a').allInnerTexts(), ['meanwhile', 'before']);
}

async function letterIsReplayedByKeyboard({ page, press }) {
  await press('g', 'p');
  await page.waitForSelector('button:text("Replay")');
  await press(...'jjjjjj', 'r');
  await page.waitForSelector('[role=alert]:has-text("buyer")'); // refused again
  execSync(process.env.ALLOW_NOBODY);
  assert.equal(sql("SELECT count(*) FROM orders WHERE id = 'o-88'"), '0');
  await press('r');
  await page.getByText('Dead letters of shop').waitFor({ state: 'detached' });
  assert.equal(sql("SELECT count(*) FROM orders WHERE id = 'o-88'"), '1');
}

/** Returns after how many milliseconds the page said so. */
async function deathIsTold({ page, press, audit }) {
  await page.setViewportSize({ width: 1280, height: 450 });
  await press('g', 'g');
  await page.getByText('Healthy').waitFor();
  await press('j', 'j', 'j');
  const row = await page.evaluateHandle(() => document.activeElement);
  const { y } = await row.boundingBox();
  const began = Date.now();
  await page.getByText(`${await killLeader()} does not answer. 2 of 3 copies are left`).waitFor();
  const took = Date.now() - began;
  assert.ok(took <= 5000, `told after ${took} ms`);
  assert.ok(await row.evaluate((e) => e.matches('tr:focus')), 'the focus has moved');
  assert.ok(Math.abs((await row.boundingBox()).y - y) < 3, 'the page has jumped');
  await audit();
  return took;
}

await drive(`http://127.0.0.1:${relay.address().port}/`, async (tools) => {
  await put('orders/entries/o-88', JSON.stringify({ id: 'o-88', show: MARKUP }));
  for (const step of [textStaysText, entriesAreEdited, tailOutlivesItsStream]) await step(tools);
  for (const place of Object.values(PAGES)) {
    await tools.open(...place);
    await tools.audit();
  }
  for (const key of '/?') {
    await tools.press(key);
    await tools.audit();
    await tools.press('Escape');
    await tools.page.waitForSelector('dialog', { state: 'detached' });
  }
  await letterIsReplayedByKeyboard(tools);
  return { pages: Object.keys(PAGES).length, killed_leader_told_ms: await deathIsTold(tools) };
});
