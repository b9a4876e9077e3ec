// Opens every view in light and dark, wide and narrow, and saves pictures. Finds errors in the console, breaches of the
// policy, anything wider than the screen, and what axe-core says of accessibility.

import { newPage, packageFile } from './browser.mjs';

const VIEWS = {
  alerts: '#/alerts',
  'alerts-all': '#/alerts?state=firing,acknowledged,silenced,inhibited,muted',
  alert: '#/alerts?alert=FIRST',
  ack: '#/ack?receiver=slack-platform&label.alertname=DiskWillFillIn4Hours&label.cluster=eu-west-1',
  silences: '#/silences',
  'silence-new': '#/silences/new?filter=%7Bteam%3D%22payments%22%2Cseverity%3D%22critical%22%7D&comment=Failover',
  history: '#/history',
  report: '#/report',
  delivery: '#/delivery',
  routes: '#/routes?filter=severity%3D%22critical%22%20team%3D%22payments%22',
  empty: '#/alerts?text=nothing-like-this',
};
const SIZES = { wide: { width: 1440, height: 900 }, phone: { width: 390, height: 844 } };
export const ALL = ['wide-light', 'wide-dark', 'phone-light', 'phone-dark'];
const RULES = ['wcag2a', 'wcag2aa', 'wcag21aa', 'wcag22aa', 'best-practice'];

/** `looks` are some of `ALL`; `label` tells apart the pictures of several nights. */
export async function takePictures(browser, url, looks, folder, label, report) {
  const { groups } = await (await fetch(`${url}api/v1/groups`)).json();
  for (const look of looks) {
    const [size, colorScheme] = look.split('-');
    const deviceScaleFactor = size === 'phone' ? 2 : 1;
    const options = { viewport: SIZES[size], colorScheme, reducedMotion: 'reduce', deviceScaleFactor };
    const { page, context, errors } = await newPage(browser, options);
    for (const [name, hash] of Object.entries(VIEWS)) {
      const picture = `${label}${name}-${look}`;
      await report(`picture: ${picture}`, async () => {
        await page.goto('about:blank');
        await page.goto(url + hash.replace('FIRST', groups[0].alerts[0].fingerprint));
        await page.waitForSelector('main :is(h1, .empty)');
        await page.waitForFunction(() => !document.querySelector('.skeleton'));
        if (folder) await page.screenshot({ path: `${folder}/${picture}.png` });
        const faults = [...errors.splice(0), ...(await layoutFaults(page)), ...(await axeFaults(page))];
        if (faults.length) throw new Error(faults.join('\n'));
      });
    }
    await context.close();
  }
}

export async function layoutFaults(page) {
  const excess = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
  return excess > 0 ? [`${excess} px wider than the screen`] : [];
}

export async function axeFaults(page) {
  await page.evaluate(packageFile('axe-core/axe.min.js'));
  const { violations } = await page.evaluate(runOnly => window.axe.run({ runOnly }), RULES);
  return violations.map(({ id, nodes }) => {
    const [{ html, any, all }] = nodes;
    return `${id} (${nodes.length}): ${html.slice(0, 160)} ${any[0]?.message ?? all[0]?.message ?? ''}`;
  });
}
