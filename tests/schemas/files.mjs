// Checks the JSON Schemas against the examples, the manual and tocsin's own verdict. Unit tests next to the parsers
// compare the keys.
//
//   cargo build && npm ci && node --test files.mjs api.mjs

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import Ajv from 'ajv';
import { parse, parseAllDocuments } from 'yaml';

const ROOT = new URL('../../', import.meta.url).pathname;
const BINARY = process.env.TOCSIN ?? join(ROOT, 'target/debug/tocsin');
const read = path => readFileSync(join(ROOT, path), 'utf8');

const ajv = new Ajv({ strictTypes: false, allErrors: true });
const schemas = Object.fromEntries(['tocsin', 'tests'].map(name => [name, JSON.parse(read(`schemas/${name}.schema.json`))]));
const problems = (name, file) => (ajv.validate(schemas[name], file) ? '' : ajv.errorsText());

/** Every YAML document in the examples and the manual, with its path. */
function* documents() {
  const folders = ['docs', 'examples', 'packaging', 'src/cli/demo', 'src/config/alertmanager/testdata'];
  const below = folder => readdirSync(join(ROOT, folder), { recursive: true }).map(name => join(folder, name));
  for (const path of ['README.md', ...folders.flatMap(below)].filter(path => /\.(md|yml)$/.test(path))) {
    const blocks = () => [...read(path).matchAll(/^( *)```yaml\n(.*?)^\1```/gms)].map(match => match[2]);
    for (const text of path.endsWith('.md') ? blocks() : [read(path)])
      for (const document of parseAllDocuments(text, { merge: true })) {
        assert.deepEqual(document.errors, [], path);
        yield [path, document.toJS() ?? {}];
      }
  }
}

/** What the schemas cover of a document, as `[kind, schema, file]`. `extra_receivers` has the format of `receivers`. */
function covered(document) {
  const has = pattern => Object.keys(document).some(key => pattern.test(key));
  if (has(/^(flags|escalations|expected_alerts|receiver_tests|extra_receivers)$/)) return ['tocsin.yml', 'tocsin', document];
  // promtool's test files have `rule_files`.
  if (document.tests && !document.rule_files) return ['test file', 'tests', document];
  if (document.receivers) return ['receivers', 'tocsin', { extra_receivers: document.receivers }];
  if (has(/^(webhook|telegram|slack|email|opsgenie|pagerduty)_configs$/))
    return ['integrations', 'tocsin', { extra_receivers: [{ name: 'a', ...document }] }];
  return [];
}

test("the examples and the manual's snippets are valid", () => {
  const kinds = new Set();
  for (const [path, document] of documents()) {
    const [kind, schema, file] = covered(document);
    if (!kind) continue;
    assert.equal(problems(schema, file), '', path);
    kinds.add(`${kind} in ${path.split('/')[0]}`);
  }
  for (const kind of ['tocsin.yml in examples', 'tocsin.yml in docs', 'test file in docs', 'receivers in docs', 'receivers in src'])
    assert.ok(kinds.has(kind), `found no ${kind}`);
});

test('every key has a description', () => {
  for (const schema of Object.values(schemas)) {
    const describe = ({ description, $ref }) => description ?? schema.definitions[$ref?.split('/').at(-1)]?.description;
    const visit = node => {
      if (node.additionalProperties === false)
        for (const [key, property] of Object.entries(node.properties)) assert.ok(describe(property), key);
      for (const child of Object.values(node)) if (typeof child === 'object') visit(child);
    };
    visit(schema);
  }
});

const RULE = 'escalations: [{from: [a], to: b, when: undelivered, after: 1h30m, matchers: [x=y]}]';
const HOOK = 'extra_receivers: [{name: c, webhook_configs: [{url: "http://c/", max_alerts: 5, timeout: 1.5s, preset: ntfy, send_resolved: no}]}]';
const CASE = 'tests: [{alerts: [{labels: {code: 500}, from: 0, until: 5m, expected_receivers: [a], expected_inhibited: false}]}]';
/** A schema, a valid file, and the replacements that each make it invalid. */
const SLIPS = [
  ['tocsin', RULE, ['escalations', 'escalation'], ['[a]', 'a'], ['[a]', '[]'], ['to: b', 'to: [b]'], ['to: b, ', '']],
  ['tocsin', RULE, ['undelivered', 'unacked'], ['1h30m', '90'], ['1h30m', '1.5h'], ['after: 1h30m, ', ''], ['[x=y]', '{x: y}']],
  ['tocsin', 'expected_alerts: [{name: a, matchers: [x=y], within: 5m}]', ['[x=y]', '[]'], ['5m', '5 min'], ['name: a, ', '']],
  ['tocsin', 'receiver_tests: [{receiver: a, every: 1w}]', ['1w', 'weekly'], ['receiver:', 'receivers:']],
  ['tocsin', 'flags: {log.level: warn, alerts.relabel: no, delivery.fallback-on: [A]}', ['level', 'levl'], ['warn', '[warn]'], [': no', ': never']],
  ['tocsin', HOOK, ['_configs', '_config'], ['ntfy', 'nfty'], [': 5', ': five'], ['1.5s', '1d'], [': no', ': never']],
  ['tocsin', HOOK.replace(': 5', ': "${COUNT}"'), ['${COUNT}', '$COUNT'], ['preset: ntfy', 'http_config: {tls_config: {cafile: a}}']],
  ['tests', CASE, ['labels', 'label'], ['{code: 500}', '[code=500]'], ['5m', '300'], ['[a]', 'a'], ['false', 'nope']],
  ['tests', CASE, ['alerts:', 'silences: [{until: 1h}], alerts:'], ['tests', 'test']],
];

test('the schemas and tocsin reject the same slips', t => {
  const cwd = mkdtempSync(join(tmpdir(), 'tocsin-schemas-'));
  t.after(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, 'alertmanager.yml'), '{route: {receiver: a}, receivers: [{name: a}, {name: b}]}');
  const commands = { tocsin: ['check-config', 'alertmanager.yml'], tests: ['test', '--config.file=alertmanager.yml'] };
  const verdicts = (schema, text) => {
    writeFileSync(join(cwd, 'file.yml'), text);
    const run = spawnSync(BINARY, [...commands[schema], '--config.expand-env', 'file.yml'], { cwd, env: { COUNT: '5' } });
    return { schema: problems(schema, parse(text)) === '', tocsin: run.status === 0 };
  };
  for (const [schema, valid, ...slips] of SLIPS) {
    assert.deepEqual(verdicts(schema, valid), { schema: true, tocsin: true }, valid);
    for (const text of slips.map(([right, wrong]) => valid.replace(right, () => wrong)))
      assert.deepEqual(verdicts(schema, text), { schema: false, tocsin: false }, text);
  }
});
