// Outcomes, verdicts and routes. The server decides and words them, so they read as in `tocsin explain`.

import { html } from './html.js';
import { icon } from './icons.js';
import { distance, notificationList, plural, withCode } from './parts.js';
import { clock } from './time.js';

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
 * @property {string} kind
 * @property {string} label The headline, such as `PARTIAL`.
 * @property {string} summary
 * @property {string[]} details
 * @property {boolean} [fallback] Whether the fallback sent the first page.
 * @property {string} [until]
 * @property {string} [silence] Its ID.
 */

/**
 * The icon of each kind that has none of its own name.
 * @type {Record<string, string>}
 */
const ICONS = {
  partial: 'warning',
  truncated: 'warning',
  nobody: 'warning',
  differs: 'warning',
  forwarded: 'sent',
  overdue: 'failed',
  misrouted: 'failed',
};
/**
 * The labels that the JSON keeps under an older name.
 * @type {Record<string, string>}
 */
const LABELS = { FALLBACK: 'BACKUP PAGED' };
/**
 * Every other kind is amber.
 * @type {Record<string, string>}
 */
const TONES = { notified: 'good', failed: 'failed', overdue: 'failed', misrouted: 'failed' };

/**
 * @param {Verdict & Partial<Outcome>} verdict
 * @param {number} [time] The time that it is about, if that is not now.
 */
export function verdictBox({ kind, label, summary, details, fallback, until, silence, pageOutcome, pageTone }, time) {
  const { name, picture } = pageOutcome ? PAGE_OUTCOMES[pageOutcome] : { name: LABELS[label] ?? label, picture: ICONS[kind] ?? kind };
  return html`
    <div class="verdict ${pageOutcome ?? (fallback ? '' : TONES[kind])}" data-tone=${pageTone} aria-live="polite">
      ${icon(picture)}
      <p>
        <b>${name} ${until && html`<small>${time ? `until ${clock(until)}` : html`${distance(until)} left`}</small>`}</b>
        ${withCode(summary)}
        ${details.map(detail => html`<span class="detail">${withCode(detail)}</span>`)}
        ${silence && html`<a href="#/silences?id=${silence}">View silence</a>`}
      </p>
    </div>
  `;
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
