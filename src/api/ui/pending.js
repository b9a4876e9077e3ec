// The firings and resolves that the path counts as pending.

import { html } from './html.js';
import { linkTo } from './address.js';
import { icon } from './icons.js';
import { hostOf, nameList } from './parts.js';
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

/** @param {{ pendingChanges?: Change[], hasMorePending?: boolean, alertmanagers: { alertmanager: string }[] }} queues */
export function pendingList({ pendingChanges = [], hasMorePending, alertmanagers }) {
  if (!pendingChanges.length) return null;
  const sorted = differingFirst(pendingChanges.map(change => change.labels));
  const active = alertmanagers.map(one => one.alertmanager);
  return html`
    <ul class="list pending-changes" aria-label="Pending">${pendingChanges.map(change => pendingRow(change, sorted, active))}</ul>
    ${hasMorePending && html`<p class="faint note">Only the ${pendingChanges.length} most severe are shown. <a href="#/alerts">Search Alerts</a> for the others.</p>`}
  `;
}

/**
 * @param {Change} change
 * @param {ReturnType<typeof differingFirst>} sorted
 * @param {string[]} active
 */
function pendingRow({ fingerprint, labels, resolved, pushedAt, alertmanagers }, sorted, active) {
  const hosts = alertmanagers.filter(url => active.includes(url)).map(hostOf);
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
