// `#/report`: the figures of `GET /api/v1/report` for an on-call review, each beside the previous period.

import { html } from './html.js';
import { linkHere, linkTo, openLink, replaceLink } from './address.js';
import { icon } from './icons.js';
import { filterFor, printMatchers } from './matchers.js';
import { loadStyles } from './on_demand.js';
import { nameList, number, plural, waitingFor, withCode } from './parts.js';
import { barTable, figure, hourChart } from './report_charts.js';
import { differingFirst, ownLabels, plainLabels } from './row_labels.js';
import { fieldHints, readField, resetFields } from './search.js';
import { seesNotifications } from './settings.js';
import { HOUR, duration, minute, now, toMs, zone } from './time.js';
import { timeField } from './time_field.js';
import { answerPicture } from './verdict.js';

/**
 * @typedef {import('./report_charts.js').Pair} Pair
 * @typedef {import('./row_labels.js').Labels} Labels
 *
 * @typedef {object} Problem
 * @property {'late' | 'undelivered'} kind
 * @property {string} at
 * @property {string} sender
 * @property {string} receiver
 * @property {string} integration
 * @property {string} alertname
 * @property {number} alerts
 * @property {number | null} delaySeconds
 * @property {string | null} error
 * @property {boolean} mayHaveArrived
 * @property {boolean} [truncated]
 * @property {string[]} pagedInstead
 * @property {boolean} [pager] False if pagers are named and this integration is not one.
 *
 * @typedef {{ alertname: string, firings: number, lastAt: string, examples: { labels: Labels }[], answer: { outcome: string, name: string, tone: string, reason: string }, silencedBy?: string }} Paged
 * @typedef {{ at: string, receiver: string, alertname: string, alerts: number }} FallbackPage
 * @typedef {{ pager: string, since: string, until: string | null, firings: number }} PagerOutage
 * @typedef {{ alertname: string, firings: number, lastAt: string }} Firings
 * @typedef {Firings & { lateSeconds: number }} Late
 * @typedef {{ alertmanager: string, others?: string[], since: string, until: string | null, ongoing: boolean, error: string }} Outage
 *
 * @typedef {object} Report
 * @property {Pick<Report, 'totals' | 'hours' | 'receivers' | 'alerts' | 'more'>} [paging] Only the pagers and the fallback.
 * @property {Outage[]} [outages]
 * @property {PagerOutage[]} pagerOutages
 * @property {Firings[]} unreached
 * @property {Firings[]} givenUp
 * @property {Firings[]} waiting
 * @property {Late[]} forwardedLate
 * @property {FallbackPage[]} fallbackPages
 * @property {string} since
 * @property {string} until
 * @property {string} timeZone
 * @property {string[]} notes
 * @property {Record<string, Pair>} totals
 * @property {{ name: string, pages: Pair }[]} receivers
 * @property {Pair[]} hours
 * @property {{ name: string, pages: Pair }[]} alerts
 * @property {{ labels: Labels, flaps: Pair }[]} flapping
 * @property {{ from: string, to: string, when: string, count: Pair }[]} escalations
 * @property {Problem[]} problems
 * @property {Paged[]} [shouldHavePaged]
 * @property {Record<string, Pair>} [pageOutcomes] Firings by outcome.
 * @property {{ outcome: string, name: string, firings: Pair }[]} answers The same firings by their answer.
 * @property {Record<string, number>} more How many rows each list omits.
 */

const DAY = 24 * HOUR;
const WEEK_DAYS = 7;
const PERIODS = [1, WEEK_DAYS, 14, 30];
const UNNAMED = 'Unnamed alert';
const FILTERS = ['filter', 'receiver'];
/** @type {Record<string, string>} */
const OUTCOME_TONES = { missed: 'bad', backup_paged: 'late', unknown: 'late', paged: 'good', probably_paged: 'good' };

