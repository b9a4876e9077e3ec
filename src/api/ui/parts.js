// What several views are made of.

import { html } from './html.js';
import { linkTo, openLink } from './address.js';
import { icon } from './icons.js';
import { narrowed } from './matchers.js';
import { clock, duration, now, toMs } from './time.js';

/** The time since or until a moment; the exact time is in the tooltip. */
export function distance(time, units) {
  return html`<time datetime=${time} title=${clock(time)}>${duration(Math.abs(toMs(time) - now()), units)}</time>`;
}

export function ago(time) {
  return time && html`${distance(time, 1)} ago`;
}

/** For how long an alert has been firing. Some are sent ahead of their start. */
export function age(since) {
  return toMs(since) > now() + 1000 ? html`in ${distance(since, 1)}` : distance(since);
}

/** Drops the labels by which tocsin routes `PagesMissed`. */
export function withoutInternal(labels) {
  return labels.filter(([name]) => !['tocsin_batch', 'tocsin_receiver', 'tocsin_route'].includes(name));
}

/** Labels that narrow the view when chosen; with Alt they are excluded. */
export function labelList(labels, { view, params }) {
  const label = ([name, value]) => {
    const link = operator => linkTo(view, params, { filter: narrowed(params.get('filter'), [{ name, operator, value }]) });
    const exclude = event => {
      if (!event.altKey) return;
      event.preventDefault();
      openLink(link('!='));
    };
    const hint = `${name}=${value}: filter by this label (Alt-click to exclude)`;
    return html`
      <a class="label" href=${link('=')} title=${hint} @click=${exclude}><i>${name}=</i><bdi>${value}</bdi></a>
    `;
  };
  return html`<span class="labels">${withoutInternal(Object.entries(labels)).map(label)}</span>`;
}

/** What is on its way now has no time to wait for. */
function waiting(next) {
  if (!next) return 'waiting';
  return toMs(next) > now() + 1000 ? html`in ${distance(next, 1)}` : 'now';
}

const STATE_NAMES = { unconfirmed: 'unknown', no_failure_seen: 'probably notified' };
const NOTIFICATIONS = {
  misrouted: () => html`<b>No route to a pager</b>`,
  overdue: one => html`<b>${one.receiver}</b> ${one.uncertain ? 'may have missed it' : 'overdue'}`,
  failed: one => html`<b>${one.receiver}</b> failing`,
  unconfirmed: one => html`<b>${one.receiver}</b> unknown`,
  pending: one => html`<b>${one.receiver}</b> ${waiting(one.next)}`,
  no_failure_seen: one => html`<b>${one.receiver}</b> probably notified`,
  notified: one => html`<b>${one.receiver}</b> ${ago(one.at)}`,
  withheld: one => html`<b>${one.receiver}</b> would have been notified ${ago(one.at)}`,
  sent: one => html`<b>${one.receiver}</b> accepted`,
  nobody: one => html`<b>${one.receiver}</b> has no integrations`,
  dropped: one => html`Not sent to <b>${one.receiver}</b>`,
  acknowledged: one => html`Acknowledged${byAuthor(one.by)} ${ago(one.at)}`,
  silenced: one => html`Silenced${byAuthor(one.by)}${one.note && ` (${one.note})`}, ${distance(one.until)} left`,
  inhibited: one => html`Inhibited by <b>${one.by}</b>`,
  muted: one =>
    html`Muted ${one.outside ? 'outside' : 'by'} <b>${one.by}</b>${one.until && html`, ${distance(one.until)} left`}`,
};

