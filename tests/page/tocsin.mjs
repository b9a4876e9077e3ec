// The real program with a configuration of its own, and receivers that answer.

import { execFile, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** A folder with the page, to test changes of it without a build. */
const PAGE = process.env.TOCSIN_PAGE ? [`--web.page-folder=${process.env.TOCSIN_PAGE}`] : [];
const BINARY = process.env.TOCSIN ?? new URL('../../target/debug/tocsin', import.meta.url).pathname;

/** Answers every request with the status in its path: `/200/slack`. Like Alertmanager, it finds no empty list invalid. */
export async function startReceivers() {
  const server = createServer((request, response) => {
    const status = Number(request.url.split('/')[1]);
    let body = '';
    request.on('data', chunk => (body += chunk));
    request.on('end', () => response.writeHead(status === 400 && body === '[]' ? 200 : status).end());
  });
  const port = await listen(server);
  return { address: `http://127.0.0.1:${port}`, stop: () => server.close() };
}

async function listen(server) {
  await new Promise(done => server.listen(0, '127.0.0.1', done));
  return server.address().port;
}

async function freePort() {
  const server = createServer();
  const port = await listen(server);
  await new Promise(done => server.close(done));
  return port;
}

/** Starts a tocsin with these files, by name; `url` is where its page is. */
export async function startTocsin({ files, prefix = '', cluster = '', storage = 'data', flags = [] }) {
  const folder = mkdtempSync(join(tmpdir(), 'tocsin-page-'));
  mkdirSync(join(folder, 'data'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const port = await freePort();
  const url = `http://127.0.0.1:${port}${prefix}/`;
  const log = join(folder, 'log');
  let child;

  const start = async () => {
    if (child?.exitCode === null) return;
    const configs = Object.keys(files).filter(name => !flags.some(flag => flag.endsWith(`=${name}`))).map(name => `--config.file=${name}`);
    const address = [`--web.listen-address=127.0.0.1:${port}`, `--web.route-prefix=${prefix || '/'}`];
    const own = [`--storage.path=${storage}`, `--cluster.listen-address=${cluster}`];
    const stdio = ['ignore', 'ignore', openSync(log, 'a')];
    child = spawn(BINARY, [...configs, ...address, ...own, ...PAGE, ...flags], { cwd: folder, stdio });
    for (let tries = 0; ; tries++) {
      const answer = await fetch(`${url}-/ready`).catch(() => undefined);
      if (answer?.ok) return;
      if (tries === 300 || child.exitCode !== null) throw new Error(`tocsin does not start:\n${readFileSync(log)}`);
      await new Promise(done => setTimeout(done, 100));
    }
  };
  const stop = async () => {
    if (child.exitCode === null) {
      const ended = new Promise(done => child.once('exit', done));
      child.kill();
      await ended;
    }
  };
  const kill = () => child?.kill('SIGKILL');
  process.once('exit', kill);
  await start();
  return {
    url,
    start,
    stop,
    remove: async () => {
      await stop();
      process.off('exit', kill);
      rmSync(folder, { recursive: true });
    },
    /** Sends alerts as Prometheus does. */
    push: alerts => post(`${url}api/v2/alerts`, alerts),
    /** Runs a command against it, whatever its exit code. */
    command: ([name, action, ...rest]) =>
      new Promise(done => execFile(BINARY, [name, action, `--alertmanager.url=${url}`, ...rest], done)),
    silence: silence => post(`${url}api/v2/silences`, silence),
  };
}

async function post(url, body) {
  const headers = { 'Content-Type': 'application/json' };
  const answer = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`${url}: ${answer.status} ${await answer.text()}`);
  return answer.json().catch(() => undefined);
}
