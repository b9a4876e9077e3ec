// Silences that live in the Alertmanagers: tocsin shows them, and links to the Alertmanagers' UIs for changes.

import { html } from './html.js';
import { icon } from './icons.js';
import { caution, hostOf, safeLink } from './parts.js';

/**
 * Replaces the rest of the silence form if tocsin only forwards alerts.
 * @param {string[]} alertmanagers The URLs of their UIs.
 * @param {string} filter The matchers that their form opens with.
 */
export function continueInAlertmanager(alertmanagers, filter) {
  if (!alertmanagers.length) return caution('Silences are created in Alertmanager, but none is discovered.');
  return html`
    <p class="caution">
      ${icon('info')}The Alertmanagers send the notifications, so the silence belongs there. Their form opens with these
      matchers.
    </p>
    ${formLinks(alertmanagers, filter, 'Continue in')}
  `;
}

/**
 * Warns in the silence form if tocsin also forwards the alerts that it routes locally.
 * @param {string[]} alertmanagers The URLs of their UIs.
 * @param {string} filter The matchers that their form opens with.
 */
export function onlyLocalRoutes(alertmanagers, filter) {
  return html`
    <div class="unmuted">
      ${caution("This mutes only tocsin's local routes. By default, a silence in Alertmanager mutes both paths.")}
      ${formLinks(alertmanagers, filter, 'Open')}
    </div>
  `;
}

/**
 * @param {string[]} alertmanagers
 * @param {string} filter
 * @param {string} verb Precedes each link's host.
 */
function formLinks(alertmanagers, filter, verb) {
  /** @param {string} url */
  const link = url =>
    safeLink(`${url}/#/silences/new?filter=${encodeURIComponent(filter)}`, `${verb} ${hostOf(url)}`);
  return html`<div class="buttons">${alertmanagers.map(link)}</div>`;
}

/** @param {{ id: string, url: string }} silence */
export function openInAlertmanager({ id, url }) {
  return safeLink(`${url}/#/silences/${encodeURIComponent(id)}`, 'Open in Alertmanager');
}

/** @param {{ alertmanager: string, error: string }[]} [unreadable] */
export function unreadableWarnings(unreadable = []) {
  const lines = unreadable.map(one => caution(`Cannot read the silences of ${one.alertmanager}: ${one.error}`));
  return html`<div class="hints">${lines}</div>`;
}
