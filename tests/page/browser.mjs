// A browser, and pages that remember what went wrong on them.

import { createRequire } from 'node:module';
import { readFileSync } from 'node:fs';

const require = createRequire(import.meta.url);
const { chromium } = require('playwright-core');

/** The text of a file in one of the packages. */
export function packageFile(path) {
  return readFileSync(require.resolve(path), 'utf8');
}

export function launch() {
  return chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium' });
}

/** Runs in the page. A message would take its Undo away after 8s, which a busy machine can need for the next step. */
function keepMessages() {
  const schedule = window.setTimeout;
  window.setTimeout = (callback, ...rest) => (callback.name === 'showToast' ? 0 : schedule(callback, ...rest));
}

/** A page of its own; `errors` collects exceptions, console errors and breaches of the content security policy. */
export async function newPage(browser, options) {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, ...options });
  const page = await context.newPage();
  const errors = [];
  page.on('pageerror', error => errors.push(error.stack));
  page.on('console', message => {
    // Tests cut the connection on purpose; the page itself says so to its user.
    const isExpected = /^Failed to load resource/.test(message.text());
    if (message.type() === 'error' && !isExpected) errors.push(message.text());
  });
  page.setDefaultTimeout(Number(process.env.PATIENCE ?? 30_000));
  await page.addInitScript(keepMessages);
  // The UI ignores a second press while it saves, so each step first waits for that, unless a dialog needs a reply.
  await page.addLocatorHandler(page.locator('body:not(:has(dialog[open])) .toast').getByText('Saving…'), () => {});
  return { page, context, errors };
}
