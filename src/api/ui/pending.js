// The firings and resolves that the path counts as pending.

import { html } from './html.js';
import { linkTo } from './address.js';
import { icon } from './icons.js';
import { nameList } from './parts.js';
import { differingFirst, ownLabels, plainLabels } from './row_labels.js';
import { clock } from './time.js';

/**
 * @typedef {object} Change
 * @property {string} fingerprint
 * @property {import('./row_labels.js').Labels} labels
 * @property {boolean} resolved
 * @property {string} pushedAt
 * @property {string[]} alertmanagers
 */

const MAX_LABELS = 3;

/** @param {{ pendingChanges?: Change[], hasMorePending?: boolean }} queues */
export function pendingList({ pendingChanges = [], hasMorePending }) {
  if (!pendingChanges.length) return null;
  const sorted = differingFirst(pendingChanges.map(change => change.labels));
  return html`
    <ul class="list pending-changes" aria-label="Pending">${pendingChanges.map(change => pendingRow(change, sorted))}</ul>
    ${hasMorePending && html`<p class="faint note">Only ${pendingChanges.length} are shown.</p>`}
  `;
}

/**
 * @param {Change} change
 * @param {ReturnType<typeof differingFirst>} sorted
 */
function pendingRow({ fingerprint, labels, resolved, pushedAt, alertmanagers }, sorted) {
  const hosts = alertmanagers.map(url => new URL(url).host);
  const awaited = nameList(hosts, 2) || 'an Alertmanager to be discovered';
  return html`
    <li>
      ${icon('pending')}
      <span>
        <a href=${linkTo('alerts', { alert: fingerprint })}><b>${labels.alertname ?? 'Unnamed alert'}</b></a>
        <span class="labels">${plainLabels(ownLabels(sorted(labels)).slice(0, MAX_LABELS))}</span>
        <small>${resolved ? 'Its resolve is waiting' : 'Waiting'} for ${awaited}</small>
      </span>
      <time datetime=${pushedAt} title="Last push">${clock(pushedAt)}</time>
    </li>
  `;
}
