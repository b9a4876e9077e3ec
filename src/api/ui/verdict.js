// The verdict and the routes of `GET /api/v1/explain`. The server words both, so they read as in `tocsin explain`.

import { html } from './html.js';
import { icon } from './icons.js';
import { distance } from './parts.js';
import { clock } from './time.js';

const MAX_ROUTES = 5;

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
 * Every other kind is amber.
 * @type {Record<string, string>}
 */
const TONES = { notified: 'good', failed: 'failed', overdue: 'failed', misrouted: 'failed' };

/**
 * @param {Verdict} verdict
 * @param {number} [time] The time that it is about, if that is not now.
 */
export function verdictBox({ kind, label, summary, details, fallback, until, silence }, time) {
  return html`
    <div class="verdict ${fallback ? '' : TONES[kind]}" aria-live="polite">
      ${icon(ICONS[kind] ?? kind)}
      <p>
        <b>${label} ${until && html`<small>${time ? `until ${clock(until)}` : html`${distance(until)} left`}</small>`}</b>
        ${summary}
        ${details.map(detail => html`<span class="detail">${detail}</span>`)}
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
  const link = `#/routes?filter=${filter}`;
  const first = upstream.map(({ path, receiver }) => html`<li><a href=${link}>${steps(path)}</a> → ${receiver} <span class="faint">in Alertmanager</span></li>`);
  const items = routes.slice(0, MAX_ROUTES).map(({ path, receiver, fallback, file, line }) => {
    const note = fallback && html` <span class="faint">in the fallback</span>`;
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
