// Dead jobs lead from an alarm to their queue, and one click retries them. A schedule runs on request.

import assert from 'node:assert/strict';
import { CONSOLE, drive } from './browser.js';

await drive(CONSOLE, async ({ page, open, audit, shoot }) => {
  await open('grid', '[aria-label=Alarms]');
  assert.match(await page.innerText('[aria-label=Alarms]'), /Queue payments has 12 dead jobs.*connection refused/s);
  await page.click('[aria-label=Alarms] a:text-is("queue payments")');
  await page.waitForSelector('[aria-label=Jobs] td:has-text("connection refused")');
  await page.waitForSelector('[aria-label=Functions] td:has-text("hold")');
  assert.match(await page.innerText('.heading'), /version 2\.1\.0/);
  await shoot('jobs');
  await audit();

  await page.click('button:text-is("Retry all")');
  await page.waitForSelector('.toast :text("12 jobs of payments retried")');
  await page.waitForSelector('[aria-label=Alarms]', { state: 'detached' });
  await page.waitForFunction(() => ['running', 'ready', 'waiting'].every((s) => document.querySelector('[aria-label="Job state"]').innerText.match(`\\b0 ${s}`)));

  await page.click('[aria-label=Schedules] button:text-is("Run now")');
  await page.waitForSelector('[aria-label=Schedules] td:nth-child(3):has-text(":")');
  await page.click('[aria-label=Queues] a:text-is("tickets.release-timers")');
  await page.waitForSelector('[aria-label=Jobs] button:text-is("Run now")');
  await shoot('schedules');

  await open('spaces?space=payments&tab=history', 'input[name=key]');
  await page.fill('input[name=id]', 'no such request');
  await page.press('input[name=id]', 'Enter');
  await page.waitForSelector('.state:text-is("unknown")');
  await audit();

  await open('spaces?space=seats&tab=hot', '[aria-label="Hot keys"] td');
  await shoot('hot-keys');
  await audit();
  for (const [name, loaded] of [['partitions', '.cells'], ['events', 'summary']]) {
    await open(name, loaded);
    await shoot(name);
    await audit();
  }
  return { retried: true };
});
