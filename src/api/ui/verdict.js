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
 * @property {string} text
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
export function verdictBox({ kind, label, text, until, silence }, time) {
  return html`
    <div class="verdict ${TONES[kind]}" aria-live="polite">
      ${icon(ICONS[kind] ?? kind)}
      <p>
        <b>${label} ${until && html`<small>${time ? `until ${clock(until)}` : html`${distance(until)} left`}</small>`}</b>
        ${text}
        ${silence && html`<a href="#/silences?id=${silence}">View silence</a>`}
      </p>
    </div>
  `;
}

/**
 * One line per matched route.
 * @param {{ path: string[], receiver: string, file?: string, line?: number }[]} routes
 * @param {string} filter The alert's labels as URL-encoded matchers.
 */
export function routeList(routes, filter) {
  const link = `#/routes?filter=${filter}`;
  const items = routes.slice(0, MAX_ROUTES).map(({ path, receiver, file, line }) => {
    // Every path starts at the root route.
    const steps = path.length > 1 ? path.slice(1) : path;
    return html`<li title=${line ? `${file}:${line}` : null}><a href=${link}>${steps.join(' › ')}</a> → ${receiver}</li>`;
  });
  const more = routes.length > MAX_ROUTES && html`<li><a href=${link}>${routes.length - MAX_ROUTES} more</a></li>`;
  return routes.length > 0 && html`<h3>Routes</h3><ul class="routes">${items}${more}</ul>`;
}
