// Whether an alert paged, as History, Delivery, Report and Routes tell it in each setup.

import assert from 'node:assert/strict';
import { newPage } from './browser.mjs';
import { listTests, outageTests } from './lists.mjs';
import { eventually, get, silence } from './muting.mjs';
import { SIZES } from './sidecars.mjs';
import { startTocsin } from './tocsin.mjs';

const DAY = 86_400_000;
const LONG = 'a-label-that-is-much-wider-than-any-phone-and-has-no-space-in-it';

const failed = (alertname, labels = {}, annotations = {}) => ({
  labels: { alertname, ...labels },
  annotations,
  endsAt: new Date(Date.now() + DAY),
});
const ended = (alertname, labels = {}) => ({ labels: { alertname, ...labels }, endsAt: new Date(Date.now() - 1) });
const pause = milliseconds => new Promise(done => setTimeout(done, milliseconds));
const explained = async (tocsin, name) => (await get(tocsin, `v1/explain?filter=alertname=${name}`)).verdict;

/** Within a test, its receiver gets only `team=quick`, and the pager also `team=paged`. */
function routes(address, receiver) {
  return JSON.stringify({
    route: {
      receiver,
      group_by: ['alertname'],
      group_wait: '2m',
      routes: [
        { matchers: ['team=quick'], group_wait: '0s', group_interval: '1s' },
        ...(receiver === 'pager' ? [{ matchers: ['team=paged'], group_wait: '0s', group_interval: '1s' }] : []),
        { matchers: ['team=night'], mute_time_intervals: ['always'] },
        { matchers: ['team=low'], receiver: receiver === 'sms' ? 'nobody' : receiver },
      ],
    },
    inhibit_rules: [{ source_matchers: ['alertname=Source'], target_matchers: ['alertname=Target'] }],
    time_intervals: [{ name: 'always', time_intervals: [{ weekdays: ['sunday:saturday'] }] }],
    receivers: [{ name: receiver, webhook_configs: [{ url: `${address}/200/${receiver}` }] }, ...(receiver === 'sms' ? [{ name: 'nobody' }] : [])],
  });
}

function startIn(setup, alertmanager, address) {
  const alerting = {
    alert_relabel_configs: [{ source_labels: ['alertname'], regex: 'Noise', action: 'drop' }],
    alertmanagers: [
      {
        static_configs: [{ targets: [new URL(alertmanager.url).host, 'retired.invalid:9093'] }],
        relabel_configs: [{ source_labels: ['__address__'], regex: 'retired.*', action: 'drop' }],
      },
    ],
  };
  const jobs = [{ name: 'dump', matchers: ['alertname=Dump'], count_resolved: true, within: '1d' }];
  const files = { 'prometheus.yml': JSON.stringify({ alerting }), 'jobs.yml': JSON.stringify({ expected_alerts: jobs }) };
  const flags = [];
  if (setup !== 'a forwarder') {
    files['local.yml'] = routes(address, 'local');
    flags.push('--delivery.local-routes=local.yml');
  }
  if (setup === 'both roots') {
    files['fallback.yml'] = routes(address, 'sms');
    flags.push('--delivery.pagers=pager/webhook', '--delivery.confirm-interval=500ms', '--delivery.fallback-on=alertname=Forced');
  }
  return startTocsin({ files, flags });
}

async function openRow({ page, open }, name, text) {
  await open(`history?text=${name}`);
  await page.locator('.log li', { hasText: text }).first().getByRole('link').click();
  const verdict = page.locator('.panel .verdict');
  await verdict.waitFor();
  return verdict.innerText();
}

