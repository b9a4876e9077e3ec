// A forwarder's views: during an outage and after it, and with local routes.

import assert from 'node:assert/strict';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { newPage } from './browser.mjs';
import { axeFaults, layoutFaults } from './pictures.mjs';
import { SIZES, alertmanagerYml, critical } from './sidecars.mjs';
import { startTocsin } from './tocsin.mjs';

async function untilTimedOut(tocsin) {
  for (let tries = 0; (await (await fetch(`${tocsin.url}api/v2/alerts`)).json()).length; tries++) {
    assert.ok(tries < 300, 'API v2 still lists the events');
    await new Promise(done => setTimeout(done, 100));
  }
}

async function eventsWait(page, tocsin, alertmanager) {
  const success = { ...critical('Prune', 'db', 'Done'), endsAt: new Date(Date.now() - 60_000) };
  await tocsin.push([critical('Export', 'db', 'Failed'), critical('Import', 'db', 'Failed'), success]);
  await untilTimedOut(tocsin);
  await page.goto(tocsin.url);
  await page.getByRole('link', { name: 'History' }).click();
  await page.locator('.log .waiting', { hasText: /Export.*Waiting/s }).waitFor();
  await page.goto(tocsin.url);
  await page.locator('li.group', { hasText: /Export.*waiting/s }).waitFor();
  assert.equal(await page.locator('li.group').count(), 2);

  await page.getByRole('link', { name: '3 pending' }).click();
  const pending = page.getByRole('list', { name: 'Pending' });
  await pending.getByText('Its resolve is waiting').waitFor();
  assert.deepEqual(await pending.getByRole('link').allInnerTexts(), ['Export', 'Import', 'Prune']);
  assert.deepEqual([...(await layoutFaults(page)), ...(await axeFaults(page))], []);

  await alertmanager.start();
  await pending.getByText('Export').waitFor({ state: 'detached' });
}

async function bothPathsShow(page, tocsin, alertmanager) {
  const host = new URL(alertmanager.url).host;
  await tocsin.push([critical('DiskFull', 'db', 'Full')]);
  await page.goto(tocsin.url);
  const row = page.locator('li.group', { hasText: 'DiskFull' });
  await row.locator('li.sent', { hasText: `${host} accepted` }).waitFor();
  await row.locator('li.notified', { hasText: 'db' }).waitFor();

  const filter = encodeURIComponent('{alertname="DiskFull"}');
  await page.goto(`${tocsin.url}#/silences/new?filter=${filter}`);
  await page.getByText("This mutes only tocsin's local routes.").waitFor();
  const link = await page.getByRole('link', { name: `Open ${host}` }).getAttribute('href');
  assert.equal(link, `${alertmanager.url}#/silences/new?filter=${filter}`);
  await page.getByRole('button', { name: 'Silence 1 alert' }).waitFor();
  assert.deepEqual([...(await layoutFaults(page)), ...(await axeFaults(page))], []);
  await page.getByRole('button', { name: 'Silence 1 alert' }).click();
  await page.locator('.toast').getByText(/1 alert silenced for 2h.*To stop Alertmanager too/).waitFor();
}

async function copiesAreReadOnly(page, tocsin, alertmanager) {
  const times = { startsAt: new Date(), endsAt: new Date(Date.now() + 3_600_000) };
  const silence = value => ({ matchers: [{ name: 'alertname', value, isRegex: false }], ...times, createdBy: 'ana', comment: '' });
  const { silenceID } = await alertmanager.silence(silence('Theirs'));
  await tocsin.silence(silence('Ours'));
  const actions = async name => {
    const row = page.locator('.silence', { hasText: name });
    await row.waitFor();
    return row.locator('.buttons > *').allInnerTexts();
  };

  await page.goto(`${tocsin.url}#/silences`);
  assert.deepEqual(await actions('Theirs'), ['Open in Alertmanager']);
  assert.deepEqual(await actions('Ours'), ['+1h', 'Edit…', 'Expire']);
  await page.goto(`${tocsin.url}#/silences/${silenceID}/edit`);
  await page.getByRole('link', { name: 'Show all silences' }).waitFor();
  assert.deepEqual(await actions('Theirs'), ['Open in Alertmanager']);
}

