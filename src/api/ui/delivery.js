// Does everything arrive? The path from the senders to a phone, and the details of each of its parts.

import { html } from './html.js';
import { currentPath, findingLine, pathPicture } from './check.js';
import { icon } from './icons.js';
import { jobSection } from './jobs.js';
import { ago, distance, hostOf, nameList, number, plural, sum, waitingFor } from './parts.js';
import { pendingList } from './pending.js';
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
const NOT_FAILING = { status: 'ok', message: 'Not failing' };
const COMPLETE = 'Every accepted change (an alert firing or resolving) is accounted for.';

export const delivery = {
  title: () => 'Delivery',
  requests: ({ params }) => ({ queues: `api/v1/queues${params.get('part') === 'tocsin' ? '?pending=true' : ''}`, rules: rulesUrl(params) }),

  show: (feed, { params }) => {
    const answer = feed.get('queues');
    const queues = answer.data?.data;
    const check = feed.get('check');
    const rules = feed.get('rules').data;
    const path = currentPath(feed);
    const open = path?.parts.find(part => part.id === params.get('part'));
    const missing = unaccounted(queues?.alertmanagers ?? []);
    return html`
      <div class="title"><h1>Delivery</h1><span class="faint">Select a part for its details.</span></div>
      ${check.data ? pathPicture(path, 'full', open) : waitingFor(check)}
      ${missing !== 0 && missingWarning(missing)}
      ${open && (queues ? partDetails(open, queues, check.data) : waitingFor(answer))}
      ${jobSection(queues?.expectedAlerts ?? [], params)}
      ${rules && ruleSection(rules, params)}
    `;
  },
};

/** A finding about one Alertmanager, pager or receiver is in its row of the table. */
function partDetails({ id, name, findings }, queues, { pagers }) {
  const general = findings.filter(finding => !finding.member);
  const list = general.length > 0 && html`<ul class="list">${general.map(finding => html`<li>${findingLine(finding)}</li>`)}</ul>`;
  const isWorstInTable = Boolean(findings[0]?.member);
  // A shadow's receivers get nothing, so they are no part of the path.
  const partOf = one => (one.localRoutes ? 'localroutes' : 'receivers');
  const receivers = queues.receivers.filter(one => id === (queues.shadow ? 'tocsin' : partOf(one)));
  return html`
    <section class="part-details" aria-label="Details">
      <h2 class="section">${name}</h2>
      ${id === 'tocsin' && pendingList(queues)}
      ${!isWorstInTable && list}
      ${receivers.length > 0 && receiverTable({ ...queues, receivers }, findings)}
      ${id === 'tocsin' && [serverFacts(queues), dropList(queues.relabelDrops)]}
      ${id === 'alertmanagers' && forwarding(queues, findings)}
      ${id === 'pagers' && pagers.length > 0 && pagerTable(pagers, findings)}
      ${isWorstInTable && list}
    </section>
  `;
}

function forwarding({ alertmanagers, undiscovered, droppedTargets, droppedTargetRules }, findings) {
  const waiting = 'Alerts are pending until an Alertmanager is discovered.';
  return html`
    ${undiscovered > 0 && html`<p class="caution danger">${icon('critical')}${waiting}</p>`}
    ${alertmanagers.length > 0 && alertmanagerTable(alertmanagers, findings)}
    ${droppedTargets.length > 0 && html`<p class="faint note">Dropped targets: ${nameList(droppedTargets.map(hostOf), 20)}. ${droppedTargetRules.map(rule => `Dropped by ${rule}. `)}</p>`}
    ${alertmanagers.length > 0 && outcomes(alertmanagers)}
    ${rejectedList(alertmanagers)}
  `;
}

/** `accepted` is counted when a change arrives, all else when its outcome is known: so the sum proves something. */
function unaccounted(alertmanagers) {
  return sum(alertmanagers, one => one.accepted - sum(Object.keys(OUTCOMES), name => one.outcomes[name]));
}

