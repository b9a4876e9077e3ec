// Does everything arrive? The check, the queue of each Alertmanager, the receivers, and the outcome of every change.

import { html } from './html.js';
import { CHECK_URL, checkList } from './check.js';
import { icon } from './icons.js';
import { distance, number, plural, waitingFor } from './parts.js';
import { ruleSection, rulesUrl } from './rules.js';
import { hasHistory } from './settings.js';
import { clock } from './time.js';

const OUTCOMES = {
  delivered: 'Accepted by the Alertmanager',
  superseded: 'Replaced by a newer state of the alert',
  suppressed: 'Dropped by a relabeling rule',
  expired: 'Not accepted in time',
  unnoticed: 'Fired and resolved before a notification could be sent',
  rejected: 'Permanently rejected by the Alertmanager',
  pending: 'Not accepted yet; tocsin is retrying',
};
const COMPLETE =
  'Every accepted change (an alert firing or resolving) is accounted for.';

export const delivery = {
  title: () => 'Delivery',
  requests: ({ params }) => ({ queues: 'api/v1/queues', check: CHECK_URL, rules: rulesUrl(params) }),

  show: (feed, { params }) => {
    const answer = feed.get('queues');
    if (!answer.data) return waitingFor(answer);
    const check = feed.get('check');
    const rules = feed.get('rules').data;
    const { pagers = [] } = check.data ?? {};
    const { alertmanagers, undiscovered, relabelDrops, receivers } = answer.data.data;
    return html`
      <div class="title"><h1>Delivery</h1></div>
      ${check.data ? checkList(check.data) : waitingFor(check)}
      ${pagers.length > 0 && pagerTable(pagers)}
      ${(alertmanagers.length > 0 || undiscovered > 0) && forwarding(alertmanagers, undiscovered)}
      ${rejectedList(alertmanagers)}
      ${dropList(relabelDrops)}
      ${receivers.length > 0 && receiverTable(receivers, answer.data.data.started, pagers.length > 0)}
      ${rules && ruleSection(rules, params)}
      <h2 class="section">This server</h2>
      ${serverFacts(answer.data.data)}
    `;
  },
};

function forwarding(alertmanagers, undiscovered) {
  const waiting = `${plural(undiscovered, 'alert change')} pending until an Alertmanager is discovered.`;
  return html`
    ${undiscovered > 0 && html`<p class="caution danger">${icon('critical')}${waiting}</p>`}
    <h2 class="section">Alertmanagers <span class="count">${alertmanagers.length}</span></h2>
    ${alertmanagers.length > 0 && alertmanagerTable(alertmanagers)}
    ${alertmanagers.length > 0 && outcomes(alertmanagers)}
  `;
}

/** `accepted` is counted when a change arrives, all else when its outcome is known: so the sum proves something. */
function outcomes(alertmanagers) {
  const sum = name => alertmanagers.reduce((total, one) => total + (one.outcomes[name] ?? 0), 0);
  const accepted = alertmanagers.reduce((total, one) => total + one.accepted, 0);
  const missing = accepted - Object.keys(OUTCOMES).reduce((total, name) => total + sum(name), 0);
  const item = ([name, meaning]) => html`
    <div class="${name} ${sum(name) ? '' : 'none'}" title=${meaning}><dt>${name === 'delivered' ? 'forwarded' : name}</dt><dd>${number(sum(name))}</dd></div>
  `;
  return html`
    ${missing !== 0 && missingWarning(missing)}
    <details class="counters">
      <summary>Forwarding counters</summary>
      <section class="outcomes" aria-label="Outcomes">
        <dl>
          <div class="total"><dt>accepted</dt><dd>${number(accepted)}</dd></div>
          ${Object.entries(OUTCOMES).map(item)}
        </dl>
        ${!missing && html`<p class="good">${icon('notified')}${COMPLETE}</p>`}
      </section>
    </details>
  `;
}

function missingWarning(missing) {
  const text = `${plural(missing, 'change')} unaccounted for. This is a bug in tocsin; please report it.`;
  return html`<p class="caution danger" role="alert">${icon('critical')}${text}</p>`;
}

function alertmanagerTable(alertmanagers) {
  return html`
    <table class="cards">
      <thead>
        <tr><th>Address</th><th>State</th><th class="number">Pending</th><th class="number">Rejected</th></tr>
      </thead>
      <tbody>${problemsFirst(alertmanagers, one => one.failing).map(alertmanagerRow)}</tbody>
    </table>
  `;
}

function alertmanagerRow(one) {
  const { lastAnswer, backOffUntil } = one;
  const retry = backOffUntil && html`, retry in ${distance(backOffUntil)}`;
  const details = lastAnswer && html`Last attempt ${distance(lastAnswer.at)} ago${retry}`;
  const did = lastAnswer?.delivered ? 'Accepted' : 'Rejected';
  const fine = lastAnswer ? html`${did} alerts ${distance(lastAnswer.at, 1)} ago` : 'Not used yet';
  return html`
    <tr>
      <th scope="row">${new URL(one.alertmanager).host} ${one.tocsin && html`<small>tocsin</small>`}</th>
      <td data-name="State">${state(one.failing && (lastAnswer?.error || 'No response'), details, fine)}</td>
      <td data-name="Pending" class="number">${number(one.outcomes.pending)}</td>
      <td data-name="Rejected" class="number">${number(one.outcomes.rejected)}</td>
    </tr>
  `;
}

function pagerTable(pagers) {
  // Only the notification log has these times.
  const hasTimes = pagers.some(one => one.lastPageAt);
  return html`
    <h2 class="section">Alertmanager's pagers <span class="count">${pagers.length}</span></h2>
    <table class="cards">
      <thead>
        <tr><th>Name</th><th>State</th>${hasTimes && html`<th>Last confirmed page</th>`}</tr>
      </thead>
      <tbody>${problemsFirst(pagers, one => one.missedAt).map(one => pagerRow(one, hasTimes))}</tbody>
    </table>
  `;
}

