// The last 24 hours in each row. features.mjs runs these tests at desktop and at phone width.

import assert from 'node:assert/strict';

const SLOTS = 48;

const row = (page, name) => page.locator('.groups > li', { hasText: name });
const slots = count => Array.from({ length: SLOTS }, (_, slot) => Number(count(slot)));
const at = (...chosen) => slots(slot => chosen.includes(slot));
const alert = (alertname, summary, labels) => ({ labels: { alertname, severity: 'critical', ...labels }, annotations: { summary } });

/** A running tocsin cannot have a day of history, so these replace the strips of a real response. */
const DAYS = {
  PodCrashLooping: {
    firing: slots(slot => (slot >= 44 ? 2600 : slot >= 20)),
    started: slots(slot => (slot === 44 ? 2599 : slot === 20)),
    pages: at(20, 44),
  },
  LatencyHigh: { firing: slots(slot => slot >= 18), started: slots(slot => slot >= 18 && 3), pages: slots(slot => slot >= 18 && slot % 3 === 0) },
  ShopDown: { firing: slots(slot => slot >= 40), started: at(40), missed: at(40), pages: at(41) },
  DiskFull: { firing: slots(slot => slot >= 6), started: at(6), muted: slots(slot => slot >= 14 && slot < 34), pages: at(6, 34, 42) },
};

async function replaceStrips(page, tocsin) {
  const { groups } = await (await fetch(`${tocsin.url}api/v1/groups`)).json();
  const day = ({ labels }) => ({ muted: at(), missed: at(), ...DAYS[labels.alertname] });
  const real = await (await fetch(`${tocsin.url}api/v1/timeline`)).json();
  const json = {
    ...real,
    recordedSince: real.since,
    groups: Object.fromEntries(groups.map(group => [group.key, day(group)])),
  };
  await page.route('**/api/v1/timeline*', route => route.fulfill({ json }));
}

export const stripTests = {
  'a strip shows the firing and the page that the history recorded': async ({ page, start }) => {
    const tocsin = await start();
    await tocsin.push([alert('NodeDown', 'worker-3 is unreachable')]);
    await page.goto(tocsin.url);
    await row(page, 'NodeDown').getByRole('img', { name: /^Last 24 hours: 1 firing began, .* 1 notification, .* Unknown before / }).waitFor();
  },

  'strips tell a storm, a flap, a missed page and a silence apart': async ({ page, start, picture }) => {
    const tocsin = await start();
    await tocsin.push([
      ...Array.from({ length: 2600 }, (_, index) => alert('PodCrashLooping', 'The pod keeps restarting', { pod: `web-${index}` })),
      alert('LatencyHigh', 'p99 latency of checkout is 2.3s', { service: 'checkout' }),
      alert('ShopDown', 'The shop does not respond', { service: 'shop' }),
      alert('DiskFull', '/data has 3% free', { job: 'node-exporter', pod: 'node-exporter-x2x4k', instance: 'db-1:9100' }),
    ]);
    await replaceStrips(page, tocsin);
    await page.goto(tocsin.url);
    const marks = async (name, text) => {
      const strip = row(page, name).getByRole('img', { name: text });
      const path = kind => strip.locator(`.${kind}`).getAttribute('d');
      const isTall = await strip.locator('.firing').evaluate(bars => bars.getBBox().height > 15);
      const shapes = { tall: isTall, jagged: /M[\d. ]+L/.test(await path('firing')), cross: await path('missed'), hollow: await path('muted') };
      return Object.keys(shapes).filter(shape => shapes[shape]);
    };
    assert.deepEqual(await marks('PodCrashLooping', /Up to 2\s600 alerts/), ['tall']);
    assert.deepEqual(await marks('LatencyHigh', /90 firings began/), ['jagged']);
    assert.deepEqual(await marks('ShopDown', /1 failed notification/), ['cross']);
    assert.deepEqual(await marks('DiskFull', /Last muted between/), ['hollow']);
    assert.equal(await row(page, 'DiskFull').locator('.label').first().innerText(), 'instance=db-1:9100');
    await picture('strips');
  },

  'the list does not wait for its strips': async ({ page, start }) => {
    const tocsin = await start();
    await tocsin.push([alert('NodeDown', 'worker-3 is unreachable')]);
    await page.route('**/api/v1/timeline*', () => {});
    const request = page.waitForRequest('**/api/v1/timeline*');
    await page.goto(`${tocsin.url}#/alerts?text=worker`);
    await row(page, 'NodeDown').waitFor();
    assert.equal(new URL((await request).url()).search, '?limit=50&text=worker');
    assert.equal(await page.locator('.strip').count(), 0);
  },
};