/** @param {number} value */
const seconds = value => duration(value * 1000);
/** @type {{ field: string, name: string, hint?: string, tone?: string, format?: (value: number) => string }[]} */
const TOTALS = [
  { field: 'paged', name: 'Pages, with repeats', hint: 'Notifications to the pagers and the backup' },
  { field: 'pages', name: 'Notifications', hint: 'Delivered notifications of firing alerts, including repeats' },
  { field: 'undelivered', name: 'Not delivered', tone: 'bad' },
  { field: 'late', name: 'Late', hint: 'First pages that were over 1m late', tone: 'late' },
  { field: 'escalations', name: 'Escalations' },
  { field: 'givenUp', name: 'Not forwarded', hint: 'Firings that no Alertmanager accepted, and that tocsin has stopped retrying', tone: 'bad' },
  { field: 'waiting', name: 'Waiting to be forwarded', hint: 'Firings that tocsin is still trying to forward', tone: 'late' },
  { field: 'unreached', name: 'Reached no one', hint: 'Firings that no pager and no local receiver got', tone: 'bad' },
  { field: 'firings', name: 'Firings' },
  { field: 'flaps', name: 'Flaps', hint: 'An alert fired again within 30m of resolving' },
  { field: 'acknowledged', name: 'Acknowledged' },
  { field: 'medianSecondsToAcknowledge', name: 'Time to acknowledge', hint: 'The median', format: seconds },
];
const FORWARDER_TOTALS = TOTALS.filter(({ field }) => ['givenUp', 'waiting', 'firings', 'flaps'].includes(field));

// The view counts as loaded only with its style sheet.
await loadStyles('report.css');

/**
 * What has been typed into the filters and not yet applied.
 * @type {Record<string, string>}
 */
let typed = {};

/** @type {import('./on_demand.js').View} */
export const report = {
  title: () => 'Report',
  // Each request reads two periods of history.
  intervals: { report: 60_000 },

  requests: ({ params }) => {
    const { days, until } = periodOf(params);
    const query = new URLSearchParams({ tz: zone.name, ...filtersOf(params) });
    if (until) query.set('until', iso(until));
    if (days !== WEEK_DAYS) query.set('since', iso((until ?? now()) - days * DAY));
    return { report: `api/v1/report?${query}` };
  },

  enter: () => {
    typed = {};
  },

  show: (feed, { params }) => {
    const response = feed.get('report');
    return html`
      <div class="title"><h1>Report</h1>${periodFields(params)}</div>
      ${filterFields(params)}${fieldHints(feed)}
      ${response.data ? content(response.data, response.isWaiting, params) : waitingFor(response)}
    `;
  },
};

/** @param {URLSearchParams} params */
function periodOf(params) {
  const days = PERIODS.find(days => String(days) === params.get('days')) ?? WEEK_DAYS;
  return { days, until: toMs(params.get('until')) || undefined };
}

/** @param {URLSearchParams} params */
function filtersOf(params) {
  return Object.fromEntries([...params].filter(([name]) => FILTERS.includes(name)));
}

/** @param {URLSearchParams} params */
function filterFields(params) {
  /** @param {string} name */
  const value = name => typed[name] ?? params.get(name) ?? '';
  /** @param {Event & { target: HTMLInputElement }} event */
  const type = ({ target }) => {
    resetFields();
    typed[target.name] = target.value;
  };
  /** @param {Event} event */
  const apply = async event => {
    event.preventDefault();
    const [receiver, { hash }] = [value('receiver').trim(), location];
    const read = value('filter') ? await readField({ typed: value('filter') }) : { matchers: [] };
    if (read && hash === location.hash) openLink(linkHere({ filter: printMatchers(read.matchers), receiver }));
  };
  const isFiltered = FILTERS.some(name => params.has(name));
  return html`
    <form class="report-filters" role="search" @submit=${apply}>
      <input type="search" name="filter" class="mono" aria-label="Labels" placeholder='team="payments"' spellcheck="false"
        .value=${value('filter')} @input=${type} />
      <input name="receiver" aria-label="Receiver" placeholder="Receiver" spellcheck="false" .value=${value('receiver')} @input=${type} />
      <button>Filter</button>
      ${isFiltered && html`<a href=${linkTo('report', params, { filter: null, receiver: null })}>Clear filters</a>`}
    </form>
  `;
}

/** @param {number} time */
function iso(time) {
  return new Date(time).toISOString();
}

