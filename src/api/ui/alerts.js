// The alerts that are firing now, with the answer to "was anybody notified?" in every row.

import { html } from './html.js';
import { acknowledgeSelected, copyLink, unacknowledge } from './actions.js';
import { linkHere, linkTo, openLink } from './address.js';
import { DEFAULT_STATES, alertList, changeChosen, selectionBar, silenceChosen, toggleSelected, unfreeze } from './alert_list.js';
import { currentPath, pathPicture } from './check.js';
import { icon } from './icons.js';
import { narrowed, printMatchers } from './matchers.js';
import { filterButton, message, nameList, number, plural, waitingFor } from './parts.js';
import { draw } from './screen.js';
import { fieldHints, searchField } from './search.js';
import { canAcknowledge, canSilence } from './settings.js';
import { missedPages } from './strip.js';
import { unreadableWarnings } from './upstream.js';

const PAGE_SIZE = 50;
/** The most that the server returns. */
const MAX_GROUPS = 1000;
const STATES = {
  firing: 'Firing',
  acknowledged: 'Acknowledged',
  silenced: 'Silenced',
  inhibited: 'Inhibited',
  muted: 'Muted',
};
const WHO_NOTIFIES = {
  alertmanagers: 'tocsin only forwards alerts. The Alertmanagers send the notifications and hold the silences.',
  shadow: 'Shadow mode (--delivery.local=shadow): tocsin shows the notifications that it would send, but sends none.',
};

let areFacetsOpen = false;

export const alerts = {
  title: feed => `${number(feed.get('groups').data?.counts.firing ?? 0)} firing`,

  requests: ({ params }) => {
    const query = new URLSearchParams({ limit: PAGE_SIZE });
    for (const name of ['filter', 'text', 'receiver', 'state', 'group', 'limit', 'expand', 'open', 'offset'])
      if (params.has(name)) query.set(name, params.get(name));
    return { groups: `api/v1/groups?${query}` };
  },

  enter: unfreeze,

  show: (feed, address) => {
    const answer = feed.get('groups');
    return html`
      <h1 class="unseen">Alerts</h1>
      <div class="searchbar">
        ${searchField(address, feed)}
        <button class="facets-button" aria-expanded=${areFacetsOpen} @click=${toggleFacets}>
          ${icon('filter')}Filters
        </button>
      </div>
      ${fieldHints(feed)}
      ${pathPicture(currentPath(feed), 'compact')}
      ${answer.data ? content(answer, address, feed) : waitingFor(answer)}
    `;
  },

  keys: {
    x: toggleSelected,
    a: (key, feed) => canAcknowledge && changeChosen(acknowledgeSelected, key, feed),
    u: (key, feed) => canAcknowledge && changeChosen(unacknowledge, key, feed),
    s: (key, feed) => canSilence && silenceChosen(key, feed),
    c: copyLink,
  },
};

function toggleFacets() {
  areFacetsOpen = !areFacetsOpen;
  draw();
}

function content({ data, isWaiting }, address, feed) {
  return html`
    ${missedNote(missedPages())}
    ${data.held && heldNote(data.held)}
    ${unreadableWarnings(data.unreadable?.filter(one => !data.problems.some(({ name }) => name === one.alertmanager)))}
    ${data.notifies in WHO_NOTIFIES && html`<p class="faint note">${WHO_NOTIFIES[data.notifies]}</p>`}
    <div class="columns ${isWaiting ? 'waiting' : ''}">
      <aside class="facets ${areFacetsOpen ? 'open' : ''}" aria-label="Filters">
        ${data.facets.map(facet => facetList(facet, address, feed))}
      </aside>
      <section aria-label="Alerts">
        ${stateBar(data, address)}
        ${data.groups.length ? alertList(data.groups, isWaiting, address, feed) : emptyList(data, address)}
        ${data.more > 0 && moreLink(data, address)}
      </section>
    </div>
    ${selectionBar(data.groups, feed)}
  `;
}

