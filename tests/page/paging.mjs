// The first screen of a sidecar, and the outcomes in its views. Another tocsin plays the Alertmanager.

import assert from 'node:assert/strict';
import { newPage } from './browser.mjs';
import { PATH_TESTS } from './path.mjs';
import { axeFaults, layoutFaults } from './pictures.mjs';
import { SIZES, alertmanagerYml, critical, drill, startForwarder, startSidecar, startWithoutJournal } from './sidecars.mjs';
import { startTocsin } from './tocsin.mjs';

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

async function withLog({ page, tocsin, sentence, part, row, hasOutcome, total, look }) {
  await tocsin.push([critical('ReplicationLag', 'db', 'db-2 is 48s behind db-1')]);
  await page.goto(tocsin.url);
  await hasOutcome('ReplicationLag', /^\s*Paged\s*$/, ['good']);
  await sentence.getByText('backup (webhook) has never delivered').waitFor();
  assert.equal(await row('ReplicationLag').getByLabel('Acknowledge').count(), 1);
  await look('unprotected');

  await drill(tocsin);
  await sentence.waitFor({ state: 'detached' });

  const misrouted = critical('QueueFull', 'mial', '12,000 emails are waiting');
  await tocsin.push([misrouted]);
  await sentence.getByText(/QueueFull: .* only to chat \(webhook\), so tocsin paged backup/).waitFor();
  await hasOutcome('QueueFull', /Backup paged.* only to chat/s, ['warning']);
  await look('misrouted');

  const down = critical('ShopDown', 'shop', 'The shop does not respond');
  await tocsin.push([{ ...misrouted, endsAt: new Date() }, down]);
  await sentence.getByText('oncall (webhook) is failing').waitFor();
  await row('ShopDown').getByTitle(/1 page, .* 1 failed page/).waitFor({ state: 'attached' });
  await row('ShopDown').getByLabel('Acknowledge').waitFor({ state: 'attached' });
  await hasOutcome('ShopDown', /Backup paged.* not notified oncall/s, ['warning']);
  assert.equal(await row('ShopDown').locator('.notifications li').count(), 1);
  await look('overdue');
  await row('ShopDown').getByRole('link', { name: 'ShopDown' }).click();
  await page.locator('#panel .main', { hasText: 'Acknowledge' }).waitFor();
  await page.keyboard.press('Escape');

  await part('Backup').click();
  await page.getByRole('row', { name: /backup.*Not failing/ }).waitFor();
  await part('Pagers').click();
  const pager = name => page.getByRole('row', { name: `${name} (webhook)` });
  await pager('oncall').getByRole('img', { name: 'Failed' }).waitFor();
  await pager('db').getByText('Not failing').waitFor();
  await look('delivery');

  await page.goto(`${tocsin.url}#/routes?filter=team=db`);
  await page.locator('.tree').first().locator('.matched', { hasText: /db\s+pager/ }).waitFor();
  assert.match((await page.locator('h2.section').allInnerTexts()).join('|'), /^Alertmanager\|tocsin's backup/);
  await look('routes');
  await page.goto(`${tocsin.url}#/silences/new?filter=alertname=ReplicationLag`);
  await page.getByRole('heading', { name: '1 notification for matching alerts' }).waitFor();
  await page.goto(`${tocsin.url}#/report`);
  await page.getByText('Pages, with repeats').waitFor();
  const paged = name => page.getByRole('region', { name: 'Should have paged' }).locator('li', { hasText: name });
  assert.match(await paged('ShopDown').innerText(), /Backup paged\s+Alertmanager had not notified oncall/);
  assert.match(await paged('ReplicationLag').innerText(), /Paged\s+Alertmanager notified db/);
  assert.equal(await total('Backup paged').innerText(), '2');
  await look('report');
  await page.goto(`${tocsin.url}#/ack?receiver=backup&label.alertname=ShopDown`);
  await page.locator('.ack').getByText('Backup paged').waitFor();

  await tocsin.push([{ ...down, endsAt: new Date() }]);
  await page.goto(`${tocsin.url}#/alerts?receiver=db`);
  await sentence.getByText('oncall (webhook) is failing').waitFor();
  await row('ReplicationLag').waitFor();
  await look('resolved');
}

async function withoutLog({ page, tocsin, row, hasOutcome, total, look }) {
  await tocsin.push([{ labels: { alertname: 'Watchdog' } }]);
  await drill(tocsin);
  await page.goto(tocsin.url);
  await page.getByRole('link', { name: 'Protected', exact: true }).waitFor();
  await tocsin.push([critical('ReplicationLag', 'db', 'db-2 is 48s behind db-1')]);
  await page.reload();
  await hasOutcome('ReplicationLag', /Probably paged.*db \(webhook\)/s, ['good']);
  assert.equal(await row('ReplicationLag').locator('.page-outcome .filled[d]').count(), 0);
  await row('ReplicationLag').getByRole('link', { name: 'ReplicationLag' }).click();
  await page.locator('.verdict[data-tone=green]', { hasText: 'Probably paged' }).waitFor();
  await row('ReplicationLag').getByTitle(/1 firing began/).waitFor({ state: 'attached' });
  assert.equal(await row('ReplicationLag').getByTitle(/No page/).count(), 0);
  await look('probable');

  await page.goto(`${tocsin.url}#/delivery?part=pagers`);
  assert.match(await page.getByRole('row', { name: 'db (webhook)' }).innerText(), /Not failing\s*$/);
  await page.goto(`${tocsin.url}#/report`);
  assert.equal(await total('Probably paged').innerText(), '1');
  assert.equal(await total('Pages, with repeats').count(), 0);
}

async function withFailingBackup({ page, tocsin, row, hasOutcome, look }) {
  await tocsin.push([critical('DiskFull', 'db', 'db-1 is full'), critical('DiskFull', 'shop', 'shop-1 is full')]);
  await page.goto(`${tocsin.url}#/alerts?group=alertname`);
  await hasOutcome('DiskFull', /Missed \(1 alert\).*Paged \(1 alert\)/s, ['critical', 'good']);
  await row('DiskFull').getByText("The backup's page failed too").waitFor();
  await row('DiskFull').getByRole('button', { name: 'DiskFull', exact: true }).click();
  await page.locator('.members li', { hasText: 'shop-1' }).getByRole('img', { name: 'Missed' }).waitFor();
  await page.getByRole('link', { name: '1 missed page in 24h' }).waitFor();
  await look('missed');
  await page.getByRole('link', { name: '1 missed page in 24h' }).click();
  await page.locator('.log li.missed', { hasText: /DiskFull.*Missed: oncall/s }).waitFor();
  await look('missed-history');
}

async function withoutFallback({ page, tocsin, part }) {
  await tocsin.push([critical('DiskFull', 'db', 'db-1 is full')]);
  await page.goto(tocsin.url);
  await page.getByRole('link', { name: 'Forwarding works' }).waitFor();
  await part('OK Alertmanagers 1 of 1 up').click();
  await page.getByText('Forwarding counters').waitFor();
  assert.equal(await page.locator('.outcomes').isVisible(), false);
  assert.doesNotMatch(await page.locator('body').innerText(), /protected|fallback|backup/i);
  await page.goto(`${tocsin.url}#/report`);
  await page.locator('.totals').waitFor();
  assert.deepEqual(await page.locator('.totals dt').allInnerTexts(), ['Not forwarded', 'Firings']);
}

async function withoutJournal({ page, tocsin, alertmanager, sentence, part }) {
  await page.goto(tocsin.url);
  await page.getByRole('link', { name: 'Forwarding fails' }).waitFor();
  await part('Failed tocsin').waitFor();

  // An outage must not hide that its backlog is only in memory.
  await alertmanager.stop();
  await tocsin.push([critical('DiskFull', 'db', 'db-1 is full')]);
  await page.goto(tocsin.url);
  await part('Failed Alertmanagers 0 of 2 up').waitFor();
  await sentence.getByText('Storage: not durable').waitFor();
}

const TESTS = [
  { name: 'the first screen says whether paging works', test: withLog },
  { name: 'a healthy day without the log looks healthy', test: withoutLog, cluster: '' },
  { name: 'a row shows its missed page first', test: withFailingBackup, backupStatus: 400 },
  { name: 'a forwarder says whether forwarding works', test: withoutFallback, start: startForwarder },
  { name: 'a forwarder without a journal fails', test: withoutJournal, start: startWithoutJournal },
  ...PATH_TESTS,
];

function helpers(page, folder) {
  const row = name => page.locator('li.group', { hasText: name });
  return {
    row,
    sentence: page.locator('.path .finding'),
    part: name => page.locator('.path').getByRole('link', { name }),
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
  for (const { name, test, cluster = '127.0.0.1:0', backupStatus = 200, start = startSidecar, config = alertmanagerYml } of TESTS) {
    await report(`paging: ${name}`, async () => {
      const files = { 'alertmanager.yml': config(address) };
      const alertmanager = await startTocsin({ files, cluster, flags: ['--cluster.settle-timeout=0s'] });
      const tocsin = await start(alertmanager, `${address}/${backupStatus}/backup`);
      const { page, context, errors } = await newPage(browser, { reducedMotion: 'reduce' });
      await test({ page, tocsin, alertmanager, folder, ...helpers(page, folder) });
      assert.deepEqual(errors, []);
      await context.close();
      await Promise.all([tocsin.remove(), alertmanager.remove()]);
    });
  }
}
