// The silences: what do they hide, and when do they expire?

import { html, keyed } from './html.js';
import { isAcknowledgement } from './acknowledgements.js';
import { countsOf } from './actions.js';
import { linkTo } from './address.js';
import { icon } from './icons.js';
import { linkify } from './links.js';
import { fromApi, printMatcher, printMatchers } from './matchers.js';
import { byAuthor, caution, distance, message, number, plural, waitingFor } from './parts.js';
import { fieldHints, searchField } from './search.js';
import { canSilence, confirms, forwardsOnly } from './settings.js';
import { linkToRenew } from './silence_form.js';
import { HOUR, clock, minute, now, toMs } from './time.js';
import { openInAlertmanager, unreadableWarnings } from './upstream.js';
import { write } from './writes.js';

const SOON = HOUR / 2;
const STATES = { active: 'Active', pending: 'Scheduled', expired: 'Expired' };
const EXPIRY = {
  active: ({ endsAt }) => html`${distance(endsAt)} left`,
  pending: ({ startsAt }) => html`starts in ${distance(startsAt)}`,
  expired: ({ endsAt }) => html`expired ${distance(endsAt)} ago`,
};
const EXPIRED_SHOWN = 20;
/** A regex can list hundreds of hosts. */
const MAX_MATCHER_LENGTH = 200;

export const silences = {
  title: () => 'Silences',
  requests: () => ({ ...(!forwardsOnly && { silences: 'api/v2/silences' }), silenced: 'api/v1/silenced' }),

  show: (feed, { view, params }) => {
    const effects = feed.get('silenced').data;
    const listed = forwardsOnly ? effects?.upstream : feed.get('silences').data;
    if (!listed || !effects) return waitingFor(feed.get(effects ? 'silences' : 'silenced'));
    const { replacedBy, acknowledged } = effects;
    // An acknowledgement ends with its alerts.
    const isOver = one => isAcknowledgement(one) && !acknowledged[one.id];
    const all = listed.filter(one => !replacedBy[one.id]).map(one => (isOver(one) ? { ...one, status: { state: 'expired' } } : one));
    const id = params.get('id');
    const found = all.filter(id ? one => one.id === (replacedBy[id] ?? id) : searchFor(params, feed));
    return html`
      <div class="title">
        <h1>Silences</h1>
        ${id ? html`<a href="#/silences">Show all silences</a>` : searchField({ view, params }, feed)}
        ${canSilence && html`<a class="button main" href="#/silences/new">New silence</a>`}
      </div>
      ${fieldHints(feed)}${unreadableWarnings(effects.unreadable)}
      ${found.length ? Object.keys(STATES).map(state => section(state, found, params, feed)) : emptyList(all)}
    `;
  },
};

/** A silence must contain every word and every matcher. */
function searchFor(params, feed) {
  const words = (params.get('text') ?? '').toLowerCase().split(/\s+/);
  const wanted = feed.get('filter').data?.matchers.map(printMatcher) ?? [];
  const { replacedBy } = feed.get('silenced').data;
  return ({ id, matchers, comment, createdBy }) => {
    const own = fromApi(matchers).map(printMatcher);
    const text = [id, own, comment, createdBy].join(' ').toLowerCase();
    return words.every(word => text.includes(word) || replacedBy[word] === id) && wanted.every(one => own.includes(one));
  };
}

function emptyList(all) {
  if (all.length) return message('No matching silences', html`<a href="#/silences">Show all silences</a>`);
  return message('No silences', 'A silence mutes the notifications of matching alerts for a limited time.');
}

function section(state, all, params, feed) {
  const silences = all.filter(one => one.status.state === state).sort((a, b) => toMs(a.endsAt) - toMs(b.endsAt));
  if (!silences.length) return null;
  const shown = state === 'expired' ? silences.reverse().slice(0, params.has('all') ? Infinity : EXPIRED_SHOWN) : silences;
  return html`
    <h2 class="section">${STATES[state]} <span class="count">${number(silences.length)}</span></h2>
    <ul class="list">${shown.map(one => keyed(one.id, silenceRow(one, feed)))}</ul>
    ${shown.length < silences.length && html`<a class="button more" href=${linkTo('silences', params, { all: true })}>Show all</a>`}
  `;
}