function pagerRow({ name, receiver, lastPageAt, missedAt }, hasTimes) {
  const link = `#/${hasHistory ? 'history' : 'alerts'}?receiver=${encodeURIComponent(receiver)}`;
  const missed = missedAt && html`Failing for ${distance(missedAt, 1)}`;
  const last = lastPageAt ? html`${distance(lastPageAt, 1)} ago` : 'None';
  return html`
    <tr>
      <th scope="row"><a href=${link}>${name}</a></th>
      <td data-name="State">${state(missed, 'tocsin has seen no delivery since', html`Not failing`)}</td>
      ${hasTimes && html`<td data-name="Last confirmed page"><span>${last}</span></td>`}
    </tr>
  `;
}

function receiverTable(receivers, started, isBesidePagers) {
  return html`
    <h2 class="section">${isBesidePagers ? "tocsin's receivers" : 'Receivers'} <span class="count">${receivers.length}</span></h2>
    <table class="cards">
      <thead>
        <tr>
          <th>Name</th><th>State</th><th>Last delivered</th><th class="number" title="Since ${clock(started)}">Notifications</th>
          <th class="number" title="Since ${clock(started)}">Failed</th>
        </tr>
      </thead>
      <tbody>${problemsFirst(receivers, one => one.failingSince).map(receiverRow)}</tbody>
    </table>
  `;
}

function receiverRow(one) {
  const link = `#/${hasHistory ? 'history' : 'alerts'}?receiver=${encodeURIComponent(one.name)}`;
  const fine = one.lastAt ? html`Not failing` : 'Nothing delivered yet';
  const details = one.failingSince && html`Failing for ${distance(one.failingSince)}, ${plural(one.attempts, 'attempt')}`;
  const last = ({ integration, at }) => html`<div class="one-line">${integration}: ${at ? html`${distance(at, 1)} ago` : 'never'}</div>`;
  return html`
    <tr>
      <th scope="row"><a href=${link}>${one.name}</a></th>
      <td data-name="State">${state(one.error, details, fine)}</td>
      <td data-name="Last delivered"><div>${one.integrations.length ? one.lastDelivered.map(last) : 'No integrations'}</div></td>
      <td data-name="Notifications" class="number">${number(one.notified)}</td>
      <td data-name="Failed" class="number">${number(one.failed)}</td>
    </tr>
  `;
}

function problemsFirst(list, isProblem) {
  return list.toSorted((a, b) => Boolean(isProblem(b)) - Boolean(isProblem(a)));
}

/** `whenFine` is a plain text where nothing has been sent yet. */
function state(error, details, whenFine) {
  const isUnused = typeof whenFine === 'string';
  if (!error)
    return html`<span class="state">${icon(isUnused ? 'pending' : 'notified')}<span>${whenFine}</span></span>`;
  return html`<span class="state">${icon('failed')}<span class="bad">${error}<small>${details}</small></span></span>`;
}

/** What an Alertmanager has rejected for good. */
function rejectedList(alertmanagers) {
  const rejected = alertmanagers.flatMap(one => one.rejected.map(alert => ({ ...alert, by: one.alertmanager })));
  if (!rejected.length) return null;
  const row = ({ labels, by, reason, at }) => html`
    <li>
      ${icon('rejected')}
      <span><b>${labels.alertname}</b> by ${new URL(by).host}<small>${reason}</small></span>
      <time datetime=${at}>${clock(at)}</time>
    </li>
  `;
  return html`
    <h2 class="section">Rejected alerts <span class="count">${rejected.length}</span></h2>
    <ul class="list rejected">${rejected.map(row)}</ul>
  `;
}

/** What our own `alert_relabel_configs` have dropped. */
function dropList(drops) {
  if (!drops.length) return null;
  const row = ({ labels, rule, at, count }) => html`
    <li>
      ${icon('muted')}
      <span>${labels}<small>alert_relabel_configs[${rule}], ${plural(count, 'time')}</small></span>
      <time datetime=${at}>${clock(at)}</time>
    </li>
  `;
  return html`
    <h2 class="section">Dropped by relabeling <span class="count">${drops.length}</span></h2>
    <ul class="list rejected">${drops.map(row)}</ul>
  `;
}

function serverFacts({ journal, cluster, started, reloadError, unheard }) {
  const size = `${number(Math.ceil(journal.bytes / 1e6))} MB`;
  const place = journal.durable ? 'on disk' : html`<b class="bad">in memory only: a restart loses alerts</b>`;
  const limited = `${plural(unheard.limited, 'alert')}, by --alerts.per-alertname-limit=${unheard.limit}`;
  const members = cluster && html`<div><dt>Cluster</dt><dd>${cluster.status}, ${plural(cluster.members.length, 'peer')}</dd></div>`;
  return html`
    <dl class="facts">
      <div><dt>Journal</dt><dd>${place}, ${size}</dd></div>
      <div><dt>Uptime</dt><dd>${distance(started)}</dd></div>
      ${reloadError && html`<div><dt>Last reload</dt><dd><b class="bad">failed; the previous configuration is active: ${reloadError}</b></dd></div>`}
      ${unheard.unnoticed > 0 && html`<div><dt>Unnoticed</dt><dd title=${OUTCOMES.unnoticed}>${plural(unheard.unnoticed, 'time')}</dd></div>`}
      ${unheard.limited > 0 && html`<div><dt>Dropped</dt><dd>${limited}</dd></div>`}
      ${members}
    </dl>
  `;
}
