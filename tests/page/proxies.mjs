// Follows docs/security.md with a real browser, nginx and Caddy. Only the guide's addresses, paths and hashes are replaced.
//
//   cargo build && npm ci && node --test proxies.mjs

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';
import { newPage } from './browser.mjs';

const BINARY = process.env.TOCSIN ?? new URL('../../target/debug/tocsin', import.meta.url).pathname;
const GUIDE = readFileSync(new URL('../../docs/security.md', import.meta.url), 'utf8').split('## Reverse proxies')[1];
const PASSWORD = 'some-secret';
/** Of PASSWORD. `caddy hash-password` uses a cost that takes a second for each login. */
const HASH = '$2b$04$70dEEINB18D4/ATKS58BuOSF5pzj2zL028O0O122Os8n0Hjcdr2Gy';
const SILENCE = {
  matchers: [{ name: 'job', value: 'backup', isRegex: false }],
  startsAt: new Date(),
  endsAt: new Date(Date.now() + 3_600_000),
  createdBy: 'me',
  comment: '',
};

const root = mkdtempSync(join(tmpdir(), 'tocsin-proxies-'));
after(() => rmSync(root, { recursive: true }));
/** With its key. */
const certificate = (() => {
  const request = 'req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=alerts.example.com';
  execFileSync('openssl', `${request} -keyout key.pem -out cert.pem`.split(' '), { cwd: root, stdio: 'pipe' });
  return ['cert.pem', 'key.pem'].map(name => readFileSync(join(root, name), 'utf8')).join('');
})();

// Browsers treat loopback addresses as secure, and then send other headers, so the sites need names.
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
  args: ['--host-resolver-rules=MAP * 127.0.0.1', '--no-proxy-server'],
});
const otherSite = await listen((_request, response) => response.setHeader('Content-Type', 'text/html').end('<body>'));
after(async () => {
  await browser.close();
  otherSite.close();
});

