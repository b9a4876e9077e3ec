// What somebody on call does, in a real browser.

import assert from 'node:assert/strict';
import { newPage } from './browser.mjs';
import { giveName } from './features.mjs';
import { alerts } from './night.mjs';
import { startTocsin } from './tocsin.mjs';

const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true, deviceScaleFactor: 2 };
const row = (page, name) => page.locator('.groups > li', { hasText: name }).first();
const toast = page => page.locator('.toast');
const hasRows = (page, count) =>
  page.waitForFunction(count => document.querySelectorAll('.groups > li').length === count, count);
/** How many rows the night has without filters. */
const ROWS = 5;
const firing = (labels, summary = 'A test') => ({
  labels: { severity: 'critical', cluster: 'eu-west-1', ...labels },
  annotations: { summary },
  startsAt: new Date(),
});

/** Such requests get no answer; `held` is the first of them. */
async function hold(page, pattern) {
  let take;
  const held = new Promise(done => (take = done));
  await page.route(pattern, take);
  return { held };
}

/** For the next hour. */
const aSilence = (alertname, comment) => ({
  matchers: [{ name: 'alertname', value: alertname, isRegex: false, isEqual: true }],
  createdBy: 'ana@example.com',
  comment,
  startsAt: new Date(),
  endsAt: new Date(Date.now() + 3_600_000),
});

/** An `alertmanager.yml` that has everything notified to one receiver, which takes it. */
const toOps = ({ address }) => `
route: { receiver: ops, group_by: [alertname] }
receivers: [{ name: ops, webhook_configs: [{ url: "${address}/200/ops" }] }]
`;

/** A `prometheus.yml` with one Alertmanager, which takes everything. */
const toAlertmanager = target =>
  `alerting: { alertmanagers: [{ static_configs: [{ targets: ["${target}"] }], path_prefix: /200 }] }`;

