// Silences that other people, Alertmanager and the network also act on, on a desktop and on a phone.

import assert from 'node:assert/strict';
import { active, alerts, button, counts, eventually, get, run, silence, toast } from './muting.mjs';
import { alertmanagerYml, startSidecar } from './sidecars.mjs';
import { startTocsin } from './tocsin.mjs';

const HOUR = 3_600_000;
const CHANGED = 'someone else has changed this silence';

export const row = (page, text) => page.locator('li.group', { hasText: text });
export const listed = (page, state, text) => page.locator(`.silence.${state}`, { hasText: text });
const comment = page => page.getByLabel('Comment', { exact: true });
const later = (one, hours) => ({ ...one, endsAt: new Date(Date.parse(one.endsAt) + hours * HOUR).toISOString() });
const expire = (tocsin, { id }) => fetch(`${tocsin.url}api/v2/silence/${id}`, { method: 'DELETE' });
export const numbered = (count, labelsOf) => Array.from({ length: count }, (_, index) => ({ labels: labelsOf(index) }));

/** Waits until both sides have exactly one active silence for this alert name, under one ID. */
export async function agreed(name, ...sides) {
  let all;
  await eventually(async () => {
    all = await Promise.all(sides.map(side => active(side, name)));
    return all.every(found => found.length === 1 && found[0].id === all[0][0].id);
  });
  return all[0][0];
}

async function openEdit({ page, open }, { id }, at) {
  await open(`silences/${id}/edit`, at);
  await button(page, 'Save').waitFor();
}

async function save({ page, press }, message) {
  await press(button(page, 'Save'));
  await toast(page, message);
  await press(button(page, 'Dismiss'));
}

