// The last 24 hours of a row, from `GET /api/v1/timeline`. Each fact has its own shape, so color is extra.

import { html, svg } from './html.js';
import { Feed } from './feed.js';
import { number, plural, sum } from './parts.js';
import { draw } from './screen.js';
import { confirms, hasHistory, namesPagers } from './settings.js';
import { minute, now, toMs } from './time.js';

/**
 * @typedef {Record<'firing' | 'started' | 'muted' | 'pages' | 'missed', number[]>} Strip A count per slot, oldest first.
 * @typedef {{ key: string, count: number, notifications: { state: string }[] }} Row
 *
 * @typedef {object} Timeline
 * @property {string} since
 * @property {number} slotSeconds
 * @property {string} recordedSince The history knows nothing before it.
 * @property {Record<string, Strip>} [groups]
 */

const INTERVAL = 30_000;
const [STEP, DAY] = [600_000, 86_400_000];
const HEIGHT = 36;
/** Bars stand on this line. Pages are below it, and missed pages above the bars. */
const BASE = 28;
const [LOWEST_BAR, HIGHEST_BAR] = [8, 20];
const WIDTH = 144;
const UNIT = namesPagers ? 'page' : 'notification';

/** It has its own slow timer, and a late response never holds up the list or marks it as stale. */
const timelines = new Feed(draw);
let lastState = '';

/**
 * Requests the strips of the rows on screen and the missed pages, once the rows have loaded, and again when they change.
 * @param {Feed} feed
 * @param {{ view: string }} address
 */
export function followStrips(feed, { view }) {
  if (!hasHistory) return;
  const list = feed.get('groups');
  /** @type {Row[]} */
  const rows = (view === 'alerts' && list.data?.groups) || [];
  /** @type {Record<string, string>} */
  const urls = {};
  if (rows.length) urls.list = list.url.replace('/groups?', '/timeline?');
  if (confirms && view === 'alerts' && list.data) urls.missed = `api/v1/history?limit=0&since=${dayAgo()}`;
  timelines.request(urls, { list: INTERVAL, missed: INTERVAL });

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
  return html`<span class="strip" role="img" aria-label=${text} title=${text}>${chart(strip, timeline)}</span>`;
}

/** The pages that were missed in the last 24 hours. */
export function missedPages() {
  return { count: timelines.get('missed').data?.counts.missed ?? 0, since: dayAgo() };
}

/** It moves in steps, so that the request's URL rarely changes. */
function dayAgo() {
  return new Date(Math.floor(now() / STEP) * STEP - DAY).toISOString();
}

/**
 * @param {Strip} strip
 * @param {Timeline} timeline
 */
function chart(strip, timeline) {
  const { firing, muted, pages, missed } = strip;
  /**
   * @param {number[]} counts
   * @param {(left: number, step: number, slot: number) => string} shape
   */
  const path = (counts, shape) => {
    const step = WIDTH / counts.length;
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
  const unknown = (firstRecordedSlot(timeline) * WIDTH) / firing.length;
  const line = svg`<path class="unknown" d="M0 ${BASE}.5H${unknown}" /><path class="known" d="M${unknown} ${BASE}.5H${WIDTH}" />`;
  return html`
    <svg viewBox="0 0 ${WIDTH} ${HEIGHT}" aria-hidden="true">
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
  return minute(toMs(since) + slot * slotSeconds * 1000);
}

/**
 * The strip in words.
 * @param {Strip} strip
 * @param {Timeline} timeline
 */
function describe({ firing, started, muted, pages, missed }, timeline) {
  /** @param {number} slot */
  const during = slot => `between ${slotTime(timeline, slot)} and ${slotTime(timeline, slot + 1).slice(-5)}`;
  /** @param {number[]} counts */
  const last = counts => `${sum(counts) > 1 ? 'the last ' : ''}${during(counts.findLastIndex(Boolean))}`;
  const peak = Math.max(...firing);
  const sentences = [];
  if (sum(started)) sentences.push(`${plural(sum(started), 'firing')} began, ${last(started)}.`);
  else sentences.push(peak ? 'No new firing began.' : 'Did not fire.');
  if (peak > 1) sentences.push(`Up to ${number(peak)} alerts, first ${during(firing.indexOf(peak))}.`);
  if (sum(muted)) sentences.push(`Last muted ${during(muted.findLastIndex(Boolean))}.`);
  if (sum(pages)) sentences.push(`${plural(sum(pages), UNIT)}, ${last(pages)}.`);
  // Without their log, the Alertmanagers' pages leave no record.
  else if (!confirms) sentences.push(`No ${UNIT} recorded.`);
  if (sum(missed)) sentences.push(`${plural(sum(missed), `failed ${UNIT}`)}, ${last(missed)}.`);
  if (firstRecordedSlot(timeline) > 0) sentences.push(`Unknown before ${minute(timeline.recordedSince)}.`);
  return sentences.join(' ');
}
