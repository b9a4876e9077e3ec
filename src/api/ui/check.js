// Whether paging works: one sentence above the alerts, and the lines of `tocsin check` in Delivery.

import { html } from './html.js';
import { icon } from './icons.js';
import { nameList, plural } from './parts.js';
import { clock, toMs } from './time.js';

export const CHECK_URL = 'api/v1/check';

const NAMES_SHOWN = 2;
const ICONS = { ok: 'notified', warning: 'warning', unknown: 'info', failed: 'failed' };
/** What the fallback did in place of the Alertmanagers, worst first. */
const FALLBACK = {
  failed: 'cannot be paged either',
  pending: 'will be paged instead',
  notified: 'was paged instead',
};

/**
 * @typedef {keyof typeof ICONS} Status
 * @typedef {{ name: string, status: Status, findings: { message: string, fix: string }[] }} Link
 * @typedef {{ protected: boolean, summary: string, links: Link[] }} Check
 * @typedef {{ state: string, receiver: string, upstream?: boolean, integration?: string, since?: string, count?: number }} Line
 *
 * @typedef {object} Groups
 * @property {string} notifies
 * @property {number} [stranded]
 * @property {Line[]} [undelivered]
 * @property {{ name: string, pending: number }[]} problems
 * @property {boolean} durable
 */

/**
 * One sentence, however much is wrong, and nothing if all is well.
 * @param {Groups} groups
 * @param {Check} [check]
 */
export function pagingBanner(groups, check) {
  // A shadow is meant to page no one.
  const isUnprotected = check?.protected === false && groups.notifies !== 'shadow';
  const lapse = lapseSentence(groups);
  const sentence = lapse || failingSentence(groups) || (isUnprotected && html`<b>Not protected.</b> ${check.summary}`);
  if (!sentence) return null;
  const isRed = Boolean(lapse) || isUnprotected;
  return html`
    <a class="problems ${isRed ? 'danger' : ''}" href="#/delivery">
      ${icon(isRed ? 'critical' : 'warning')}<span>${sentence}</span>${icon('open')}
    </a>
  `;
}

/**
 * @param {Check} check
 * @param {Groups} [groups]
 */
export function checkList(check, groups) {
  const lapse = groups && lapseSentence(groups);
  return html`
    ${lapse && html`<p class="problems danger">${icon('critical')}<span>${lapse}</span></p>`}
    <section class="check" aria-label="Check">
      <p><b class=${check.protected ? 'good' : 'bad'}>${check.protected ? 'PROTECTED' : 'NOT PROTECTED'}</b> ${check.summary}</p>
      <dl>${check.links.map(linkItem)}</dl>
    </section>
  `;
}

/** @param {Link} link */
function linkItem({ name, status, findings }) {
  const texts = findings.map(({ message, fix }) => html`<p>${message}${fix && html`<small>${fix}</small>`}</p>`);
  return html`<div><dt>${icon(ICONS[status], status)}${name}</dt><dd>${texts}</dd></div>`;
}

/**
 * What the Alertmanagers have failed to deliver, and who was paged instead.
 * @param {Groups} groups
 */
function lapseSentence({ undelivered = [], stranded }) {
  const lapse =
    overdueClause(undelivered.filter(line => line.state === 'overdue')) ||
    (undelivered.some(line => line.state === 'misrouted') && 'Alertmanager has no route to a pager for an alert that must page') ||
    (stranded !== undefined && `Fallback is active: ${plural(stranded, 'alert')} stranded`);
  return lapse && html`<b>${lapse}</b>${undelivered.length > 0 && `; ${fallbackClause(undelivered)}`}.`;
}

/** @param {Line[]} lines */
function overdueClause(lines) {
  const names = lines.map(({ receiver, integration }) => (integration ? `${receiver} (${integration})` : receiver));
  const times = lines.flatMap(({ since }) => (since ? [toMs(since)] : []));
  const since = times.length ? ` since ${clock(Math.min(...times), { seconds: false })}` : '';
  const scope = lines.length > 1 ? ' of some alerts' : since;
  return lines.length > 0 && `Alertmanager has not notified ${nameList(names, NAMES_SHOWN)}${scope}`;
}

/** @param {Line[]} undelivered */
function fallbackClause(undelivered) {
  for (const [state, outcome] of Object.entries(FALLBACK)) {
    const lines = undelivered.filter(line => line.state === state && !line.upstream);
    if (!lines.length) continue;
    const [{ count }] = lines;
    const part = lines.length === 1 && count ? ` for ${plural(count, 'alert')}` : '';
    const names = nameList(lines.map(line => line.receiver), NAMES_SHOWN);
    return `${names} ${lines.length > 1 ? outcome.replace(/^was/, 'were') : outcome}${part}`;
  }
  return 'tocsin has paged no one instead';
}

/** @param {Groups} groups */
function failingSentence({ problems, durable }) {
  if (!problems.length) return null;
  const pending = problems.reduce((sum, one) => sum + one.pending, 0);
  const place = durable ? 'saved on disk.' : html`<b>not saved on disk.</b>`;
  return html`
    <b>${nameList(problems.map(one => one.name), NAMES_SHOWN)}</b> ${problems.length === 1 ? 'is' : 'are'} failing.
    ${pending > 0 && html`${plural(pending, 'notification')} pending, ${place}`}
  `;
}
