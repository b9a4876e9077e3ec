// Shows the acknowledgements that `GET /api/v1/acknowledgements` lists, and the escalation that they would prevent.

import { html } from './html.js';
import { icon } from './icons.js';
import { ago, byAuthor, distance } from './parts.js';
import { minute, now, toMs } from './time.js';

/**
 * @typedef {{ to: string, at: string, when: string }} Escalation
 *
 * @typedef {object} Acknowledgement
 * @property {string} by
 * @property {string} comment
 * @property {string} at
 * @property {string} until
 */

export const ANY_STATE = 'firing,acknowledged,silenced,inhibited,muted';

/** @param {Record<string, string>} query */
export function acknowledgementsUrl(query) {
  return `api/v1/acknowledgements?${new URLSearchParams(query)}`;
}

/**
 * The query for one alert that the user has opened or focused, even a muted one.
 * @param {string} fingerprint
 */
export function alertQuery(fingerprint) {
  return { fingerprint, state: ANY_STATE };
}

/** @param {{ annotations?: Record<string, string> }} silence */
export function isAcknowledgement({ annotations }) {
  return annotations?.acknowledgement === 'true';
}

/** @param {Acknowledgement[]} acknowledgements */
export function acknowledgementList(acknowledgements) {
  // Acknowledging a group can create one silence per alert.
  const byPerson = new Map(acknowledgements.map(one => [one.by, one]));
  /** @param {Acknowledgement} acknowledgement */
  const item = ({ by, comment, at, until }) => html`
    <li>
      ${icon('acknowledged')}
      <p>
        Acknowledged${byAuthor(by)} ${ago(at)}
        <small><bdi>${comment && `${comment} · `}</bdi>expires ${minute(until)}</small>
      </p>
    </li>
  `;
  return byPerson.size > 0 && html`<ul class="status-lines">${[...byPerson.values()].map(item)}</ul>`;
}

/** @param {Escalation} escalation */
export function escalationNotice({ to, at, when }) {
  const time = toMs(at) > now() ? html`at ${minute(at)} (in ${distance(at)})` : 'now';
  const unless = when === 'undelivered' ? 'delivered or acknowledged' : 'acknowledged';
  return html`<p class="caution">${icon('pending')}<span>Escalates to <b>${to}</b> ${time} unless ${unless}.</span></p>`;
}
