// What an action does on each path, and what its message says: with a backup, local routes or both, on a desktop and on a phone.

import assert from 'node:assert/strict';
import { active, alerts, button, eventually, get, run, silence, toast } from './muting.mjs';
import { layoutFaults } from './pictures.mjs';
import { alertmanagerYml } from './sidecars.mjs';
import { agreed, listed, numbered, row } from './silences.mjs';
import { startTocsin } from './tocsin.mjs';

const BACKUP = ['--delivery.pagers=db/.*', '--delivery.confirm-interval=500ms'];
const LOCAL = ['--delivery.local-routes=local.yml'];

const message = async page => (await page.locator('.toast p').innerText()).replace(/\s*Undo\s*$/, '').trim();

function routes(address, receiver) {
  const route = { receiver, group_by: ['alertname'], group_wait: '0s', group_interval: '1s' };
  return JSON.stringify({ route, receivers: [{ name: receiver, webhook_configs: [{ url: `${address}/200/${receiver}` }] }] });
}

/** Starts a tocsin that plays Alertmanager, and one that forwards to it. */
async function startPair({ keep, address }, { hasBackup, hasLocalRoutes, entry, limits = [] }) {
  const alertmanager = await keep(startTocsin({ files: { 'alertmanager.yml': alertmanagerYml(address) }, flags: limits }));
  const alertmanagers = [{ static_configs: [{ targets: [new URL(alertmanager.url).host] }], ...entry }];
  const files = {
    'prometheus.yml': JSON.stringify({ alerting: { alertmanagers } }),
    ...(hasBackup && { 'fallback.yml': routes(address, 'backup') }),
    ...(hasLocalRoutes && { 'local.yml': routes(address, 'local') }),
  };
  const flags = [...(hasBackup ? BACKUP : []), ...(hasLocalRoutes ? LOCAL : [])];
  return [alertmanager, await keep(startTocsin({ files, flags }))];
}

/** A startup polls at once. */
async function poll(sidecar) {
  await sidecar.stop();
  await sidecar.start();
}

