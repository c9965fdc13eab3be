// An eventual space shows its mode, its members' views and its collisions, and leads to its journal.

import assert from 'node:assert/strict';
import { CONSOLE, drive } from './browser.js';

await drive(CONSOLE, async ({ page, open, audit, shoot }) => {
  await open('spaces', 'td:text-is("eventual")');
  await page.click('td a:text-is("carts")');
  await page.click('.tabs a:text-is("Views")');
  await page.waitForSelector('[aria-label=Views] td:has-text("m1")');
  assert.match(await page.innerText('.facts'), /of 256 MiB.*pending writes\s+0.*measured\s+[\d.]+\/s.*predicted\s+[\d.]+\/s/is);
  await shoot('views');
  await audit();
  await page.click('.facts a');
  await page.waitForSelector('[aria-label=Entries] td:text-is("write")');
  return { views: true };
});