const tests = {
  'a past firing shows its final answer': async site => {
    const { page, open, tocsin, setup } = site;
    const since = new Date().toISOString();
    for (const alert of [failed, ended, failed, ended]) {
      await tocsin.push([alert('Short')]);
      await eventually(async () => !(await get(tocsin, 'v1/queues?pending=true')).data.pendingChanges.length);
    }

    const answer = setup === 'both roots' ? 'No page due' : 'Forwarded';
    const verdict = await openRow(site, 'Short', answer);
    assert.match(verdict, /Forwarding: \S+ accepted the alert/);
    assert.doesNotMatch(verdict, /not accepted|before an Alertmanager|No Alertmanager/);
    assert.equal(/group_wait/.test(verdict), setup !== 'a forwarder', verdict);
    await page.locator('.panel .firings').getByText(answer).waitFor();

    await open(`history?since=${since}`);
    const row = page.locator('.log li', { hasText: 'Short' }).first();
    assert.equal(/ended within group_wait \(2m\), so local was not notified/.test(await row.innerText()), setup !== 'a forwarder');
    if (setup !== 'both roots') return;
    await open('report');
    await page.getByRole('region', { name: 'Should have paged' }).getByText('It ended within group_wait').waitFor();
  },

  "a page's row opens the firing's final answer": async site => {
    const { tocsin, setup } = site;
    if (setup !== 'both roots') return;
    await tocsin.push([failed('Woke', { team: 'paged' })]);
    await eventually(async () => (await explained(tocsin, 'Woke')).answer?.outcome === 'paged');
    for (const local of [/Local routes: local is waiting/, /Local routes: The alert ended within group_wait/]) {
      const verdict = await openRow(site, 'Woke', 'Alertmanager notified');
      assert.match(verdict, /^Paged\s.*Forwarding: \S+ accepted the alert.*Pagers: Alertmanager notified pager/s);
      assert.match(verdict, local);
      await tocsin.push([ended('Woke', { team: 'paged' })]);
    }
  },

  "a silenced alert's row and its panel have one answer": async site => {
    const { tocsin, alertmanager, setup } = site;
    if (setup !== 'a forwarder') return;
    await alertmanager.silence(silence('Hushed', 1));
    await tocsin.push([failed('Hushed')]);
    await eventually(async () => (await explained(tocsin, 'Hushed')).label === 'SILENCED');
    assert.match(await openRow(site, 'Hushed', 'Forwarded'), /^Forwarded\s.*silenced there by bob/s);
  },

  'a page that follows a silence and an outage is not late': async site => {
    const { tocsin, alertmanager, setup } = site;
    if (setup !== 'both roots') return;
    const outcome = async () => (await explained(tocsin, 'Unmuted')).answer?.outcome;
    await alertmanager.silence(silence('Unmuted', 1));
    await tocsin.push([failed('Unmuted', { team: 'paged' })]);
    await eventually(async () => (await outcome()) === 'no_page_due');
    // A page is late only after a minute.
    await pause(60_000);
    await alertmanager.stop();
    await pause(2000);
    await alertmanager.start();

    const [{ id }] = await get(alertmanager, 'v2/silences?filter=alertname=Unmuted');
    await fetch(`${alertmanager.url}api/v2/silence/${id}`, { method: 'DELETE' });
    await eventually(async () => (await outcome()) === 'paged');
    assert.doesNotMatch(await openRow(site, 'Unmuted', 'Alertmanager notified'), /^Paged \S+ late/);
    await tocsin.push([ended('Unmuted', { team: 'paged' })]);
  },

  'Routes says when a match is muted, and what it cannot read': async ({ page, open, tocsin, setup }) => {
    if (setup === 'a forwarder') return assert.match((await get(tocsin, 'v1/routes')).error, /no routes/);
    await tocsin.silence(silence('Quiet', 1));
    await tocsin.push([failed('Source')]);
    for (const [labels, by] of [
      ['Quiet', 'a silence by bob'],
      ['Target', 'the alert Source'],
      ['team=night', 'the time interval always'],
    ]) {
      await open(`routes?filter=${encodeURIComponent(labels)}`);
      for (const receiver of setup === 'both roots' ? ['local', 'pager'] : ['local'])
        await page.getByText(`It is muted now for ${receiver}, by ${by}.`).waitFor();
      assert.equal(await page.locator('tr.matched[data-tone=green]').count(), 0);
    }

    for (const typed of ['severity:critical', 'severity:critical team=db', '{"team": "night"}']) {
      await open(`routes?filter=${encodeURIComponent(typed)}`);
      await page.getByText('Write each label as name="value".').waitFor();
      assert.equal(await page.locator('tr.matched').count(), 0);
    }
  },

  'a failed job and a dropped alert say why': async site => {
    const { page, open, tocsin } = site;
    const texts = { summary: 'The job exited with status 3', description: 'Traceback:\n    indented' };
    await tocsin.push([failed('Dump', {}, texts), failed('Noise')]);
    await open('delivery');
    await page.getByRole('region', { name: 'Jobs' }).getByText('status 3').waitFor();
    await open(`alerts?alert=${(await get(tocsin, 'v2/alerts?filter=alertname=Dump'))[0].fingerprint}`);
    assert.equal(await page.locator('.panel .description').innerText(), texts.description);

    assert.match(await openRow(site, 'Noise', /Dropped\s*tocsin dropped it on arrival, because of \S+ alert_relabel_configs/), /^Dropped/);
  },

  'an alert that ends in an outage waits, and then says what became of it': async site => {
    const { page, open, tocsin, alertmanager, setup } = site;
    const labels = { team: 'quick', host: LONG };
    await alertmanager.stop();
    await tocsin.push([failed('Late', labels)]);
    await pause(3000);
    await tocsin.push([ended('Late', labels)]);
    if (setup === 'both roots') {
      await eventually(async () => (await explained(tocsin, 'Late')).answer.outcome === 'waiting');
      return assert.match(await openRow(site, 'Late', /Notified:\s*local/), /Local routes: local.* was notified/);
    }

    await tocsin.stop();
    await tocsin.start();
    assert.match(await openRow(site, 'Late', 'Waiting'), setup === 'a forwarder' ? /^Waiting/ : /^Notified/);
    await page.setViewportSize(SIZES.phone);
    await open('delivery?part=tocsin');
    const pending = page.getByRole('list', { name: 'Pending' }).locator('li', { hasText: LONG });
    await pending.getByText('will be delivered late').waitFor();
    await pending.getByText('Its resolve is waiting').waitFor();
    assert.ok(await pending.locator('.labels').first().evaluate(it => it.scrollWidth <= it.clientWidth));
    await page.setViewportSize(SIZES.wide);

    await alertmanager.start();
    await eventually(async () => (await get(tocsin, 'v1/report')).forwardedLate.some(it => it.alertname === 'Late'));
    await open('report');
    await page.getByRole('region', { name: 'Forwarded late' }).getByText('Late', { exact: true }).waitFor();
    await open('history');
    await page.locator('.log li', { hasText: /Late.*Forwarded \d+s late/s }).waitFor();
    if (setup === 'a forwarder') assert.match(await openRow(site, 'Late', /Forwarded \d+s late/), /^Forwarded \d+s late/);
  },

  'a resolve that is held says so': async ({ page, open, tocsin, alertmanager }) => {
    const quick = { team: 'quick' };
    await alertmanager.start();
    await tocsin.push([failed('Held', quick)]);
    await eventually(async () => (await get(alertmanager, 'v2/alerts?filter=alertname=Held')).length);
    await alertmanager.stop();
    await tocsin.push([ended('Held', quick)]);
    await alertmanager.start();
    await open('delivery?part=tocsin');
    await page.getByRole('list', { name: 'Pending' }).getByText('Its resolve is held on purpose').first().waitFor();
  },
};

export function testAnswers(browser, { address }, report) {
  const run = async setup => {
    const files = { 'alertmanager.yml': routes(address, 'pager') };
    // Only a cluster has a notification log to read.
    const alertmanager = await startTocsin({ files, cluster: '127.0.0.1:0', flags: ['--cluster.settle-timeout=0s'] });
    const tocsin = await startIn(setup, alertmanager, address);
    const { page, context } = await newPage(browser, { viewport: SIZES.wide });
    const open = async hash => {
      await page.goto(`${tocsin.url}#/${hash}`);
      await page.reload();
    };
    for (const [name, test] of Object.entries({ ...listTests, ...tests, ...outageTests }))
      await report(`answers: ${name} (${setup})`, () => test({ page, open, tocsin, alertmanager, setup }));
    await context.close();
    await Promise.all([tocsin.remove(), alertmanager.remove()]);
  };
  return Promise.all(['a forwarder', 'local routes', 'both roots'].map(run));
}
