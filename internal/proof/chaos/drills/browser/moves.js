// A partition that moves is on the page while it does.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { CONSOLE, drive } from './browser.js';

await drive(CONSOLE, async ({ page, open, audit, shoot }) => {
  await open('partitions', '.cells');
  execSync('spacegrid scale move 0 2', { stdio: 'ignore' });
  await page.waitForSelector('[aria-label=Moves] td:has-text("Partition 0")');
  await page.waitForSelector('.cells .moving');
  await shoot('moves');
  await audit();
  await page.waitForSelector('[aria-label=Moves]', { state: 'detached', timeout: 90_000 });
  await page.waitForSelector('[title^="Partition 0: group 2"]');
  await open('events', '[aria-label=Events] td');
  assert.deepEqual(await page.locator('.tag').allInnerTexts(), [], 'a move is no alarm');
  return { move: true };
});
