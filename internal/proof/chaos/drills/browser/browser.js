// A page in headless Chromium that notes what the console must never do.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import axe from 'axe-core';
import { chromium } from 'playwright-core';

export const { CONSOLE, SHOTS } = process.env;

/** The pages by name: their address, and what is there once they have loaded. */
export const PAGES = {
  grid: ['grid', 'canvas'],
  spaces: ['spaces', 'td:text("fields")'],
  entries: ['spaces?space=orders', '[aria-label=Entries] td'],
  query: [`spaces?space=orders&where=${encodeURIComponent("price > 205 and status = 'open'")}`, '.plan'],
  sorted: ['spaces?space=orders&order=-price', 'th a:text("price ↓")'],
  entry: ['spaces?space=orders&key=o-10007', 'textarea'],
  live: ['spaces?space=orders&tab=live', '[aria-label=Changes] tr:nth-child(12)'],
  definition: ['spaces?space=orders&tab=definition', '.facts'],
  pump: ['pump', 'button:text("Replay")'],
  partitions: ['partitions', '.cells'],
  events: ['events', '[aria-label=Events] td'],
};

export const put = async (path, body, type = 'application/json') => assert.equal(
  (await fetch(`${CONSOLE}v1/spaces/${path}`, { method: 'PUT', body, headers: { 'Content-Type': type } })).status, 204);

/** Kills a member other than m1 that leads partitions, and returns its name. */
export async function killLeader() {
  const { members } = await (await fetch(`${CONSOLE}v1/overview`)).json();
  const { name } = members.find((m) => m.name !== 'm1' && m.leads > 0);
  process.kill(Number(process.env[`PID_${name}`]), 'SIGKILL');
  return name;
}

/** Runs a script against the console at base, and prints the figures that it returns. */
export async function drive(base, script) {
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? execSync('command -v chromium').toString().trim(),
    args: ['--disable-gpu', '--disable-quic', '--no-proxy-server'],
  });
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, ignoreHTTPSErrors: true });
  const faults = [];
  page.setDefaultTimeout(20_000);
  page.on('request', (r) => r.url().startsWith(base) || faults.push(`foreign request: ${r.url()}`));
  page.on('pageerror', (error) => faults.push(`script error: ${error.stack}`));
  page.on('console', (m) => m.type() === 'error' && !/^(Failed to load resource|WebSocket connection to)/.test(m.text()) && faults.push(m.text()));
  await page.addInitScript(() => addEventListener('securitypolicyviolation', (e) => console.error(`policy violated: ${e.violatedDirective}`)));
  const fits = async () => assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${page.url()} is too wide`);
  async function theme(colorScheme) {
    await page.emulateMedia({ colorScheme });
    await page.waitForSelector(`html[style*=${colorScheme}]`);
  }
  const tools = {
    page,
    fits,
    async open(address, loaded) {
      await page.goto(`${base}#/${address}`);
      await page.waitForSelector(loaded);
    },
    async press(...keys) {
      for (const key of keys) await page.keyboard.press(key);
    },
    /** Has axe look at the page, light and dark. */
    async audit() {
      if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
      for (const scheme of ['dark', 'light']) {
        await theme(scheme);
        const violations = await page.evaluate(async () => (await window.axe.run({ resultTypes: ['violations'], preload: false })).violations);
        for (const v of violations.filter(({ impact }) => impact === 'serious' || impact === 'critical')) {
          faults.push(`axe, ${scheme} ${page.url()}: ${v.id}: ${v.nodes[0].html.slice(0, 200)} ${v.nodes[0].failureSummary}`);
        }
      }
    },
    /** Takes four pictures, if there is a folder for them. */
    async shoot(name) {
      for (const width of SHOTS ? [360, 1280] : []) {
        await page.setViewportSize({ width, height: 800 });
        for (const scheme of ['dark', 'light']) {
          await theme(scheme);
          await page.waitForTimeout(250); // plots are drawn anew
          const fullPage = await page.evaluate(() => document.querySelectorAll('tr').length < 12);
          await page.screenshot({ path: `${SHOTS}/${name}-${width}-${scheme}.png`, fullPage });
        }
        await fits();
      }
    },
  };
  try {
    console.log(JSON.stringify({ ...await script(tools), faults: faults.length }));
  } catch (error) {
    faults.push(error.stack, (await page.innerText('body')).slice(0, 1500));
  }
  await browser.close();
  faults.forEach((fault) => console.error(fault));
  process.exit(faults.length ? 1 : 0);
}
