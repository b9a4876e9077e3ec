// Whether paging works: one sentence above the alerts, and the lines of `tocsin check` in Delivery.

import { html } from './html.js';
import { icon } from './icons.js';
import { distance, nameList, plural } from './parts.js';

export const CHECK_URL = 'api/v1/check';

const NAMES_SHOWN = 2;
const ICONS = { ok: 'notified', warning: 'warning', unknown: 'info', failed: 'failed' };

/**
 * @typedef {keyof typeof ICONS} Status
 * @typedef {{ id: string, name: string, status: Status, findings: { message: string, fix: string }[] }} Link
 * @typedef {{ name: string, receiver: string, lastPageAt: string | null, missedAt: string | null }} Pager
 *
 * @typedef {object} Check
 * @property {boolean} protected
 * @property {string} summary
 * @property {boolean} forwarder Whether its job is to forward, so that it is healthy without being protected.
 * @property {string | null} forwarding Whether forwarding works.
 * @property {Link[]} links
 * @property {string | null} lapse Set while a firing alert is missed or needs the backup.
 * @property {Pager[]} pagers The Alertmanagers'.
 * @property {{ at: string, name: string, by: string } | null} lastPage tocsin's own may be a resolve or a test.
 *
 * @typedef {object} Groups
 * @property {string} notifies
 * @property {{ name: string, pending: number, alertmanager?: boolean, discovery?: boolean }[]} problems
 * @property {boolean} durable
 */

/**
 * One banner, however much is wrong, and a quiet line if all is well.
 * @param {Groups} groups
 * @param {Check} [check]
 */
export function pagingBanner(groups, check) {
  if (check?.forwarder) return forwardingBanner(groups, check);
  // A shadow is meant to page no one.
  const isShadow = groups.notifies === 'shadow';
  const isUnprotected = check?.protected === false && !isShadow;
  const failing = failingSentence(groups, check?.protected === true);
  const gap = isUnprotected && check.summary !== check.lapse && html`<b>Not protected.</b> ${check.summary.replace(/\.?$/, '.')}`;
  const backup = check && !isShadow && backupSentence(check);
  // The lapse or `failing` already states an outage.
  const isOutage = check?.links.filter(link => link.status === 'failed').every(link => link.id === 'alertmanagers');
  if (check?.lapse) return banner(html`<b>${check.lapse}</b> ${gap && (isOutage ? html`<b>Not protected.</b>` : gap)} ${backup}`, true);
  // Otherwise `failing` already names the backup.
  const needsBackup = gap || groups.problems.every(one => one.alertmanager || one.discovery);
  const isStated = isOutage && check?.links.some(link => link.status === 'failed') && groups.problems.some(one => one.alertmanager);
  const reason = gap && (isStated ? html`<b>Not protected.</b>` : gap);
  if (failing || gap) return banner(html`${failing} ${check && pagerSentence(check)} ${reason} ${needsBackup && backup}`, isUnprotected);
  if (!check || isShadow) return null;
  const warning = pagerSentence(check) ?? configurationSentence(check);
  return warning || backup ? banner(html`${warning} ${backup}`, false) : protectedLine(check);
}

/**
 * A forwarder's banner is red only if something fails.
 * @param {Groups} groups
 * @param {Check} check
 */
function forwardingBanner(groups, check) {
  const links = shownLinks(check);
  const broken = links.find(link => link.status === 'failed' && link.id !== 'alertmanagers');
  const gap = broken && `${broken.name}: ${broken.findings[0]?.message}.`;
  const failing = failingSentence(groups, false);
  const isRed = Boolean(check.lapse) || links.some(link => link.status === 'failed');
  // `failing` and `gap` give the reason themselves.
  const headline = failing || broken?.id === 'storage' ? `Forwarding ${isForwarding(check) ? 'works' : 'fails'}` : check.forwarding;
  if (isRed || failing || !isForwarding(check)) return banner(html`<b>${headline}.</b> ${check.lapse} ${failing} ${gap}`, isRed);
  const warning = links.find(link => link.status === 'warning')?.findings[0]?.message;
  return html`
    <p class="protected faint">
      ${icon('notified')}<span><a href="#/delivery">Forwarding works</a>.${warning && ` Warning: ${warning}.`}</span>
    </p>
  `;
}

/** @param {Check} check */
function isForwarding({ links }) {
  return ['alertmanagers', 'storage'].every(id => links.some(link => link.id === id && ['ok', 'warning'].includes(link.status)));
}

/**
 * A forwarder is not meant to have a fallback.
 * @param {Check} check
 */
function shownLinks({ forwarder, links }) {
  return links.filter(link => !(forwarder && link.id === 'mode'));
}

