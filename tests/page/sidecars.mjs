// Sidecars and forwarders, and the configuration of the tocsin that plays their Alertmanager.

import assert from 'node:assert/strict';
import { startTocsin } from './tocsin.mjs';

export const SIZES = { wide: { width: 1440, height: 900 }, phone: { width: 390, height: 844 } };
const TIMERS = 'group_by: [alertname], group_wait: 0s, group_interval: 1s';

export function alertmanagerYml(address) {
  return `
route: {receiver: chat, ${TIMERS}, routes: [{matchers: [team=db], receiver: db}, {matchers: [team=shop], receiver: oncall}]}
receivers:
  - {name: chat, webhook_configs: [{url: '${address}/200/chat'}]}
  - {name: db, webhook_configs: [{url: '${address}/200/db'}]}
  - {name: oncall, webhook_configs: [{url: '${address}/400/oncall'}]}
`;
}

function prometheusYml(alertmanager, targets = [new URL(alertmanager.url).host]) {
  return `alerting: {alertmanagers: [{static_configs: [{targets: ${JSON.stringify(targets)}}]}]}`;
}

export function startForwarder(alertmanager) {
  return startTocsin({ files: { 'prometheus.yml': prometheusYml(alertmanager) } });
}

/** Two names make two replicas. */
export function startWithoutJournal(alertmanager) {
  const config = prometheusYml(alertmanager).replace('targets: [', `targets: ['localhost:${new URL(alertmanager.url).port}', `);
  return startTocsin({ files: { 'prometheus.yml': config }, storage: 'prometheus.yml/data' });
}

export function startSidecar(alertmanager, backupUrl, targets) {
  const files = {
    'prometheus.yml': prometheusYml(alertmanager, targets),
    'fallback.yml': `{route: {receiver: backup, ${TIMERS}}, receivers: [{name: backup, webhook_configs: [{url: '${backupUrl}', send_resolved: false}]}]}`,
  };
  const flags = ['pagers=(db|oncall.*)/.*', 'confirm-interval=500ms', 'fallback-after=5s', 'must-page=severity="critical"'];
  return startTocsin({ files, flags: flags.map(flag => `--delivery.${flag}`) });
}

export function critical(alertname, team, summary) {
  return { labels: { alertname, team, severity: 'critical' }, annotations: { summary } };
}

export async function drill(tocsin) {
  assert.ok((await fetch(`${tocsin.url}api/v1/check/drill`, { method: 'POST' })).ok);
}