function outcomes(alertmanagers) {
  const total = name => sum(alertmanagers, one => one.outcomes[name]);
  const accepted = sum(alertmanagers, one => one.accepted);
  const item = ([name, meaning]) => html`
    <div class="${name} ${total(name) ? '' : 'none'}" title=${meaning}><dt>${name === 'delivered' ? 'forwarded' : name}</dt><dd>${number(total(name))}</dd></div>
  `;
  return html`
    <details class="counters">
      <summary>Forwarding counters</summary>
      <section class="outcomes" aria-label="Outcomes">
        <dl>
          <div class="total"><dt>accepted</dt><dd>${number(accepted)}</dd></div>
          ${Object.entries(OUTCOMES).map(item)}
        </dl>
        ${!unaccounted(alertmanagers) && html`<p class="good">${icon('notified')}${COMPLETE}</p>`}
      </section>
    </details>
  `;
}

function missingWarning(missing) {
  const text = `${plural(missing, 'change')} unaccounted for. This is a bug in tocsin; please report it.`;
  return html`<p class="caution danger" role="alert">${icon('critical')}${text}</p>`;
}

function alertmanagerTable(alertmanagers, findings) {
  return html`
    <table class="cards">
      <thead>
        <tr><th>Address</th><th>State</th><th>Last attempt</th><th class="number">Pending</th><th class="number">Rejected</th></tr>
      </thead>
      <tbody>${problemsFirst(alertmanagers, 'alertmanager', findings).map(alertmanagerRow)}</tbody>
    </table>
  `;
}

function alertmanagerRow(one) {
  const { lastAnswer, backOffUntil } = one;
  const retry = backOffUntil && html`<small>Retry in ${distance(backOffUntil)}</small>`;
  const usual = lastAnswer ? { status: 'ok', message: 'Up' } : { status: 'unknown', message: 'Not used yet' };
  return html`
    <tr>
      <th scope="row">${hostOf(one.alertmanager)} ${one.tocsin && html`<small>tocsin</small>`} ${one.entry && html`<small>${one.entry}</small>`}</th>
      <td data-name="State">${state(one.findings, one.failing ? { status: 'failed', message: lastAnswer?.error || 'No response' } : usual)}</td>
      <td data-name="Last attempt" class="one-line"><div>${ago(lastAnswer?.at) ?? 'None'}${retry}</div></td>
      <td data-name="Pending" class="number">${number(one.outcomes.pending)} ${one.late.pending > 0 && html`<small>${one.late.pending} late</small>`}${one.holdsResolves && !one.failing && html`<small>Resolves are held on purpose</small>`}</td>
      <td data-name="Rejected" class="number">${number(one.outcomes.rejected)}</td>
    </tr>
  `;
}

function pagerTable(pagers, findings) {
  // Only the notification log has these times.
  const hasTimes = pagers.some(one => one.lastPageAt);
  return html`
    <table class="cards">
      <thead>
        <tr><th>Name</th><th>State</th>${hasTimes && html`<th>Last confirmed page</th>`}</tr>
      </thead>
      <tbody>${problemsFirst(pagers, 'name', findings).map(one => pagerRow(one, hasTimes))}</tbody>
    </table>
  `;
}

function pagerRow({ name, receiver, lastPageAt, untested, missedAt, findings }, hasTimes) {
  const healthy = untested ? { status: 'unknown', message: 'No page seen yet' } : NOT_FAILING;
  const usual = missedAt ? { status: 'warning', message: 'May be failing' } : healthy;
  return html`
    <tr>
      <th scope="row">${receiverLink(receiver, name)}</th>
      <td data-name="State">${state(findings, usual)}</td>
      ${hasTimes && html`<td data-name="Last confirmed page"><span>${ago(lastPageAt) ?? 'None'}</span></td>`}
    </tr>
  `;
}

