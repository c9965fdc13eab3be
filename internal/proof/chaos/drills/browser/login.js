// The console of a closed grid can do what its user can. ann may read the space default.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { CONSOLE, drive } from './browser.js';

await drive(CONSOLE.replace('http:', 'https:'), async ({ page, open, press, audit, shoot }) => {
  async function logIn(user, secret) {
    await page.fill('[name=user]', user);
    await page.fill('[name=secret]', secret);
    await press('Enter');
  }
  await open('spaces', '.login');
  await shoot('login');
  await logIn('ann', 'not the password');
  await page.waitForSelector('[role=alert]');
  await audit();

  await logIn('ann', 'a long pässword');
  await page.waitForSelector('td a');
  assert.deepEqual(await page.locator('td a').allInnerTexts(), ['default']);
  await open('spaces?space=default&key=greeting', 'textarea');
  await page.click('button:text("Save")');
  await page.waitForSelector('dialog [role=alert]');
  await open('grid', '[role=alert]:has-text("monitor")');
  execSync('spacegrid user disable ann', { stdio: 'ignore' });
  await open('spaces', '.login');

  await logIn('', process.env.SPACEGRID_TOKEN);
  await page.waitForSelector('a:text("hidden")');
  await open('spaces?space=default&tab=live', '.state:text("live")');
  await page.setViewportSize({ width: 360, height: 800 });
  await open('pump', 'button:text("Resync…")');
  await page.click('button:text("Pause")');
  await page.waitForSelector('button:text("Resume")');
  await page.getByText('Log out').click();
  await page.reload();
  await page.waitForSelector('.login');
  return { login: true };
});
