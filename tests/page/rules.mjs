// Delivery's table of rules, for a mock Prometheus with 1,000 of them. Another tocsin plays the Alertmanager.

import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { newPage } from './browser.mjs';
import { axeFaults, layoutFaults } from './pictures.mjs';
import { startTocsin } from './tocsin.mjs';

const SIZES = { wide: { width: 1440, height: 900 }, phone: { width: 390, height: 844 } };
const TEAMS = ['db', 'payments', 'search', 'platform'];
const MARKUP = '<img src=x onerror=alert(1)>';

function alertmanagerYml(address) {
  const teams = TEAMS.map(team => ({ matchers: [`team=${team}`], receiver: `${team}-oncall` }));
  const routes = [
    { matchers: ['severity=critical'], receiver: 'oncall', routes: teams },
    { matchers: ['severity=warning'], receiver: 'chat', routes: teams.slice(0, 1) },
  ];
  const names = ['chat', 'oncall', ...teams.map(route => route.receiver)];
  const receivers = names.map(name => ({ name, webhook_configs: [{ url: `${address}/200/${name}` }] }));
  return JSON.stringify({ route: { receiver: 'nobody', routes }, receivers: [{ name: 'nobody' }, ...receivers] });
}

function rules() {
  const rule = (name, severity, team) => ({ type: 'alerting', name, labels: { severity, team }, health: 'ok' });
  const usual = (_, n) => rule(`ErrorBudgetBurn${n}`, ['critical', 'warning', 'info'][n % 3], TEAMS[n % 5]);
  return [
    ...Array.from({ length: 996 }, usual),
    rule('BackupTooOld', 'Critical'),
    rule(MARKUP, 'critical', 'db'),
    rule('AlertmanagerClusterFailedToSendAlertsToAnyOfItsCriticalIntegrations', 'critical'),
    { ...rule('ReplicaLag', 'warning'), health: 'err', lastError: 'found duplicate series for the match group' },
  ];
}

async function startPrometheus(alertmanager) {
  const responses = {
    '/-/ready': {},
    '/api/v1/status/config': { yaml: 'global: {}' },
    '/api/v1/alertmanagers': { activeAlertmanagers: [{ url: `${alertmanager.url}api/v2/alerts` }] },
    '/api/v1/rules': { groups: [{ rules: rules() }] },
  };
  const server = createServer((request, response) => {
    const data = responses[request.url.split('?')[0]];
    response.writeHead(data ? 200 : 404).end(JSON.stringify({ data }));
  });
  await new Promise(done => server.listen(0, '127.0.0.1', done));
  return server;
}

function startSidecar(prometheus, address) {
  const backup = `{name: backup, webhook_configs: [{url: '${address}/200/backup'}]}`;
  const flags = [
    `--prometheus.url=http://127.0.0.1:${prometheus.address().port}`,
    '--delivery.pagers=.*oncall/webhook',
    '--delivery.confirm-interval=500ms',
  ];
  return startTocsin({ files: { 'fallback.yml': `{route: {receiver: backup}, receivers: [${backup}]}` }, flags });
}

export async function testRules(browser, { address }, folder, report) {
  await report('rules: problems come first, and the search finds any of 1,000 rules', async () => {
    const files = { 'alertmanager.yml': alertmanagerYml(address) };
    const alertmanager = await startTocsin({ files, cluster: '127.0.0.1:0', flags: ['--cluster.settle-timeout=0s'] });
    const prometheus = await startPrometheus(alertmanager);
    const tocsin = await startSidecar(prometheus, address);
    const { page, context, errors } = await newPage(browser, { reducedMotion: 'reduce' });
    const section = page.getByRole('region', { name: 'Rules' });
    const rows = section.locator('tbody tr');
    const look = async name => {
      for (const [size, viewport] of Object.entries(SIZES)) {
        await page.setViewportSize(viewport);
        await section.evaluate(element => element.scrollIntoView());
        if (folder) await page.screenshot({ path: `${folder}/rules-${name}-${size}.png` });
        assert.deepEqual([...(await layoutFaults(page)), ...(await axeFaults(page))], []);
      }
    };

    await page.goto(`${tocsin.url}#/delivery`);
    await rows.first().getByText('did you mean "critical"?').waitFor();
    await section.getByText(MARKUP).waitFor();
    await look('all');
    await section.getByRole('button', { name: '980 more rules' }).click();
    await rows.nth(99).waitFor();

    await section.getByRole('searchbox').pressSequentially('burn984');
    await section.getByText(/^1 of 1\s000$/).waitFor();
    await rows.getByText('4 more, depending on labels').click();
    assert.match(await rows.innerText(), /Pages\s+oncall \(webhook\).*db-oncall \(webhook\) if team="db".*backup/s);
    await look('found');
    await section.getByRole('searchbox').fill('no such rule');
    await section.getByText('No rule matches.').waitFor();

    assert.deepEqual(errors, []);
    await context.close();
    await Promise.all([tocsin.remove(), alertmanager.remove()]);
    prometheus.close();
  });
}
