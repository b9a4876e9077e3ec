// `#/ack`: the view behind `tocsin.ack_url`. It is made for phones, and opening it changes nothing.

import { html, keyed } from './html.js';
import { acknowledgementList, acknowledgementsUrl, escalationNotice } from './acknowledgements.js';
import { LONGEST, acknowledgement, openSilenceForm, unacknowledge } from './actions.js';
import { askForAuthor, knownAuthor } from './author.js';
import { icon } from './icons.js';
import { linkify } from './links.js';
import { filterFor } from './matchers.js';
import { age, choiceButton, message, number, plural, waitingFor } from './parts.js';
import { differingFirst, plainLabels } from './row_labels.js';
import { draw } from './screen.js';
import { isReadOnly, serverUser } from './settings.js';
import { HOUR, duration } from './time.js';
import { groupStatus } from './verdict.js';
import { write } from './writes.js';

const LABEL_PREFIX = 'label.';
const LENGTHS = [30 * 60_000, 2 * HOUR, LONGEST];

let chosenLength = LONGEST;

/**
 * @typedef {import('./feed.js').Feed} Feed
 * @typedef {import('./row_labels.js').Labels} Labels
 * @typedef {{ params: URLSearchParams }} Address
 * @typedef {{ fingerprint: string, labels: Labels, summary: string, severity: string, state: string, since: string }} Alert
 *
 * @typedef {object} Group
 * @property {string} notifies
 * @property {number} count
 * @property {Labels} labels The labels that all its alerts share.
 * @property {Alert[]} alerts
 * @property {{ state: string }[]} notifications
 * @property {import('./acknowledgements.js').Acknowledgement[]} acknowledgements
 * @property {number} unacknowledged
 * @property {import('./acknowledgements.js').Escalation} [escalation] The next one.
 */

export const ack = {
  title: () => 'Acknowledge',

  /** @param {Address} address */
  requests: ({ params }) => ({ group: acknowledgementsUrl(queryOf(params)) }),

  /**
   * @param {Feed} feed
   * @param {Address} address
   */
  show: (feed, { params }) => {
    const response = feed.get('group');
    // While it waits, the feed still has the previous link's group.
    if (!response.data || response.isWaiting) return waitingFor(response);
    return response.data.count ? content(response.data, params, feed) : noAlerts(params);
  },
};

/** @param {URLSearchParams} params */
function queryOf(params) {
  const labels = [...params].filter(([name]) => name.startsWith(LABEL_PREFIX));
  const groupLabels = Object.fromEntries(labels.map(([name, value]) => [name.slice(LABEL_PREFIX.length), value]));
  return { 'notified-group': 'true', receiver: params.get('receiver') ?? '', filter: filterFor(groupLabels) };
}

/** @param {URLSearchParams} params */
function noAlerts(params) {
  const name = params.get(`${LABEL_PREFIX}alertname`);
  return html`
    <h1 class="unseen">Acknowledge</h1>
    ${message(
      `No firing alerts in this ${name ? `${name} ` : ''}group`,
      html`They have resolved, or their route has changed. <a href="#/alerts">Show all alerts</a>`,
    )}
  `;
}

/**
 * @param {Group} group
 * @param {URLSearchParams} params
 * @param {Feed} feed
 */
function content(group, params, feed) {
  const { count, alerts, escalation } = group;
  const { alertname, ...shared } = group.labels;
  const sorted = differingFirst(alerts.map(alert => alert.labels));
  const all = new URLSearchParams({ filter: filterFor(group.labels) });
  return html`
    <div class="ack">
      <h1>${icon(alerts[0].severity, alerts[0].severity)}<bdi>${alertname ?? plural(count, 'alert')}</bdi></h1>
      <p>${plainLabels(sorted(shared))}</p>
      ${acknowledgementList(group.acknowledgements)}
      ${escalation && escalationNotice(escalation)}
      ${groupStatus({ ...group, notifications: group.notifications.filter(({ state }) => state !== 'acknowledged') })}
      <h2>${plural(count, 'firing alert')}</h2>
      <ul class="list">
        ${alerts.map(alert => keyed(alert.fingerprint, alertRow(alert, group.labels, sorted)))}
        ${count > alerts.length && html`<li><a href="#/alerts?${all}">Show all ${number(count)}</a></li>`}
      </ul>
      <div class="actions">
        ${isReadOnly ? html`<p class="faint">The web UI is read-only.</p>` : actions(group, params, feed)}
      </div>
    </div>
  `;
}

/**
 * @param {Alert} alert
 * @param {Labels} shared
 * @param {ReturnType<typeof differingFirst>} sorted
 */
function alertRow({ fingerprint, labels, summary, state, since }, shared, sorted) {
  const own = sorted(labels).filter(([name]) => !Object.hasOwn(shared, name));
  return html`
    <li>
      <p dir="auto">${linkify(summary)}</p>
      <p>${plainLabels(own)}</p>
      <p class="faint">
        Firing for ${age(since)}${state !== 'firing' && `, ${state}`} · <a href="#/alerts?alert=${fingerprint}">Details</a>
      </p>
    </li>
  `;
}

/**
 * @param {Group} group
 * @param {URLSearchParams} params
 * @param {Feed} feed
 */
function actions(group, params, feed) {
  const { notifies, count, labels, unacknowledged, acknowledgements } = group;
  const silence = html`<button @click=${() => openSilenceForm(filterFor(labels), count)}>Silence…</button>`;
  if (notifies === 'shadow') return html`<p class="faint">This tocsin is in shadow mode and sends no notifications.</p>`;
  if (notifies === 'alertmanagers')
    return html`
      <p class="faint">The Alertmanagers send the notifications and do not support acknowledgements.</p>
      ${silence}
    `;
  if (!unacknowledged) {
    const remove = () => unacknowledge([queryOf(params)], feed);
    // Not in the place of Acknowledge, where a double tap would hit it.
    return html`${acknowledgements.length > 0 && html`<button @click=${remove}>Unacknowledge</button>`}${silence}`;
  }
  const which = unacknowledged < count ? ` ${plural(unacknowledged, 'alert')}` : '';
  return html`
    ${authorLine()}
    <p class="choices" role="group" aria-label="Duration">Acknowledge for ${LENGTHS.map(lengthChoice)}</p>
    ${silence}
    <button class="main" @click=${() => write('ack', feed, () => acknowledgement([group], chosenLength))}>Acknowledge${which}</button>
  `;
}

/** @param {number} length */
function lengthChoice(length) {
  return choiceButton(duration(length), length === chosenLength, () => {
    chosenLength = length;
    draw();
  });
}

function authorLine() {
  const change = html`<button class="quiet" @click=${() => askForAuthor().then(draw)}>Change name</button>`;
  return knownAuthor() && html`<p class="faint">As <bdi>${knownAuthor()}</bdi> ${!serverUser && change}</p>`;
}
