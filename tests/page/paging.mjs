// The first screen of a sidecar: unprotected, healthy, misrouted and overdue. Another tocsin plays the Alertmanager.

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

function startSidecar(alertmanager, address) {
  const files = {
    'prometheus.yml': `alerting: {alertmanagers: [{static_configs: [{targets: ['${new URL(alertmanager.url).host}']}]}]}`,
    'fallback.yml': `{route: {receiver: backup, ${TIMERS}}, receivers: [{name: backup, webhook_configs: [{url: '${address}/200/backup', send_resolved: false}]}]}`,
  };
  const flags = ['pagers=(db|oncall)/.*', 'confirm-interval=500ms', 'fallback-after=5s', 'must-page=severity="critical"'];
  return startTocsin({ files, flags: flags.map(flag => `--delivery.${flag}`) });
}

function critical(alertname, team, summary) {
  return { labels: { alertname, team, severity: 'critical' }, annotations: { summary } };
}

export async function testPaging(browser, { address }, folder, report) {
  await report('paging: the first screen says whether paging works', async () => {
    const files = { 'alertmanager.yml': alertmanagerYml(address) };
    const alertmanager = await startTocsin({ files, cluster: '127.0.0.1:0', flags: ['--cluster.settle-timeout=0s'] });
    const tocsin = await startSidecar(alertmanager, address);
    const { page, context, errors } = await newPage(browser, { reducedMotion: 'reduce' });
    const banner = page.locator('.problems.danger');
    const row = name => page.locator('li.group', { hasText: name });
    const look = async name => {
      for (const [size, viewport] of Object.entries(SIZES)) {
        await page.setViewportSize(viewport);
        if (folder) await page.screenshot({ path: `${folder}/paging-${name}-${size}.png` });
        assert.deepEqual([...(await layoutFaults(page)), ...(await axeFaults(page))], []);
      }
    };
    const hasLine = (name, line) => row(name).locator('.notifications li', { hasText: line }).waitFor();

    await tocsin.push([critical('ReplicationLag', 'db', 'db-2 is 48s behind db-1')]);
    await page.goto(tocsin.url);
    await hasLine('ReplicationLag', /db \S+ ago/);
    await banner.getByText('backup (webhook) has never delivered').waitFor();
    assert.equal(await row('ReplicationLag').getByLabel('Acknowledge').count(), 1);
    await look('unprotected');

    assert.ok((await fetch(`${tocsin.url}api/v1/check/drill`, { method: 'POST' })).ok);
    await page.locator('.problems').waitFor({ state: 'detached' });
    await page.locator('.protected', { hasText: /Protected.*Alertmanager's last page reached db.* ago/s }).waitFor();
    await look('healthy');

    const misrouted = critical('QueueFull', 'mial', '12,000 emails are waiting');
    await tocsin.push([misrouted]);
    await banner.getByText(/pager.*; tocsin paged backup instead/).waitFor();
    await hasLine('QueueFull', 'No route to a pager');
    await look('misrouted');

    const down = critical('ShopDown', 'shop', 'The shop does not respond');
    await tocsin.push([{ ...misrouted, endsAt: new Date() }, down]);
    await banner.getByText(/has not notified oncall \(webhook\).*; tocsin paged backup instead/).waitFor();
    await hasLine('ShopDown', 'oncall overdue');
    assert.equal(await row('ShopDown').getByLabel('Acknowledge').count(), 1);
    await row('ShopDown').getByRole('img', { name: /1 page, .* 1 overdue or failed page/ }).waitFor();
    await look('overdue');

    await banner.click();
    await page.getByRole('region', { name: 'Check' }).getByText('backup (webhook) delivered').waitFor();
    await banner.getByText('has not notified oncall').waitFor();
    assert.equal(await page.locator('.outcomes').isVisible(), false);
    const pager = name => page.getByRole('row', { name: `${name} (webhook)` });
    await pager('oncall').getByText(/^Failing/).waitFor();
    await pager('db').getByText('Delivered its last page').waitFor();
    await look('delivery');

    await page.goto(`${tocsin.url}#/routes?filter=team=db`);
    await page.locator('.tree').first().locator('.matched', { hasText: /db\s+pager/ }).waitFor();
    assert.match((await page.locator('h2.section').allInnerTexts()).join('|'), /^Alertmanager\|tocsin's fallback/);
    await look('routes');
    await page.goto(`${tocsin.url}#/silences/new?filter=alertname=ReplicationLag`);
    await page.getByRole('heading', { name: '1 notification for matching alerts' }).waitFor();
    await page.goto(`${tocsin.url}#/report`);
    await page.getByText('All notifications').waitFor();
    const paged = name => page.getByRole('region', { name: 'Should have paged' }).locator('li', { hasText: name });
    assert.match(await paged('ShopDown').innerText(), /The backup \(backup\)\s+Alertmanager has not notified oncall/);
    assert.match(await paged('ReplicationLag').innerText(), /The pager \(db\)/);
    await look('report');

    await tocsin.push([{ ...down, endsAt: new Date() }]);
    await page.goto(`${tocsin.url}#/alerts?receiver=db`);
    await page.locator('.problems', { hasText: /last attempt to page oncall.* failed/ }).waitFor();
    await row('ReplicationLag').waitFor();
    await look('resolved');
    assert.deepEqual(errors, []);
    await context.close();
    await Promise.all([tocsin.remove(), alertmanager.remove()]);
  });
}