const tests = {
  "a change during an outage says that it is local, and Alertmanager's version returns": async context => {
    const { page, open, press } = context;
    const [alertmanager, sidecar] = await startPair(context, { hasLocalRoutes: true });
    for (const name of ['Ended', 'Longer']) await alertmanager.silence(silence(name, 1));
    await poll(sidecar);
    const before = await agreed('Longer', alertmanager, sidecar);
    await alertmanager.stop();
    await poll(sidecar);

    await open('silences', sidecar);
    for (const [name, action, state] of [['Ended', 'Expire', 'expired'], ['Longer', 'Extend by 1h', 'active']]) {
      await press(button(listed(page, 'active', name), action));
      await toast(page, "applies only to tocsin's local routes");
      await press(button(page, 'Dismiss'));
      await listed(page, state, name).getByText('until Alertmanager can be read again').waitFor();
    }

    await alertmanager.start();
    await listed(page, 'active', 'Ended').getByRole('link', { name: 'Open in Alertmanager' }).waitFor();
    assert.equal((await agreed('Longer', alertmanager, sidecar)).endsAt, before.endsAt);
  },

  'at its limit, Alertmanager extends a silence, and its reason for a rejection shows': async context => {
    const { page, open, press } = context;
    const [alertmanager, sidecar] = await startPair(context, { hasBackup: true, limits: ['--silences.max-silences=1'] });
    const { silenceID } = await alertmanager.silence(silence('Limited', 1));
    await poll(sidecar);
    await sidecar.push(alerts('Limited', 'db1'));
    const before = await agreed('Limited', alertmanager, sidecar);
    await open('silences', sidecar);
    await press(button(page, 'Extend by 1h'));
    await toast(page, 'Silenced until');
    await eventually(async () => (await agreed('Limited', alertmanager, sidecar)).endsAt > before.endsAt);

    await open(`silences/${silenceID}/edit`, sidecar);
    await page.getByLabel('Add a matcher').fill('instance=db1');
    await press(button(page, 'Add'));
    await button(page, 'instance="db1"').waitFor();
    await press(button(page, 'Save'));
    await toast(page, /silence stays as it was.*maximum number of silences/);
    assert.equal((await agreed('Limited', alertmanager, sidecar)).id, silenceID);
    await open('silences', sidecar);
    await listed(page, 'active', 'Limited').getByText('maximum number of silences').waitFor();
    await open('alerts?state=silenced', sidecar);
    await row(page, 'Limited').getByText('maximum number of silences').waitFor();
    assert.deepEqual(await layoutFaults(page), []);
  },

  'with both roots, each message and the timeline say what was done': async context => {
    const { page, open, press } = context;
    const [alertmanager, sidecar] = await startPair(context, { hasBackup: true, hasLocalRoutes: true });
    await sidecar.push([{ labels: { alertname: 'Both', team: 'db' } }]);
    await eventually(async () => (await get(sidecar, 'v1/acknowledgements')).covered);
    await open('alerts', sidecar);
    await row(page, 'Both').press('a');
    await toast(page, 'That stops only the backup and the local routes.');
    await press(button(page, 'Undo'));
    await toast(page, 'Undone.');

    await sidecar.silence(silence('Both', 1));
    await agreed('Both', alertmanager, sidecar);
    await open('silences', sidecar);
    await listed(page, 'active', '1 alert silenced').waitFor();
    await press(button(page, 'Expire'));
    await toast(page, 'Silence expired.');
    assert.equal(await message(page), 'Silence expired.');
    assert.deepEqual(await active(alertmanager, 'Both'), []);

    const [{ fingerprint }] = await get(sidecar, 'v2/alerts?filter=alertname=Both');
    await open(`alerts?alert=${fingerprint}`, sidecar);
    const events = page.locator('.timeline li:has(time.time)');
    await events.getByText('Silence by bob ended').waitFor();
    const times = await events.locator('time.time').evaluateAll(all => all.map(one => one.dateTime));
    assert.deepEqual(times, times.toSorted());
    assert.deepEqual(await events.getByText('Silence by bob').allInnerTexts(), ['Silence by bob started', 'Silence by bob ended']);
  },

  "a row's silence leaves out a label that the entry drops": async context => {
    const { page, open, press } = context;
    const entry = { alert_relabel_configs: [{ action: 'labeldrop', regex: 'replica' }] };
    const [alertmanager, sidecar] = await startPair(context, { hasBackup: true, entry });
    await sidecar.push([{ labels: { alertname: 'Paired', replica: 'a' } }]);
    await open('alerts', sidecar);
    await row(page, 'Paired').press('s');
    await page.getByText('drops or changes replica on the way to Alertmanager, so the silence leaves that out').waitFor();
    await press(button(page, 'replica="a"'));
    await page.getByText('would not mute those alerts there').waitFor();
    await press(button(page, 'replica="a"'));
    await press(button(page, 'Silence 1 alert'));
    await toast(page, '1 alert silenced for 2h');
    await eventually(async () => (await get(alertmanager, 'v2/alerts?active=false')).length);
  },

  "a row's silence keeps its tenant, or it would mute the other tenants too": async context => {
    const { page, open } = context;
    const entry = { http_headers: { 'X-Scope-OrgID': { values: ['a'] } } };
    const [, sidecar] = await startPair(context, { hasBackup: true, entry });
    const headers = { 'Content-Type': 'application/json', 'X-Scope-OrgID': 'a' };
    const body = JSON.stringify([{ labels: { alertname: 'Shared' } }]);
    assert.ok((await fetch(`${sidecar.url}api/v2/alerts`, { method: 'POST', headers, body })).ok);
    await open('alerts', sidecar);
    await row(page, 'Shared').press('s');
    await page.getByText('drops or changes __tenant__ on the way to Alertmanager, so these matchers would not mute').waitFor();
  },

  'a locally silenced alert can be acknowledged, and leads to Alertmanager': async context => {
    const { page, open, press } = context;
    const [alertmanager, sidecar] = await startPair(context, { hasLocalRoutes: true });
    await sidecar.push(alerts('Quiet', 'db1'));
    await sidecar.silence(silence('Quiet', 1));
    await open('alerts', sidecar);
    const line = row(page, 'Quiet').locator('.silenced > span', { hasText: /local routes only.*left/s });
    assert.ok(await line.evaluate(span => span.scrollWidth <= span.clientWidth), 'the line is cut');
    await row(page, 'Quiet').press('a');
    await button(page, 'Acknowledged 1').waitFor();
    await row(page, 'Quiet').getByText('Acknowledged by').waitFor();

    await row(page, 'Quiet').press('Enter');
    await press(page.locator('.panel').getByRole('link', { name: 'Silence…' }));
    await page.getByRole('link', { name: `Open ${new URL(alertmanager.url).host}` }).waitFor();
  },

  "a long row's actions cover it, once, and fit on the screen": async ({ page, open, press, tocsin }) => {
    const host = index => `${index % 2 ? 'db1' : 'db2'}-${index}.example.org:9100`;
    await tocsin.push(numbered(554, index => ({ alertname: 'Long', instance: host(index) })));
    await open('alerts?text=DB1');
    await row(page, /Long\s*277/).press('s');
    await button(page, 'Silence 277 alerts').waitFor();

    await open('alerts?text=db1');
    await row(page, /Long\s*277/).press('a');
    await toast(page, 'Acknowledged 277');
    await press(button(page, 'Dismiss'));
    await row(page, /Long\s*277/).press('a');
    await toast(page, 'already acknowledged');
    assert.equal((await active(tocsin, 'Long')).length, 1);
    await open('silences?text=long');
    assert.ok((await listed(page, 'active', 'Long').boundingBox()).height < 400);
  },

  "a row's silence names only the alert that is silenced already": async ({ page, open, tocsin }) => {
    await tocsin.push(alerts('Most', 'db1', 'db2', 'db3', 'db4'));
    const one = silence('Most', 1);
    await tocsin.silence({ ...one, matchers: [...one.matchers, { name: 'instance', value: 'db4', isRegex: false }] });
    await open('alerts?text=most');
    await row(page, /Most\s*3/).press('s');
    await button(page, 'Silence 3 alerts').waitFor();
    assert.deepEqual(await page.locator('.choice.mono').allInnerTexts(), ['alertname="Most"', 'instance!="db4"']);
  },

  'an edit without a name keeps the author': async ({ page, open, press, tocsin }) => {
    const { silenceID } = await tocsin.silence(silence('Signed', 1));
    await open(`silences/${silenceID}/edit`);
    await page.getByLabel('Your name or email').fill('');
    await press(button(page, 'Save'));
    await toast(page, 'Silence updated.');
    assert.equal((await agreed('Signed', tocsin)).createdBy, 'bob');
  },

  'the list stays while a matcher is typed': async ({ page, open, tocsin }) => {
    await tocsin.push(alerts('Typing', 'db1'));
    await open('alerts');
    await page.getByRole('searchbox').pressSequentially('typing instance');
    await page.getByText('No matching alerts').waitFor();
    await page.getByRole('searchbox').pressSequentially('="db');
    await row(page, 'Typing').waitFor();
    assert.equal(await page.getByRole('searchbox').inputValue(), 'typing instance="db');
    await page.getByRole('searchbox').fill('');
  },

  'a long verdict fits beside a long time zone': async ({ page, open, start, address }) => {
    const session = await page.context().newCDPSession(page);
    await session.send('Emulation.setTimezoneOverride', { timezoneId: 'Asia/Kolkata' });
    const tocsin = await start({ 'alertmanager.yml': alertmanagerYml(address) });
    const check = await get(tocsin, 'v1/check');
    await page.route('**/api/v1/check', route => route.fulfill({ json: { ...check, path: { ...check.path, verdict: 'Protected by backup' } } }));
    await open('silences', tocsin);
    await page.locator('header', { hasText: /Protected by backup.*GMT\+5:30/s }).waitFor();
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), page.viewportSize().width);
    await page.unroute('**/api/v1/check');
    await session.detach();
  },
};

export async function testPaths(browser, receivers, reportAs) {
  // Each tocsin adds an exit listener, and runs until its device's last test.
  process.setMaxListeners(50);
  const report = (name, test) => reportAs(`paths: ${name}`, test);
  await Promise.all(['desktop', 'phone'].map(device => run(browser, receivers, report, device, tests)));
}