/** @param {URLSearchParams} params */
function periodFields(params) {
  const { days, until } = periodOf(params);
  /** @param {number | undefined} end */
  const endingAt = end => linkHere({ until: end && end < now() ? iso(end) : null });
  /** @param {number} length */
  const choice = length => {
    const choose = () => openLink(linkHere({ days: length }));
    return html`<button class="filter" aria-pressed=${length === days} @click=${choose}>${length}d</button>`;
  };
  /** @param {number} periods */
  const shift = periods => () => {
    const end = (until ?? now()) + periods * days * DAY;
    // Going back and forth returns to the present, not to the moment of the first click.
    openLink(endingAt(end < now() - HOUR ? end : undefined));
  };
  return html`
    <div class="period" role="group" aria-label="Period">
      <div>${PERIODS.map(choice)}</div>
      <div>
        <button class="earlier" aria-label="Earlier period" title="Earlier period" @click=${shift(-1)}>${icon('open')}</button>
        <button aria-label="Later period" title="Later period" ?disabled=${!until} @click=${shift(1)}>${icon('open')}</button>
      </div>
      ${timeField('Until', until, end => replaceLink(endingAt(end)))}
    </div>
  `;
}

/**
 * @param {Report} data
 * @param {boolean} isWaiting
 * @param {URLSearchParams} params
 */
function content(data, isWaiting, params) {
  const { since, until, paging, pageOutcomes } = data;
  const { hours, ...paged } = paging ?? data;
  /** @type {Report['totals']} */
  const totals = { ...data.totals, ...(paging && { paged: paging.totals.pages }) };
  const unit = paging ? 'Pages' : 'Notifications';
  const more = { ...data.more, ...paged.more };
  /** @param {Record<string, string>} filters */
  const history = filters => linkTo('history', { since, at: until, ...filtersOf(params), ...filters });
  const receivers = paged.receivers.map(({ name, pages }) => ({
    name: html`<a href=${history({ receiver: name })}>${name}</a>`,
    pair: pages,
  }));
  const alerts = paged.alerts.map(({ name, pages }) => ({
    name: html`<a href=${history({ filter: filterFor({ alertname: name }) })}>${name || UNNAMED}</a>`,
    pair: pages,
  }));
  const sorted = differingFirst(data.flapping.map(({ labels }) => labels));
  const flapping = data.flapping.map(({ labels, flaps }) => ({
    name: html`
      <a href=${history({ filter: filterFor(labels) })}>${labels.alertname ?? UNNAMED}</a>
      <span class="labels">${plainLabels(ownLabels(sorted(labels)))}</span>
    `,
    pair: flaps,
  }));
  const escalations = data.escalations.map(({ from, to, when, count }) => ({
    name: html`${from} → ${to} <small>${when}</small>`,
    pair: count,
  }));
  const hasHours = hours.some(({ current, previous }) => current || previous);
  // Without the log, the Alertmanagers' notifications are not counted, and 0 pages would be false.
  const hasPages = seesNotifications && (!pageOutcomes?.probably_paged.current || Boolean(pageOutcomes.paged.current));
  const hidden = [...(pageOutcomes ? ['late', 'undelivered'] : []), ...(hasPages ? [] : ['paged', 'pages'])];
  return html`
    <div class="report" aria-busy=${isWaiting}>
      <p class="legend">
        <span class="current">${dayAndTime(since)} to ${dayAndTime(until)}</span>
        <span class="previous">Previous ${duration(toMs(until) - toMs(since), 1)}</span>
      </p>
      ${pageOutcomes && outcomeTiles(data.answers)}
      ${firingCard('Reached no one', 'failed', data.unreached, data.more.unreached)}
      ${failures(data)}
      ${data.notes.map(note => html`<p class="caution">${icon('info')}${note}</p>`)}
      <dl class="totals">${(seesNotifications ? TOTALS : FORWARDER_TOTALS).map(total => !hidden.includes(total.field) && tile(total, totals))}</dl>
      ${hasPages && card(`${unit} by hour of day (${data.timeZone})`, hasHours && hourChart(hours, unit), totals.pages)}
      <div class="pair">
        ${hasPages && card(`${unit} by alert`, alerts.length > 0 && barTable('Alert', unit, alerts), totals.pages, more.alerts)}
        ${card('Flapping alerts', flapping.length > 0 && barTable('Alert', 'Flaps', flapping), totals.flaps, more.flapping)}
        ${hasPages && card(`${unit} by receiver`, receivers.length > 0 && barTable('Receiver', unit, receivers), totals.pages, more.receivers)}
        ${seesNotifications && card('Escalations', escalations.length > 0 && barTable('Rule', 'Count', escalations), totals.escalations, more.escalations)}
      </div>
    </div>
  `;
}

