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
 * @property {boolean} late
 * @property {boolean} superseded
 * @property {string} pushedAt
 * @property {string[]} alertmanagers
 */

const MAX_LABELS = 3;

/** @param {{ pendingChanges?: Change[], hasMorePending?: boolean, alertmanagers: { alertmanager: string, holdsResolves: boolean, failing: boolean }[] }} queues */
export function pendingList({ pendingChanges = [], hasMorePending, alertmanagers }) {
  if (!pendingChanges.length) return null;
  const sorted = differingFirst(pendingChanges.map(change => change.labels));
  const active = alertmanagers.map(one => one.alertmanager);
  const holding = alertmanagers.filter(one => one.holdsResolves && !one.failing).map(one => one.alertmanager);
  return html`
    <ul class="list pending-changes" aria-label="Pending">${pendingChanges.map(change => pendingRow(change, sorted, active, holding))}</ul>
    ${hasMorePending && html`<p class="faint note">Only the ${pendingChanges.length} most severe are shown. <a href="#/alerts">Search Alerts</a> for the others.</p>`}
  `;
}

/**
 * @param {Change} change
 * @param {ReturnType<typeof differingFirst>} sorted
 * @param {string[]} active
 * @param {string[]} holding
 */
function pendingRow({ fingerprint, labels, resolved, late, superseded, pushedAt, alertmanagers }, sorted, active, holding) {
  const hosts = alertmanagers.filter(url => active.includes(url)).map(hostOf);
  const awaited = nameList(hosts, 2) || 'an Alertmanager to be discovered';
  const isHeld = resolved && hosts.length > 0 && alertmanagers.every(url => holding.includes(url));
  const waiting = `${resolved ? 'Its resolve is waiting' : 'Waiting'} for ${awaited}${late ? '. It has ended, and will be delivered late' : ''}`;
  const state = superseded ? `Not forwarded: it has ended, so ${awaited} will get only its resolve` : waiting;
  return html`
    <li>
      ${icon('pending')}
      <span>
        <a href=${linkTo('alerts', { alert: fingerprint })}><b>${labels.alertname ?? 'Unnamed alert'}</b></a>
        <span class="labels">${plainLabels(ownLabels(sorted(labels)).slice(0, MAX_LABELS))}</span>
        <small>${isHeld ? `Its resolve is held on purpose, until ${awaited} has the firing alerts again` : state}</small>
      </span>
      <time datetime=${pushedAt} title="Last push">${clock(pushedAt)}</time>
    </li>
  `;
}