/** Each story gets a new browser profile, the address of the page, a tocsin and `picture(name)` to save what it sees. */
const stories = {
  'a link from a notification shows its alerts': async ({ page, url }) => {
    await page.goto(`${url}#/alerts?receiver=pagerduty-sre`);
    await hasRows(page, 2);
    await page.getByLabel('Remove receiver').click();
    await hasRows(page, ROWS);
  },

  'a link that a chat program has damaged still filters': async ({ page, url }) => {
    await page.goto(`${url}#/alerts?filter=%7Balertname%3D%26quot%3BKafkaConsumerLag%26quot%3B%7D`);
    await hasRows(page, 1);
  },

  'who was notified, who will be, and who cannot be': async ({ page, url }) => {
    await page.goto(`${url}#/alerts`);
    const checkout = row(page, 'CheckoutErrorRateHigh');
    await checkout.locator('.notified', { hasText: 'pagerduty-sre' }).waitFor();
    await checkout.locator('.failed', { hasText: 'slack-payments' }).waitFor();
    await row(page, 'KafkaConsumerLag').locator('.pending', { hasText: 'email-data' }).waitFor();
    await page.locator('.path').getByText(/slack-payments .* is failing/).waitFor();
    await page.getByRole('link', { name: 'Failed Receivers' }).click();
    await page.getByRole('row', { name: /slack-payments/ }).getByText('503').waitFor();
  },

  'why nobody is notified': async ({ page, url }) => {
    await page.goto(`${url}#/alerts?silenced=true&inhibited=true&muted=true`);
    await row(page, 'NodeDown').getByText('Silenced by platform').waitFor();
    await row(page, 'KubePodNotReady').getByText('Inhibited by NodeDown').waitFor();
    await row(page, 'SwitchPortFlapping').getByText('Muted by always').waitFor();
  },

  'was I notified, and why not?': async ({ page, url }) => {
    await page.goto(`${url}#/alerts`);
    await row(page, 'CheckoutErrorRateHigh').getByRole('link', { name: 'CheckoutErrorRateHigh' }).click();
    await page.locator('.verdict', { hasText: 'pagerduty-sre was notified' }).waitFor();
    await page.locator('.timeline').getByText('May have notified slack-payments').first().waitFor();
    await page.getByRole('link', { name: 'History' }).click();
    await page.getByRole('group', { name: 'Outcomes' }).getByRole('button', { name: 'Silenced' }).click();
    // Until the response comes, the list still has the alerts that NodeDown inhibits.
    await page.locator('.log .inhibited').first().waitFor({ state: 'detached' });
    await page.locator('.log a', { hasText: 'NodeDown' }).first().click();
    await page.locator('.verdict', { hasText: 'silenced by' }).waitFor();
    await page.getByRole('link', { name: 'View silence' }).click();
    await page.getByText('OPS-4412').waitFor();
  },

  'acknowledge, then undo': async ({ page, url }) => {
    await page.goto(`${url}#/alerts`);
    const checkout = row(page, 'CheckoutErrorRateHigh');
    await checkout.hover();
    await checkout.getByRole('button', { name: 'Acknowledge' }).click();
    await giveName(page, 'ana');
    await checkout.getByText('Acknowledged by ana').waitFor();
    await checkout.locator('.notified', { hasText: 'pagerduty-sre' }).waitFor();
    await toast(page).getByRole('button', { name: 'Undo' }).click();
    await checkout.getByText('Acknowledged by').waitFor({ state: 'detached' });
  },

  'acknowledge an alert where it is open': async ({ page, url }) => {
    await page.goto(url);
    await page.getByRole('link', { name: 'PostgresReplicationLag', exact: true }).click();
    await page.locator('.panel').getByRole('button', { name: 'Acknowledge' }).click();
    await giveName(page, 'ana');
    await page.locator('.timeline').getByText('Acknowledged by').waitFor();
    await toast(page).getByRole('button', { name: 'Undo' }).click();
    await toast(page).getByText('Undone').waitFor();
    await toast(page).getByRole('button', { name: 'Dismiss' }).click();
    await toast(page).locator('p').waitFor({ state: 'detached' });
  },

  'quotes that are curled, or not closed': async ({ page, url }) => {
    for (const typed of ['alertname=“KafkaConsumerLag”', 'alertname="KafkaConsumerLag']) {
      await page.goto(`${url}#/alerts`);
      await page.getByLabel('Search').fill(typed);
      await page.keyboard.press('Enter');
      await page.getByLabel('Remove alertname="KafkaConsumerLag"').waitFor();
      await hasRows(page, 1);
    }
  },

  'a form does not bring back what has expired, nor forget a label': async ({ page, url, tocsin }) => {
    const { silenceID } = await tocsin.silence(aSilence('Outdated', 'Replacing a fan'));
    await page.goto(`${url}#/silences/${silenceID}/edit`);
    await page.getByLabel('Add a matcher').fill('rack=12');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('button', { name: 'rack="12"' }).waitFor();
    await fetch(`${url}api/v2/silence/${silenceID}`, { method: 'DELETE' });
    await page.getByRole('button', { name: 'Save' }).click();
    await toast(page).getByText('expired while you were editing').waitFor();
    await page.getByRole('heading', { name: 'New silence' }).waitFor();
  },

  'see all alerts of a group': async ({ page, url }) => {
    await page.goto(url);
    await page.getByRole('button', { name: 'DiskWillFillIn4Hours', exact: true }).click();
    await page.locator('.members > li').nth(5).getByRole('link').first().click();
    await page.locator('.panel').getByRole('heading', { name: 'DiskWillFillIn4Hours' }).waitFor();
  },

  'a row keeps the focus while others come and go': async ({ page, url }) => {
    await page.goto(url);
    await row(page, 'KafkaConsumerLag').focus();
    await page.evaluate(() => (location.hash = '#/alerts?state=firing,silenced,inhibited,muted'));
    await row(page, 'NodeDown').waitFor();
    assert.match(await page.evaluate(() => document.activeElement.dataset.key), /KafkaConsumerLag/);
  },

  'no row moves under the pointer': async ({ page, url, tocsin }) => {
    await page.goto(url);
    await row(page, 'KafkaConsumerLag').hover();
    const alert = firing({ alertname: 'Intruder' });
    await tocsin.push([alert]);
    const offer = page.getByRole('button', { name: 'Show 1 new group' });
    await offer.waitFor();
    await hasRows(page, ROWS);
    await offer.press('Enter');
    await row(page, 'Intruder').waitFor();
    await tocsin.push([{ ...alert, endsAt: new Date() }]);
  },

  'old answers are marked as old': async ({ page, url }) => {
    await page.goto(url);
    await hasRows(page, ROWS);
    await page.context().setOffline(true);
    await page.getByText('Cannot reach tocsin').waitFor();
    await hasRows(page, ROWS);
    await page.context().setOffline(false);
    await page.getByRole('button', { name: 'Retry' }).click();
    await page.getByText('Cannot reach tocsin').waitFor({ state: 'detached' });
  },

  'a server that hangs is not live': async ({ page, url }) => {
    await page.goto(url);
    await hasRows(page, ROWS);
    await hold(page, '**/api/v1/groups*');
    await page.getByRole('link', { name: 'Offline' }).waitFor({ timeout: 60_000 });
  },

  'a slow server, then none': async ({ page, url }) => {
    const { held } = await hold(page, '**/api/v1/groups*');
    await page.goto(url);
    await page.getByLabel('Loading').waitFor();
    await (await held).abort();
    await page.getByRole('heading', { name: 'Cannot reach tocsin' }).waitFor();
  },

  'an old answer never replaces a newer one': async ({ page, url }) => {
    const { held } = await hold(page, '**/api/v1/groups*text=postgres*');
    await page.goto(url);
    await page.getByRole('searchbox').fill('postgres');
    await held;
    const givenUp = page.waitForEvent('requestfailed', request => request.url().includes('postgres'));
    await page.getByRole('searchbox').fill('kafka');
    await givenUp;
    await hasRows(page, 1);
    await row(page, 'KafkaConsumerLag').waitFor();
  },

  'dark stays dark at the next visit': async ({ page, url }) => {
    await page.goto(url);
    await page.getByLabel('Switch theme').click();
    await page.reload();
    await page.locator('html[data-theme=dark]').waitFor();
  },

  'an alert that nobody remembers': async ({ page, url }) => {
    await page.goto(`${url}#/alerts?alert=0000000000000000`);
    await page.getByText('its history has expired').waitFor();
  },

  'an alert notified while the page is open changes its row': async ({ page, url, tocsin }) => {
    await page.goto(url);
    await hasRows(page, ROWS);
    await tocsin.push([firing({ alertname: 'NewAlert' })]);
    await row(page, 'NewAlert').locator('.notified', { hasText: 'pagerduty-sre' }).waitFor();
    await tocsin.push([{ ...firing({ alertname: 'NewAlert' }), endsAt: new Date() }]);
    await row(page, 'NewAlert').waitFor({ state: 'detached' });
  },

  'the server restarts under an open page': async ({ page, url, tocsin, picture }) => {
    await page.goto(url);
    await hasRows(page, ROWS);
    await tocsin.stop();
    await page.getByText('Cannot reach tocsin').waitFor();
    await hasRows(page, ROWS);
    await picture('stale');
    await tocsin.start();
    await page.getByText('Cannot reach tocsin').waitFor({ state: 'detached' });
    await hasRows(page, ROWS);
  },

  'keys move through the list, open an alert and close it': async ({ page, url }) => {
    await page.goto(url);
    await row(page, 'CheckoutErrorRateHigh').waitFor();
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await page.locator('.panel').getByRole('link', { name: 'Runbook' }).waitFor();
    await page.keyboard.press('Escape');
    await page.locator('.panel').waitFor({ state: 'detached' });
    await page.keyboard.press('g');
    await page.keyboard.press('d');
    await page.getByRole('heading', { name: 'Delivery' }).waitFor();
  },

  'search for words, then add a label': async ({ page, url }) => {
    await page.goto(url);
    await row(page, 'KafkaConsumerLag').waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type('kafka');
    await hasRows(page, 1);
    await page.keyboard.type(' severity=warning');
    await page.keyboard.press('Enter');
    await page.getByLabel('Remove severity="warning"').waitFor();
    assert.match(page.url(), /text=kafka/);
  },

  'a new silence shows what it silences': async ({ page, url }) => {
    await page.goto(url);
    await row(page, 'DiskWillFillIn4Hours').focus();
    await page.keyboard.press('s');
    await page.getByRole('button', { name: 'Silence 6 alerts' }).waitFor();
    await page.getByText('1 notification for matching alerts').waitFor();
    await page.locator('.preview ol').getByText('slack-platform').waitFor();
    await page.getByRole('button', { name: 'alertname="DiskWillFillIn4Hours"' }).click();
    await page.getByText('These matchers also match').waitFor();
    await page.getByRole('button', { name: 'alertname="DiskWillFillIn4Hours"' }).click();
    await page.getByLabel('Comment', { exact: true }).fill('New disks are ordered');
    await page.getByLabel('Your name').fill('oncall@example.com');
    await page.getByRole('button', { name: 'Silence 6 alerts' }).click();
    await toast(page).getByText('6 alerts silenced for 2h').waitFor();
    await row(page, 'DiskWillFillIn4Hours').waitFor({ state: 'detached' });
    await toast(page).getByText('Undo').click();
    await row(page, 'DiskWillFillIn4Hours').waitFor();
  },

  'four taps silence an alert from a phone': async ({ page, url, picture }) => {
    await page.goto(url);
    // Whoever has silenced something before is known.
    await page.evaluate(() => localStorage.setItem('author', 'oncall@example.com'));
    await page.getByRole('link', { name: 'PostgresReplicationLag' }).tap();
    await page.locator('.panel').getByRole('link', { name: 'Silence…' }).tap();
    await page.getByRole('button', { name: 'Working on it' }).tap();
    await picture('phone-silence');
    await page.getByRole('button', { name: 'Silence 1 alert' }).tap();
    await toast(page).getByText('1 alert silenced').waitFor();
    await toast(page).getByText('Undo').tap();
    await row(page, 'PostgresReplicationLag').waitFor();
  },

  'a silence by a label with quotes and emoji': async ({ page, url, tocsin }) => {
    const label = 'say "hi" \\ & 🔥, {x="y"}';
    const strange = [label, 'other'].map(what => firing({ alertname: 'Strange', what }));
    await tocsin.push(strange);
    await page.goto(`${url}#/alerts?text=strange`);
    await row(page, 'Strange').getByRole('button', { name: 'Strange', exact: true }).click();
    await page.locator('.members .label', { hasText: 'say' }).click();
    await row(page, 'Strange').focus();
    await page.getByRole('link', { name: 'Strange', exact: true }).click();
    await page.locator('.panel').getByRole('link', { name: 'Silence…' }).click();
    await page.getByLabel('Comment', { exact: true }).fill('🔥');
    await page.getByLabel('Your name').fill('"me"');
    await page.getByRole('button', { name: 'Silence 1 alert' }).click();
    await toast(page).getByText('1 alert silenced').waitFor();
    await page.goto(`${url}#/silences?text=say`);
    await page.locator('.silence.active').getByText('1 alert silenced').waitFor();
    await page.getByRole('button', { name: 'Expire' }).click();
    await page.locator('.silence.expired').waitFor();
    await tocsin.push(strange.map(alert => ({ ...alert, endsAt: new Date() })));
  },

  'expire a silence, then undo': async ({ page, url }) => {
    await page.goto(`${url}#/silences`);
    const silence = page.locator('.silence.active', { hasText: 'Rack 12' });
    await silence.getByText('4 alerts silenced').waitFor();
    await silence.getByRole('button', { name: 'Expire' }).click();
    await silence.waitFor({ state: 'detached' });
    await toast(page).getByText('Undo').click();
    await silence.getByText('4 alerts silenced').waitFor();
  },

  'extend a silence, then undo': async ({ page, url, tocsin }) => {
    await tocsin.silence(aSilence('Extended', 'Replacing a disk'));
    await page.goto(`${url}#/silences?text=extended`);
    const silence = page.locator('.silence.active');
    const expiry = text => silence.locator('.expiry', { hasText: text }).waitFor();
    await expiry(/^(1h|59m) left/);
    await silence.getByRole('button', { name: 'Extend by 1h' }).click();
    await toast(page).getByText('Silenced until').waitFor();
    await expiry(/^(2h|1h\s59m) left/);
    await toast(page).getByText('Undo').click();
    await expiry(/^(1h|59m) left/);
  },

  'change the end, the comment and the labels of a silence': async ({ page, url, tocsin, picture }) => {
    const { silenceID } = await tocsin.silence(aSilence('Changed', 'Replacing a disk'));
    // As Alertmanager's own page has it.
    await page.goto(`${url}#/silences/${silenceID}/edit`);
    await page.getByRole('heading', { name: 'Edit silence' }).waitFor();
    assert.equal(await page.getByLabel('Your name').inputValue(), '');
    await page.getByLabel('Comment', { exact: true }).fill('Replacing two disks');
    await page.getByLabel('Expires at').fill('2020-01-01T00:00');
    await page.getByText('The end must be in the future.').waitFor();
    await page.getByRole('button', { name: '8h' }).click();
    await picture('silence-change');
    await page.getByRole('button', { name: 'Save' }).click();
    const silence = page.locator('.silence', { hasText: 'Changed' });
    await silence.getByText('Replacing two disks').waitFor();
    await silence.getByText(/^(8h|7h\s59m) left/).waitFor();
    // The same silence still: what it has held is unchanged.
    await page.goto(`${url}#/silences?id=${silenceID}`);
    await silence.getByRole('link', { name: 'Edit…' }).click();
    await page.getByLabel('Add a matcher').fill('cluster="eu-west-1"');
    await page.getByRole('button', { name: 'Add' }).click();
    await page.getByRole('button', { name: 'cluster="eu-west-1"' }).waitFor();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.locator('.silence.active', { hasText: 'Changed' }).getByText('cluster="eu-west-1"').waitFor();
    assert.equal(await silence.count(), 1);
  },

  'what happened in one hour': async ({ page, url }) => {
    await page.goto(`${url}#/history`);
    await page.locator('.log a').first().waitFor();
    const hours = page.locator('.hours a');
    assert.equal(await hours.count(), 24);
    // The first bar leaves when the next hour begins.
    await hours.nth(1).click();
    // Only one alert has been firing for that long.
    await page.locator('.log li:only-child', { hasText: 'CertificateExpiresSoon' }).waitFor();
    await page.locator('.hours a[aria-current]').click();
    await page.locator('.log a').nth(1).waitFor();
    assert.doesNotMatch(page.url(), /since/);
  },

  'select several groups': async ({ page, url, picture }) => {
    await page.goto(url);
    await row(page, 'KafkaConsumerLag').getByRole('checkbox').check();
    await row(page, 'DiskWillFillIn4Hours').getByRole('checkbox').check();
    await page.getByText('9 alerts in 2 groups').waitFor();
    await picture('selection');
    await page.getByRole('button', { name: 'Silence… s' }).click();
    await page.getByRole('heading', { name: 'New silence' }).waitFor();
  },

  'who is notified of an alert with these labels': async ({ page, url }) => {
    await page.goto(`${url}#/routes`);
    await page.getByRole('searchbox').fill('severity="critical" team="payments"');
    await page.waitForFunction(() => document.querySelectorAll('.matched').length === 2);
  },

  'a route to a receiver without integrations is not green': async ({ page, url }) => {
    await page.goto(`${url}#/routes?filter=severity=info`);
    await page.locator('.matched[data-tone=gray]', { hasText: /nobody\s+no integrations/ }).waitFor();
    assert.equal(await page.locator('.matched .icon-notified').count(), 0);
  },

  'a filter that the server cannot read': async ({ page, url }) => {
    await page.goto(`${url}#/alerts?filter=${encodeURIComponent('{cluster=~"("}')}`);
    await page.getByText('missing closing )').waitFor();
    await page.getByLabel('Remove {cluster').click();
    await hasRows(page, ROWS);
  },

  'an address that does not exist': async ({ page, url }) => {
    await page.goto(`${url}#/constructor`);
    await page.getByText('Page not found').waitFor();
    await page.locator('.protection').waitFor();
    await page.getByRole('link', { name: 'Go to Alerts' }).click();
    await hasRows(page, ROWS);
  },

  'an alert that starts later': async ({ page, url, tocsin }) => {
    const [startsAt, endsAt] = [1.5, 2].map(hours => new Date(Date.now() + hours * 3_600_000));
    const generatorURL = 'http://prometheus.example.org/graph?g0.expr=up';
    const planned = [{ ...firing({ alertname: 'Planned', severity: 'info' }), startsAt, endsAt, generatorURL }];
    // Until its resend, an alert that is valid for so long is an event, which fires on arrival.
    await tocsin.push(planned);
    await tocsin.push(planned);
    await page.goto(url);
    await row(page, 'Planned').getByText('in 1h').waitFor();
  },

  'a browser whose clock is wrong': async ({ page, url }) => {
    await page.clock.install({ time: Date.now() - 3_600_000 });
    await page.goto(url);
    await row(page, 'CertificateExpiresSoon').getByText('1d 1h').waitFor();
  },

  'filters on a phone': async ({ page, url, picture }) => {
    await page.goto(url);
    await page.getByRole('button', { name: 'Filters' }).click();
    await picture('phone-filters');
    await page.getByRole('link', { name: 'critical' }).first().click();
    await hasRows(page, 2);
  },

  'an alert covers a phone, and gives the focus back': async ({ page, url }) => {
    await page.goto(url);
    const link = page.getByRole('link', { name: 'CheckoutErrorRateHigh' });
    await link.focus();
    await page.keyboard.press('Enter');
    await page.waitForFunction(() => document.activeElement.matches('.panel'));
    await page.getByLabel('Close').click();
    await page.waitForFunction(() => /CheckoutErrorRateHigh/.test(document.activeElement.textContent));
  },
};

