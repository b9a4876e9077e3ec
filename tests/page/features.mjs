// Features that need a tocsin and a receiver of their own. Each test runs at desktop and at phone width.

import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { newPage } from './browser.mjs';
import { axeFaults, layoutFaults } from './pictures.mjs';
import { reportTests } from './report.mjs';
import { stripTests } from './strips.mjs';
import { startTocsin } from './tocsin.mjs';

const WIDTHS = {
  desktop: {},
  phone: { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true, deviceScaleFactor: 2 },
};
const HOUR = 3_600_000;
const LONG_ERROR = `${'The routing key does not belong to any service. '.repeat(3)}END`;

const button = (scope, name) => scope.getByRole('button', { name, exact: true });
const row = (page, name) => page.locator('.groups > li', { hasText: name });
const silencesOf = async tocsin => (await fetch(`${tocsin.url}api/v2/silences`)).json();
const alert = (alertname, labels = {}, annotations = {}) => ({
  labels: { alertname, severity: 'critical', cluster: 'eu', ...labels },
  annotations: { summary: 'The pod is restarting', ...annotations },
  startsAt: new Date(Date.now() - 180_000),
});

/** The `node` labels of the acknowledged alerts, once the UI has reported `count` of them. */
async function acknowledgedNodes(page, tocsin, count) {
  await page.locator('.toast').getByText(`Acknowledged ${count} `).waitFor();
  const query = 'state=acknowledged&group=node&limit=100';
  const { groups } = await (await fetch(`${tocsin.url}api/v1/groups?${query}`)).json();
  return groups.map(({ labels }) => labels.node).sort();
}

const nodeNames = (prefix, count) => Array.from({ length: count }, (_, index) => `${prefix}-${10 + index}`);

const focusIsOn = locator => eventually(() => locator.evaluate(element => element === document.activeElement));

/** True if the element's text is neither clipped by an ancestor nor off the screen. */
const isWhollyShown = locator =>
  locator.evaluate(element => {
    const { right, bottom } = element.getBoundingClientRect();
    for (let parent = element.parentElement; parent; parent = parent.parentElement) {
      const box = parent.getBoundingClientRect();
      if (getComputedStyle(parent).overflow !== 'visible' && (right > box.right + 1 || bottom > box.bottom + 1)) return false;
    }
    return right <= innerWidth;
  });

/** Fills in the dialog that the first acknowledgement opens. */
export async function giveName(page, name) {
  await page.getByRole('dialog').getByLabel('Name or email').fill(name);
  await button(page, 'Continue').click();
}

async function eventually(condition) {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; ) {
    const value = await condition();
    if (value) return value;
    await new Promise(resolve => setTimeout(resolve, 100));
  }
  throw new Error(`timed out waiting for ${condition}`);
}

/** Records the bodies by path. `/reject` always fails, and `/flaky` fails twice. */
async function startReceiver() {
  const bodies = {};
  const server = createServer(async (request, response) => {
    const received = (bodies[request.url] ??= []);
    received.push(JSON.parse(Buffer.concat(await request.toArray())));
    if (request.url === '/reject') response.writeHead(400).end(LONG_ERROR);
    else response.writeHead(request.url === '/flaky' && received.length <= 2 ? 503 : 200).end();
  });
  await new Promise(resolve => server.listen(0, '127.0.0.1', resolve));
  return { address: `http://127.0.0.1:${server.address().port}`, bodies, stop: () => server.close() };
}

function alertmanagerYml({ address }) {
  const hook = path => `{ url: '${address}/${path}', payload: { link: '{{ template "tocsin.ack_url" . }}' } }`;
  return `
route:
  receiver: oncall
  group_by: [alertname, cluster]
  group_wait: 0s
  routes:
    - { matchers: [alertname=Watchdog], receiver: heartbeat, group_interval: 1s, repeat_interval: 1s }
    - { matchers: [team=payments], receiver: payments }
    - { matchers: [team=data], receiver: data }
    - { matchers: [team=db], group_by: [namespace], group_interval: 1s }
    - { matchers: [team=storage], group_by: ['...'] }
receivers:
  - { name: oncall, webhook_configs: [${hook('oncall')}] }
  - { name: lead, webhook_configs: [${hook('lead')}] }
  - { name: heartbeat, webhook_configs: [${hook('heartbeat')}] }
  - { name: payments, webhook_configs: [${hook('payments')}, ${hook('reject')}] }
  - { name: data, webhook_configs: [${hook('flaky')}] }
`;
}