/**
 * @param {unknown} sentence
 * @param {boolean} isRed
 */
function banner(sentence, isRed) {
  return html`
    <a class="problems ${isRed ? 'danger' : ''}" href="#/delivery">
      ${icon(isRed ? 'critical' : 'warning')}<span>${sentence}</span>${icon('open')}
    </a>
  `;
}

/** @param {Check} check */
function pagerSentence({ pagers }) {
  const missed = pagers.filter(pager => pager.missedAt).map(pager => pager.name);
  if (!missed.length) return null;
  return html`Alertmanager's last attempt to page <b>${nameList(missed, NAMES_SHOWN)}</b> failed. Check the report for missed pages. After a repair, send it a test alert.`;
}

/**
 * What is wrong with tocsin's own receivers, unless the summary has that, and what to do.
 * @param {Check} check
 */
function backupSentence({ links }) {
  const finding = links.find(link => link.id === 'receivers' && link.status !== 'ok')?.findings[0];
  if (!finding) return null;
  const broken = links.find(link => link.status === 'failed') ?? links.find(link => link.status === 'unknown');
  return broken?.id === 'receivers' ? finding.fix : `${finding.message}. ${finding.fix}`;
}

/** @param {Check} check */
function configurationSentence({ links }) {
  return links.find(link => ['configuration', 'pagers'].includes(link.id) && link.status !== 'ok')?.findings[0]?.message;
}

/** @param {Check} check */
function protectedLine({ lastPage, links, pagers }) {
  const warnings = links.filter(link => link.status === 'warning').length;
  const doubt = links.find(link => link.id === 'confirmation' && link.status === 'warning')?.findings[0]?.message;
  // Beside pagers, tocsin's own last notification is usually the drill.
  const last = lastPage?.by === 'tocsin' && pagers.length ? null : lastPage;
  const what = last?.by === 'tocsin' ? "tocsin's last notification" : "Alertmanager's last page";
  return html`
    <p class="protected faint">
      ${icon('notified')}
      <span>
        <a href="#/delivery">Protected${warnings > 0 && `, with ${plural(warnings, 'warning')}`}</a>${doubt && `: ${doubt}`}.
        ${last && html`${what} reached ${last.name} ${distance(last.at, 1)} ago.`}
      </span>
    </p>
  `;
}

/** @param {Check} check */
export function checkList(check) {
  const { lapse, summary, forwarder, forwarding } = check;
  const headline = forwarder
    ? html`<b class=${isForwarding(check) ? 'good' : 'bad'}>${forwarding}</b>`
    : html`<b class=${check.protected ? 'good' : 'bad'}>${check.protected ? 'PROTECTED' : 'NOT PROTECTED'}</b> ${summary !== lapse && summary}`;
  return html`
    ${lapse && html`<p class="problems danger">${icon('critical')}<span><b>${lapse}</b></span></p>`}
    <section class="check" aria-label="Check">
      ${!(lapse && check.protected) && html`<p>${headline}</p>`}
      <dl>${shownLinks(check).map(linkItem)}</dl>
    </section>
  `;
}

/** @param {Link} link */
function linkItem({ name, status, findings }) {
  const texts = findings.map(({ message, fix }) => html`<p>${message}${fix && html`<small>${fix}</small>`}</p>`);
  return html`<div><dt>${icon(ICONS[status], status)}${name}</dt><dd>${texts}</dd></div>`;
}

/**
 * @param {Groups} groups
 * @param {boolean} isProtected
 */
function failingSentence({ problems, durable }, isProtected) {
  if (!problems.length) return null;
  if (problems.every(one => one.discovery)) {
    return html`<b>No Alertmanager is discovered.</b> Check <code>alerting.alertmanagers</code> and its targets.`;
  }
  // The same alert waits for each Alertmanager.
  const alerts = Math.max(0, ...problems.filter(one => one.alertmanager).map(one => one.pending));
  const pending = problems.filter(one => !one.alertmanager).reduce((sum, one) => sum + one.pending, alerts);
  const names = problems.map(one => (one.alertmanager ? `Alertmanager ${one.name}` : one.name));
  const [state, unit] = problems.every(one => one.alertmanager) ? ['not accepting alerts', 'alert'] : ['failing', 'notification'];
  const place = durable ? 'saved on disk.' : html`<b>not saved on disk.</b>`;
  return html`
    <b>${nameList(names, NAMES_SHOWN)}</b> ${problems.length === 1 ? 'is' : 'are'} ${state}.
    ${isProtected ? 'You are still protected.' : pending > 0 && html`${plural(pending, unit)} pending, ${place}`}
  `;
}
