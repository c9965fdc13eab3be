// Pictures of every page, in peace and with a member gone.

import { readdirSync } from 'node:fs';
import { CONSOLE, PAGES, SHOTS, drive, killLeader, put } from './browser.js';

await drive(CONSOLE, async ({ page, open, press, shoot }) => {
  const { grid, pump, events, ...others } = PAGES;
  async function take(pages) {
    for (const [name, place] of Object.entries(pages)) {
      await open(...place);
      await shoot(name);
    }
  }
  await take({ ...others, grid }); // last, so that its plots have something to show
  await press('/');
  await shoot('find');
  await press('Escape');
  for (const id of ['o-88', 'o-89']) await put(`orders/entries/${id}`, JSON.stringify({ id, status: 'open', price: 40 }));
  await take({ pump });
  await page.getByText(`${await killLeader()} does not answer`).waitFor();
  await take({ events, 'partitions-alarm': PAGES.partitions, 'grid-alarm': grid });
  return { pictures: readdirSync(SHOTS).length };
});