async function listen(handler) {
  const server = http.createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

/** Holds them all at once, so that they differ. */
async function freePorts(count) {
  const servers = await Promise.all(Array.from({ length: count }, () => listen()));
  const ports = servers.map(server => server.address().port);
  await Promise.all(servers.map(server => once(server.close(), 'close')));
  return ports;
}

/** The guide's code block in this language, for this site. */
function fromGuide(language, { folder, backend, prefix }) {
  return GUIDE.match(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's'))[1]
    .replaceAll('127.0.0.1:9093', `127.0.0.1:${backend}`)
    .replaceAll('/etc/nginx', folder)
    .replaceAll('HASH', () => HASH)
    .replace(/(location (= )?|path )\//g, `$1${prefix}/`);
}

/** Each writes its configuration, and returns its command. */
const PROXIES = {
  nginx(site) {
    const { folder, port, scheme, write } = site;
    write('responders', `operator:${HASH}\n`);
    write('pushers', `prometheus:${HASH}\n`);
    const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(name => `${name}_temp_path ${name};`);
    write(
      'nginx.conf',
      `daemon off; master_process off; pid nginx.pid; events {}
       http { access_log off; ${temporary.join(' ')}
         server {
           listen 127.0.0.1:${port} ${scheme === 'https' ? 'ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem' : ''};
           ${fromGuide('nginx', site)}
         }
       }`,
    );
    return ['/usr/sbin/nginx', '-p', folder, '-c', 'nginx.conf', '-e', 'stderr'];
  },
  Caddy(site) {
    const { port, scheme, write } = site;
    const tls = scheme === 'https' ? 'tls cert.pem key.pem' : '';
    const block = `${scheme}://:${port} {\nbind 127.0.0.1\n${tls}\n${fromGuide('caddyfile', site)}}\n`;
    write('Caddyfile', `{\nadmin off\nauto_https off\n}\n${block}`);
    return ['caddy', 'run', '--config', 'Caddyfile'];
  },
};

/** Runs a program until `isReady`, and returns a function that stops it. The end of the test stops it too. */
async function start(t, folder, [program, ...args], isReady) {
  const env = { PATH: process.env.PATH, HOME: folder };
  const child = spawn(program, args, { cwd: folder, env, stdio: ['ignore', 'ignore', 'pipe'] });
  let log = '';
  child.stderr.on('data', text => (log += text));
  await once(child, 'spawn');
  const closed = once(child, 'close');
  const stop = () => (child.kill('SIGKILL'), closed);
  t.after(stop);
  for (const deadline = Date.now() + 60_000; !(await isReady().catch(() => false)); await sleep(50))
    assert.ok(child.exitCode === null && Date.now() < deadline, `${program} did not start:\n${log}`);
  return stop;
}

async function startSite(t, proxy, scheme, prefix) {
  const folder = mkdtempSync(join(root, 'site-'));
  const write = (name, text) => writeFileSync(join(folder, name), text);
  const [port, backend] = await freePorts(2);
  const site = { folder, write, port, backend, scheme, prefix };
  const url = `${scheme}://alerts.example.com:${port}${prefix}`;
  const direct = path => fetch(`http://127.0.0.1:${backend}${prefix}${path}`);
  write('cert.pem', certificate);
  write('key.pem', certificate);
  write('alertmanager.yml', '{route: {receiver: a, group_by: [alertname]}, receivers: [{name: a}]}');

  /** Sends a request through the proxy as a program does, and returns the status. */
  const send = async (user, path, body) => {
    const options = { method: body ? 'POST' : 'GET', auth: user && `${user}:${PASSWORD}`, agent: false };
    const tls = { ca: certificate, servername: 'alerts.example.com' };
    const headers = { 'Content-Type': 'application/json', Host: new URL(url).host };
    const target = `${scheme}://127.0.0.1:${port}${prefix}${path}`;
    const request = { http, https }[scheme].request(target, { ...options, ...tls, headers });
    const [response] = await once(request.end(body && JSON.stringify(body)), 'response');
    await response.toArray();
    return response.statusCode;
  };
  const startTocsin = (...more) => {
    const flags = fromGuide('bash', site).replace('https://alerts.example.com', url).match(/--\S+/g);
    const command = [BINARY, ...flags, '--storage.path=data', ...more];
    return start(t, folder, command, async () => (await direct('/-/ready')).ok);
  };
  await start(t, folder, PROXIES[proxy](site), () => send(undefined, '/'));
  return { url, send, startTocsin, silences: async () => (await direct('/api/v2/silences')).json() };
}

async function onlyPrometheusPushes({ send }) {
  const alerts = ['NodeDown', 'DiskFull'].map(alertname => ({ labels: { alertname } }));
  const large = Array(40).fill({ ...alerts[0], annotations: { details: 'x'.repeat(30_000) } });
  assert.equal(await send('prometheus', '/api/v2/alerts', large), 200);
  assert.equal(await send('prometheus', '/api/v2/alerts', alerts), 200);
  assert.equal(await send('operator', '/api/v2/alerts', alerts), 401);
  assert.equal(await send('operator', '/api/v2/alerts'), 200);
  assert.equal(await send('prometheus', '/api/v2/silences', SILENCE), 401);
  for (const path of ['/api/v2/alerts', '/api/v1/history']) assert.equal(await send('prometheus', path), 401, path);
}

async function silenceAndAcknowledge(page, { url, silences }) {
  const button = (scope, name) => scope.getByRole('button', { name, exact: true });
  await page.goto(url);
  await page.getByRole('link', { name: 'NodeDown', exact: true }).click();
  const panel = page.locator('.panel');
  await button(panel, 'Acknowledge').click();
  await button(panel, 'Unacknowledge').click();
  await button(panel, 'Acknowledge').waitFor();
  await panel.getByRole('link', { name: 'Silence…' }).click();
  await button(page, 'Silence 1 alert').click();
  await page.getByText('1 alert silenced').waitFor();
  const made = (await silences()).map(one => [one.createdBy, one.annotations?.acknowledgement, one.status.state]);
  assert.deepEqual(made.sort(), [
    ['operator', undefined, 'active'],
    ['operator', 'true', 'expired'],
  ]);
}

/** Posts a silence from the open page, with the browser's login. Returns the status, unless the browser withholds it. */
function postSilence(page, url) {
  const request = { method: 'POST', credentials: 'include', headers: { 'Content-Type': 'application/json' } };
  const post = ([target, options]) => fetch(target, options).then(({ status }) => status, String);
  return page.evaluate(post, [`${url}/api/v2/silences`, { ...request, body: JSON.stringify(SILENCE) }]);
}

async function anotherOriginIsRejected(page, { url }) {
  await page.goto(`http://wiki.example.com:${otherSite.address().port}/`);
  assert.match(await postSilence(page, url), /Failed to fetch/);
  // A form needs no preflight, so its request reaches tocsin.
  await page.setContent(`<form method="post" action="${url}/api/v2/silences"><button>Send</button></form>`);
  await page.getByRole('button').click();
  await page.getByText('Cross-origin request from').waitFor();
}

async function readOnlyModeHolds(page, { url, send, silences }) {
  assert.equal(await send('prometheus', '/api/v2/alerts', [{ labels: { alertname: 'DiskFull' } }]), 200);
  await page.goto(`${url}/#/ack?receiver=a&label.alertname=DiskFull`);
  await page.getByText('The web UI is read-only').waitFor();
  assert.equal(await postSilence(page, url), 403);
  assert.equal((await silences()).length, 2);
  assert.equal(await send('operator', '/api/v2/silences', SILENCE), 200);
}

// Over plain HTTP, browsers send no Sec-Fetch-Site, and tocsin has only Origin to go by.
for (const proxy of Object.keys(PROXIES))
  for (const [scheme, prefix] of [['https', ''], ['http', ''], ['http', '/alerts']])
    test(`${proxy} at ${scheme}://alerts.example.com${prefix}`, async t => {
      const site = await startSite(t, proxy, scheme, prefix);
      const stopTocsin = await site.startTocsin();
      const httpCredentials = { username: 'operator', password: PASSWORD };
      const { page, context, errors } = await newPage(browser, { httpCredentials, ignoreHTTPSErrors: true });
      t.after(() => context.close());
      await onlyPrometheusPushes(site);
      await silenceAndAcknowledge(page, site);
      // Over plain HTTP, Chromium reports that it ignores this header.
      assert.deepEqual(errors.filter(error => !error.includes('Cross-Origin-Opener-Policy')), []);
      await anotherOriginIsRejected(page, site);
      await stopTocsin();
      await site.startTocsin('--web.page=read-only');
      await readOnlyModeHolds(page, site);
    });
