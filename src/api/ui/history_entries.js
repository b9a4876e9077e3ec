// The rows of the History view.

import { html, keyed } from './html.js';
import { linkTo } from './address.js';
import { icon } from './icons.js';
import { nameList, number, plural } from './parts.js';
import { alertNames, differingFirst, leadingSummary, ownLabels, plainLabels } from './row_labels.js';
import { clock, duration, toMs } from './time.js';

/**
 * @typedef {object} Entry
 * @property {string} at The time of the flush.
 * @property {string} [deliveredAt]
 * @property {string} answeredAt When the last attempt ended.
 * @property {import('./row_labels.js').Name[]} names
 * @property {import('./row_labels.js').Labels} [groupLabels]
 * @property {string} alertname
 * @property {import('./row_labels.js').Labels} [labels] Those of the first alert.
 * @property {number} count
 * @property {string} summary
 * @property {string} fingerprint
 * @property {string} outcome
 * @property {string[]} receivers
 * @property {string[]} integrations
 * @property {string} why
 * @property {string} reason
 * @property {{ name: string }} [answer] Set if it stands for one firing.
 * @property {number} attempts
 * @property {string} [lastError]
 * @property {string[]} [warnings]
 * @property {{ from: string }} [escalation]
 * @property {boolean} [fallback]
 * @property {string} [fallbackReason]
 * @property {number} [times] How many entries the row stands for.
 * @property {string} [firstAt] The time of the oldest of them.
 */

/** @type {Record<string, string>} */
export const OUTCOMES = {
  missed: 'Missed',
  possibly_missed: 'Possibly missed',
  probably_paged: 'Probably paged',
  not_forwarded: 'Not forwarded',
  waiting: 'Waiting',
  forwarded_late: 'Forwarded late',
  forwarded: 'Forwarded',
  fired: 'Fired',
  dropped: 'Dropped',
  notified: 'Notified',
  resolved: 'Resolved',
  withheld: 'Would have notified',
  failed: 'Failed',
  pending: 'Pending',
  silenced: 'Silenced',
  inhibited: 'Inhibited',
  muted: 'Muted',
  alertmanager_notified: 'Alertmanager notified',
  alertmanager_resolved: 'Alertmanager resolved',
  alertmanager_overdue: 'Overdue',
  alertmanager_excluded: 'Overdue, not a pager',
  alertmanager_misrouted: 'Misrouted',
  alertmanager_silenced: 'Alertmanager silenced',
  alertmanager_inhibited: 'Alertmanager inhibited',
  alertmanager_muted: 'Alertmanager muted',
  alertmanager_no_integrations: 'No integrations',
  alertmanager_unknown: 'Unknown',
};
/**
 * The icons that are not named like their outcome.
 * @type {Record<string, string>}
 */
const PICTURES = {
  missed: 'failed',
  possibly_missed: 'failed',
  probably_paged: 'resolved',
  not_forwarded: 'failed',
  waiting: 'pending',
  forwarded_late: 'warning',
  forwarded: 'sent',
  fired: 'none',
  alertmanager_overdue: 'failed',
  alertmanager_excluded: 'failed',
  alertmanager_misrouted: 'failed',
};
/** The `reason` of these outcomes is not about what muted the alert. */
const ATTEMPTED = ['notified', 'resolved', 'failed', 'alertmanager_notified', 'alertmanager_resolved'];
/** A shorter delay is ordinary latency. */
const LATE = 5000;

/**
 * Folds each run of repeats into its newest entry. A run ends when anything else happens to the alert at that
 * receiver, so a heartbeat or a failing receiver takes one row and a flapping alert keeps all of its own.
 * @param {Entry[]} entries Newest first.
 * @returns {Entry[]}
 */
export function foldRepeats(entries) {
  /** @type {Map<string, { row: Entry, kind: string }>} */
  const runs = new Map();
  /** @type {Entry[]} */
  const rows = [];
  for (const entry of entries) {
    const keys = entry.receivers.map(receiver => `${entry.fingerprint} ${receiver}`);
    const names = entry.names.map(({ name, count }) => `${name} ${count}`).toSorted();
    const kind = JSON.stringify([entry.outcome, entry.count, names, targets(entry).toSorted(), problem(entry), mutedBy(entry)]);
    const run = runs.get(keys[0]);
    if (run?.kind === kind && !entry.outcome.endsWith('resolved') && keys.every(key => runs.get(key) === run)) {
      Object.assign(run.row, { times: (run.row.times ?? 1) + 1, firstAt: entry.at });
      continue;
    }
    const next = { row: { ...entry }, kind };
    for (const key of keys) runs.set(key, next);
    rows.push(next.row);
  }
  return rows;
}

