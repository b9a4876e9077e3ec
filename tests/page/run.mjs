// Tests the web page in a real browser against the real program, and says what passed.
//
//   cargo build && npm ci && node run.mjs [html] [stories] [features] [answers] [muting] [paging] [rules] [pictures] [--save FOLDER]
//
// TOCSIN names the program (target/debug/tocsin), CHROMIUM the browser (/usr/bin/chromium), TOCSIN_PAGE a folder with the
// page, which is tested without a build then.

import { mkdirSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { testAnswers } from './answers.mjs';
import { launch } from './browser.mjs';
import { testFeatures } from './features.mjs';
import { testForwarder } from './forwarder.mjs';
import { testHtml } from './html.mjs';
import { testJobs } from './jobs.mjs';
import { testMuting } from './muting.mjs';
import { alertmanagerYml, alerts, silences } from './night.mjs';
import { testPaging } from './paging.mjs';
import { testPaths } from './paths.mjs';
import { ALL, takePictures } from './pictures.mjs';
import { testRules } from './rules.mjs';
import { testSilences } from './silences.mjs';
import { tellStories } from './stories.mjs';
import { startReceivers, startTocsin } from './tocsin.mjs';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { save: { type: 'string' }, only: { type: 'string', default: '' } },
});
const isWanted = part => !positionals.length || positionals.includes(part);
if (flags.save) mkdirSync(flags.save, { recursive: true });

const passed = {};
const failed = [];
async function report(name, test) {
  if (!name.includes(flags.only)) return;
  const [part] = name.split(':');
  try {
    await test();
    passed[part] = (passed[part] ?? 0) + 1;
  } catch (error) {
    failed.push(name);
    console.log(`FAILED ${name}\n  ${String(error.message).slice(0, 1500).replaceAll('\n', '\n  ')}`);
  }
}

const [browser, receivers] = await Promise.all([launch(), startReceivers()]);

/** A tocsin on a bad night. */
async function startNight({ isHard, ...how } = {}) {
  const files = { 'alertmanager.yml': alertmanagerYml(receivers.address, isHard ? 36 : 0) };
  const tocsin = await startTocsin({ files, ...how });
  for (const silence of silences()) await tocsin.silence(silence);
  await tocsin.push(alerts({ isHard }));
  return tocsin;
}

/** Pictures show who was notified. */
async function untilNotified({ url }) {
  for (;;) {
    const { groups } = await (await fetch(`${url}api/v1/groups?filter={alertname="PostgresReplicationLag"}`)).json();
    if (groups[0]?.notifications.every(({ state }) => state === 'notified')) return;
    await new Promise(done => setTimeout(done, 100));
  }
}

const running = [];
const keep = async starting => {
  running.push(await starting);
  return running.at(-1);
};
if (isWanted('html') || isWanted('pictures')) {
  const usual = await keep(startNight());
  const hard = await keep(startNight({ isHard: true }));
  if (isWanted('html')) console.log('5,000 rows, milliseconds:', await testHtml(browser, usual.url, report));
  if (isWanted('pictures')) {
    await Promise.all([usual, hard].map(untilNotified));
    await takePictures(browser, usual.url, ALL, flags.save, '', report);
    await takePictures(browser, hard.url, ['wide-light', 'phone-dark'], flags.save, 'hard-', report);
  }
}
if (isWanted('stories')) await tellStories(browser, startNight, receivers, flags.save, report);
if (isWanted('features')) await testFeatures(browser, flags.save, report);
if (isWanted('features')) await testForwarder(browser, receivers, report);
if (isWanted('features')) await testJobs(browser, receivers, flags.save, report);
if (isWanted('answers')) await testAnswers(browser, receivers, report);
if (isWanted('muting')) await testMuting(browser, receivers, report);
if (isWanted('muting')) await testSilences(browser, receivers, report);
if (isWanted('muting')) await testPaths(browser, receivers, report);
if (isWanted('paging')) await testPaging(browser, receivers, flags.save, report);
if (isWanted('rules')) await testRules(browser, receivers, flags.save, report);
for (const tocsin of running) await tocsin.remove();
await browser.close();
receivers.stop();

console.log('Passed:', passed);
if (failed.length) console.log(`${failed.length} failed`);
// A failed test may leave its tocsin running, which would keep this process alive.
process.exit(failed.length || !Object.keys(passed).length ? 1 : 0);
