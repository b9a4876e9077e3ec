// The last 24 hours of a row or an alert, from `GET /api/v1/timeline`. Each fact has its own shape, so color is extra.

import { html, svg } from './html.js';
import { Feed } from './feed.js';
import { number, plural } from './parts.js';
import { draw } from './screen.js';
import { confirms, hasHistory } from './settings.js';
import { clock, toMs } from './time.js';

/**
 * @typedef {Record<'firing' | 'started' | 'muted' | 'pages' | 'missed', number[]>} Strip A count per slot, oldest first.
 * @typedef {{ key: string, count: number, notifications: { state: string }[] }} Row
 *
 * @typedef {object} Timeline
 * @property {string} since
 * @property {number} slotSeconds
 * @property {string} recordedSince The history knows nothing before it.
 * @property {Record<string, Strip>} [groups]
 * @property {Record<string, Strip>} [alerts]
 */

const INTERVAL = 30_000;
const HEIGHT = 36;
/** Bars stand on this line. Pages are below it, and missed pages above the bars. */
const BASE = 28;
const [LOWEST_BAR, HIGHEST_BAR] = [8, 20];
const [ROW_WIDTH, PANEL_WIDTH] = [144, 288];
/** A strip with one mark each. */
const LEGEND = {
  Firing: { firing: [1, 1] },
  'Fired again': { firing: [1, 1], started: [2, 1] },
  Muted: { firing: [1, 1], muted: [1, 1] },
  Page: { pages: [1] },
  'Failed page': { missed: [1] },
};

/** It has its own slow timer, and a late response never holds up the list or marks it as stale. */
const timelines = new Feed(draw);
let lastState = '';

/**
 * Requests the strips of the rows and the alert on screen, once those have loaded, and again when they change.
 * @param {Feed} feed
 * @param {{ view: string, params: URLSearchParams }} address
 */
export function followStrips(feed, { view, params }) {
  if (!hasHistory) return;
  const [list, panel] = [feed.get('groups'), feed.get('alert')];
  /** @type {Row[]} */
  const rows = (view === 'alerts' && list.data?.groups) || [];
  /** @type {Record<string, string>} */
  const urls = {};
  if (rows.length) urls.list = list.url.replace('/groups?', '/timeline?');
  if (panel.data && !params.has('time')) urls.panel = `api/v1/timeline?fingerprint=${panel.data.alert.fingerprint}`;
  timelines.request(urls, INTERVAL);

  const state = JSON.stringify(rows.map(row => [row.key, row.count, row.notifications.map(line => line.state)]));
  // Refreshing aborts a request in flight, so in a storm none might ever finish.
  const isLoading = Boolean(timelines.get('list').request);
  if (state === lastState || (isLoading && !timelines.get('list').isWaiting)) return;
  lastState = state;
  if (!isLoading) timelines.refresh();
}

/** @param {string} key */
export function rowStrip(key) {
  /** @type {Timeline | undefined} */
  const timeline = timelines.get('list').data;
  const strip = timeline?.groups?.[key];
  if (!timeline || !strip) return null;
  const text = `Last 24 hours: ${describe(strip, timeline)}`;
  return html`<span class="strip" role="img" aria-label=${text} title=${text}>${chart(strip, ROW_WIDTH, timeline)}</span>`;
}

/** @param {string} fingerprint */
export function panelStrip(fingerprint) {
  /** @type {Timeline | undefined} */
  const timeline = timelines.get('panel').data;
  const strip = timeline?.alerts?.[fingerprint];
  if (!timeline || !strip) return null;
  /** @param {number} quarter */
  const tick = quarter => html`<span>${slotTime(timeline, (quarter * strip.firing.length) / 4).slice(-5)}</span>`;
  /** @param {[string, Partial<Strip>]} entry */
  const key = ([name, marks]) =>
    html`<li>${chart({ firing: [], started: [], muted: [], pages: [], missed: [], ...marks }, 14)}${name}</li>`;
  return html`
    <h3>Last 24 hours</h3>
    <figure class="strip">
      ${chart(strip, PANEL_WIDTH, timeline)}
      <div class="axis" aria-hidden="true">${[0, 1, 2, 3].map(tick)}</div>
      <ul aria-hidden="true">${Object.entries(LEGEND).map(key)}</ul>
      <figcaption>${describe(strip, timeline)}</figcaption>
    </figure>
  `;
}

/**
 * @param {Strip} strip
 * @param {number} width
 * @param {Timeline} [timeline]
 */
