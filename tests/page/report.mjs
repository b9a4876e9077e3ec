// The Report view. features.mjs runs these tests at desktop and at phone width.

import assert from 'node:assert/strict';

const DAY = 86_400_000;
const MARKUP = '<img src=x onerror=alert(1)>';

const pair = (current, previous) => ({ current, previous });
const words = async locator => (await locator.innerText()).replace(/\s+/g, ' ').trim();
const tile = (page, name) => page.locator('.totals > div').filter({ has: page.getByText(name, { exact: true }) });
const card = (page, name) => page.getByRole('region', { name });

/** A running tocsin cannot have a week of history, so this replaces the figures of a real response. */
function busyWeek(real) {
  const at = days => new Date(Date.parse(real.until) - days * DAY);
  const problem = { sender: 'tocsin', receiver: 'oncall', integration: 'pagerduty[0]', alerts: 1, mayHaveArrived: false, pagedInstead: [] };
  const current = [1, 0, 9, 6, 2, 0, 0, 1, 3, 7, 12, 8, 4, 5, 10, 6, 5, 3, 2, 1, 0, 2, 1, 0];
  const previous = [0, 1, 2, 1, 0, 0, 1, 0, 4, 6, 7, 9, 3, 4, 6, 8, 3, 2, 0, 1, 1, 0, 0, 1];
  const pages = rows => rows.map(([name, ...counts]) => ({ name, pages: pair(...counts) }));
  const pod = name => ({ alertname: 'KubePodCrashLooping', cluster: 'eu-west-1', job: 'kube-state-metrics', pod: name });
  return {
    ...real,
    notes: ['This tocsin is one peer of a cluster. It does not see the repeats that other peers sent.'],
    totals: {
      ...real.totals,
      pages: pair(88, 60),
      escalations: pair(2, 5),
      late: pair(1, 0),
      undelivered: pair(1, 0),
      firings: pair(1296, 970),
      flaps: pair(27, 3),
      acknowledged: pair(9, null),
      medianSecondsToAcknowledge: pair(250, null),
      p90SecondsToAcknowledge: pair(1260, null),
    },
    hours: current.map((count, hour) => pair(count, previous[hour])),
    receivers: pages([['oncall', 64, 32], ['slack-payments', 22, 23], ['lead', 2, 5]]),
    alerts: pages([['DiskFull', 40, 4], ['KubePodCrashLooping', 20, 31], [MARKUP, 9, 0], ['VeryLongName'.repeat(8), 1, 2], ['', 0, 7]]),
    flapping: [
      { labels: pod('checkout-7d9f8b6c5d-x2x4k'), flaps: pair(15, 3) },
      { labels: pod('search-5c6d7e8f9a-q8w7e'), flaps: pair(12, 0) },
    ],
    escalations: [{ from: 'oncall', to: 'lead', when: 'unacknowledged', count: pair(2, 5) }],
    problems: [
      { ...problem, kind: 'undelivered', at: at(2), alertname: 'PostgresDown', alerts: 2, delaySeconds: null, error: '400 Bad Request' },
      { ...problem, kind: 'late', at: at(4.3), alertname: 'DiskFull', delaySeconds: 312, error: '503 Service Unavailable' },
    ],
    outages: [{ alertmanager: 'http://am-0:9093', since: at(3), until: at(2.875), ongoing: false, error: 'connection refused' }],
    fallbackPages: [{ at: at(2.95), receiver: 'backup', alertname: 'NodeDown', alerts: 3 }],
    more: { ...real.more, alerts: 4 },
  };
}

/** Runs in the page. A busy browser handles keys first, so while `held` is an array, frames and `hashchange` wait in it. */
function letKeysOvertake() {
  const requestFrame = window.requestAnimationFrame;
  window.requestAnimationFrame = draw => requestFrame(() => (window.held ? window.held.push(draw) : draw()));
  window.addEventListener('hashchange', event => {
    if (!window.held) return;
    event.stopImmediatePropagation();
    window.held.push(() => window.dispatchEvent(new HashChangeEvent('hashchange', event)));
  });
}

async function whileBusy(page, act) {
  await page.evaluate(() => (window.held = []));
  await act();
  await page.evaluate(() => {
    const { held } = window;
    delete window.held;
    for (const resume of held) resume();
  });
}