/** @param {Report['answers']} answers */
function outcomeTiles(answers) {
  const tiles = answers.map(({ outcome, name, firings }) => tile({ field: outcome, name, tone: OUTCOME_TONES[outcome] }, { [outcome]: firings }));
  return html`<dl class="totals by-outcome">${tiles}</dl>`;
}

/**
 * What was not delivered, which a review starts with.
 * @param {Report} data
 */
function failures({ shouldHavePaged, problems, outages = [], pagerOutages, givenUp, waiting, forwardedLate, fallbackPages, totals, more }) {
  const outageCard = html`
    ${firingCard('Not forwarded', 'failed', givenUp, more.givenUp)}
    ${firingCard('Waiting to be forwarded', 'pending', waiting, more.waiting)}
    ${forwardedLate.length > 0 && card('Forwarded late', rows(forwardedLate.map(lateRow)), totals.firings, more.forwardedLate)}
    ${outages.length > 0 && card('Alertmanager outages', rows(outages.map(outageRow)), totals.pages, more.outages)}
    ${pagerOutages.length > 0 && card('Pager outages', rows(pagerOutages.map(pagerOutageRow)), totals.pages)}
  `;
  if (!shouldHavePaged)
    return html`
      ${(seesNotifications || problems.length > 0) && card('Late or not delivered', rows(problems.map(problemRow)), totals.undelivered, more.problems)}
      ${fallbackPages.length > 0 && card('Backup paged', rows(fallbackPages.map(fallbackRow)), totals.pages, more.fallbackPages)}
      ${outageCard}
    `;
  const others = problems.filter(({ truncated, sender, pager }) => !truncated && (sender === 'tocsin' || pager === false));
  return html`
    ${card('Should have paged', rows(shouldHavePaged.map(pagedRow)), totals.firings, more.shouldHavePaged)}
    ${others.length > 0 && card('Other failures', rows(others.map(problemRow)), totals.undelivered)}
    ${outageCard}
  `;
}

/**
 * @param {string} title
 * @param {string} picture
 * @param {Firings[]} list
 * @param {number} omitted
 */
function firingCard(title, picture, list, omitted) {
  const items = list.map(({ alertname, firings, lastAt }) =>
    listRow(picture, lastAt, alertCell({ at: lastAt, alertname, alerts: firings }, 'firing'), [title]),
  );
  return list.length > 0 && card(title, rows(items), { current: list.length, previous: null }, omitted);
}

/** @param {unknown[]} items */
function rows(items) {
  return items.length > 0 && html`<ol>${items}</ol>`;
}

