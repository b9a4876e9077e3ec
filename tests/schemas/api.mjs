// Checks the OpenAPI document of /api/v1 against real responses: those of a tocsin that notifies, a sidecar that
// forwards to it, and a shadow that confirms its notifications.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Validator } from '@seriousme/openapi-schema-validator';
import Ajv from 'ajv/dist/2020.js';
import addFormats from 'ajv-formats';
import { startReceivers, startTocsin } from '../page/tocsin.mjs';

const TEXT = readFileSync(new URL('../../src/api/v1/openapi.json', import.meta.url), 'utf8');
const document = JSON.parse(TEXT);

/** Clients must accept new fields, so the document allows them. Here an undescribed field is an error. */
const close = (_key, node) => (node?.properties && node.type ? { additionalProperties: false, ...node } : node);
const ajv = addFormats(new Ajv({ strict: false, allErrors: true })).addSchema(JSON.parse(TEXT, close), 'api');

function assertConforms(schema, value, what) {
  const errors = ajv.validate(schema, value) ? [] : ajv.errors;
  const lines = errors.map(({ instancePath, message, params }) => `${instancePath} ${message} ${JSON.stringify(params)}`);
  assert.deepEqual([...new Set(lines)], [], what);
}

const resolve = node => node.$ref?.split('/').slice(1).reduce((parent, key) => parent[key], document) ?? node;
const succeeded = new Set();

/** Calls an operation, checks the request and the response against the document, and returns the body. */
async function call(tocsin, path, { body, status = 200, ...values } = {}) {
  const [[method, operation]] = Object.entries(document.paths[path]);
  const url = new URL(`api/v1${path.replace(/{(\w+)}/, (_all, name) => values[name])}`, tocsin.url);
  for (const [name, value] of Object.entries(values)) {
    const parameter = operation.parameters?.map(resolve).find(one => one.name === name);
    assert.ok(parameter, `${path} has no parameter ${name}`);
    assertConforms(parameter.schema, value, name);
    if (parameter.in === 'query') url.searchParams.set(name, value);
  }
  if (body) assertConforms(operation.requestBody.content['application/json'].schema, body, path);
  const response = await fetch(url, { method, body: JSON.stringify(body) });
  const text = await response.text();
  assert.equal(response.status, status, `${url}: ${text}`);
  if (response.ok) succeeded.add(path);
  if (response.ok) assert.equal(response.headers.has('etag'), 304 in operation.responses, `the ETag of ${path}`);
  const described = resolve(operation.responses[status] ?? operation.responses.default).content['application/json'];
  if (response.headers.get('content-type') !== 'application/json') return assert.equal(described, undefined, path);
  const { $ref } = described.schema;
  assertConforms($ref ? `api${$ref}` : described.schema, JSON.parse(text), `${url}: ${text}`);
  return JSON.parse(text);
}

/** Waits until the response contains all of `texts`. */
async function until(tocsin, path, ...texts) {
  for (const deadline = Date.now() + 60_000; ; await sleep(100)) {
    const body = await (await fetch(`${tocsin.url}api/v1${path}`)).text();
    if (texts.every(text => body.includes(text))) return;
    assert.ok(Date.now() < deadline, `${path} lacks one of ${texts}: ${body}`);
  }
}

const alertmanagerYml = (address, moved) => `
route:
  receiver: team
  group_by: [alertname]
  group_wait: 0s
  routes:
    - {matchers: [alertname=Failed], receiver: broken}
    - {matchers: [alertname=Muted], active_time_intervals: [past]}
    - {matchers: [alertname=Moved], receiver: ${moved}}
    - {matchers: [alertname=Waiting], group_wait: 1h}
    - {matchers: [alertname=Resolved], group_interval: 1s}
inhibit_rules: [{source_matchers: [alertname=Notified], target_matchers: [alertname=Inhibited]}]
time_intervals: [{name: past, time_intervals: [{years: ['2000']}]}]
receivers:
  - {name: team, webhook_configs: [{url: '${address}/200'}]}
  - {name: lead, webhook_configs: [{url: '${address}/200'}]}
  - {name: broken, webhook_configs: [{url: '${address}/400'}]}`;
const TOCSIN_YML = `escalations:
  - {from: [broken], to: lead, when: undelivered, after: 1s}
  - {from: [team], to: lead, when: unacknowledged, after: 1h}`;
const prometheusYml = (...urls) => `
alerting:
  alert_relabel_configs: [{source_labels: [alertname], regex: Dropped, action: drop}]
  alertmanagers:${urls.map(({ host, pathname }) => `
    - {static_configs: [{targets: ['${host}']}], path_prefix: ${pathname}}`).join('')}`;
const NAMES = 'Silenced Inhibited Notified Failed Muted Moved Waiting Resolved Acknowledged'.split(' ');
const [startsAt, inAnHour] = [new Date(), new Date(Date.now() + 3_600_000)];
const alert = (alertname, endsAt = inAnHour) => ({
  labels: { alertname, job: 'db' },
  annotations: { summary: 'Down' },
  startsAt,
  endsAt,
});
const silence = (value, annotations) => ({
  matchers: [{ name: 'alertname', value, isRegex: false }],
  annotations,
  startsAt,
  endsAt: inAnHour,
  createdBy: 'ana',
  comment: 'Known',
});

