// The silences: what do they hide, and when do they expire?

import { html, keyed } from './html.js';
import { linkTo, replaceLink } from './address.js';
import { send } from './feed.js';
import { icon } from './icons.js';
import { linkify } from './links.js';
import { fromApi, printMatcher, printMatchers } from './matchers.js';
import { byAuthor, distance, message, number, plural, waitingFor } from './parts.js';
import { attempt, showToast } from './screen.js';
import { canSilence, forwardsOnly } from './settings.js';
import { linkToRenew, sayChanged } from './silence_form.js';
import { clock, now, toMs } from './time.js';
import { openInAlertmanager, unreadableWarnings } from './upstream.js';

const HOUR = 3_600_000;
const SOON = HOUR / 2;
const STATES = { active: 'Active', pending: 'Scheduled', expired: 'Expired' };
const EXPIRY = {
  active: ({ endsAt }) => html`${distance(endsAt)} left`,
  pending: ({ startsAt }) => html`starts in ${distance(startsAt)}`,
  expired: ({ endsAt }) => html`expired ${distance(endsAt)} ago`,
};
const EXPIRED_SHOWN = 20;

export const silences = {
  title: () => 'Silences',
  requests: () => ({ ...(!forwardsOnly && { silences: 'api/v2/silences' }), silenced: 'api/v1/silenced' }),

  show: (feed, { params }) => {
    const answer = feed.get(forwardsOnly ? 'silenced' : 'silences');
    const all = forwardsOnly ? answer.data?.upstream : answer.data;
    if (!all) return waitingFor(answer);
    const id = params.get('id');
    const text = (params.get('text') ?? '').toLowerCase();
    const found = all.filter(one => (id ? one.id === id : searchable(one).includes(text)));
    const alerts = feed.get('silenced').data?.alerts ?? {};
    return html`
      <div class="title">
        <h1>Silences</h1>
        ${id ? html`<a href="#/silences">Show all silences</a>` : searchInput(params)}
        ${canSilence && html`<a class="button main" href="#/silences/new">New silence</a>`}
      </div>
      ${unreadableWarnings(answer.data.unreadable)}
      ${found.length ? Object.keys(STATES).map(state => section(state, found, alerts, feed)) : emptyList(all)}
    `;
  },
};

function searchInput(params) {
  const type = event => replaceLink(linkTo('silences', params, { text: event.target.value }));
  return html`
    <input type="search" aria-label="Search silences" placeholder="Search matchers, comments, authors"
      .value=${params.get('text') ?? ''} @input=${type} />
  `;
}

function searchable({ matchers, comment, createdBy }) {
  return `${printMatchers(fromApi(matchers))} ${comment} ${createdBy}`.toLowerCase();
}

function emptyList(all) {
  if (all.length) return message('No matching silences', html`<a href="#/silences">Show all silences</a>`);
  return message('No silences', 'A silence mutes the notifications of matching alerts for a limited time.');
}

function section(state, all, alerts, feed) {
  const silences = all.filter(one => one.status.state === state).sort((a, b) => toMs(a.endsAt) - toMs(b.endsAt));
  if (!silences.length) return null;
  const shown = state === 'expired' ? silences.reverse().slice(0, EXPIRED_SHOWN) : silences;
  return html`
    <h2 class="section">${STATES[state]} <span class="count">${number(silences.length)}</span></h2>
    <ul class="list">${shown.map(one => keyed(one.id, silenceRow(one, alerts[one.id] ?? 0, feed)))}</ul>
  `;
}

function silenceRow(silence, alerts, feed) {
  const { state } = silence.status;
  const matchers = fromApi(silence.matchers);
  const filter = encodeURIComponent(printMatchers(matchers));
  const expiresSoon = state === 'active' && alerts > 0 && toMs(silence.endsAt) - now() < SOON;
  const label = matcher => html`<span class="label"><bdi>${printMatcher(matcher)}</bdi></span>`;
  const isAcknowledgement = silence.annotations?.acknowledgement === 'true';
  return html`
    <li class="silence ${state}" data-row tabindex="-1">
      <div>
        <p class="labels">${matchers.map(label)}</p>
        <p><bdi>${linkify(silence.comment)}</bdi><span class="faint">${byAuthor(silence.createdBy)}</span></p>
        ${silence.warning && html`<p class="caution danger">${icon('warning')}${silence.warning}</p>`}
        ${expiresSoon && soonWarning(alerts)}
      </div>
      <p>${isAcknowledgement ? html`<span class="faint">Acknowledgement</span>` : silenced(silence, alerts, filter)}</p>
      <p class="expiry" title="${clock(silence.startsAt)} to ${clock(silence.endsAt)}">${EXPIRY[state](silence)}</p>
      ${canSilence && html`<div class="buttons">${buttons(silence, alerts, isAcknowledgement, feed)}</div>`}
    </li>
  `;
}

function buttons(silence, alerts, isAcknowledgement, feed) {
  if (forwardsOnly) return openInAlertmanager(silence);
  const isExpired = silence.status.state === 'expired';
  const expireButton = !isExpired && html`<button @click=${() => expire(silence, alerts, feed)}>Expire</button>`;
  if (isAcknowledgement) return !isExpired && html`<button @click=${() => expire(silence, 0, feed)}>Unacknowledge</button>`;
  if (isExpired) return html`<a class="button" href=${linkToRenew(silence)}>Recreate…</a>`;
  const hint = 'Extend by 1h';
  return html`
    <button aria-label=${hint} title=${hint} @click=${() => extend(silence, feed)}>+1h</button>
    <a class="button" href="#/silences/${silence.id}/edit">Edit…</a>
    ${expireButton}
  `;
}

function silenced({ status, warning }, alerts, filter) {
  if (!alerts) return status.state === 'active' && !warning && html`<span class="faint">No matching alerts</span>`;
  return html`<a href="#/alerts?state=silenced&filter=${filter}">${plural(alerts, 'alert')} silenced</a>`;
}

function soonWarning(alerts) {
  const firing = plural(alerts, 'alert is', 'alerts are');
  const text = `Expires soon. ${firing} still firing and will be notified.`;
  return html`<p class="caution">${icon('warning')}${text}</p>`;
}

function extend(silence, feed) {
  const endsAt = new Date(toMs(silence.endsAt) + HOUR);
  attempt(async () => {
    const { silenceID } = await send('POST', 'api/v2/silences', { ...silence, endsAt });
    await sayChanged(`Silenced until ${clock(endsAt, { seconds: false })}.`, { ...silence, id: silenceID }, feed);
  });
}

function expire(silence, alerts, feed) {
  attempt(async () => {
    await send('DELETE', `api/v2/silence/${silence.id}`);
    await feed.refresh();
    const done = silence.annotations?.acknowledgement === 'true' ? 'Acknowledgement removed.' : 'Silence expired.';
    showToast(`${done} ${alerts ? `${plural(alerts, 'alert')} will be notified.` : ''}`, async () => {
      await send('POST', 'api/v2/silences', { ...silence, id: '' });
      await feed.refresh();
      showToast('Restored.');
    });
  });
}