/** @param {Outage} outage */
function outageRow({ alertmanager, others = [], since, until, ongoing, error }) {
  const open = ongoing ? 'Still down' : 'Down until it left discovery';
  const outcome = until ? `Down for ${duration(toMs(until) - toMs(since))}` : open;
  return listRow('outage', since, nameList([alertmanager, ...others].map(url => url.replace(/^https?:\/\//, '')), 3), [outcome, error]);
}

/** @param {PagerOutage} outage */
function pagerOutageRow({ pager, since, until, firings }) {
  const outcome = until ? `Failed for ${duration(toMs(until) - toMs(since))}` : 'No page since';
  return listRow('outage', since, pager, [outcome, `Alertmanager's requests failed for ${plural(firings, 'firing')}`]);
}

/** @param {Late} row */
function lateRow({ alertname, firings, lastAt, lateSeconds }) {
  return listRow('warning', lastAt, alertCell({ at: lastAt, alertname, alerts: firings }, 'firing'), [`${seconds(lateSeconds)} late`]);
}

/** @param {FallbackPage} page */
function fallbackRow(page) {
  return listRow('notified', page.at, alertCell(page), [html`Sent to <b>${page.receiver}</b>`]);
}

/** @type {(picture: string, at: string, subject: unknown, outcome: unknown[], tone?: string) => unknown} */
const listRow = (picture, at, subject, [outcome, detail], tone) => html`
  <li data-tone=${tone}>
    ${icon(picture)}
    <p>${subject}</p>
    <p class="outcome">${outcome}<small>${detail}</small></p>
    <time class="faint" datetime=${at}>${dayAndTime(at)}</time>
  </li>
`;

/**
 * Names a row's alerts, with a link to their history at that time.
 * @param {{ at: string, alertname: string, alerts: number }} row
 * @param {Labels} [labels]
 */
function alertCell({ at, alertname, alerts }, unit = 'alert', labels = {}) {
  const around = { since: iso(toMs(at) - HOUR), at: iso(toMs(at) + HOUR) };
  const link = linkTo('history', { ...around, filter: filterFor({ alertname, ...labels }) });
  const others = Object.entries(labels).filter(([name]) => name !== 'alertname').map(pair => pair.join('='));
  return html`<a href=${link}>${alertname || UNNAMED}</a> <small>${alerts > 1 ? plural(alerts, unit) : others.join(' ')}</small>`;
}

/** @param {string} time */
function dayAndTime(time) {
  const text = minute(time);
  return text.includes(',') ? text : `today, ${text}`;
}

/**
 * @param {Pair} pair
 * @param {(value: number) => string} format
 */
function comparison({ current, previous }, format) {
  if (previous === null) return '';
  if (current === null) return `Previously ${format(previous)}`;
  if (current === previous) return 'Unchanged';
  return `${current > previous ? 'Up' : 'Down'} from ${format(previous)}`;
}

/**
 * @param {(typeof TOTALS)[number]} total
 * @param {Report['totals']} totals
 */
function tile({ field, name, hint, tone, format = number }, totals) {
  if (!(field in totals)) return null;
  const { current, previous } = totals[field];
  if (!current && !previous && tone !== 'bad') return null;
  if (['givenUp', 'unreached'].includes(field) && current === null) return null;
  const p90 = field === 'medianSecondsToAcknowledge' && current !== null && totals.p90SecondsToAcknowledge;
  return html`
    <div title=${hint}>
      <dt>${name}</dt>
      <dd><b class=${current ? tone : null}>${figure(current, format)}</b> ${p90 && html`<small>median</small>`}</dd>
      <dd class="faint">${comparison(totals[field], format)}</dd>
      ${p90 && html`<dd class="faint">p90 ${figure(p90.current, format)}${p90.previous !== null && `, ${comparison(p90, format).toLowerCase()}`}</dd>`}
    </div>
  `;
}

/**
 * @param {string} title
 * @param {unknown} body False if there are no rows.
 * @param {Pair} total Tells whether that means none or unknown.
 * @param {number} [omitted]
 */
function card(title, body, total, omitted = 0) {
  return html`
    <section aria-label=${title}>
      <h2>${title}</h2>
      ${body || html`<p class="faint">${total.current === null ? 'Unknown.' : 'None in this period.'}</p>`}
      ${omitted > 0 && html`<p class="faint">and ${number(omitted)} more</p>`}
    </section>
  `;
}

/** @param {Paged} row */
function pagedRow({ alertname, firings, lastAt, examples, answer, silencedBy }) {
  const subject = alertCell({ at: lastAt, alertname, alerts: firings }, 'firing', firings === 1 ? examples[0]?.labels : undefined);
  return listRow(answerPicture(answer), lastAt, subject, [html`<b>${answer.name}</b>`, [withCode(answer.reason), silencedBy && ` ${silencedBy} created it.`]], answer.tone);
}

/** @param {Problem} problem */
function problemRow({ kind, at, sender, receiver, integration, alertname, alerts, delaySeconds, error, mayHaveArrived, pagedInstead, pager }) {
  const failure = mayHaveArrived ? 'May not have been delivered' : 'Not delivered';
  const outcome = kind === 'late' ? `${seconds(delaySeconds ?? 0)} late` : failure;
  const text = html`${outcome}: <b>${[receiver, integration].filter(Boolean).join('/') || 'no receiver'}</b>${sender === 'alertmanager' && ', by Alertmanager'}${pager === false && ' (not a pager)'} `;
  const detail = [error, pagedInstead.length > 0 && `; ${pagedInstead.join(', ')} paged instead`];
  return listRow(kind === 'late' ? 'warning' : 'failed', at, alertCell({ at, alertname, alerts }), [text, detail]);
}