function receiverTable({ receivers, started }, findings) {
  return html`
    <table class="cards">
      <thead>
        <tr>
          <th>Name</th><th>State</th><th>Last delivered</th><th class="number" title="Since ${clock(started)}">Notifications</th>
          <th class="number" title="Since ${clock(started)}">Failed</th>
        </tr>
      </thead>
      <tbody>${problemsFirst(receivers, 'name', findings).map(receiverRow)}</tbody>
    </table>
  `;
}

function receiverLink(receiver, text = receiver) {
  return html`<a href="#/${hasHistory ? 'history' : 'alerts'}?receiver=${encodeURIComponent(receiver)}">${text}</a>`;
}

function receiverRow(one) {
  const usual = one.lastAt ? NOT_FAILING : { status: 'unknown', message: 'Nothing delivered yet' };
  const details = one.failingSince && html`<small>${plural(one.attempts, 'attempt')} in ${distance(one.failingSince)}</small>`;
  const last = ({ integration, at }) => html`<div class="one-line">${integration}: ${ago(at) ?? 'never'}</div>`;
  return html`
    <tr>
      <th scope="row">${receiverLink(one.name)}</th>
      <td data-name="State">${state(one.findings, one.error ? { status: 'failed', message: one.error } : usual)}</td>
      <td data-name="Last delivered"><div>${one.integrations.length ? one.lastDelivered.map(last) : 'No integrations'}</div></td>
      <td data-name="Notifications" class="number">${number(one.notified)}</td>
      <td data-name="Failed" class="number"><div>${number(one.failed)}${details}</div></td>
    </tr>
  `;
}

/** Gives each member the findings that name its `key`. */
function problemsFirst(members, key, findings) {
  const rows = members.map(one => ({ ...one, findings: findings.filter(({ member, entry }) => member === one[key] && entry === one.entry) }));
  return rows.toSorted((a, b) => b.findings.length - a.findings.length);
}

function state(findings, otherwise) {
  const shown = findings.length ? findings : [otherwise];
  return html`<div>${shown.map(({ status, message, fix }) => findingLine({ status, message, fix }))}</div>`;
}

/** What an Alertmanager has rejected for good. */
function rejectedList(alertmanagers) {
  const rejected = alertmanagers.flatMap(one => one.rejected.map(alert => ({ ...alert, by: one.alertmanager })));
  const row = ({ labels, by, reason }) => html`<b>${labels.alertname}</b> by ${hostOf(by)}<small>${reason}</small>`;
  return lossList('Rejected alerts', 'rejected', rejected, row);
}

/** What our own `alert_relabel_configs` have dropped. */
function dropList(drops) {
  const row = ({ labels, rule, count }) => html`${labels}<small>alert_relabel_configs[${rule}], ${plural(count, 'time')}</small>`;
  return lossList('Dropped by relabeling', 'muted', drops, row);
}

function lossList(title, picture, losses, row) {
  if (!losses.length) return null;
  const item = one => html`<li>${icon(picture)}<span>${row(one)}</span><time datetime=${one.at}>${clock(one.at)}</time></li>`;
  return html`
    <h2 class="section">${title} <span class="count">${losses.length}</span></h2>
    <ul class="list rejected">${losses.map(item)}</ul>
  `;
}

function serverFacts({ journal, cluster, started, unheard }) {
  const size = `${number(Math.ceil(journal.bytes / 1e6))} MB`;
  const limited = `${plural(unheard.limited, 'alert')}, by --alerts.per-alertname-limit=${unheard.limit}`;
  const members = cluster && html`<div><dt>Cluster</dt><dd>${cluster.status}</dd></div>`;
  return html`
    <dl class="facts">
      <div><dt>Journal</dt><dd>${size}</dd></div>
      <div><dt>Uptime</dt><dd>${distance(started)}</dd></div>
      ${unheard.unnoticed > 0 && html`<div><dt>Unnoticed</dt><dd title=${OUTCOMES.unnoticed}>${plural(unheard.unnoticed, 'time')}</dd></div>`}
      ${unheard.limited > 0 && html`<div><dt>Dropped</dt><dd>${limited}</dd></div>`}
      ${members}
    </dl>
  `;
}
