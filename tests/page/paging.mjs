// The first screen of a sidecar, and the outcomes in its views. Another tocsin plays the Alertmanager.

import assert from 'node:assert/strict';
import { newPage } from './browser.mjs';
import { axeFaults, layoutFaults } from './pictures.mjs';
import { startTocsin } from './tocsin.mjs';

const SIZES = { wide: { width: 1440, height: 900 }, phone: { width: 390, height: 844 } };
const TIMERS = 'group_by: [alertname], group_wait: 0s, group_interval: 1s';

function alertmanagerYml(address) {
  return `
route: {receiver: chat, ${TIMERS}, routes: [{matchers: [team=db], receiver: db}, {matchers: [team=shop], receiver: oncall}]}
receivers:
  - {name: chat, webhook_configs: [{url: '${address}/200/chat'}]}
  - {name: db, webhook_configs: [{url: '${address}/200/db'}]}
  - {name: oncall, webhook_configs: [{url: '${address}/400/oncall'}]}
`;
}

function prometheusYml(alertmanager) {
  return `alerting: {alertmanagers: [{static_configs: [{targets: ['${new URL(alertmanager.url).host}']}]}]}`;
}

function startForwarder(alertmanager) {
  return startTocsin({ files: { 'prometheus.yml': prometheusYml(alertmanager) } });
}

/** Two names make two replicas. */
function startWithoutJournal(alertmanager) {
  const config = prometheusYml(alertmanager).replace('targets: [', `targets: ['localhost:${new URL(alertmanager.url).port}', `);
  return startTocsin({ files: { 'prometheus.yml': config }, storage: 'prometheus.yml/data' });
}

function startSidecar(alertmanager, backupUrl) {
  const files = {
    'prometheus.yml': prometheusYml(alertmanager),
    'fallback.yml': `{route: {receiver: backup, ${TIMERS}}, receivers: [{name: backup, webhook_configs: [{url: '${backupUrl}', send_resolved: false}]}]}`,
  };
  const flags = ['pagers=(db|oncall)/.*', 'confirm-interval=500ms', 'fallback-after=5s', 'must-page=severity="critical"'];
  return startTocsin({ files, flags: flags.map(flag => `--delivery.${flag}`) });
}

function critical(alertname, team, summary) {
  return { labels: { alertname, team, severity: 'critical' }, annotations: { summary } };
}

/** The colors of a row's bar, icons and strip, by their names in base.css. */
function colors(row) {
  return row.evaluate(element => {
    const style = one => element.ownerDocument.defaultView.getComputedStyle(one);
    const marks = [...element.querySelectorAll('path[d^=M]')];
    const used = [style(element).boxShadow, ...marks.map(mark => style(mark).stroke)].join();
    const probe = element.ownerDocument.head;
    return ['critical', 'warning', 'good', 'info', 'accent'].filter(name => {
      probe.style.color = `var(--${name})`;
      return used.includes(style(probe).color);
    });
  });
}