function chart(strip, width, timeline) {
  const { firing, muted, pages, missed } = strip;
  /**
   * @param {number[]} counts
   * @param {(left: number, step: number, slot: number) => string} shape
   */
  const path = (counts, shape) => {
    const step = width / counts.length;
    return counts.map((count, slot) => (count > 0 ? shape(slot * step, step, slot) : '')).join('');
  };
  const active = firing.map((count, slot) => count - (muted[slot] ?? 0));
  const bars = path(active, (left, step, slot) => {
    const corner = firedAgain(strip, slot) ? '' : `V${top(active[slot])}`;
    return `M${left} ${BASE}${corner}L${left + step} ${top(active[slot])}V${BASE}z`;
  });
  // A hollow bar has sides only where a muted stretch begins and ends.
  const outline = path(muted, (left, step, slot) => {
    const from = muted[slot - 1] ? top(firing[slot - 1]) : BASE;
    return `M${left} ${from}V${top(firing[slot])}h${step}${muted[slot + 1] ? '' : `V${BASE}`}`;
  });
  const dots = path(pages, (left, step) => `M${left + step / 2} ${BASE + 5}h0`);
  const crosses = path(missed, (left, step, slot) => `M${left + step / 2 - 3} ${top(firing[slot]) - 8}l6 6m0 -6l-6 6`);
  const unknown = timeline ? (firstRecordedSlot(timeline) * width) / firing.length : 0;
  const line = timeline && svg`<path class="unknown" d="M0 ${BASE}.5H${unknown}" /><path class="known" d="M${unknown} ${BASE}.5H${width}" />`;
  return html`
    <svg viewBox="0 0 ${width} ${HEIGHT}" aria-hidden="true">
      ${line}
      <path class="muted" d=${outline} /><path class="firing" d=${bars} />
      <path class="pages" d=${dots} /><path class="missed" d=${crosses} />
    </svg>
  `;
}

/**
 * The top of a bar. All rows share one logarithmic scale, on which 100 alerts have the highest.
 * @param {number} [count]
 */
function top(count) {
  if (!count) return BASE;
  return BASE - Math.round(LOWEST_BAR + (HIGHEST_BAR - LOWEST_BAR) * Math.min(1, Math.log10(count) / 2));
}

/**
 * True if more firings began in the slot than the number of alerts grew by.
 * @param {Strip} strip
 * @param {number} slot
 */
function firedAgain({ firing, started }, slot) {
  return started[slot] > Math.max(0, firing[slot] - (firing[slot - 1] ?? 0));
}

/** @param {Timeline} timeline */
function firstRecordedSlot({ since, recordedSince, slotSeconds }) {
  return Math.floor((toMs(recordedSince) - toMs(since)) / 1000 / slotSeconds);
}

/**
 * @param {Timeline} timeline
 * @param {number} slot
 */
function slotTime({ since, slotSeconds }, slot) {
  return clock(toMs(since) + slot * slotSeconds * 1000, { seconds: false });
}

/**
 * The strip in words.
 * @param {Strip} strip
 * @param {Timeline} timeline
 */
function describe({ firing, started, muted, pages, missed }, timeline) {
  /** @param {number[]} counts */
  const total = counts => counts.reduce((sum, count) => sum + count, 0);
  /** @param {number} slot */
  const during = slot => `between ${slotTime(timeline, slot)} and ${slotTime(timeline, slot + 1).slice(-5)}`;
  /** @param {number[]} counts */
  const last = counts => `${total(counts) > 1 ? 'the last ' : ''}${during(counts.findLastIndex(Boolean))}`;
  const peak = Math.max(...firing);
  const sentences = [];
  if (total(started)) sentences.push(`${plural(total(started), 'firing')} began, ${last(started)}.`);
  else sentences.push(peak ? 'No new firing began.' : 'Did not fire.');
  if (peak > 1) sentences.push(`Up to ${number(peak)} alerts, first ${during(firing.indexOf(peak))}.`);
  if (total(muted)) sentences.push(`Last muted ${during(muted.findLastIndex(Boolean))}.`);
  if (total(pages)) sentences.push(`${plural(total(pages), 'page')}, ${last(pages)}.`);
  // Without their log, the Alertmanagers' pages leave no record.
  else if (!confirms) sentences.push('No page recorded.');
  if (total(missed)) sentences.push(`${plural(total(missed), 'failed page')}, ${last(missed)}.`);
  if (firstRecordedSlot(timeline) > 0) sentences.push(`Unknown before ${clock(timeline.recordedSince, { seconds: false })}.`);
  return sentences.join(' ');
}