async function targetsChange(page, tocsin, setTargets) {
  const mistyped = '127.0.0.1:9094,127.0.0.1:9096';
  await tocsin.push([critical('DiskFull', 'db', 'Full')]);
  await page.goto(tocsin.url);
  await page.locator('li.group', { hasText: 'DiskFull' }).locator('.notifications li.pending', { hasText: 'slow' }).waitFor();

  setTargets([mistyped]);
  await page.goto(`${tocsin.url}#/history`);
  await page.locator('.log .alertmanager_unknown', { hasText: mistyped }).first().waitFor();

  await tocsin.push([critical('NodeDown', 'db', 'Down')]);
  await page.goto(`${tocsin.url}#/alerts?text=NodeDown`);
  const lines = page.locator('li.group', { hasText: 'NodeDown' }).locator('.notifications');
  await lines.getByText(`${mistyped} waiting`).waitFor();
  setTargets([]);
  await lines.getByText('The discovery of Alertmanagers failing').waitFor();
  assert.equal(await lines.getByText(mistyped).count(), 0);
}

export async function testForwarder(browser, { address }, report) {
  const routes = { 'alertmanager.yml': alertmanagerYml(address) };
  for (const [name, test] of Object.entries({ 'shows both paths': bothPathsShow, 'offers no edit of a copied silence': copiesAreReadOnly }))
    await report(`feature: a forwarder with local routes ${name}`, async () => {
      const alertmanager = await startTocsin({ files: routes });
      const config = `alerting: {alertmanagers: [{static_configs: [{targets: ['${new URL(alertmanager.url).host}']}]}]}`;
      const tocsin = await startTocsin({ files: { 'prometheus.yml': config, ...routes }, flags: ['--delivery.local=always'] });
      const { page, context, errors } = await newPage(browser, { viewport: SIZES.phone, reducedMotion: 'reduce' });

      await test(page, tocsin, alertmanager);
      assert.deepEqual(errors, []);
      await context.close();
      await Promise.all([tocsin.remove(), alertmanager.remove()]);
    });

  await report('feature: a forwarder names a mistyped target, and waits for none that has left', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'tocsin-targets-'));
    const [file, draft] = ['targets.json', 'draft'].map(name => join(folder, name));
    const setTargets = targets => {
      writeFileSync(draft, JSON.stringify([{ targets }]));
      renameSync(draft, file);
    };
    // Only a page that is still expected becomes Unknown.
    const receiver = `{name: slow, webhook_configs: [{url: 'http://${address}/slow'}]}`;
    const slow = `{route: {receiver: slow, group_wait: 1h}, receivers: [${receiver}]}`;
    const alertmanager = await startTocsin({ files: { 'alertmanager.yml': slow } });
    setTargets([new URL(alertmanager.url).host]);
    const config = `alerting: {alertmanagers: [{file_sd_configs: [{files: ['${file}']}]}]}`;
    const flags = ['local=always', 'pagers=slow/.*', 'confirm-interval=500ms', 'fallback-after=5s'].map(flag => `--delivery.${flag}`);
    const tocsin = await startTocsin({ files: { 'prometheus.yml': config, ...routes }, flags });
    const { page, context, errors } = await newPage(browser);

    await targetsChange(page, tocsin, setTargets);
    assert.deepEqual(errors, []);
    await context.close();
    await Promise.all([tocsin.remove(), alertmanager.remove()]);
    rmSync(folder, { recursive: true });
  });

  await report('feature: a forwarder lists what waits', async () => {
    const alertmanager = await startTocsin({ files: routes });
    await alertmanager.stop();
    const entry = `{static_configs: [{targets: ['${new URL(alertmanager.url).host}']}]}`;
    const config = `{global: {resolve_timeout: 1s}, alerting: {alertmanagers: [${entry}]}}`;
    const tocsin = await startTocsin({ files: { 'prometheus.yml': config } });
    const { page, context, errors } = await newPage(browser, { viewport: SIZES.phone, reducedMotion: 'reduce' });

    await eventsWait(page, tocsin, alertmanager);
    assert.deepEqual(errors, []);
    await context.close();
    await Promise.all([tocsin.remove(), alertmanager.remove()]);
  });
}