export const reportTests = {
  'the report loads on demand and counts what the receivers got': async ({ page, start, picture }) => {
    const tocsin = await start();
    const requested = [];
    page.on('request', request => requested.push(request.url()));
    const alerts = [{ alertname: 'NodeDown' }, { alertname: MARKUP }, { alertname: 'CheckoutErrors', team: 'payments' }];
    await tocsin.push(alerts.map(labels => ({ labels })));
    await page.goto(`${tocsin.url}#/history`);
    await page.locator('.log .notified').nth(2).waitFor();
    await page.locator('.log .failed').first().waitFor();
    assert.deepEqual(requested.filter(url => url.includes('report')), []);

    await page.getByRole('link', { name: 'Report' }).click();
    assert.equal(await words(tile(page, 'Notifications').locator('b')), '3');
    assert.equal(await tile(page, 'Flaps').count(), 0);
    assert.match(await words(card(page, 'Notifications by receiver').locator('tbody')), /^oncall 2 \S payments 1 \S$/);
    await card(page, 'Late or not delivered').getByText('payments/webhook[1]').waitFor();
    await page.getByRole('img', { name: /The busiest hour starts at/ }).waitFor();
    await picture('report', { fullPage: true });
    assert.equal(await page.locator('.report > section').first().getAttribute('aria-label'), 'Late or not delivered');

    await page.getByLabel('Labels').fill('team=payments');
    await page.keyboard.press('Enter');
    await tile(page, 'Notifications').getByText('1', { exact: true }).waitFor();
    await page.getByRole('link', { name: 'Clear filters' }).click();
    await page.getByLabel('Receiver', { exact: true }).fill('oncall');
    await page.keyboard.press('Enter');
    await tile(page, 'Notifications').getByText('2', { exact: true }).waitFor();
    await page.getByRole('link', { name: 'Clear filters' }).click();

    await page.getByRole('button', { name: '30d' }).click();
    await page.getByText('Previous 30d').waitFor();
    await page.getByLabel('Earlier period').click();
    await card(page, 'Notifications by receiver').getByText(/None in this period|Unknown/).waitFor();
    await picture('report-empty', { fullPage: true });
    await page.getByLabel('Later period').click();
    await card(page, 'Notifications by alert').getByRole('link', { name: MARKUP }).click();
    await page.locator('.log li', { hasText: MARKUP }).waitFor();
    assert.equal(await page.locator('.log li').count(), 1);
  },

  'keys that overtake a navigation apply to the new address': async ({ page, start }) => {
    const tocsin = await start();
    await page.addInitScript(letKeysOvertake);
    await page.goto(`${tocsin.url}#/report?filter={team="payments"}`);
    const clear = page.getByRole('link', { name: 'Clear filters' });
    const receiver = page.getByLabel('Receiver', { exact: true });
    const hash = () => page.evaluate(() => location.hash);

    await clear.waitFor();
    await whileBusy(page, async () => {
      await clear.click();
      await receiver.pressSequentially('oncall');
      await page.keyboard.press('Enter');
    });
    assert.equal(await hash(), '#/report?receiver=oncall');

    // Pasted text has no key, and must outlast the late `hashchange`.
    await clear.waitFor();
    await whileBusy(page, async () => {
      await clear.click();
      await receiver.fill('payments');
    });
    await page.keyboard.press('Enter');
    assert.equal(await hash(), '#/report?receiver=payments');
  },

  'the report draws a busy week to scale, in both themes': async ({ page, start, picture }) => {
    const tocsin = await start();
    await page.route('**/api/v1/report*', async route => route.fulfill({ json: busyWeek(await (await route.fetch()).json()) }));
    await page.goto(`${tocsin.url}#/report`);
    assert.equal(await words(tile(page, 'Notifications')), 'Notifications 88 Up from 60');
    assert.equal(await words(tile(page, 'Acknowledged')), 'Acknowledged 9');
    await card(page, 'Alertmanager outages').getByText(/Down for 3h/).waitFor();
    assert.match(await words(card(page, 'Backup paged')), /NodeDown 3 alerts Sent to backup/);
    await page.getByRole('img', { name: 'The busiest hour starts at 10:00, with 12 notifications.' }).waitFor();
    const sizes = (bars, side) => bars.evaluateAll((all, side) => all.map(bar => bar.getBBox()[side]), side);
    const [oncall, before] = await sizes(card(page, 'Notifications by receiver').locator('rect'), 'width');
    const hours = await sizes(page.locator('.hour-chart .current'), 'height');
    assert.deepEqual([oncall / before, hours[10] / hours[3], hours[1]].map(value => value.toFixed(2)), ['2.00', '2.00', '0.00']);
    for (const colorScheme of ['light', 'dark']) {
      await page.emulateMedia({ colorScheme });
      await picture(`report-week-${colorScheme}`, { fullPage: true });
    }
    await page.getByText('Show as a table').click();
    assert.equal(await words(page.getByRole('row', { name: '02:00' })), '02:00 9 2');
    await page.setViewportSize({ width: 768, height: 1024 });
    // Wherever the resize leaves the page, a control may be half under the header.
    await page.evaluate(() => window.scrollTo(0, 0));
    await picture('report-tablet');
  },
};