const tests = {
  'a local silence says so, and its alert still fires': async ({ page, open, keep, tocsin, address }) => {
    const forward = `alerting: {alertmanagers: [{static_configs: [{targets: ['${new URL(tocsin.url).host}']}]}]}`;
    await tocsin.silence(silence('Both', 0.2, 'theirs'));
    const files = { 'prometheus.yml': forward, 'alertmanager.yml': alertmanagerYml(address) };
    const local = await keep(startTocsin({ files, flags: ['--delivery.local=always'] }));
    await local.push([...alerts('Local', 'db1'), ...alerts('Both', 'db1')]);
    await local.silence({ ...silence('Local', 1), createdBy: '' });
    await local.silence(silence('Both', 24, 'ours'));

    await open('alerts', local);
    await row(page, 'Local').getByText('Silenced (local routes only)').waitFor();
    await button(page, 'Firing 1').waitFor();
    await row(page, 'Local').press('Enter');
    await page.locator('.panel').getByText('silenced (local routes only)').first().waitFor();
    await open('silences', local);
    await listed(page, 'active', 'ours').getByText('local routes only').waitFor();
    await listed(page, 'active', 'theirs').getByText('Expires soon').waitFor();
  },

  'a handover shows while it waits, and leaves one row': async ({ page, open, press, keep, start, address }) => {
    const alertmanager = await start({ 'alertmanager.yml': alertmanagerYml(address) });
    const sidecar = await keep(startSidecar(alertmanager, `${address}/200/backup`));
    await alertmanager.stop();
    await open('silences/new?filter=alertname=Waiting', sidecar);
    await page.getByText("mutes every sender's matching alerts").waitFor();
    await press(button(page, 'Create silence'));
    await toast(page, 'silenced for 2h');
    await open('silences', sidecar);
    const waiting = listed(page, 'active', 'waiting for its handover');
    await waiting.waitFor();

    await alertmanager.start();
    const copy = await agreed('Waiting', alertmanager, sidecar);
    await sidecar.silence({ ...copy, comment: 'edited' });
    await eventually(async () => (await agreed('Waiting', alertmanager, sidecar)).comment === 'edited');
    await listed(page, 'active', 'edited').waitFor();
    await waiting.waitFor({ state: 'detached' });
    assert.equal(await page.locator('.silence').count(), 1);
  },

  'a save is judged against the current silence, under any ID': async context => {
    const { page, open, press, keep, tocsin, address } = context;
    await tocsin.silence(silence('Moved', 1, 'first'));
    const sidecar = await keep(startSidecar(tocsin, `${address}/200/backup`));
    const current = () => agreed('Moved', tocsin, sidecar);

    // A colleague presses +1h in tocsin, and the silence has another ID until its handover.
    const first = await current();
    await openEdit(context, first, sidecar);
    await comment(page).fill('second');
    await sidecar.silence(later(first, 1));
    await save(context, CHANGED);
    await save(context, 'Silence updated.');
    const second = await current();
    assert.deepEqual([second.comment, second.endsAt, second.createdBy], ['second', later(first, 1).endsAt, 'ana']);

    // A colleague extends it in Alertmanager, between two polls.
    await openEdit(context, second, sidecar);
    await comment(page).fill('third');
    await tocsin.silence(later(second, 1));
    await save(context, CHANGED);
    await save(context, 'Silence updated.');
    const third = await current();
    assert.deepEqual([third.comment, third.endsAt], ['third', later(first, 2).endsAt]);

    // The list is held as it was, so that +1h is still offered after the expiry.
    const stale = await get(sidecar, 'v2/silences');
    await page.route('**/api/v2/silences', route => route.fulfill({ json: stale }));
    await open('silences?text=moved', sidecar);
    await listed(page, 'active', 'third').waitFor();
    await expire(tocsin, third);
    await press(button(listed(page, 'active', 'third'), 'Extend by 1h'));
    await toast(page, 'changed or expired meanwhile');
    await page.unroute('**/api/v2/silences');
    assert.deepEqual(await active(sidecar, 'Moved'), []);
  },

  "the form shows a colleague's values where both have edited": async context => {
    const { page, press, tocsin } = context;
    await tocsin.silence(silence('Clash', 1));
    const before = await agreed('Clash', tocsin);
    await openEdit(context, before);
    await press(button(page, '30m'));
    await comment(page).fill('Mine');
    const matchers = [...before.matchers, { name: 'instance', value: 'db1', isRegex: false }];
    await tocsin.silence({ ...later(before, 23), matchers, comment: 'DO NOT EXPIRE' });
    await save(context, 'shows their end and comment in place of yours');
    assert.equal(await comment(page).inputValue(), 'DO NOT EXPIRE');
    await button(page, 'instance="db1"').waitFor();
    await save(context, 'Silence updated.');
    assert.equal((await agreed('Clash', tocsin)).endsAt, later(before, 23).endsAt);
  },

  'a save whose response was lost can be repeated': async ({ page, open, press, tocsin }) => {
    await open('silences/new?filter=alertname=Repeated');
    const loseResponse = async route => {
      await route.fetch();
      await route.abort();
    };
    await page.route('**/api/v2/silences', loseResponse, { times: 1 });
    await press(button(page, 'Create silence'));
    await toast(page, 'may have been saved');
    await press(button(page, 'Dismiss'));
    await press(button(page, 'Create silence'));
    await toast(page, 'silenced for 2h');
    assert.equal((await get(tocsin, 'v2/silences?filter=alertname=Repeated')).length, 1);
  },

  'Undo of an acknowledgement pages no one': async ({ page, open, press, tocsin }) => {
    const pages = async name => (await get(tocsin, `v1/history?outcome=notified&filter=alertname=${name}`)).counts.notified;
    await tocsin.push(alerts('Slip', 'db1'));
    await eventually(() => pages('Slip'));
    await open('ack?receiver=chat&label.alertname=Slip');
    await press(button(page, 'Acknowledge'));
    await toast(page, 'Acknowledged 1 Slip alert');
    await press(button(page, 'Undo'));
    await toast(page, 'Undone.');

    // Every group is flushed between a marker's first notification and its third.
    for (const count of [1, 2, 3]) {
      await tocsin.push(alerts('Marker', `db${count}`));
      await eventually(async () => (await pages('Marker')) >= count);
    }
    assert.equal(await pages('Slip'), 1);
  },

  'the panel promises no repeat that a restart has paused': async ({ page, open, start, address }) => {
    const config = alertmanagerYml(address).replace('receiver: chat,', 'receiver: chat, repeat_interval: 2s,');
    const restarted = await start({ 'alertmanager.yml': config });
    await restarted.push([{ ...alerts('Once', 'db1')[0], endsAt: new Date(Date.now() + HOUR) }]);
    await eventually(async () => (await get(restarted, 'v1/history?outcome=notified')).counts.notified);
    await restarted.stop();
    await restarted.start();
    const [{ fingerprint }] = await get(restarted, 'v2/alerts');
    await open(`alerts?alert=${fingerprint}`, restarted);
    await page.locator('.panel li', { hasText: /paused until it is resent\s*in 1\dm/ }).waitFor();
  },

  "a row's actions cover what it shows, and the list can be grouped": async ({ page, open, press, tocsin, hasTouch }) => {
    const labelsOf = index => ({ alertname: 'Wide', cluster: 'eu', instance: `db${index}`, ...(index % 9 && { team: 'db' }) });
    await tocsin.push(numbered(450, labelsOf));
    await open('alerts?filter=cluster="eu"');
    await row(page, 'Wide').waitFor();
    if (hasTouch) await press(button(page, 'Filters'));
    await page.getByLabel('Group by').selectOption('team');
    await row(page, 'Others').press('s');
    await button(page, 'team=""').waitFor();
    await button(page, 'Silence 50 alerts').waitFor();

    await open('alerts?text=db12');
    await row(page, /Wide\s*11/).press('s');
    await button(page, 'Silence 11 alerts').waitFor();

    await tocsin.push(numbered(600, index => ({ alertname: 'Half', instance: `${index % 2 ? 'odd' : 'even'}${index}` })));
    await open('alerts?text=odd');
    await row(page, /Half\s*300/).press('a');
    await toast(page, 'Acknowledged 300 Half alerts');
    assert.deepEqual([(await active(tocsin, 'Half')).length, (await counts(tocsin, 'Half')).firing], [1, 300]);
  },

  "a shared address opens the alert's group": async ({ page, open, tocsin }) => {
    await tocsin.push(alerts('Linked', 'db1', 'db2'));
    const [{ fingerprint }] = await get(tocsin, 'v2/alerts?filter=alertname=Linked');
    await open(`alerts?text=linked&alert=${fingerprint}`);
    await page.locator(`.members [data-alert="${fingerprint}"]`).waitFor({ state: 'attached' });
  },
};

export async function testSilences(browser, receivers, reportAs) {
  const report = (name, test) => reportAs(`silences: ${name}`, test);
  await Promise.all(['desktop', 'phone'].map(device => run(browser, receivers, report, device, tests)));
}