function silenceRow(silence, feed) {
  const { state } = silence.status;
  const effects = feed.get('silenced').data;
  const alerts = effects.alerts[silence.id] ?? 0;
  const matchers = fromApi(silence.matchers);
  const filter = encodeURIComponent(printMatchers(matchers));
  const left = toMs(silence.endsAt) - now();
  const expiresSoon = state === 'active' && alerts > 0 && left < SOON;
  const expiry = state === 'expired' && left > 0 && isAcknowledgement(silence) ? 'alerts resolved' : EXPIRY[state](silence);
  return html`
    <li class="silence ${state}" data-row tabindex="-1">
      <div>
        <p class="labels">${matchers.map(printMatcher).map(matcherLabel)}</p>
        <p><bdi>${linkify(silence.comment)}</bdi><span class="faint">${byAuthor(silence.createdBy)}</span></p>
        ${silence.warning && html`<p class="caution danger">${icon('warning')}${silence.warning}</p>`}
        ${silence.note && caution(silence.note)}
        ${expiresSoon && soonWarning(alerts, effects.outlasted[silence.id] ?? 0)}
      </div>
      <p>${isAcknowledgement(silence) ? html`<span class="faint">Acknowledgement</span>` : silenced(silence, alerts, filter)}</p>
      <p class="expiry" title="${clock(silence.startsAt)} to ${clock(silence.endsAt)}">${expiry}</p>
      ${canSilence && html`<div class="buttons">${buttons(silence, effects, feed)}</div>`}
    </li>
  `;
}

function matcherLabel(text) {
  const isLong = text.length > MAX_MATCHER_LENGTH;
  return html`<span class="label" title=${isLong ? text : null}><bdi>${isLong ? `${text.slice(0, MAX_MATCHER_LENGTH)}…` : text}</bdi></span>`;
}

function buttons(silence, { expireUpstream, editUpstream, alertmanagers }, feed) {
  if (forwardsOnly) return openInAlertmanager(silence);
  const isExpired = silence.status.state === 'expired';
  const expireButton = text => html`<button @click=${() => expire(silence, feed)}>${text}</button>`;
  if (isAcknowledgement(silence)) return !isExpired && expireButton('Unacknowledge');
  if (isExpired) return html`<a class="button" href=${linkToRenew(silence)}>Recreate…</a>`;
  const links = alertmanagers.map(url => openInAlertmanager({ ...silence, url }));
  if (editUpstream.includes(silence.id)) return links;
  const hint = 'Extend by 1h';
  return html`
    <button aria-label=${hint} title=${hint} @click=${() => extend(silence, feed)}>+1h</button>
    <a class="button" href="#/silences/${silence.id}/edit">Edit…</a>
    ${expireUpstream.includes(silence.id) ? links : expireButton('Expire')}
  `;
}

function silenced({ status, warning, note }, alerts, filter) {
  if (!alerts) return status.state === 'active' && !warning && html`<span class="faint">No matching alerts</span>`;
  return html`<a href="#/alerts?state=${note ? 'firing,acknowledged,silenced' : 'silenced'}&filter=${filter}">${plural(alerts, 'alert')} silenced</a>`;
}

function soonWarning(alerts, outlasted) {
  return alerts > outlasted && caution(`Expires soon. ${effect(alerts - outlasted, outlasted, 'will be')}`);
}

function effect(unmuted, muted, verb) {
  const stay = muted ? ` ${plural(muted, 'alert stays', 'alerts stay')} muted.` : '';
  return `${unmuted ? `${plural(unmuted, 'alert')} ${verb} unmuted.` : ''}${stay}`;
}

function extend(before, feed) {
  const endsAt = new Date(toMs(before.endsAt) + HOUR);
  const done = () => `Silenced until ${minute(endsAt)}.`;
  write(before.id, feed, () => ({ changes: [{ before, after: { ...before, endsAt } }], done }));
}

function expire(before, feed) {
  const done = async () => {
    if (isAcknowledgement(before)) return 'Acknowledgement removed.';
    // What the Alertmanagers mute is known only from their last listing, which still has this silence.
    const forwards = confirms || feed.get('silenced').data?.alertmanagers.length > 0;
    if (forwards || before.status.state === 'pending') return 'Silence expired.';
    const { firing, acknowledged, silenced, inhibited, muted } = await countsOf(before.matchers);
    return `Silence expired. ${effect(firing + acknowledged, silenced + inhibited + muted, 'now')}`;
  };
  write(before.id, feed, () => ({ changes: [{ before }], done }));
}
