// What a silence with certain labels would do: which alerts it silences now, and of what people were notified last week.

import { html, keyed } from './html.js';
import { icon } from './icons.js';
import { printMatchers } from './matchers.js';
import { message, nameList, number, plural, waitingFor } from './parts.js';
import { alertNames, differingFirst, leadingSummary, ownLabels, plainLabels } from './row_labels.js';
import { confirms, forwardsOnly, hasHistory } from './settings.js';
import { HOUR, minute, now } from './time.js';

const WEEK = 7 * 24 * HOUR;
const NOTIFICATIONS_SHOWN = 10;

/** The answers that `previewOf` needs. */
export function previewRequests(matchers) {
  const filter = encodeURIComponent(printMatchers(matchers));
  return {
    preview: `api/v1/preview/silence?filter=${filter}`,
    ...(hasHistory && (confirms || !forwardsOnly) && matchers.length > 0 && { lastWeek: `api/v1/history?${notificationsOf(matchers)}` }),
  };
}

export function previewOf(matchers, feed) {
  if (!matchers.length) return message('No matchers yet', 'Add a matcher to preview the alerts that it silences.');
  const answer = feed.get('preview');
  return html`
    ${answer.data ? alertsNow(answer.data) : waitingFor(answer)}
    ${lastWeek(feed.get('lastWeek'), matchers)}
  `;
}

function alertsNow({ alerts, sample }) {
  const sorted = differingFirst(sample.map(one => one.labels));
  return html`
    <h2>${alerts ? html`Matches <b>${plural(alerts, 'firing alert')}</b>` : 'Matches no firing alerts'}</h2>
    <ul class="sample">
      ${sample.map(one => keyed(one.fingerprint, alertRow(one, sorted)))}
      ${alerts > sample.length && html`<li><p class="faint">and ${number(alerts - sample.length)} more</p></li>`}
    </ul>
  `;
}

function alertRow({ summary, severity, labels }, sorted) {
  return html`
    <li>
      ${icon(severity, severity)}
      <p><b>${labels.alertname}</b> <span class="labels">${plainLabels(ownLabels(sorted(labels)))}</span></p>
      <p><bdi>${summary}</bdi></p>
    </li>
  `;
}

/** Which notifications, as the parameters of the history and of its view. */
function notificationsOf(matchers) {
  // To the hour: the question stays the same while somebody types.
  const since = new Date(Math.floor((now() - WEEK) / HOUR) * HOUR).toISOString();
  return new URLSearchParams({ filter: printMatchers(matchers), outcome: 'notified,alertmanager_notified', since });
}

/** Whoever silences too much sees here what they would have missed. */
function lastWeek({ data }, matchers) {
  if (!data) return null;
  const notified = (data.counts.notified ?? 0) + (data.counts.alertmanager_notified ?? 0);
  // Without confirmation, what the Alertmanagers sent is unknown.
  const none = confirms ? 'No notifications' : 'tocsin sent no notifications';
  if (!notified) return html`<p class="faint">${none} for matching alerts in the last 7 days.</p>`;
  const shown = data.events.slice(0, NOTIFICATIONS_SHOWN);
  const link = html`<a href="#/history?${notificationsOf(matchers)}">Show all notifications</a>`;
  return html`
    <h2><b>${plural(notified, 'notification')}</b> for matching alerts in the last 7 days</h2>
    <ol class="sample">
      ${shown.map(notificationRow)}
      ${data.more + data.events.length > shown.length && html`<li><p>${link}</p></li>`}
    </ol>
  `;
}

function notificationRow(entry) {
  const { at, receivers } = entry;
  return html`
    <li>
      ${icon('notified')}
      <p class="names">${alertNames(entry)} ${nameList(receivers, 2)}</p>
      <p class="faint"><time datetime=${at}>${minute(at)}</time> <bdi>${leadingSummary(entry)}</bdi></p>
    </li>
  `;
}
