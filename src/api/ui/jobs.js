// The entries of `expected_alerts`, in Delivery: when each job last ran, and when it is due.

import { html } from './html.js';
import { linkHere, linkTo, replaceLink } from './address.js';
import { findingLine } from './check.js';
import { ago, distance, number } from './parts.js';
import { hasHistory } from './settings.js';
import { now, toMs } from './time.js';

const FIRST_ROWS = 20;

/**
 * @typedef {object} Job
 * @property {string} name
 * @property {string} matchers
 * @property {string | null} lastRunAt
 * @property {boolean | null} failed
 * @property {boolean} firing Whether the failure's alert is still firing.
 * @property {string | null} summary That of the failure, with the exit status.
 * @property {string} dueAt
 * @property {boolean} overdue
 */

/**
 * @param {Job[]} jobs
 * @param {URLSearchParams} params
 */
export function jobSection(jobs, params) {
  if (!jobs.length) return null;
  const sorted = jobs.toSorted((a, b) => urgency(b) - urgency(a));
  const shown = params.get('jobs') === 'all' ? sorted : sorted.slice(0, FIRST_ROWS);
  const showAll = () => replaceLink(linkHere({ jobs: 'all' }));
  return html`
    <section class="jobs" aria-label="Jobs">
      <h2 class="section">Jobs <span class="count">${number(jobs.length)}</span></h2>
      <table class="cards">
        <thead><tr><th>Job</th><th>Result</th><th>Last run</th><th>Due</th></tr></thead>
        <tbody>${shown.map(jobRow)}</tbody>
      </table>
      ${shown.length < jobs.length && html`<button class="more" @click=${showAll}>Show all ${number(jobs.length)} jobs</button>`}
    </section>
  `;
}

/** @param {Job} job */
function urgency({ overdue, failed, firing, lastRunAt }) {
  if (overdue) return 3;
  if (firing) return 2;
  return lastRunAt && !failed ? 0 : 1;
}

/** @param {Job} job */
function jobRow(job) {
  return html`
    <tr>
      <th scope="row"><bdi>${job.name}</bdi></th>
      <td data-name="Result"><div>${result(job)}</div></td>
      <td data-name="Last run" class="one-line"><span>${ago(job.lastRunAt) ?? '–'}</span></td>
      <td data-name="Due" class="one-line">${due(job)}</td>
    </tr>
  `;
}

/** @param {Job} job */
function result({ lastRunAt, failed, firing, summary, matchers, overdue }) {
  if (firing) {
    const line = findingLine({ status: 'failed', message: 'Failed' });
    return html`${line}${summary && html`<small><bdi>${summary}</bdi></small>`}<small><a href=${linkTo('alerts', { filter: matchers })}>Show the alert</a></small>`;
  }
  if (failed) {
    const line = findingLine({ status: 'unknown', message: 'Its alert has ended, with no success since' });
    return html`${line}${hasHistory && html`<small><a href=${linkTo('history', { filter: matchers })}>Show the failure</a></small>`}`;
  }
  if (!lastRunAt) {
    const line = findingLine({ status: 'unknown', message: 'No run seen yet' });
    return html`${line}<small>Nothing has matched ${matchers}</small>`;
  }

  const message = failed === false ? 'Succeeded' : 'Arrived';
  // An old success is no reason for a green mark.
  return findingLine({ status: overdue ? 'warning' : 'ok', message });
}

/** @param {Job} job */
function due({ dueAt, overdue }) {
  if (!overdue) return html`<span>in ${distance(dueAt)}</span>`;
  // A job stays overdue until it runs, even if its `within` was raised.
  const isPast = toMs(dueAt) <= now();
  return html`<span class="bad">Overdue${isPast && html` by ${distance(dueAt)}`}</span>`;
}