const receivers = await startReceivers();
const running = [];
const start = async how => running[running.push(await startTocsin(how)) - 1];
after(async () => {
  for (const tocsin of running) await tocsin.remove();
  receivers.stop();
});
const main = await start({
  files: { 'alertmanager.yml': alertmanagerYml(receivers.address, 'team'), 'tocsin.yml': TOCSIN_YML },
  cluster: '127.0.0.1:0',
  flags: ['--cluster.gossip-interval=10ms'],
  prefix: '/alerts',
});
const shadow = await start({
  files: { 'alertmanager.yml': alertmanagerYml(receivers.address, 'lead'), 'prometheus.yml': prometheusYml(new URL(main.url)) },
  flags: ['--delivery.local=shadow', '--delivery.confirm', '--delivery.confirm-interval=1s'],
});
const sidecar = await start({
  files: { 'prometheus.yml': prometheusYml(new URL(main.url), new URL(`${receivers.address}/400`)) },
});

test('the document is valid OpenAPI, and is served with the route prefix', async () => {
  assert.deepEqual(await new Validator().validate(JSON.parse(TEXT)), { valid: true });
  assert.deepEqual(await call(main, '/openapi.json'), { ...document, servers: [{ url: '/alerts/api/v1' }] });
});

async function raiseAlerts() {
  await until(shadow, '/queues', '"error":null');
  await main.silence(silence('Silenced'));
  for (const tocsin of [shadow, sidecar]) await tocsin.push([...NAMES, 'Dropped'].map(name => alert(name)));
  for (const name of ['Resolved', 'Acknowledged']) await until(main, '/history?outcome=notified', `"${name}"`);
  await main.silence(silence('Acknowledged', { acknowledgement: 'true' }));
  for (const tocsin of [shadow, sidecar]) await tocsin.push([alert('Resolved', new Date())]);
  await until(main, '/history', ...['failed', 'silenced', 'muted', 'resolved', 'escalation'].map(word => `"${word}"`));
  await until(shadow, '/history', '"alertmanager_notified"', '"withheld"');
  await until(sidecar, '/queues', '"rejected":[{');
  await until(sidecar, '/silenced', '"createdBy"');
}

async function callEverything(tocsin) {
  const [filter, state] = ['{job="db"}', 'firing,acknowledged,silenced,inhibited,muted'];
  const [since, tz] = [new Date(Date.now() - 3_600_000).toISOString(), 'Europe/Berlin'];
  for (const path of ['/alertmanagers', '/check', '/check/rules', '/queues', '/silenced', '/history/copy']) await call(tocsin, path);
  for (const path of ['/compare', '/report']) await call(tocsin, path, { since, tz });
  await call(tocsin, '/groups', { state, filter, text: 'down', limit: 20, expand: 'job' });
  await call(tocsin, '/groups', { state, group: 'job', open: '{"job":"db"}', offset: 1 });
  await call(tocsin, '/timeline', { state, group: 'job', open: '{"job":"db"}', slots: 24 });
  await call(tocsin, '/acknowledgements', { state, filter });
  await call(tocsin, '/preview/silence', { filter });
  for (const name of NAMES) await call(tocsin, '/explain', { filter: `alertname=${name}`, verbose: true, tz });
  const { fingerprint } = (await call(tocsin, '/explain', { filter })).alert;
  await call(tocsin, '/explain/{fingerprint}', { fingerprint });
  await call(tocsin, '/timeline', { fingerprint });
  await call(tocsin, '/history', { filter: 'alertname=Resolved', since, firings: true, tz });
  const { events } = await call(tocsin, '/history', { labels: true, hours: 2 });
  for (const { id } of events) await call(tocsin, '/history/{id}', { id });
  const status = tocsin === sidecar ? 404 : 200;
  await call(tocsin, '/routes', { filter: 'alertname=Failed', status });
  await call(tocsin, '/routes', { typed: 'Failed job=db', relabeled: true, status });
  await call(tocsin, '/matchers', { filter, search: 'down team=db' });
  await call(tocsin, '/matchers', { typed: 'Failed team=db*' });
  await call(tocsin, '/rejected/retry', { filter });
}

test('every operation responds as described', async () => {
  await raiseAlerts();
  for (const tocsin of running) await callEverything(tocsin);
  await call(sidecar, '/explain', { filter: 'alertname=Dropped', status: 404 });
  await call(main, '/explain', { filter: 'alertname=Unknown', status: 404 });
  await call(main, '/groups', { filter: 'job=~"("', status: 400 });
  await call(main, '/history/{id}', { id: 1_000_000, status: 404 });
  await call(main, '/openapi.json');
  await main.push([{ ...alert('Resolved'), startsAt: new Date() }]);
  await until(main, '/explain?filter=alertname=Resolved', '"firstPageAt"');
  await callEverything(main);
  await call(main, '/check/drill', { receiver: 'broken' });
  await call(shadow, '/check/drill', { status: 400 });
  await call(main, '/alerts', { body: [alert('Notified')] });
  await call(main, '/alerts', { body: [{}], status: 400 });
  await main.stop();
  await until(sidecar, '/groups', '"unreadable"');
  for (const tocsin of [shadow, sidecar]) await callEverything(tocsin);
  assert.deepEqual([...succeeded].sort(), Object.keys(document.paths).sort());
});

test('a tocsin that forwards and has local routes responds as described', async () => {
  const target = new URL(`${receivers.address}/200`);
  const files = { 'alertmanager.yml': alertmanagerYml(receivers.address, 'team'), 'prometheus.yml': prometheusYml(target) };
  const both = await start({ files, flags: ['--delivery.local=always'] });
  await until(both, '/preview/silence', target.host);
  assert.deepEqual((await call(both, '/preview/silence')).unmuted, [target.href]);
  assert.equal((await call(both, '/acknowledgements')).alsoForwarded, true);
});

test('the status of API v2 has only the fields that its document describes', async () => {
  const get = async path => (await fetch(`${shadow.url}api/v2/${path}`)).text();
  const { definitions } = JSON.parse(await get('swagger.json'), close);
  assertConforms({ definitions, $ref: '#/definitions/alertmanagerStatus' }, JSON.parse(await get('status')), 'status');
});