/** Stories with a tocsin of their own. */
const settings = {
  'the first visit to 50,000 alerts transfers less than 80 KB': async ({ browser, receivers }) => {
    const yaml = toOps(receivers).replace('group_by:', 'group_wait: 1h, group_by:');
    const tocsin = await startTocsin({ files: { 'alertmanager.yml': yaml } });
    const alert = (_, n) => firing({ alertname: `Rule${n % 200}`, instance: `node-${n}:9100` }, `node-${n} is full`);
    await tocsin.push(Array.from({ length: 50_000 }, alert));
    // On a busy machine, a debug build's first list can outlast the UI's timeout. Later ones use its cache.
    await (await fetch(`${tocsin.url}api/v1/groups?limit=50`)).text();
    const { page, context } = await newPage(browser);
    // Each URL counts once, because the number of polls depends on the machine's speed.
    const sizes = new Map();
    page.on('requestfinished', request => sizes.has(request.url()) || sizes.set(request.url(), request.sizes()));
    await page.goto(tocsin.url);
    await hasRows(page, 50);
    page.removeAllListeners('requestfinished');
    const bytes = (await Promise.all(sizes.values())).reduce((sum, one) => sum + one.responseHeadersSize + one.responseBodySize, 0);
    console.log(`50,000 alerts: the first list after ${bytes} bytes`);
    assert.ok(bytes < 80_000);
    await context.close();
    await tocsin.remove();
  },

  'a silence that does not apply says so': async ({ browser, receivers }) => {
    const tocsin = await startTocsin({ files: { 'alertmanager.yml': toOps(receivers) } });
    const matchers = Array(3).fill({ name: 'query', value: '.*a[abc]{990}.*', isRegex: true });
    const times = { startsAt: new Date(), endsAt: new Date(Date.now() + 3_600_000) };
    await tocsin.silence({ matchers, ...times, createdBy: 'ana', comment: '' });
    await tocsin.push([firing({ alertname: 'SlowQuery', query: 'abc'.repeat(1000) })]);
    const { page, context, errors } = await newPage(browser);
    await page.goto(`${tocsin.url}#/silences`);
    await page.locator('.silence').getByText('This silence did not apply').waitFor();
    assert.equal(await page.getByText('No matching alerts').count(), 0);
    assert.deepEqual(errors, []);
    await context.close();
    await tocsin.remove();
  },

  'a read-only page changes nothing': async ({ browser, startNight }) => {
    const tocsin = await startNight({ flags: ['--web.page=read-only'] });
    const { page, context, errors } = await newPage(browser);
    await page.goto(`${tocsin.url}#/silences`);
    await page.getByText('4 alerts silenced').waitFor();
    assert.equal(await page.getByRole('button', { name: 'Expire' }).count(), 0);
    const status = await page.evaluate(async () => {
      const headers = { 'Content-Type': 'application/json' };
      return (await fetch('api/v2/silences', { method: 'POST', headers, body: '{}' })).status;
    });
    assert.equal(status, 403);
    assert.deepEqual(errors, []);
    await context.close();
    await tocsin.remove();
  },

  'what a filter hides is not acknowledged': async ({ browser, receivers }) => {
    const tocsin = await startTocsin({ files: { 'alertmanager.yml': toOps(receivers) } });
    await tocsin.push([...'abcdefgh'].map(instance => firing({ alertname: 'NodeDown', instance })));
    const { page, context, errors } = await newPage(browser);
    await page.goto(`${tocsin.url}#/alerts?filter=instance!%3D%22a%22`);
    await row(page, 'NodeDown').hover();
    await row(page, 'NodeDown').getByRole('button', { name: 'Acknowledge' }).click();
    await giveName(page, 'ana');
    await page.getByText('Acknowledged by ana').waitFor();
    const { counts } = await (await fetch(`${tocsin.url}api/v1/groups`)).json();
    assert.deepEqual([counts.firing, counts.acknowledged], [1, 7]);
    await page.goto(`${tocsin.url}#/alerts?state=silenced`);
    await page.getByRole('link', { name: 'Show 1 firing, 7 acknowledged' }).click();
    await hasRows(page, 1);
    assert.deepEqual(errors, []);
    await context.close();
    await tocsin.remove();
  },

  'if tocsin only forwards, silences are made at the Alertmanagers': async ({ browser, receivers }) => {
    const target = receivers.address.replace('http://', '');
    const files = { 'prometheus.yml': toAlertmanager(target) };
    const tocsin = await startTocsin({ files });
    const { page, context, errors } = await newPage(browser);
    await page.goto(`${tocsin.url}#/silences/new?filter=alertname%3D%22NodeDown%22&comment=x`);
    const link = await page.getByRole('link', { name: target }).getAttribute('href');
    assert.equal(link, `http://${target}/200/#/silences/new?filter=${encodeURIComponent('{alertname="NodeDown"}')}`);
    assert.equal(await page.getByRole('button', { name: 'Create silence' }).count(), 0);
    assert.deepEqual(errors, []);
    await context.close();
    await tocsin.remove();
  },

  'a banner shows while the fallback is active': async ({ browser, receivers, folder }) => {
    const target = receivers.address.replace('http://', '');
    const files = { 'prometheus.yml': toAlertmanager(target), 'alertmanager.yml': toOps(receivers) };
    const tocsin = await startTocsin({ files, flags: ['--delivery.fallback-on=AlertmanagerFailing'] });
    await tocsin.push([firing({ alertname: 'NodeDown' })]);
    const { page, context, errors } = await newPage(browser);
    const banner = page.locator('.path', { hasText: 'An alert that matches --delivery.fallback-on' });
    await page.goto(tocsin.url);
    await row(page, 'NodeDown').waitFor();
    assert.equal(await banner.count(), 0);
    const trigger = firing({ alertname: 'AlertmanagerFailing' });
    await tocsin.push([trigger]);
    await banner.getByText(/The backup's page is on its way|so tocsin paged ops/).waitFor();
    if (folder) await page.screenshot({ path: `${folder}/story-fallback.png` });
    await tocsin.push([{ ...trigger, endsAt: new Date() }]);
    await banner.waitFor({ state: 'detached' });
    assert.deepEqual(errors, []);
    await context.close();
    await tocsin.remove();
  },

  'where alerts are only forwarded, the page says so': async ({ browser, receivers }) => {
    const target = receivers.address.replace('http://', '');
    const tocsin = await startTocsin({ files: { 'prometheus.yml': toAlertmanager(target) } });
    await tocsin.push(alerts());
    const { page, context, errors } = await newPage(browser);
    await page.goto(tocsin.url);
    await page.getByText('tocsin only forwards alerts').waitFor();
    await row(page, 'NodeDown').getByText(`${target} accepted`).waitFor();
    assert.equal(await page.getByRole('link', { name: 'Routes' }).count(), 0);
    await page.goto(`${tocsin.url}#/silences/new?filter=x%3Dy`);
    await page.getByRole('link', { name: `Continue in ${target}` }).waitFor();
    assert.deepEqual(errors, []);
    await context.close();
    await tocsin.remove();
  },
};

export async function tellStories(browser, startNight, receivers, folder, report) {
  // Behind a prefix, as behind a proxy. A browser that forgets the slash at its end is led to it.
  const tocsin = await startNight({ prefix: '/some/path' });
  for (const [name, story] of Object.entries(stories)) {
    await report(`story: ${name}`, async () => {
      const { page, context, errors } = await newPage(browser, name.includes('phone') ? PHONE : {});
      const picture = async file => folder && page.screenshot({ path: `${folder}/story-${file}.png` });
      try {
        await story({ page, url: tocsin.url, tocsin, picture });
        assert.deepEqual(errors, []);
      } catch (error) {
        await picture(`failed-${name.replaceAll(' ', '-')}`);
        throw error;
      } finally {
        await context.close();
      }
    });
  }
  await tocsin.remove();
  for (const [name, story] of Object.entries(settings))
    await report(`story: ${name}`, () => story({ browser, startNight, receivers, folder }));
}
