// The picture of the paging path in each state, on Alerts and on Delivery. paging.mjs runs these tests.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer } from 'node:net';
import { ALL, axeFaults, layoutFaults } from './pictures.mjs';
import { SIZES, critical, drill, startForwarder, startSidecar } from './sidecars.mjs';

const MARKUP = '<img src=x onerror=alert(1)>';
const LAG = critical('ReplicationLag', 'db', 'db-2 is 48s behind db-1');
const SHOP = [critical('ShopDown', 'shop', 'The shop does not respond'), critical('CartErrors', 'shop', '31% of carts fail')];

const part = (page, name) => page.locator('.path').getByRole('link', { name });
const coloredParts = page => page.locator('.path li:is([data-tone=red], [data-tone=amber]) b').allInnerTexts();
const tabIcon = page => page.locator('link[rel=icon]').getAttribute('href');

/**
 * Waits for the state on both views, and checks them in both sizes and themes.
 * @param {string} name For the screenshots.
 * @param {{ verdict: string, parts: string[], sentence?: RegExp }} state Each part as a screen reader names it.
 */
async function shows({ page, tocsin, folder }, name, { verdict, parts, sentence }) {
  for (const [view, picture] of [['delivery', '.path.full'], ['alerts', '.path.compact']]) {
    await page.goto(`${tocsin.url}#/${view}`);
    await page.locator(picture).waitFor();
    for (const words of parts) await part(page, words).waitFor();
    await page.locator('header').getByRole('link', { name: verdict, exact: true }).waitFor();
    assert.equal(await page.locator('.path li').count(), parts.length);
    const sentences = await page.locator('.finding').allInnerTexts();
    assert.equal(sentences.length, sentence ? 1 : 0);
    if (sentence) assert.match(sentences[0], sentence);
    assert.doesNotMatch(await page.locator('body').innerText(), /`|Live/);
    await look(page, folder, `${name}-${view}`);
  }
}

async function look(page, folder, name) {
  for (const one of folder ? ALL : ['wide-light', 'phone-dark']) {
    const [size, colorScheme] = one.split('-');
    await page.setViewportSize(SIZES[size]);
    await page.emulateMedia({ colorScheme });
    if (folder) await page.screenshot({ path: `${folder}/path-${name}-${one}.png` });
    const overflowing = await page.locator('.path :is(ol, a)').evaluateAll(all =>
      all.filter(box => box.scrollWidth > box.clientWidth).map(box => box.innerText),
    );
    assert.deepEqual([...overflowing, ...(await layoutFaults(page)), ...(await axeFaults(page))], []);
  }
}

async function pagerBreaks(context) {
  const { page, tocsin } = context;
  await tocsin.push([LAG]);
  await page.goto(tocsin.url);
  await part(page, 'OK Pagers').waitFor();
  assert.deepEqual(await coloredParts(page), ['Backup']);

  await drill(tocsin);
  const start = ['OK Senders Pushed', 'OK tocsin Ready', 'OK Alertmanagers 1 of 1 up'];
  await shows(context, 'well', { verdict: 'Protected', parts: [...start, 'OK Pagers 2 watched', 'OK Backup Ready'] });
  const healthyIcon = await tabIcon(page);

  await tocsin.push(SHOP);
  await shows(context, 'pager', {
    verdict: 'Protected by backup',
    parts: [...start, 'Failed Pagers 1 of 2 failing', 'OK Backup Got 2 alerts'],
    sentence: /^Pagers: oncall \(webhook\) is failing.*repair the receiver/s,
  });
  assert.notEqual(await tabIcon(page), healthyIcon);
  assert.match(await page.locator('.path code').innerText(), /^amtool alert add /);
  await page.getByText('Backup paged').nth(1).waitFor();
  assert.equal(await page.getByText('so tocsin paged backup').count(), 1);
}

async function pagerAndBackupBreak(context) {
  await context.tocsin.push(SHOP);
  await shows(context, 'both', {
    verdict: 'Not protected',
    parts: ['OK Senders', 'OK tocsin', 'OK Alertmanagers', 'Failed Pagers', 'Failed Backup Failing'],
    sentence: /^Backup: backup \(webhook\) is failing.*tocsin check --drill/s,
  });
}

async function alertmanagerStops(context) {
  await drill(context.tocsin);
  await context.alertmanager.stop();
  await context.tocsin.push([LAG]);
  await shows(context, 'outage', {
    verdict: 'Not protected',
    parts: ['OK Senders', 'OK tocsin 1 pending', 'Failed Alertmanagers 0 of 1 up', 'Unknown Pagers', 'OK Backup Got 1 alert'],
    sentence: /^Alertmanagers: only the backup can be paged.*Check that it runs/s,
  });
  assert.deepEqual(await coloredParts(context.page), ['Alertmanagers']);
}

async function backlogGrows(context) {
  const { page, tocsin, alertmanager } = context;
  await tocsin.push(SHOP);
  await page.goto(tocsin.url);
  await page.locator('.notifications .sent').nth(1).waitFor();
  await alertmanager.stop();
  // The resolves are pending too, although the list has no row for them.
  await tocsin.push([LAG, ...SHOP.map(alert => ({ ...alert, endsAt: new Date() }))]);
  await shows(context, 'backlog', {
    verdict: 'Forwarding fails',
    parts: ['OK Senders', 'OK tocsin 3 pending', 'Failed Alertmanagers 0 of 1 up'],
    sentence: /accepts no alerts/,
  });

  await page.setViewportSize(SIZES.phone);
  const figures = await page.locator('.path a span').evaluateAll(all => all.filter(one => one.clientWidth > 1).map(one => one.innerText));
  assert.deepEqual(figures, ['3 pending', '0 of 1 up']);

  await part(page, 'Alertmanagers').click();
  assert.equal(await page.locator('td[data-name=Pending]').innerText(), '3');
  assert.equal(await page.getByText('accepts no alerts').count(), 1);
}

/** An Alertmanager that has just started would get a resolve without a firing only after 2m30s. */
async function startBeforeOldAlertmanager() {
  const status = JSON.stringify({ uptime: '2020-01-01T00:00:00.000Z' });
  const mock = createHttpServer((request, response) => response.end(request.url === '/api/v2/status' ? status : ''));
  await once(mock.listen(0, '127.0.0.1').unref(), 'listening');
  return startForwarder({ url: `http://127.0.0.1:${mock.address().port}/` });
}

async function pushIsRejected({ page, tocsin }) {
  await page.goto(tocsin.url);
  await part(page, 'Unknown Senders No push yet').waitFor();
  await page.locator('.protection[data-tone=green]').waitFor();

  await tocsin.push([{ ...LAG, startsAt: new Date(Date.now() - 120_000), endsAt: new Date(Date.now() - 60_000) }]);
  await page.locator('.path').getByText('ReplicationLag had already ended').waitFor();
  assert.deepEqual(await coloredParts(page), []);

  await assert.rejects(tocsin.push([{ labels: {} }]));
  await page.reload();
  await part(page, 'Warning Senders 1 warning').waitFor();
  await page.locator('.path').getByText('tocsin rejected a push').waitFor();
}

async function connectionIsLost(context) {
  const { page, tocsin } = context;
  await tocsin.push([LAG]);
  await drill(tocsin);
  await page.goto(`${tocsin.url}#/delivery`);
  await page.locator('.protection[data-tone=green]').waitFor();
  await part(page, 'OK tocsin').waitFor();

  const direct = page.getByRole('img', { name: /sends to the Alertmanagers directly/ });
  assert.equal(await direct.count(), 0);
  // These tests have no Prometheus, so a real response gets its direct path.
  const json = await (await fetch(`${tocsin.url}api/v1/check`)).json();
  json.path.direct = true;
  await page.route('**/api/v1/check', route => route.fulfill({ json }));
  await page.reload();
  await direct.waitFor();
  await page.route('**/api/v1/check', route => route.abort());

  // Only the tab's icon can tell someone who is looking at another tab.
  const healthyIcon = await tabIcon(page);
  await page.evaluate('Object.defineProperty(document, "hidden", { value: true })');
  await tocsin.stop();
  await page.locator(`link[rel=icon][href="${healthyIcon}"]`).waitFor({ state: 'detached', timeout: 60_000 });
  await shows(context, 'offline', {
    verdict: 'Offline',
    parts: ['Unknown Senders', 'Failed tocsin No reply', 'Unknown Alertmanagers', 'Unknown Pagers', 'Unknown Backup'],
    sentence: /can page without tocsin/,
  });
}

/** 30 pagers, of which the last fails and has markup in its name. */
function manyPagers(address) {
  const names = [...Array.from({ length: 29 }, (_, index) => `oncall-team-${index}`), `oncall${MARKUP}`];
  const routes = names.map((receiver, index) => ({ receiver, matchers: [`team=${index}`] }));
  const receivers = names.map((name, index) => ({ name, webhook_configs: [{ url: `${address}/${index < 29 ? 200 : 400}/` }] }));
  return JSON.stringify({ route: { receiver: names[0], group_wait: '0s', group_interval: '1s', routes }, receivers });
}

/** 12 ports, of which 10 lead to the Alertmanager. */
async function startWithReplicas(alertmanager, backupUrl) {
  const targets = [];
  for (let index = 0; index < 12; index++) {
    const proxy = createServer(client => {
      if (index < 2) return client.destroy();
      const server = connect(new URL(alertmanager.url).port, '127.0.0.1');
      client.on('error', () => server.destroy()).pipe(server);
      server.on('error', () => client.destroy()).pipe(client);
    });
    await once(proxy.listen(0, '127.0.0.1').unref(), 'listening');
    targets.push(`127.0.0.1:${proxy.address().port}`);
  }
  return startSidecar(alertmanager, backupUrl, targets);
}

async function largeSite(context) {
  const { page, tocsin, folder } = context;
  await drill(tocsin);
  await tocsin.push([critical('ShopDown', '29', 'The shop does not respond')]);
  await shows(context, 'large', {
    verdict: 'Protected by backup',
    parts: ['OK Senders', 'OK tocsin 1 pending', 'Warning Alertmanagers 10 of 12 up', 'Failed Pagers 1 of 30 failing', 'OK Backup'],
    sentence: /oncall<img src=x/,
  });

  await page.keyboard.type('gd');
  await page.locator('.path.full [data-part=tocsin] a').focus();
  const details = page.getByRole('region', { name: 'Details' });
  for (const [name, count, problem] of [['Alertmanagers', 12, 'accepts no alerts'], ['Pagers', 30, MARKUP]]) {
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await details.getByRole('heading', { name }).waitFor();
    const rows = await details.locator('tbody tr').allInnerTexts();
    assert.equal(rows.length, count);
    assert.ok(rows[0].includes(problem), rows[0]);
    await look(page, folder, `details-${name.toLowerCase()}`);
  }
  assert.equal(await details.getByText('No page seen yet').count(), 29);
  assert.equal(await page.locator('main img').count(), 0);
  await page.keyboard.press('Enter');
  await details.waitFor({ state: 'detached' });
}

export const PATH_TESTS = [
  { name: 'the path is calm until a pager breaks', test: pagerBreaks },
  { name: 'the path has one sentence for a broken pager and backup', test: pagerAndBackupBreak, backupStatus: 400 },
  { name: 'the path blames an outage on the Alertmanagers alone', test: alertmanagerStops },
  { name: 'the path and its details count the same backlog', test: backlogGrows, start: startForwarder },
  { name: 'the path colors a rejected push, but not an idle sender or a past loss', test: pushIsRejected, start: startBeforeOldAlertmanager },
  { name: 'the path has nothing green without a connection', test: connectionIsLost },
  { name: 'the path opens 12 Alertmanagers and 30 pagers by keyboard', test: largeSite, start: startWithReplicas, config: manyPagers },
];
