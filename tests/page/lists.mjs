// History, Report, Routes and Delivery keep the paths apart, and agree. answers.mjs runs these tests in each of its setups.

import assert from 'node:assert/strict';
import { eventually, get } from './muting.mjs';

/**
 * @typedef {object} Site
 * @property {import('playwright-core').Page} page
 * @property {(hash: string) => Promise<void>} open
 * @property {Awaited<ReturnType<typeof import('./tocsin.mjs').startTocsin>>} tocsin
 * @property {Site['tocsin']} alertmanager
 * @property {'a forwarder' | 'local routes' | 'both roots'} setup
 */

const DAY = 86_400_000;

/** @type {(alertname: string, team: string, lasts?: number) => object} */
const alert = (alertname, team, lasts = DAY) => ({ labels: { alertname, team }, endsAt: new Date(Date.now() + lasts) });

/** @type {(page: Site['page'], text: string | RegExp) => import('playwright-core').Locator} */
const historyRow = (page, text) => page.locator('.log li', { hasText: text });

/** @type {Record<string, (site: Site) => Promise<void>>} */
export const listTests = {
  'Routes describes each path': async ({ page, open, setup }) => {
    if (setup === 'a forwarder') return;
    await open('routes?filter=team=low');
    await page.getByText('The local routes send it to local.').waitFor();
    await page.getByRole('heading', { name: "tocsin's local routes" }).waitFor();
    const other = setup === 'both roots' ? 'The backup does not cover it, because its routes' : 'tocsin forwards it to Alertmanager';
    await page.getByText(other).waitFor();
  },

  'a local notification is no page, and has its own row': async ({ page, open, tocsin, setup }) => {
    if (setup !== 'both roots') return;
    await tocsin.push([alert('Forced', 'quick')]);
    await eventually(async () => (await get(tocsin, 'v1/history?text=Forced')).counts.notified === 2);
    await tocsin.push([alert('Forced', 'quick', -1)]);
    await eventually(async () => (await get(tocsin, 'v1/history?text=Forced')).counts.resolved === 2);

    await open('history?text=Forced');
    for (const outcome of ['Notified', 'Resolved']) {
      await historyRow(page, new RegExp(`${outcome}: sms/webhook\\[0\\]\\s*backup`)).waitFor();
      const local = historyRow(page, `${outcome}: local/webhook[0]`);
      assert.doesNotMatch(await local.innerText(), /sms|backup/);
    }

    await open('report?filter=alertname=Forced');
    const receivers = page.getByRole('region', { name: 'Pages by receiver' });
    await receivers.getByRole('link', { name: 'sms' }).waitFor();
    assert.equal(await receivers.getByRole('link', { name: 'local' }).count(), 0);
  },

  'a date range finds an alert that fired throughout it': async ({ page, open, tocsin }) => {
    await tocsin.push([alert('Throughout', 'slow')]);
    await eventually(async () => (await get(tocsin, 'v1/history?firings=true&text=Throughout')).counts.forwarded);
    const during = new Date().toISOString();
    await open(`history?text=Throughout&since=${during}&at=${during}`);
    await historyRow(page, 'Throughout').waitFor();
  },

  'the path shows a dropped Alertmanager, with its rule': async ({ page, open, setup }) => {
    if (setup !== 'a forwarder') return;
    await open('delivery?part=alertmanagers');
    await page.locator('.path').getByText('1 of 1 up, 1 dropped').waitFor();
    const details = page.getByRole('region', { name: 'Details' });
    await details.getByText(/retired\.invalid.*relabel_configs\[0\] of the entry at prometheus\.yml/).waitFor();
    assert.equal(await details.locator('.finding', { hasText: 'dropped' }).count(), 0);
  },

  "an expired job's failure is in History": async ({ page, open, tocsin, setup }) => {
    if (setup !== 'a forwarder') return;
    await tocsin.push([{ ...alert('Dump', 'slow'), annotations: { summary: 'The job exited with status 4' } }]);
    await tocsin.command(['alert', 'expire', 'Dump']);
    await open('delivery');
    const jobs = page.getByRole('region', { name: 'Jobs' });
    await jobs.getByText('Its alert has ended').waitFor();
    await jobs.getByRole('link', { name: 'Show the failure' }).click();
    await historyRow(page, 'Dump').first().getByRole('link').click();
    await page.locator('.panel').getByText('exited with status 4').first().waitFor();
  },
};

/**
 * These leave the Alertmanager stopped.
 * @type {typeof listTests}
 */
export const outageTests = {
  'the views agree on what waits': async ({ page, open, tocsin, alertmanager, setup }) => {
    await alertmanager.stop();
    // A dead man's switch is never delivered late.
    await tocsin.push([alert('Stays', 'slow'), alert('Watchdog', 'slow')]);
    await tocsin.push([alert('Watchdog', 'slow', -1)]);

    await open('delivery?part=tocsin');
    const pending = page.getByRole('list', { name: 'Pending' }).locator('li');
    await pending.filter({ hasText: /Stays.*Waiting/s }).waitFor();
    await pending.filter({ hasText: /Watchdog.*Not forwarded/s }).waitFor();
    const figure = page.locator('.path [data-part=tocsin]');
    await eventually(async () => (await figure.innerText()).includes(`${await pending.count()} pending`));

    await open('history?outcome=waiting');
    await historyRow(page, /Stays.*Waiting/s).waitFor();
    assert.equal(await historyRow(page, 'Watchdog').count(), 0);
    await open('history?outcome=not_forwarded');
    await historyRow(page, /Watchdog.*Not forwarded/s).waitFor();
    assert.equal(await historyRow(page, 'Stays').count(), 0);

    await open('report?filter=alertname=~"Stays|Watchdog"');
    /** @param {string} name */
    const names = name => page.getByRole('region', { name }).getByRole('link').allInnerTexts();
    await page.getByRole('region', { name: 'Waiting to be forwarded' }).waitFor();
    assert.deepEqual([await names('Waiting to be forwarded'), await names('Not forwarded')], [['Stays'], ['Watchdog']]);
    if (setup === 'local routes') assert.ok((await names('Reached no one')).includes('Watchdog'));
  },
};
