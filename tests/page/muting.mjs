// The UI mutes exactly what it shows, and finds every alert: at three sizes, over a slow network.

import assert from 'node:assert/strict';
import { newPage } from './browser.mjs';
import { alertmanagerYml, startSidecar } from './sidecars.mjs';
import { startTocsin } from './tocsin.mjs';

const DEVICES = {
  desktop: {},
  tablet: { viewport: { width: 1024, height: 768 }, hasTouch: true, isMobile: true },
  phone: { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true },
};
const SLOW = { offline: false, latency: 200, downloadThroughput: -1, uploadThroughput: -1 };
const HOUR = 3_600_000;

export const button = (scope, name) => scope.getByRole('button', { name, exact: true });
export const toast = (page, text) => page.locator('.toast').getByText(text).waitFor();
export const get = async (tocsin, path) => (await fetch(`${tocsin.url}api/${path}`)).json();
export const alerts = (alertname, ...instances) => instances.map(instance => ({ labels: { alertname, instance } }));
export const counts = async (tocsin, name) => (await get(tocsin, `v1/groups?filter=alertname=${name}`)).counts;

export async function active(tocsin, name) {
  const filter = name ? `?filter=alertname=${name}` : '';
  return (await get(tocsin, `v2/silences${filter}`)).filter(({ status }) => status.state === 'active');
}

export function silence(value, hours, comment = '') {
  const times = { startsAt: new Date(Date.now() - HOUR), endsAt: new Date(Date.now() + hours * HOUR) };
  return { matchers: [{ name: 'alertname', value, isRegex: false }], ...times, createdBy: 'bob', comment };
}

export async function eventually(condition) {
  for (const deadline = Date.now() + 60_000; !(await condition()); await new Promise(done => setTimeout(done, 100)))
    assert.ok(Date.now() < deadline, `timed out waiting for ${condition}`);
}

