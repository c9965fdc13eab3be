// A form calls a handler with typed fields. Times, decimals and events are shown as such.

import assert from 'node:assert/strict';
import { CONSOLE, drive } from './browser.js';

await drive(CONSOLE, async ({ page, open, press, audit, shoot }) => {
  await open('units?unit=hotel', '[aria-label=Handlers] td');
  await page.click('button[aria-label="Call book"]');
  const field = (name) => page.locator(`dialog label:has(> span:text-matches("^${name} ")) > :last-child`);
  await field('id').fill('b1');
  await field('nights').fill('9007199254740993');
  await field('price').fill('49.50');
  await field('code').fill('49.50');
  await field('from').fill('2030-05-06T07:08:09');
  await field('paid').selectOption('true');
  await field('guests').fill('["ann"');
  await page.click('dialog button.primary');
  await page.waitForSelector('dialog [role=alert]:has-text("guests is not JSON, so nothing was sent")');
  await field('guests').fill('["ann"]');
  await page.click('dialog button.primary');
  const response = await page.innerText('[aria-label=Response]');
  for (const part of ['"nights": 9007199254740993', '"price": "49.50"', '"paid": true', '"ann"']) assert.ok(response.includes(part), response);
  await shoot('call');
  await audit();
  await press('Escape');

  await page.click('button[aria-label="Call ask"]');
  await field('request').fill('a taxi');
  await page.click('dialog button.primary');
  await page.waitForSelector('dialog [role=alert]:has-text("nobody can get a taxi")');
  await press('Escape');
  await page.waitForSelector('[aria-label=Functions] td:has-text("nobody can get a taxi")');
  await page.click('[aria-label=Queues] a:text-is("reminders")');
  await page.waitForSelector('[aria-label=Jobs] button:text-is("Run now")');
  await shoot('unit');
  await audit();

  await open('spaces?space=bookings', '[aria-label=Entries] time:text-is("6 May 2030 07:08:09")');
  await page.waitForSelector('[aria-label=Entries] td.number:text-is("49.50")');
  await page.waitForSelector(`[aria-label=Entries] td :text-is('"49.50"')`);
  await shoot('typed-entries');
  await audit();

  await open('events', '[aria-label=Events] td:has-text("The member was elected leader of a raft group.")');
  await shoot('sentences');
  return { called: true };
});
