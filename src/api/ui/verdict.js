// Answers, paths and routes. The server decides and words them, so they read as in `tocsin explain`.

import { html } from './html.js';
import { icon } from './icons.js';
import { distance, notificationList, plural, withCode } from './parts.js';
import { now, toMs } from './time.js';

const MAX_ROUTES = 5;

/** What became of a firing at a sidecar that confirms delivery. */
export const PAGE_OUTCOMES = {
  missed: { name: 'Missed', picture: 'missed' },
  backup_paged: { name: 'Backup paged', picture: 'warning' },
  unknown: { name: 'Unknown', picture: 'info' },
  paged: { name: 'Paged', picture: 'paged' },
  probably_paged: { name: 'Probably paged', picture: 'resolved' },
  waiting: { name: 'Waiting', picture: 'pending' },
  no_page_due: { name: 'No page due', picture: 'none' },
};
/** These lines say who holds an alert and for how long, which its outcome does not. */
const HOLDS = ['acknowledged', 'silenced', 'inhibited', 'muted'];

/** @typedef {{ pageOutcome: keyof typeof PAGE_OUTCOMES, pageTone: string, pageReason: string }} Outcome */

/**
 * What became of a group's alerts: their outcomes, or else each receiver's state.
 * @param {{ outcomes?: (Outcome & { count: number })[], notifications: { state: string }[] }} group
 * @param {Set<string>} [shownReasons] Those of the rows above, which are not repeated. This row's are added.
 */
export function groupStatus({ outcomes = [], notifications }, shownReasons = new Set()) {
  if (!outcomes.length) return notificationList(notifications);
  const lines = outcomes.map(({ pageOutcome, pageTone, pageReason, count }) => html`
    <li class="page-outcome" data-tone=${pageTone} title=${pageReason}>
      ${icon(PAGE_OUTCOMES[pageOutcome].picture)}
      <div>
        <strong>${PAGE_OUTCOMES[pageOutcome].name}</strong>${outcomes.length > 1 && ` (${plural(count, 'alert')})`}
        ${pageOutcome !== 'paged' && !shownReasons.has(pageReason) && html`<small>${withCode(pageReason)}</small>`}
      </div>
    </li>
  `);
  for (const { pageReason } of outcomes) shownReasons.add(pageReason);
  return notificationList(notifications.filter(({ state }) => HOLDS.includes(state)), lines);
}

/**
 * The outcome's icon alone, with its words in the tooltip.
 * @param {Outcome} outcome
 */
export function outcomeIcon({ pageOutcome, pageTone, pageReason }) {
  const { name, picture } = PAGE_OUTCOMES[pageOutcome];
  return html`<span data-tone=${pageTone} title="${name}: ${pageReason}">${icon(picture, name)}</span>`;
}

/**
 * @typedef {object} Verdict
 * @property {{ outcome: string, name: string, tone: string }} [answer] Absent if the alert has not fired.
 * @property {string} kind
 * @property {string} label The headline without an answer, such as `DROPPED`.
 * @property {boolean} [resolveOnly]
 * @property {string} summary
 * @property {string[]} details
 * @property {string} [until]
 * @property {string} [silence] Its ID.
 */

/** @typedef {{ name: string, text: string, next: { at: string, text: string }[] }} Path */

/**
 * The icon of each answer that is no page outcome.
 * @type {Record<string, string>}
 */
const ICONS = { notified: 'notified', forwarded: 'sent', not_forwarded: 'failed', not_notified: 'failed' };

/**
 * @param {Verdict} verdict
 * @returns {{ name: string, tone: string, picture: string }}
 */
function headline({ answer, kind, label, resolveOnly }) {
  if (resolveOnly) return { name: 'Nothing fired', tone: 'green', picture: 'notified' };
  if (!answer) return { name: label[0] + label.slice(1).toLowerCase(), tone: 'amber', picture: kind };
  return { ...answer, picture: answerPicture(answer) };
}

/** @param {{ outcome: string }} answer */
export function answerPicture({ outcome }) {
  return ICONS[outcome] ?? PAGE_OUTCOMES[/** @type {keyof typeof PAGE_OUTCOMES} */ (outcome)].picture;
}

/**
 * The firing's answer and its reason, and then one line for each path.
 * @param {Verdict} verdict
 * @param {Path[]} [paths]
 */
export function verdictBox(verdict, paths = []) {
  const { answer, summary, details, until, silence } = verdict;
  const { name, tone, picture } = headline(verdict);
  const left = until && toMs(until) > now() && html`<small>${distance(until)} left</small>`;
  return html`
    <div class="verdict ${answer?.outcome}" data-tone=${tone} aria-live="polite">
      ${icon(picture)}
      <div>
        <p>
          <b>${name} ${left}</b>
          ${withCode(summary)}
          ${!answer && details.map(detail => html`<span class="detail">${withCode(detail)}</span>`)}
          ${silence && html`<a href="#/silences?id=${silence}">View silence</a>`}
        </p>
        ${paths.length > 0 && html`<ul>${paths.map(pathLine)}</ul>`}
      </div>
    </div>
  `;
}

/** @param {Path} path */
function pathLine({ name, text, next }) {
  const steps = next.map(step => html`<small>Next: ${step.text} in ${distance(step.at)}</small>`);
  return html`<li class="detail"><strong>${name}:</strong> ${withCode(text)}${steps}</li>`;
}

/** @typedef {{ path: string[], receiver: string, fallback?: boolean, file?: string, line?: number }} Route */

/**
 * One line per matched route.
 * @param {Route[]} routes tocsin's own.
 * @param {string} filter The alert's labels as URL-encoded matchers.
 * @param {Route[]} [upstream] The Alertmanagers'.
 */
export function routeList(routes, filter, upstream = []) {
  const link = `#/routes?filter=${filter}&relabeled=true`;
  const first = upstream.map(({ path, receiver }) => html`<li><a href=${link}>${steps(path)}</a> → ${receiver} <span class="faint">in Alertmanager</span></li>`);
  const items = routes.slice(0, MAX_ROUTES).map(({ path, receiver, fallback, file, line }) => {
    const note = fallback && html` <span class="faint">for the backup</span>`;
    return html`<li title=${line ? `${file}:${line}` : null}><a href=${link}>${steps(path)}</a> → ${receiver}${note}</li>`;
  });
  const more = routes.length > MAX_ROUTES && html`<li><a href=${link}>${routes.length - MAX_ROUTES} more</a></li>`;
  return first.length + items.length > 0 && html`<h3>Routes</h3><ul class="routes">${first}${items}${more}</ul>`;
}

/**
 * Every path starts at the root route.
 * @param {string[]} path
 */
function steps(path) {
  return (path.length > 1 ? path.slice(1) : path).join(' › ');
}