/**
 * @param {Entry[]} entries
 * @param {URLSearchParams} params
 */
export function entryRows(entries, params) {
  const sorted = differingFirst(entries.map(entry => leadingAlert(entry).labels ?? {}));
  return entries.map(entry => {
    const key = [entry.firstAt ?? entry.at, entry.fingerprint, entry.receivers].join();
    return keyed(key, entryRow(entry, params, sorted));
  });
}

/** @param {Entry} entry */
function leadingAlert(entry) {
  return entry.names[0] ?? entry;
}

/**
 * A single alert shows its own labels, which include its group's. Several show what they share first.
 * @param {Entry} entry
 * @param {ReturnType<typeof differingFirst>} sorted
 */
function entryLabels(entry, sorted) {
  const own = ownLabels(sorted(leadingAlert(entry).labels ?? {}));
  const group = Object.entries(entry.groupLabels ?? {}).filter(([name]) => name !== 'alertname');
  if (entry.names.length > 1) return group;
  return entry.count > 1 ? [...new Map([...group, ...own])] : own;
}

/**
 * @param {Entry} entry
 * @param {URLSearchParams} params
 * @param {ReturnType<typeof differingFirst>} sorted
 */
function entryRow(entry, params, sorted) {
  const { at, outcome } = entry;
  // At the time of the flush, the outcome was still open.
  const time = outcome === 'waiting' || entry.why === 'firing' ? null : entry.answeredAt;
  const alert = leadingAlert(entry).fingerprint;
  const isCurrent = params.get('alert') === alert && params.get('time') === time;
  const labels = html`<span class="labels">${plainLabels(entryLabels(entry, sorted))}</span>`;
  const isMixed = entry.names.length > 1;
  return html`
    <li class=${outcome}>
      <a data-row href=${linkTo('history', params, { alert, time })} aria-current=${isCurrent ? 'true' : null}>
        <time datetime=${at}>${clock(at)}</time>
        ${icon(PICTURES[outcome] ?? outcome.replace('alertmanager_', ''))}
        <span class="what">
          <span class=${isMixed ? 'mixed' : null}>${alertNames(entry)}${!isMixed && labels}</span>
          <span class="faint">${isMixed && labels}<bdi>${leadingSummary(entry)}</bdi></span>
        </span>
        <span class="result">${result(entry)}</span>
      </a>
    </li>
  `;
}

/** @param {Entry} entry */
function result(entry) {
  const { fallback, escalation, times, firstAt } = entry;
  const details = [
    fallback && 'backup',
    entry.fallbackReason,
    escalation && `escalated from ${escalation.from}`,
    mutedBy(entry),
    delivery(entry),
    times && `${number(times)} times since ${clock(firstAt)}`,
  ];
  return html`
    <span title=${targets(entry).join(', ')}>${title(entry)}${entry.receivers.length > 0 && ': '}<b>${nameList(targets(entry), 3)}</b></span>
    <small>${details.filter(Boolean).join(' · ')}</small>
    <small class="error">${problem(entry)}</small>
  `;
}

/** @param {Entry} entry */
function title({ outcome, why, answer }) {
  return outcome === 'forwarded_late' ? why : (answer?.name ?? OUTCOMES[outcome] ?? outcome);
}

/**
 * One integration of a receiver can fail while another succeeds. A muted receiver lists none.
 * @param {Entry} entry
 */
function targets({ integrations, receivers }) {
  return integrations.length ? integrations : receivers;
}

/** @param {Entry} entry */
function delivery({ at, deliveredAt, attempts }) {
  const delay = deliveredAt ? toMs(deliveredAt) - toMs(at) : 0;
  const parts = [
    deliveredAt && `delivered ${clock(deliveredAt)}`,
    attempts > 1 && plural(attempts, 'attempt'),
    delay >= LATE && `took ${duration(delay)}`,
  ];
  return parts.filter(Boolean).join(', ');
}

/** @param {Entry} entry */
function mutedBy({ outcome, reason }) {
  return ATTEMPTED.includes(outcome) ? '' : reason;
}

/** @param {Entry} entry */
function problem({ outcome, reason, lastError, warnings = [] }) {
  const error = outcome === 'failed' ? reason : lastError && `Last error: ${lastError}`;
  return [error, ...warnings].filter(Boolean).join('\n');
}
