// A forwarder's views: during an outage and after it, and with local routes.

import assert from 'node:assert/strict';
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
  await page.locator('.log .pending', { hasText: /Export.*Waiting/s }).waitFor();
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
}

export async function testForwarder(browser, { address }, report) {
  await report('feature: a forwarder with local routes shows both paths', async () => {
    const routes = { 'alertmanager.yml': alertmanagerYml(address) };
    const alertmanager = await startTocsin({ files: routes });
    const config = `alerting: {alertmanagers: [{static_configs: [{targets: ['${new URL(alertmanager.url).host}']}]}]}`;
    const tocsin = await startTocsin({ files: { 'prometheus.yml': config, ...routes }, flags: ['--delivery.local=always'] });
    const { page, context, errors } = await newPage(browser, { viewport: SIZES.phone, reducedMotion: 'reduce' });

    await bothPathsShow(page, tocsin, alertmanager);
    assert.deepEqual(errors, []);
    await context.close();
    await Promise.all([tocsin.remove(), alertmanager.remove()]);
  });

  await report('feature: a forwarder lists what waits', async () => {
    const alertmanager = await startTocsin({ files: { 'alertmanager.yml': alertmanagerYml(address) } });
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