function missedNote({ count, since }) {
  const link = linkTo('history', { outcome: 'missed', since });
  return count > 0 && html`<p class="note missed-pages">${icon('missed')}<a href=${link}>${plural(count, 'missed page')} in 24h</a></p>`;
}

function heldNote(names) {
  return html`
    <p class="caution note">
      ${icon('held')}The sender has stopped pushing ${nameList(names, 3)}. That may still be firing, so its incident
      stays open.
    </p>
  `;
}

function moreLink({ more }, { params }) {
  const limit = Number(params.get('limit') ?? PAGE_SIZE) + PAGE_SIZE;
  if (limit > MAX_GROUPS) return html`<p class="faint more">${plural(more, 'more group')}. Search to see them.</p>`;
  const link = linkTo('alerts', params, { limit });
  return html`<a class="button more" href=${link}>Show more (${plural(more, 'group')} left)</a>`;
}

function statesIn(params) {
  return (params.get('state') ?? DEFAULT_STATES).split(',');
}

function stateBar({ counts, facets, notifies }, { params }) {
  const shown = statesIn(params);
  const toggle = state => {
    const next = shown.includes(state) ? shown.filter(one => one !== state) : [...shown, state];
    openLink(linkHere({ state: next.join() || DEFAULT_STATES, limit: null }));
  };
  const button = ([state, name]) => filterButton(name, counts[state], shown.includes(state), () => toggle(state));
  const option = name => html`<option value=${name}>${name}</option>`;
  const names = new Set([...facets.map(facet => facet.name), 'instance', params.get('group') ?? 'instance']);
  const isKnown = state => notifies !== 'alertmanagers' || state === 'firing' || state === 'silenced';
  const states = Object.entries(STATES).filter(([state]) => isKnown(state));
  const regroup = event => openLink(linkHere({ group: event.target.value }));
  return html`
    <div class="filters">
      <div role="group" aria-label="States">${states.map(button)}</div>
      <label class="grouping">
        Group by
        <select .value=${params.get('group') ?? ''} @change=${regroup}>
          <option value="">${notifies === 'alertmanagers' ? 'name' : 'route'}</option>
          ${[...names].filter(Boolean).map(option)}
        </select>
      </label>
    </div>
  `;
}

function facetList({ name, values, more }, { params }, feed) {
  const matchers = feed.get('filter').data?.matchers ?? [];
  const others = matchers.filter(matcher => matcher.name !== name);
  const item = ({ value, count }) => {
    const isChosen = matchers.some(one => one.name === name && one.value === value && one.operator === '=');
    const filter = isChosen ? printMatchers(others) : narrowed(params.get('filter'), [{ name, operator: '=', value }]);
    const link = linkTo('alerts', params, { filter, limit: null });
    return html`
      <li>
        <a href=${link} aria-current=${isChosen ? 'true' : null} title=${value}>
          <bdi>${value}</bdi><b>${number(count)}</b>
        </a>
      </li>
    `;
  };
  const expanded = linkTo('alerts', params, { expand: name });
  return html`
    <div>
      <h2>${name}</h2>
      <ul>
        ${values.map(item)}
        ${more > 0 && html`<li><a class="faint" href=${expanded}>${number(more)} more</a></li>`}
      </ul>
    </div>
  `;
}

/** Alerts in other states than those that are shown count, too. */
function emptyList({ counts, held }, { params }) {
  const shown = statesIn(params);
  const others = Object.keys(STATES).filter(state => counts[state] > 0 && !shown.includes(state));
  if (others.length) {
    const names = others.map(state => `${number(counts[state])} ${STATES[state].toLowerCase()}`).join(', ');
    const link = linkTo('alerts', params, { state: others.join() });
    return message('No alerts in this state', html`<a href=${link}>Show ${names}</a>`);
  }
  if (params.get('filter') || params.get('text') || params.get('receiver'))
    return message('No matching alerts', html`<a href="#/alerts">Clear filters</a>`);
  return message('No alerts', held ? 'It is unknown what is firing.' : 'Nothing is firing.');
}