const tests = {
  'typed matchers are used whole, or get a hint': async ({ page, open, press, tocsin }) => {
    await tocsin.push([...alerts('Typed', 'db1', 'db2', 'dbd'), ...alerts('Bystander', 'db1')]);
    await open('silences/new');
    const field = page.getByLabel('Add a matcher');
    await field.fill('instance=~db[0-9]{1}');
    await press(button(page, 'Add'));
    await page.locator('.hints').getByText('invalid alert selector').waitFor();
    assert.equal(await field.inputValue(), 'instance=~db[0-9]{1}');
    await field.fill('Typed instance=~“db\\d+”');
    await press(button(page, 'Add'));
    await button(page, 'Silence 2 alerts').waitFor();

    await open('alerts');
    await page.getByRole('searchbox').fill('typed instance=~"db\\d+" db1');
    await page.keyboard.press('Enter');
    await page.getByLabel('Remove instance=~').waitFor();
    await page.getByRole('link', { name: 'Typed', exact: true }).waitFor();

    await open('routes?filter=team!=db');
    await page.locator('.hints').getByText('is not a label').waitFor();
    await page.getByRole('searchbox').fill("Typed team='db'");
    await page.locator('.hints').getByText('tocsin routes it to db.').waitFor();
  },

  "a double tap saves once, only for the row's alert, and Undo removes it": async ({ page, open, press, pressTwice, tocsin }) => {
    await tocsin.push(alerts('Twice', 'db1'));
    await open('alerts?text=twice');
    await page.locator('li.group', { hasText: 'Twice' }).press('s');
    await pressTwice(button(page, 'Silence 1 alert'));
    await toast(page, '1 alert silenced');
    assert.match(page.url(), /#\/alerts\?text=twice$/);
    assert.deepEqual((await active(tocsin, 'Twice')).map(({ matchers }) => matchers.length), [2]);
    await press(button(page, 'Undo'));
    await toast(page, 'Undone.');

    await open('ack?receiver=chat&label.alertname=Twice');
    await pressTwice(button(page, 'Acknowledge'));
    await toast(page, 'Acknowledged 1 Twice alert');
    assert.equal((await active(tocsin, 'Twice')).length, 1);
    await press(button(page, 'Undo'));
    await toast(page, 'Undone.');
    assert.deepEqual(await active(tocsin, 'Twice'), []);
  },

  "a colleague's change is not overwritten": async ({ page, open, press, tocsin }) => {
    const { silenceID: id } = await tocsin.silence(silence('Shared', 1));
    await open(`silences/${id}/edit`);
    await page.getByLabel('Comment', { exact: true }).fill('Mine');
    await page.keyboard.press('Escape');
    await page.keyboard.press('Escape');
    const endsAt = new Date(Date.now() + 3 * HOUR).toISOString();
    await tocsin.silence({ ...(await active(tocsin, 'Shared'))[0], endsAt });
    await press(button(page, 'Save'));
    await toast(page, 'someone else has changed this silence');
    await press(button(page, 'Dismiss'));
    await press(button(page, 'Save'));
    await toast(page, 'Silence updated.');
    assert.deepEqual((await active(tocsin, 'Shared')).map(one => [one.comment, one.endsAt]), [['Mine', endsAt]]);

    await fetch(`${tocsin.url}api/v2/silence/${id}`, { method: 'DELETE' });
    await press(button(page, 'Undo'));
    await toast(page, 'changed or expired meanwhile');
    assert.deepEqual(await active(tocsin, 'Shared'), []);
  },

  'a shared acknowledgement is removed after a question, and restored exactly': async ({ page, open, press, tocsin }) => {
    await tocsin.push(alerts('Many', ...Array.from({ length: 25 }, (_, index) => `web${index}`)));
    await open('ack?receiver=chat&label.alertname=Many');
    await press(button(page, 'Acknowledge'));
    await toast(page, 'Acknowledged 25');
    const [{ fingerprint }] = (await get(tocsin, 'v1/acknowledgements?filter=alertname=Many')).alerts;
    await tocsin.push(alerts('Many', 'late'));

    await open(`alerts?alert=${fingerprint}`);
    // An open question blocks the page, and with it the end of the press.
    const asked = page.waitForEvent('dialog').then(dialog => dialog.accept().then(() => dialog.message()));
    await press(button(page.locator('.panel'), 'Unacknowledge'));
    assert.match(await asked, /also covers 24 other alerts/);
    await toast(page, 'Acknowledgement removed.');
    await press(button(page, 'Undo'));
    await toast(page, 'Undone.');
    const { acknowledged, firing } = await counts(tocsin, 'Many');
    assert.deepEqual([acknowledged, firing], [25, 1]);
  },

  'an expiry says that another silence still mutes': async ({ page, open, press, tocsin }) => {
    await tocsin.push(alerts('Covered', 'db1'));
    await tocsin.silence(silence('Covered', 0.3, 'short'));
    await tocsin.silence(silence('Covered', 24, 'long'));
    await open('silences?filter=alertname=Covered&text=short+bob+');
    await page.getByLabel('Remove alertname').waitFor();
    await page.getByText('1 alert silenced').waitFor();
    assert.equal(await page.getByText('Expires soon').count(), 0);
    await press(button(page, 'Expire'));
    await toast(page, 'Silence expired. 1 alert stays muted.');
  },

  'a finger can press only what it sees': async ({ page, open, tocsin, hasTouch }) => {
    await tocsin.push(alerts('Blank', 'db1'));
    await open('alerts?text=blank');
    const row = page.locator('li.group', { hasText: 'Blank' });
    await (hasTouch ? row.waitFor() : row.hover());
    const isUnseen = element => element.checkVisibility() && !element.checkVisibility({ opacityProperty: true });
    assert.equal(await row.locator('.quick').evaluate(isUnseen), false);
  },

  "a forwarder's History opens an ended alert, and its picture keeps up": async ({ page, open, press, start, tocsin }) => {
    const targets = [new URL(tocsin.url).host, '127.0.0.1:9094,127.0.0.1:9096'];
    const forwarder = await start({ 'prometheus.yml': JSON.stringify({ alerting: { alertmanagers: [{ static_configs: [{ targets }] }] } }) });
    const [nightly] = alerts('Nightly', 'db1');
    await forwarder.push([nightly]);
    await eventually(async () => (await counts(tocsin, 'Nightly')).firing);
    await forwarder.push([{ ...nightly, endsAt: new Date() }]);
    await open('history?text=nightly', forwarder);
    await press(page.locator('.log a', { hasText: /Forwarded.*Ended after/s }));
    await page.locator('.panel').getByRole('heading', { name: 'Nightly' }).waitFor();

    await open('delivery?part=alertmanagers', forwarder);
    await page.getByRole('rowheader', { name: targets[1] }).waitFor();
    let isPolled = false;
    await page.route('**/api/v1/check', route => {
      isPolled = true;
      return route.continue();
    });
    // Each of these views sends a request of its own.
    for (let clicks = 0; !isPolled; clicks++) {
      assert.ok(clicks < 60, 'the check was not polled');
      await page.evaluate(view => (location.hash = view), clicks % 2 ? '#/report' : '#/history');
      await page.waitForTimeout(500);
    }
  },
};

const desktopTests = {
  'a silence keeps its identity through a handover': async ({ page, open, press, keep, tocsin, address }) => {
    const sidecar = await keep(startSidecar(tocsin, `${address}/200/backup`));
    await tocsin.silence(silence('Theirs', 1));
    const { silenceID } = await sidecar.silence(silence('Handed', 1));
    await open(`silences/${silenceID}/edit`, sidecar);
    await press(button(page, '8h'));
    await eventually(async () => (await get(sidecar, `v2/silence/${silenceID}`)).status.state === 'expired');
    await press(button(page, 'Save'));
    await toast(page, 'Silence updated.');
    await eventually(async () => {
      const copies = await active(tocsin, 'Handed');
      return copies.length === 1 && Date.parse(copies[0].endsAt) > Date.now() + 7 * HOUR;
    });

    await open('silences', sidecar);
    const theirs = page.locator('.silence.active', { hasText: 'Theirs' });
    await theirs.getByRole('link', { name: 'Open in Alertmanager' }).waitFor();
    assert.equal(await button(theirs, 'Expire').count(), 0);
    assert.equal(await page.locator('.silence.active', { hasText: 'Handed' }).count(), 1);

    await open('routes?filter=team=web', sidecar);
    await page.getByText('The backup does not cover it').waitFor();
    await page.getByRole('searchbox').fill('team=db');
    await page.getByText('The backup covers it').waitFor();
  },
};

/** Selectors as a command's arguments, some of them invalid. */
function* generatedArguments(count) {
  let seed = 1;
  const pick = list => list[(seed = (seed * 48271) % 2147483647) % list.length];
  const matcher = () => {
    const [open, close] = pick(['', '', '""', '""', "''", '“”', '‘’']);
    const value = pick(['db1', 'db\\d+', 'db1,db2', 'db[0-9]{1}', 'a.b:9100', 'é', '(', ...(open ? ['a b', 'x=y'] : [])]);
    return `${pick(['instance', 'job', 'k8s.pod'])}${pick(['=', '!=', '=~', '!~'])}${open ?? ''}${value}${close ?? ''}`;
  };
  for (let made = 0; made < count; made++)
    yield pick([() => ['DiskFull', matcher()], () => [`DiskFull{${matcher()}}`], () => [matcher(), matcher()], () => [matcher(), pick([matcher(), 'Late'])]])();
}

async function formAgreesWithCommand({ page, open, tocsin }) {
  const outcomes = new Set();
  for (const [index, words] of [...generatedArguments(24)].entries()) {
    await tocsin.command(['silence', 'add', `--comment=command ${index}`, '--', ...words]);
    await open(`silences/new?comment=form+${index}`);
    await page.waitForFunction(comment => document.querySelector('[name=comment]')?.value === comment, `form ${index}`);
    await page.getByLabel('Add a matcher').fill(words.join(' '));
    await page.keyboard.press('Enter');
    await page.locator('.choice.mono, .hints p').first().waitFor();
    if (await page.locator('.choice.mono').count()) {
      await page.locator('main .form .main').click();
      await toast(page, /silenced for|Request failed/);
    }

    const saved = await active(tocsin);
    // The form lists a repeated matcher once.
    const matchersBy = author => new Set(saved.find(one => one.comment === `${author} ${index}`)?.matchers.map(one => JSON.stringify(one)));
    const [fromCommand, fromForm] = ['command', 'form'].map(matchersBy);
    assert.deepEqual(fromForm, fromCommand, words.join(' '));
    outcomes.add(fromForm.size > 0);
    await open('silences');
    await page.getByRole('heading', { name: 'Silences', exact: true }).waitFor();
  }
  assert.equal(outcomes.size, 2, 'some selectors are valid, and some are not');
}

/** Runs tests one after the other, with one tocsin and one browser profile. */
export async function run(browser, { address }, report, device, chosen, network) {
  const running = [];
  const keep = async starting => running[running.push(await starting) - 1];
  const start = files => keep(startTocsin({ files }));
  const tocsin = await start({ 'alertmanager.yml': alertmanagerYml(address) });
  const { page, context, errors } = await newPage(browser, DEVICES[device]);
  await page.addInitScript(() => localStorage.setItem('author', 'ana'));
  if (network) await (await context.newCDPSession(page)).send('Network.emulateNetworkConditions', network);

  const { hasTouch } = DEVICES[device];
  const open = (hash, at = tocsin) => page.goto(`${at.url}#/${hash}`);
  const press = control => (hasTouch ? control.tap() : control.click());
  const pressTwice = async control => {
    await control.click({ trial: true });
    const { x, y, width, height } = await control.boundingBox();
    const middle = [x + width / 2, y + height / 2];
    if (!hasTouch) return page.mouse.dblclick(...middle);
    await Promise.all([page.touchscreen.tap(...middle), page.touchscreen.tap(...middle)]);
  };
  for (const [name, test] of Object.entries(chosen))
    await report(`${name} (${device})`, async () => {
      await test({ page, open, press, pressTwice, start, keep, tocsin, address, hasTouch });
      assert.deepEqual(errors.splice(0), []);
    });
  await context.close();
  for (const one of running) await one.remove();
}

/** The runs mostly wait for the network, so they go side by side. */
export async function testMuting(browser, receivers, reportAs) {
  const report = (name, test) => reportAs(`muting: ${name}`, test);
  await Promise.all(Object.keys(DEVICES).map(device => run(browser, receivers, report, device, tests, SLOW)));
  await Promise.all([
    run(browser, receivers, report, 'desktop', desktopTests, SLOW),
    run(browser, receivers, report, 'desktop', { 'the form and silence add agree on generated matchers': formAgreesWithCommand }),
  ]);
}
