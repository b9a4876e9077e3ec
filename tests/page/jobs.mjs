// Delivery's list of the watched jobs.

import assert from 'node:assert/strict';
import { newPage } from './browser.mjs';
import { axeFaults, layoutFaults } from './pictures.mjs';
import { SIZES, alertmanagerYml } from './sidecars.mjs';
import { startTocsin } from './tocsin.mjs';

const MARKUP = '<img src=x onerror=alert(1)> nightly_export_of_every_order_to_the_warehouse';
const DAY = 86_400_000;

const entry = (name, alertname, within = '27h') => ({ name, matchers: [`alertname=${alertname}`], count_resolved: true, within });
const run = (alertname, hasFailed, db = 'orders') => ({
  labels: { alertname, db },
  annotations: { summary: `The job exited with status ${hasFailed ? 3 : 0}` },
  endsAt: new Date(Date.now() + (hasFailed ? DAY : -DAY)),
  startsAt: new Date(Date.now() - DAY * 2),
});

/** One job in each state, and `more` that succeed. */
async function startWithJobs(alertmanager, more) {
  const others = Array.from({ length: more }, (_, index) => `Sync${index}`);
  const entries = [
    entry('export', 'Export'),
    entry(MARKUP, 'Markup'),
    ...others.map(name => entry(name.toLowerCase(), name, '2h')),
    entry('mistyped', 'ExportFaild'),
    entry('dump', 'Dump'),
    entry('prune', 'Prune', '1s'),
  ];
  const targets = [new URL(alertmanager.url).host];
  const files = {
    'prometheus.yml': JSON.stringify({ alerting: { alertmanagers: [{ static_configs: [{ targets }] }] } }),
    'jobs.yml': JSON.stringify({ expected_alerts: entries }),
  };
  const tocsin = await startTocsin({ files });
  await tocsin.push([run('Dump', true), ...['Export', 'Markup', 'Prune', ...others].map(name => run(name, false))]);
  await tocsin.push([run('Dump', false, 'users')]);
  return tocsin;
}

async function checkJobs(page, tocsin, count, folder) {
  await page.goto(`${tocsin.url}#/delivery`);
  const section = page.getByRole('region', { name: 'Jobs' });
  const rows = section.locator('tbody tr');
  await rows.first().getByText('Overdue by').waitFor();
  await page.getByText(`${count} watched; overdue: prune; no run seen yet: mistyped`).waitFor();

  const names = await section.getByRole('rowheader').allInnerTexts();
  assert.deepEqual(names.slice(0, 5), ['prune', 'dump', 'mistyped', 'export', MARKUP]);
  assert.match(await rows.nth(1).innerText(), /Failed.*ago.*in 1d/s);
  assert.match(await rows.nth(2).innerText(), /No run seen yet.*ExportFaild/s);
  assert.match(await rows.nth(3).innerText(), /Succeeded/);

  for (const [size, viewport] of Object.entries(SIZES)) {
    await page.setViewportSize(viewport);
    if (folder) await page.screenshot({ path: `${folder}/jobs-${count}-${size}.png`, fullPage: true });
    assert.deepEqual([...(await layoutFaults(page)), ...(await axeFaults(page))], []);
  }

  if (names.length < count) await section.getByRole('button', { name: `Show all ${count} jobs` }).click();
  await rows.nth(count - 1).waitFor();

  await rows.nth(1).getByRole('link', { name: 'Show the alert' }).click();
  await page.getByText('The job exited with status 3').first().waitFor();
}

export function testJobs(browser, { address }, folder, report) {
  return report('feature: Delivery lists the jobs, with the problems first', async () => {
    const alertmanager = await startTocsin({ files: { 'alertmanager.yml': alertmanagerYml(address) } });
    for (const count of [5, 200]) {
      const tocsin = await startWithJobs(alertmanager, count - 5);
      const { page, context, errors } = await newPage(browser, { viewport: SIZES.wide, reducedMotion: 'reduce' });
      await checkJobs(page, tocsin, count, folder);
      assert.deepEqual(errors, []);
      await context.close();
      await tocsin.remove();
    }
    await alertmanager.remove();
  });
}