/** Who was notified, or why nobody was, what went wrong first: a line for each, or for each state if there are many. */
export function notificationList(notifications, leadingItems) {
  const isPaged = ({ receiver }) => notifications.some(one => one.upstream && one.state === 'notified' && one.receiver === receiver);
  const integration = one => (one.index ? `${one.integration}[${one.index}]` : one.integration);
  const named = notifications.map(one => (one.integration && isPaged(one) ? { ...one, receiver: `${one.receiver} (${integration(one)})` } : one));
  const lines = Object.keys(NOTIFICATIONS).flatMap(state => {
    const same = named.filter(one => one.state === state);
    // Who was paged in place of the Alertmanagers must stay visible.
    if (named.length <= (named.some(one => one.upstream) ? 3 : 2) || same.length < 2) return same;
    const receivers = same.map(one => one.receiver);
    return { ...(same.find(one => one.note) ?? same[0]), receiver: nameList(receivers, 1), by: nameList(same.map(one => one.by).filter(Boolean), 1) };
  });
  const item = one => html`
    <li class=${one.note ? `${one.state} noted` : one.state} title=${one.error}>
      ${icon(one.state, STATE_NAMES[one.state] ?? one.state)}
      <span>${NOTIFICATIONS[one.state](one)}${one.count && ` (${plural(one.count, 'alert')})`}</span>
    </li>
  `;
  return html`<ul class="notifications">${leadingItems}${lines.map(item)}</ul>`;
}

/** `a, b and 3 more`, or all of them if they are not more than `most`. */
export function nameList(names, most) {
  const others = names.length - most;
  return others > 0 ? `${names.slice(0, most).join(', ')} and ${others} more` : names.join(', ');
}

const OWN_SNIPPETS = [
  /tocsin (?:alert add|[a-z-]+)(?: --[a-z]+)*/,
  /amtool alert add[\w =.:/-]*/,
  /for(?:: \w+)?/,
  /expr: vector\(1\)/,
  /alertname="TocsinProbe"/,
  /- \{static_configs: \[\{targets: \['[^'`]+'\]\}\], timeout: 2s\}/,
];
const OWN_SNIPPET = new RegExp(`\`(${OWN_SNIPPETS.map(pattern => pattern.source).join('|')})\``);

/** The server puts commands between backticks. Its sentences also quote names and responses, which must not pass for advice. */
export function withCode(text) {
  return text.split(OWN_SNIPPET).map((piece, index) => (index % 2 ? html`<code class="command">${piece}</code>` : piece));
}

/** ` by ana`, or nothing for a silence without an author. */
export function byAuthor(author) {
  return author && html` by <b title=${author}>${author.split('@')[0] || author}</b>`;
}

/** A button of a row of filters. */
export function filterButton(name, count, isOn, choose) {
  return html`<button class="filter" aria-pressed=${isOn} @click=${choose}>${name} <b>${number(count)}</b></button>`;
}

export function choiceButton(text, isOn, choose) {
  return html`<button type="button" class="choice" aria-pressed=${isOn} @click=${choose}>${text}</button>`;
}

/** Annotations are written by others: only what a browser may open becomes a link. */
export function safeLink(address, text) {
  if (!/^https?:\/\//.test(address ?? '')) return null;
  return html`<a class="button" href=${address} target="_blank" rel="noreferrer">${text}</a>`;
}

/** A mistyped target is no URL. */
export function hostOf(url) {
  return URL.canParse(url) ? new URL(url).host : url;
}

export function caution(text) {
  return html`<p class="caution">${icon('warning')}<span>${text}</span></p>`;
}

/** What a view shows until its first answer, and when there is none. */
export function waitingFor({ error, isOffline }) {
  if (isOffline) return message('Cannot reach tocsin', 'Retrying every few seconds.');
  if (error) return message(error);
  const lines = Array.from({ length: 8 }, () => html`<div></div>`);
  return html`<div class="skeleton" role="status" aria-label="Loading">${lines}</div>`;
}

/** In place of a list that has nothing to show. */
export function message(title, text) {
  return html`<div class="empty" role="status"><h2>${title}</h2>${text && html`<p>${text}</p>`}</div>`;
}

export function sum(items, valueOf = item => item) {
  return items.reduce((total, item) => total + (valueOf(item) ?? 0), 0);
}

export function number(value) {
  return String(value).replace(/\B(?=(\d{3})+$)/g, '\u202f');
}

export function plural(count, one, many = `${one}s`) {
  return `${number(count)} ${count === 1 ? one : many}`;
}