async function withLog({ page, tocsin, banner, row, hasOutcome, total, look }) {
  await tocsin.push([critical('ReplicationLag', 'db', 'db-2 is 48s behind db-1')]);
  await page.goto(tocsin.url);
  await hasOutcome('ReplicationLag', /^\s*Paged\s*$/, ['good']);
  await banner.getByText('backup (webhook) has never delivered').waitFor();
  assert.equal(await row('ReplicationLag').getByLabel('Acknowledge').count(), 1);
  await look('unprotected');

  assert.ok((await fetch(`${tocsin.url}api/v1/check/drill`, { method: 'POST' })).ok);
  await page.locator('.problems').waitFor({ state: 'detached' });
  await page.locator('.protected', { hasText: /Protected.*Alertmanager's last page reached db.* ago/s }).waitFor();
  await look('healthy');

  const misrouted = critical('QueueFull', 'mial', '12,000 emails are waiting');
  await tocsin.push([misrouted]);
  await banner.getByText(/QueueFull: .* only to chat \(webhook\), so tocsin paged backup/).waitFor();
  await hasOutcome('QueueFull', /Backup paged.* only to chat/s, ['warning']);
  await look('misrouted');

  const down = critical('ShopDown', 'shop', 'The shop does not respond');
  await tocsin.push([{ ...misrouted, endsAt: new Date() }, down]);
  await banner.getByText(/ShopDown: .* not notified oncall \(webhook\).*, so tocsin paged backup/).waitFor();
  await row('ShopDown').getByTitle(/1 page, .* 1 failed page/).waitFor({ state: 'attached' });
  await row('ShopDown').getByLabel('Acknowledge').waitFor({ state: 'attached' });
  await hasOutcome('ShopDown', /Backup paged.* not notified oncall/s, ['warning']);
  assert.equal(await row('ShopDown').locator('.notifications li').count(), 1);
  await look('overdue');
  await row('ShopDown').getByRole('link', { name: 'ShopDown' }).click();
  await page.locator('#panel .main', { hasText: 'Acknowledge' }).waitFor();
  await page.keyboard.press('Escape');

  await banner.click();
  await page.getByRole('region', { name: 'Check' }).getByText('backup (webhook) delivered').waitFor();
  await banner.getByText('had not notified oncall').waitFor();
  assert.equal(await page.getByText('PROTECTED', { exact: true }).count(), 0);
  assert.equal(await page.locator('.outcomes').isVisible(), false);
  const pager = name => page.getByRole('row', { name: `${name} (webhook)` });
  await pager('oncall').getByText(/^Failing/).waitFor();
  await pager('db').getByText('Not failing').waitFor();
  await look('delivery');

  await page.goto(`${tocsin.url}#/routes?filter=team=db`);
  await page.locator('.tree').first().locator('.matched', { hasText: /db\s+pager/ }).waitFor();
  assert.match((await page.locator('h2.section').allInnerTexts()).join('|'), /^Alertmanager\|tocsin's backup/);
  await look('routes');
  await page.goto(`${tocsin.url}#/silences/new?filter=alertname=ReplicationLag`);
  await page.getByRole('heading', { name: '1 notification for matching alerts' }).waitFor();
  await page.goto(`${tocsin.url}#/report`);
  await page.getByText('All notifications').waitFor();
  const paged = name => page.getByRole('region', { name: 'Should have paged' }).locator('li', { hasText: name });
  assert.match(await paged('ShopDown').innerText(), /Backup paged\s+Alertmanager had not notified oncall/);
  assert.match(await paged('ReplicationLag').innerText(), /Paged\s+Alertmanager notified db/);
  assert.equal(await total('Backup paged').innerText(), '2');
  await look('report');
  await page.goto(`${tocsin.url}#/ack?receiver=backup&label.alertname=ShopDown`);
  await page.locator('.ack').getByText('Backup paged').waitFor();

  await tocsin.push([{ ...down, endsAt: new Date() }]);
  await page.goto(`${tocsin.url}#/alerts?receiver=db`);
  await page.locator('.problems', { hasText: /last attempt to page oncall.* failed/ }).waitFor();
  await row('ReplicationLag').waitFor();
  await look('resolved');
}

async function withoutLog({ page, tocsin, row, hasOutcome, total, look }) {
  await tocsin.push([{ labels: { alertname: 'Watchdog' } }]);
  assert.ok((await fetch(`${tocsin.url}api/v1/check/drill`, { method: 'POST' })).ok);
  await page.goto(tocsin.url);
  await page.locator('.protected').waitFor();
  await tocsin.push([critical('ReplicationLag', 'db', 'db-2 is 48s behind db-1')]);
  await page.reload();
  await hasOutcome('ReplicationLag', /Probably paged.*db \(webhook\)/s, ['good']);
  assert.equal(await row('ReplicationLag').locator('.page-outcome .filled[d]').count(), 0);
  assert.doesNotMatch(await page.locator('.protected').innerText(), /reached backup/);
  await row('ReplicationLag').getByRole('link', { name: 'ReplicationLag' }).click();
  await page.locator('.verdict[data-tone=green]', { hasText: 'Probably paged' }).waitFor();
  await row('ReplicationLag').getByTitle(/1 firing began/).waitFor({ state: 'attached' });
  assert.equal(await row('ReplicationLag').getByTitle(/No page/).count(), 0);
  await look('probable');

  await page.goto(`${tocsin.url}#/delivery`);
  assert.match(await page.getByRole('row', { name: 'db (webhook)' }).innerText(), /Not failing\s*$/);
  await page.goto(`${tocsin.url}#/report`);
  assert.equal(await total('Probably paged').innerText(), '1');
  assert.equal(await total('Pages').count(), 0);
}

async function withFailingBackup({ page, tocsin, banner, row, hasOutcome, look }) {
  await tocsin.push([critical('DiskFull', 'db', 'db-1 is full'), critical('DiskFull', 'shop', 'shop-1 is full')]);
  await page.goto(`${tocsin.url}#/alerts?group=alertname`);
  await hasOutcome('DiskFull', /Missed \(1 alert\).*Paged \(1 alert\)/s, ['critical', 'good']);
  await banner.getByText("The backup's page failed too").waitFor();
  await row('DiskFull').getByRole('button', { name: 'DiskFull', exact: true }).click();
  await page.locator('.members li', { hasText: 'shop-1' }).getByRole('img', { name: 'Missed' }).waitFor();
  await page.getByRole('link', { name: '1 missed page in 24h' }).waitFor();
  await look('missed');
  await page.getByRole('link', { name: '1 missed page in 24h' }).click();
  await page.locator('.log li.missed', { hasText: /DiskFull.*Missed: oncall/s }).waitFor();
  await look('missed-history');
}

async function withoutFallback({ page, tocsin, alertmanager, banner, look }) {
  await tocsin.push([critical('DiskFull', 'db', 'db-1 is full')]);
  await page.goto(tocsin.url);
  await page.locator('.protected').getByRole('link', { name: 'Forwarding works' }).click();
  const check = page.getByRole('region', { name: 'Check' });
  await check.getByText('1 of 1 accept alerts').waitFor();
  assert.doesNotMatch(await check.innerText(), /PROTECTED|fallback/);
  await page.goto(`${tocsin.url}#/report`);
  await page.locator('.totals').waitFor();
  assert.deepEqual(await page.locator('.totals dt').allInnerTexts(), ['Not forwarded', 'Firings', 'Flaps']);

  await alertmanager.stop();
  await tocsin.push([critical('DiskFull', 'shop', 'shop-1 is full')]);
  await page.goto(tocsin.url);
  await banner.getByText('Forwarding fails').waitFor();
  await look('forwarding');
}

async function withoutJournal({ page, tocsin, alertmanager, banner }) {
  await page.goto(tocsin.url);
  await banner.getByText(/Forwarding fails\..*Storage: not durable/s).click();
  await page.locator('.check .bad', { hasText: 'Forwarding fails to store alerts' }).waitFor();

  await alertmanager.stop();
  await tocsin.push([critical('DiskFull', 'db', 'db-1 is full')]);
  await page.goto(tocsin.url);
  await banner.getByText(/are not accepting alerts\.\s+1 alert pending, not saved on disk/).waitFor();
}

async function duringOutage({ page, tocsin, alertmanager, banner }) {
  await alertmanager.stop();
  await tocsin.push([{ labels: { alertname: 'Watchdog' } }]);
  await page.goto(tocsin.url);
  await banner.getByText(/is not accepting alerts.*Not protected\.\s+backup \(webhook\)/s).waitFor();
  assert.doesNotMatch(await banner.innerText(), /http:/);
}

const TESTS = [
  { name: 'the first screen says whether paging works', test: withLog },
  { name: 'a healthy day without the log looks healthy', test: withoutLog, cluster: '' },
  { name: 'a row shows its missed page first', test: withFailingBackup, backupStatus: 400 },
  { name: 'a forwarder says whether forwarding works', test: withoutFallback, start: startForwarder },
  { name: 'a forwarder without a journal fails', test: withoutJournal, start: startWithoutJournal },
  { name: 'the banner states an outage once', test: duringOutage },
];

function helpers(page, folder) {
  const row = name => page.locator('li.group', { hasText: name });
  return {
    row,
    banner: page.locator('.problems.danger'),
    total: name => page.locator('.totals > div', { has: page.getByText(name, { exact: true }) }).locator('b'),
    hasOutcome: async (name, text, expectedColors) => {
      await row(name).locator('.notifications', { hasText: text }).waitFor();
      assert.deepEqual(await colors(row(name)), expectedColors);
    },
    look: async name => {
      for (const [size, viewport] of Object.entries(SIZES)) {
        await page.setViewportSize(viewport);
        if (folder) await page.screenshot({ path: `${folder}/paging-${name}-${size}.png` });
        assert.deepEqual([...(await layoutFaults(page)), ...(await axeFaults(page))], []);
      }
    },
  };
}

export async function testPaging(browser, { address }, folder, report) {
  for (const { name, test, cluster = '127.0.0.1:0', backupStatus = 200, start = startSidecar } of TESTS) {
    await report(`paging: ${name}`, async () => {
      const files = { 'alertmanager.yml': alertmanagerYml(address) };
      const alertmanager = await startTocsin({ files, cluster, flags: ['--cluster.settle-timeout=0s'] });
      const tocsin = await start(alertmanager, `${address}/${backupStatus}/backup`);
      const { page, context, errors } = await newPage(browser, { reducedMotion: 'reduce' });
      await test({ page, tocsin, alertmanager, ...helpers(page, folder) });
      assert.deepEqual(errors, []);
      await context.close();
      await Promise.all([tocsin.remove(), alertmanager.remove()]);
    });
  }
}