/** The part after the `#` of the link in the first notification to a receiver. */
async function linkIn(receiver, path) {
  const [{ link }] = await eventually(() => receiver.bodies[path]);
  return new URL(link).hash;
}

const tests = {
  'the link in a notification acknowledges its group': async ({ page, start, receiver, picture }) => {
    const tocsin = await start();
    const pods = ['api-1', 'api-2'].map(pod => alert('CrashLooping', { pod, cluster: 'eu & "us"' }));
    await tocsin.push([...pods, alert('CrashLooping', { pod: 'etl-1', cluster: 'eu & "us"', team: 'data' })]);
    await page.goto(tocsin.url + (await linkIn(receiver, '/oncall')));
    await page.getByRole('heading', { name: '2 firing alerts' }).waitFor();
    await page.getByText('Firing for 3m').first().waitFor();
    assert.deepEqual(await silencesOf(tocsin), []);

    await button(page, 'Acknowledge').click();
    await picture('ack-name');
    await button(page, 'Cancel').click();
    await button(page, 'Acknowledge').click();
    await giveName(page, 'ana');
    await page.getByText('Acknowledged by ana').waitFor();
    const { counts } = await (await fetch(`${tocsin.url}api/v1/groups`)).json();
    assert.deepEqual([counts.acknowledged, counts.firing], [2, 1]);
    await picture('ack-done');

    await button(page, 'Unacknowledge').click();
    await page.getByText('Acknowledged by').waitFor({ state: 'detached' });
    await page.reload();
    await button(page, 'Acknowledge').click();
    await page.getByText('Acknowledged by ana').waitFor();

    await tocsin.push(pods.map(pod => ({ ...pod, endsAt: new Date() })));
    await page.reload();
    await page.getByText('No firing alerts in this CrashLooping group').waitFor();
  },

  'a press right after a canceled dialog counts': async ({ page, start }) => {
    const tocsin = await start();
    await tocsin.push([alert('NodeDown')]);
    await page.goto(`${tocsin.url}#/ack?receiver=oncall&label.alertname=NodeDown`);
    await button(page, 'Acknowledge').click();
    await page.getByRole('dialog').evaluate(async dialog => {
      await new Promise(resolve => {
        dialog.addEventListener('close', () => setTimeout(resolve));
        dialog.close();
      });
      document.querySelector('.ack .main').click();
    });
    await giveName(page, 'ana');
    await page.getByText('Acknowledged by ana').waitFor();
  },

  'two changes of the address between two frames both apply': async ({ page, start }) => {
    const tocsin = await start();
    await page.goto(`${tocsin.url}#/history`);
    await page.getByRole('group', { name: 'Date range' }).evaluate(range => {
      for (const field of range.querySelectorAll('input')) {
        field.value = '2020-01-01T12:00';
        field.dispatchEvent(new Event('input'));
      }
    });
    assert.match(await page.evaluate(() => location.hash), /since=2020.*at=2020/);
  },

  'the link acknowledges for 8h, or for the chosen time': async ({ page, start, receiver, picture }) => {
    const tocsin = await start();
    await tocsin.push([alert('NodeDown')]);
    await page.goto(tocsin.url + (await linkIn(receiver, '/oncall')));
    for (const [choice, hours] of Object.entries({ '': 8, '30m': 0.5, '2h': 2 })) {
      if (choice) await button(page, choice).click();
      await page.getByRole('button', { name: choice || '8h', pressed: true }).waitFor();
      await picture(`ack-length-${hours}`);
      const before = Date.now();
      await button(page, 'Acknowledge').click();
      if (!choice) await giveName(page, 'ana');
      await page.getByText('Acknowledged by ana').waitFor();
      const { endsAt } = (await silencesOf(tocsin)).find(({ status }) => status.state === 'active');
      const sentAt = Date.parse(endsAt) - hours * HOUR;
      assert.ok(Math.abs(sentAt - before) < HOUR / 6, endsAt);
      await button(page, 'Unacknowledge').click();
    }
  },

  'Delivery shows when each integration last delivered': async ({ page, start, picture }) => {
    const tocsin = await start({ files: { 'tocsin.yml': 'receiver_tests: [{ receiver: payments, every: 1w }]' } });
    await page.goto(`${tocsin.url}#/delivery?part=receivers`);
    const payments = page.getByRole('row').filter({ hasText: 'payments' });
    await payments.getByText(/webhook\[0\]: .+ ago/).waitFor();
    await payments.getByText('webhook[1]: never').waitFor();
    await payments.getByText('The routing key does not belong').waitFor();
    await picture('delivery');
  },

  'the link shows the next escalation, and one from an escalation acknowledges the source': async context => {
    const { page, start, receiver, picture } = context;
    const escalations = `escalations:
  - { from: [oncall], to: lead, when: unacknowledged, after: 1s }
  - { from: [oncall], to: data, when: unacknowledged, after: 15m }`;
    const tocsin = await start({ files: { 'tocsin.yml': escalations } });
    await tocsin.push([alert('NodeDown', { node: 'worker-7' }, { summary: 'The node is unreachable' })]);
    await page.goto(tocsin.url + (await linkIn(receiver, '/lead')));
    await page.getByText(/Escalates to data at \d\d:\d\d/).waitFor();
    await picture('ack-escalation');
    await page.getByRole('link', { name: 'Details' }).click();
    await page.locator('.panel .caution').getByText('Escalates to data').waitFor();
    await page.goBack();
    await button(page, 'Acknowledge').click();
    await giveName(page, 'lead');
    await page.getByText('Acknowledged by lead').waitFor();
    await page.goto(tocsin.url + (await linkIn(receiver, '/oncall')));
    await button(page, 'Unacknowledge').waitFor();
    assert.equal(await page.getByText('Escalates to').count(), 0);
  },

  'the link offers no change in read-only mode': async ({ page, start }) => {
    const tocsin = await start({ flags: ['--web.page=read-only'] });
    await tocsin.push([alert('NodeDown')]);
    await page.goto(`${tocsin.url}#/ack?receiver=oncall&label.alertname=NodeDown&label.cluster=eu`);
    await page.getByText('The web UI is read-only').waitFor();
    assert.equal(await page.locator('main button').count(), 0);
  },

  'the server names the author': async ({ page, start }) => {
    const tocsin = await start({ flags: ['--web.user-from=header:X-User'] });
    const user = 'Ana "PRELOAD" <ops> & co+1@example.com';
    await page.setExtraHTTPHeaders({ 'X-User': user });
    await tocsin.push([alert('NodeDown')]);
    await page.goto(tocsin.url);
    await page.getByRole('link', { name: 'NodeDown', exact: true }).click();
    const panel = page.locator('.panel');
    await button(panel, 'Acknowledge').click();
    await button(panel, 'Unacknowledge').click();
    await button(panel, 'Acknowledge').waitFor();
    await panel.getByRole('link', { name: 'Silence…' }).click();
    await page.getByText(`Author: ${user}`).waitFor();
    await button(page, 'Silence 1 alert').click();
    await page.getByText('1 alert silenced').waitFor();
    assert.deepEqual((await silencesOf(tocsin)).map(silence => silence.createdBy), [user, user]);
  },

  'a silence is scheduled, without author or comment': async ({ page, start, picture }) => {
    const tocsin = await start();
    await tocsin.push([alert('NodeDown')]);
    await page.goto(`${tocsin.url}#/silences/new?filter=cluster%3Deu`);
    const day = new Date(Date.now() + 48 * HOUR).toISOString().slice(0, 10);
    await page.getByLabel('Starts at').fill(`${day}T22:00`);
    await page.getByLabel('Expires at').fill(`${day}T21:00`);
    await page.getByText('The end must be after the start.').waitFor();
    await button(page, '1h').click();
    await picture('schedule');
    await button(page, 'Schedule silence').click();
    const scheduled = page.locator('.silence.pending', { hasText: 'starts in' });
    await scheduled.waitFor();
    const [{ startsAt, endsAt, createdBy, comment }] = await silencesOf(tocsin);
    const expected = [`${day}T22:00:00+05:30`, `${day}T23:00:00+05:30`].map(Date.parse);
    assert.deepEqual([Date.parse(startsAt), Date.parse(endsAt), createdBy, comment], [...expected, '', '']);
    assert.doesNotMatch(await scheduled.innerText(), /\bby\b/);

    await button(scheduled, 'Expire').click();
    await scheduled.waitFor({ state: 'detached' });
    await button(page, 'Undo').click();
    await scheduled.waitFor();
  },

  'rows identify their alerts, and descriptions are searchable with links': async ({ page, start, picture }) => {
    const tocsin = await start();
    const description = 'Ticket OPS-4412 (see https://wiki.example.com/a_(b)?x=1). Not javascript:alert(1)';
    const pods = ['api-10', 'api-2'].map(pod => alert('CrashLooping', { app: 'api', pod }));
    await tocsin.push([...pods, alert('DiskFull', { env: 'prod', node: 'db-3' }, { description })]);
    await page.goto(tocsin.url);
    await row(page, 'CrashLooping').getByText('pod=api-2, api-10').waitFor();
    assert.equal(await row(page, 'DiskFull').locator('.label').first().innerText(), 'node=db-3');
    await picture('rows');
    await page.getByRole('searchbox').fill('ops-4412');
    await row(page, 'CrashLooping').waitFor({ state: 'detached' });
    await page.getByRole('link', { name: 'DiskFull', exact: true }).click();
    const links = page.locator('.description a');
    await links.waitFor();
    assert.equal(await links.getAttribute('href'), 'https://wiki.example.com/a_(b)?x=1');
    assert.equal(await page.locator('.description').innerText(), description);
  },

  'a row is unacknowledged by key': async ({ page, start }) => {
    const tocsin = await start();
    await tocsin.push(['a', 'b'].map(pod => alert('CrashLooping', { pod })));
    await page.goto(tocsin.url);
    await row(page, 'CrashLooping').press('a');
    await giveName(page, 'ana');
    await page.getByLabel('Unacknowledge CrashLooping').waitFor({ state: 'attached' });
    await row(page, 'CrashLooping').press('u');
    await page.getByText('Acknowledged by').waitFor({ state: 'detached' });
  },

  'the row, the panel and the link leave out an alert with more labels': async ({ page, start }) => {
    const tocsin = await start();
    const labels = { alertname: 'TargetDown', node: 'a' };
    const { startsAt } = alert('TargetDown');
    await tocsin.push([
      { labels, startsAt, annotations: { summary: 'No cluster' } },
      { labels: { ...labels, cluster: 'eu' }, startsAt },
    ]);
    const acknowledgeOnlyIt = async press => {
      await press();
      await page.locator('.toast').getByText('Acknowledged 1 TargetDown alert.').waitFor();
      const { groups } = await (await fetch(`${tocsin.url}api/v1/groups?state=acknowledged`)).json();
      assert.deepEqual(groups.map(group => group.labels), [{ alertname: 'TargetDown' }]);
      await button(page, 'Undo').click();
      await page.getByText('Undone.').waitFor();
    };
    await page.goto(tocsin.url);
    await acknowledgeOnlyIt(async () => {
      await row(page, 'No cluster').press('a');
      await giveName(page, 'ana');
    });
    await row(page, 'No cluster').getByRole('link', { name: 'TargetDown', exact: true }).click();
    await acknowledgeOnlyIt(() => button(page.locator('.panel'), 'Acknowledge').click());
    await page.goto(`${tocsin.url}#/ack?receiver=oncall&label.alertname=TargetDown`);
    await acknowledgeOnlyIt(() => button(page.locator('.ack'), 'Acknowledge').click());
  },

  'keys act on the open alert, not on its group': async ({ page, start }) => {
    const tocsin = await start();
    await tocsin.push(nodeNames('db', 12).map(node => alert('NodeDown', { node }, { summary: `${node} is down` })));
    await page.goto(tocsin.url);
    await button(page, 'NodeDown').click();
    const link = page.locator('.members a[data-row]').nth(1);
    const [node] = (await link.innerText()).split(' ');
    await link.click();
    await page.locator('.panel .summary').getByText(node).waitFor();
    await page.keyboard.press('a');
    await giveName(page, 'ana');
    assert.deepEqual(await acknowledgedNodes(page, tocsin, 1), [node]);
    await page.locator('.panel').press('u');
    await button(page.locator('.panel'), 'Acknowledge').waitFor();
    await page.locator('.panel').press('s');
    await button(page, 'Silence 1 alert').waitFor();
  },

  'a search result is acknowledged whole, and nothing else': async ({ page, start }) => {
    const tocsin = await start();
    const nodes = [...nodeNames('db', 26), ...nodeNames('web', 4)];
    await tocsin.push(nodes.map(node => alert('NodeDown', { node })));
    await page.goto(`${tocsin.url}#/alerts?text=db-`);
    await row(page, 'NodeDown').press('a');
    await giveName(page, 'ana');
    assert.deepEqual(await acknowledgedNodes(page, tocsin, 26), nodeNames('db', 26));
  },

  "a row's silence keeps the view's filter": async ({ page, start }) => {
    const tocsin = await start();
    await tocsin.push(['a', 'b', 'c'].map(node => alert('NodeDown', { node, zone: node === 'c' ? 'west' : 'east' })));
    await page.goto(`${tocsin.url}#/alerts?filter=zone%3Deast`);
    await row(page, 'NodeDown').press('s');
    await button(page, 'Silence 2 alerts').waitFor();
  },

  'a row lists every alert of its group': async ({ page, start, picture }) => {
    const tocsin = await start();
    const pods = (name, count) => nodeNames('api', count).map(pod => alert(name, { pod, instance: 'kube-state-metrics' }));
    await tocsin.push([...pods('PodNotReady', 28), ...pods('CrashLooping', 130)]);
    const listed = name => row(page, name).locator('.members .label').allInnerTexts();
    const expected = count => nodeNames('api', count).map(pod => `pod=${pod}`).sort();
    await page.goto(tocsin.url);
    await button(page, 'PodNotReady').click();
    await page.getByRole('link', { name: 'Show all 28' }).click();
    await page.locator('.members li').nth(27).waitFor();
    assert.deepEqual((await listed('PodNotReady')).sort(), expected(28));
    await picture('members');
    await button(page, 'PodNotReady').click();
    await page.locator('.members').waitFor({ state: 'detached' });

    await button(page, 'CrashLooping').click();
    await page.getByRole('link', { name: 'Show 100 of 130' }).click();
    await page.getByText('1–100 of 130').waitFor();
    const first = await listed('CrashLooping');
    await page.getByRole('link', { name: 'Next' }).click();
    await page.reload();
    await page.getByText('101–130 of 130').waitFor();
    assert.deepEqual([...first, ...(await listed('CrashLooping'))].sort(), expected(130));
  },

  'the labels that differ come first': async ({ page, start, receiver, picture }) => {
    const tocsin = await start();
    const shared = { team: 'storage', instance: '10.20.30.40:10250', job: 'kubelet', namespace: 'monitoring' };
    const volumes = ['data-prometheus-k8s-0', 'data-prometheus-k8s-1'];
    await tocsin.push(volumes.map(volume => alert('KubePersistentVolumeFillingUp', { ...shared, storage_volume_claim: volume })));
    await eventually(() => receiver.bodies['/oncall']?.length === 2);
    const views = {
      alerts: ['#/alerts', '.groups > li'],
      history: ['#/history', '.log li'],
      preview: ['#/silences/new?filter=team%3Dstorage', 'ul.sample li'],
    };
    for (const [name, [hash, rows]] of Object.entries(views)) {
      await page.goto(tocsin.url + hash);
      await page.locator(rows).nth(1).waitFor();
      const firsts = (await page.locator(rows).all()).map(one => one.locator('.label').first());
      const texts = await Promise.all(firsts.map(label => label.innerText()));
      assert.deepEqual(texts.sort(), volumes.map(volume => `storage_volume_claim=${volume}`), name);
      for (const label of firsts) assert.ok(await isWhollyShown(label), name);
      await picture(`differing-${name}`);
    }
  },

  'the focus moves to the panel and back': async ({ page, start }) => {
    const tocsin = await start();
    await tocsin.push(['A', 'B', 'C'].map(name => alert(name)));
    await page.goto(tocsin.url);
    const [rows, panel] = [page.locator('.groups > li'), page.locator('.panel')];
    await rows.nth(1).press('Enter');
    await focusIsOn(panel);
    await page.keyboard.press('Tab');
    await focusIsOn(page.getByLabel('Copy link'));
    await page.keyboard.press('Escape');
    await focusIsOn(rows.nth(1));

    await page.keyboard.press('Enter');
    await focusIsOn(panel);
    // On a phone the panel covers the list.
    if (page.viewportSize().width > 760) {
      await page.keyboard.press('j');
      await focusIsOn(rows.nth(2));
      await page.keyboard.press('Enter');
      await focusIsOn(panel);
    }
    await page.reload();
    await focusIsOn(panel);
    await page.keyboard.press('Escape');
    await focusIsOn(page.locator('main'));
  },

  'a History row is explained at its own time': async ({ page, start, receiver, picture }) => {
    const tocsin = await start();
    const down = alert('PostgresDown', { team: 'db', namespace: 'orders' });
    await tocsin.push([down, alert('CheckoutErrors', { team: 'payments' })]);
    await page.goto(`${tocsin.url}#/history`);
    const notified = page.locator('.log .notified a', { hasText: 'PostgresDown' });
    await notified.waitFor();
    await tocsin.push([{ ...down, endsAt: new Date() }]);
    await eventually(() => receiver.bodies['/oncall'].length === 2);
    const matchers = [{ name: 'team', value: 'db', isRegex: false }];
    await tocsin.silence({ matchers, startsAt: new Date(), endsAt: new Date(Date.now() + HOUR), createdBy: 'ana', comment: '' });
    await tocsin.push([{ ...down, startsAt: new Date() }]);

    await notified.click();
    await page.locator('.verdict[data-tone=green]').getByText('oncall was notified').waitFor();
    await page.locator('.panel').getByText('The alert has fired again since').waitFor();
    assert.equal(await button(page, 'Acknowledge').count(), 0);
    await picture('history-as-of');
    await page.getByRole('link', { name: 'Show the latest firing' }).click();
    await page.locator('.verdict').getByText('silenced by ana').first().waitFor();
    const earlier = page.locator('.firings li', { hasText: '1 notification: oncall' });
    await earlier.waitFor();
    await picture('earlier-firings');
    await earlier.getByRole('link').click();
    await page.locator('.verdict').getByText('oncall was notified').waitFor();
    await page.keyboard.press('Escape');
    await focusIsOn(notified);

    await page.locator('.log .failed a').first().click();
    await page.locator('.verdict').getByText('400').first().waitFor();
    await page.keyboard.press('Escape');
    await page.waitForURL(/#\/history$/);
  },

  'a History row names its group and its alerts, new ones first': async ({ page, start, receiver, picture }) => {
    const tocsin = await start();
    const labels = { team: 'db', namespace: 'orders' };
    await tocsin.push(['a', 'b'].map(pod => alert('CPUThrottlingHigh', { ...labels, pod })));
    await eventually(() => receiver.bodies['/oncall']);
    await tocsin.push([alert('PostgresDown', labels, { summary: 'The primary is down' })]);
    await page.goto(`${tocsin.url}#/history`);
    const entry = page.locator('.log a', { hasText: 'PostgresDown' });
    const words = async locator => (await locator.innerText()).replace(/\s+/g, ' ').trim();
    assert.equal(await words(entry.locator('.what')), 'PostgresDown new CPUThrottlingHigh 2 namespace=orders The primary is down');
    await picture('history-names');
    await entry.click();
    await page.locator('.panel').getByRole('heading', { name: 'PostgresDown' }).waitFor();
    await page.goto(`${tocsin.url}#/silences/new?filter=alertname%3DPostgresDown`);
    assert.equal(await words(page.locator('ol.sample .names')), 'PostgresDown new CPUThrottlingHigh 2 oncall');
  },

  "a History row never shows one alert's labels with another's summary": async ({ page, start }) => {
    const tocsin = await start();
    const nodes = nodeNames('db', 4);
    await tocsin.push(nodes.map(node => alert('NodeDown', { node }, { summary: `${node} is down` })));
    for (const text of ['', ...nodes]) {
      await page.goto(`${tocsin.url}#/history?outcome=notified&text=${text}`);
      const words = await page.locator('.log .what', { hasText: `node=${text}` }).innerText();
      assert.equal(new Set(words.match(/db-\d+/g)).size, 1, words);
      if (!text) assert.match(words, /is down/);
    }
  },

  'a view that cannot be downloaded offers a reload': async ({ page, start }) => {
    const tocsin = await start();
    await page.route('**/history.js', request => request.abort());
    await page.goto(tocsin.url);
    await page.getByRole('link', { name: 'History' }).click();
    await page.getByText('Cannot load this view').waitFor();
    await page.unroute('**/history.js');
    await button(page, 'Reload').click();
    await page.getByText('No notifications yet').waitFor();
  },

  'partial delivery is amber, with the failure on the first line': async ({ page, start, picture }) => {
    const tocsin = await start();
    await tocsin.push([alert('CheckoutErrors', { team: 'payments' })]);
    await page.goto(tocsin.url);
    await page.getByRole('link', { name: 'CheckoutErrors', exact: true }).click();
    const verdict = page.locator('.verdict[data-tone=amber] p', { hasText: 'Notified' });
    assert.match(await verdict.innerText(), /webhook\[1\].*400/s);
    await picture('partial');
  },

  'history shows errors and attempts, folds repeats, and has a date range': async context => {
    const { page, start, receiver, picture } = context;
    const tocsin = await start();
    await tocsin.push([
      alert('Watchdog', { severity: 'none' }, { summary: 'Always firing' }),
      alert('CheckoutErrors', { team: 'payments', pod: 'checkout-1' }),
      alert('ConsumerLag', { team: 'data' }),
    ]);
    await eventually(() => receiver.bodies['/heartbeat']?.length >= 3 && receiver.bodies['/flaky']?.length >= 3);
    await page.goto(`${tocsin.url}#/history`);
    const entries = name => page.locator('.log li', { hasText: name });
    await entries('ConsumerLag').getByText(/delivered \d\d:\d\d:\d\d, 3 attempts/).waitFor();
    await entries('ConsumerLag').getByText(/Last error: .*503/).waitFor();
    const error = entries('pod=checkout-1').getByText(LONG_ERROR);
    assert.ok(await error.evaluate(element => element.scrollWidth <= element.clientWidth));
    await entries('Watchdog').getByText(/\d+ times since/).waitFor();
    assert.equal(await entries('Watchdog').count(), 1);
    await picture('history');
    await page.getByLabel('Show repeats').click();
    await entries('Watchdog').nth(2).waitFor();
    await page.getByLabel('Only with errors').click();
    await entries('Watchdog').first().waitFor({ state: 'detached' });
    await entries('ConsumerLag').waitFor();

    await page.getByLabel('To', { exact: true }).fill('2020-01-02T00:00');
    await page.getByText('No matching entries').waitFor();
    await page.getByLabel('To', { exact: true }).fill('');
    await page.getByLabel('From', { exact: true }).fill('2020-01-01T00:00');
    await entries('ConsumerLag').waitFor();
    await page.getByLabel('From', { exact: true }).fill('2099-01-01T00:00');
    await page.getByText('No matching entries').waitFor();
  },

  "a sidecar shows the Alertmanager's silences and links to its form": async ({ page, start, picture }) => {
    const alertmanager = await start();
    const { host } = new URL(alertmanager.url);
    const prometheusYml = `alerting: { alertmanagers: [{ static_configs: [{ targets: ['${host}'] }] }] }`;
    const sidecar = await start({ files: { 'prometheus.yml': prometheusYml }, forwardsOnly: true });
    const matchers = [{ name: 'alertname', value: 'NodeDown', isRegex: false }];
    const times = { startsAt: new Date(), endsAt: new Date(Date.now() + HOUR) };
    await alertmanager.silence({ matchers, ...times, createdBy: 'ana', comment: 'https://tickets.example.com/7' });
    await sidecar.push([alert('NodeDown'), alert('DiskFull')]);
    await page.goto(`${sidecar.url}#/alerts?state=firing,silenced`);
    await row(page, 'NodeDown').getByText('Silenced by ana').waitFor();
    await picture('sidecar');

    await page.getByRole('link', { name: 'Silences' }).click();
    await page.getByText('1 alert silenced').waitFor();
    await page.getByRole('link', { name: 'https://tickets.example.com/7' }).waitFor();
    await picture('sidecar-silences');
    await page.getByRole('link', { name: 'History' }).click();
    await page.getByText('tocsin sends no notifications').waitFor();

    await page.goto(sidecar.url);
    await page.getByRole('link', { name: 'DiskFull', exact: true }).click();
    await page.getByRole('link', { name: 'Silence…' }).click();
    const link = await page.getByRole('link', { name: `Continue in ${host}` }).getAttribute('href');
    await picture('sidecar-form');
    await page.goto(link);
    await button(page, 'Silence 1 alert').click();
    await page.getByText('1 alert silenced').waitFor();
    await page.goto(sidecar.url);
    await page.getByRole('link', { name: 'Show 2 silenced' }).waitFor();
    await alertmanager.stop();
    await sidecar.push([alert('QueueFull')]);
    await page.getByText('accepts no alerts').waitFor();
    await row(page, 'NodeDown').waitFor();
    // The list and the path are polled separately, so the list may be one poll behind.
    await page.getByText('Cannot read the silences').waitFor({ state: 'detached' });
    await page.getByRole('link', { name: 'Silences', exact: true }).click();
    await page.getByText(`Cannot read the silences of ${host}`).waitFor();
  },
};

async function run(test, browser, width, folder) {
  const receiver = await startReceiver();
  const { page, context, errors } = await newPage(browser, { timezoneId: 'Asia/Kolkata', ...WIDTHS[width] });
  const running = [];
  const start = async ({ files, flags, forwardsOnly } = {}) => {
    const config = !forwardsOnly && { 'alertmanager.yml': alertmanagerYml(receiver) };
    running.push(await startTocsin({ files: { ...config, ...files }, flags }));
    return running.at(-1);
  };
  const save = (name, options) => folder && page.screenshot({ path: `${folder}/feature-${name}-${width}.png`, ...options });
  const picture = async (name, options) => {
    await save(name, options);
    assert.deepEqual([...(await layoutFaults(page)), ...(await axeFaults(page))], [], name);
  };
  try {
    await test({ page, start, receiver, picture });
    assert.deepEqual(errors, []);
  } catch (error) {
    await save(`failed-${test.name.replace(/\W+/g, '-')}`);
    throw error;
  } finally {
    await context.close();
    for (const tocsin of running) await tocsin.remove();
    receiver.stop();
  }
}

export async function testFeatures(browser, folder, report) {
  for (const [name, test] of Object.entries({ ...tests, ...reportTests, ...stripTests }))
    for (const width of Object.keys(WIDTHS))
      await report(`feature: ${name} (${width})`, () => run(test, browser, width, folder));
}
