// The rows of the alerts: a row for each group, which can be opened, selected, acknowledged and silenced.

import { html, keyed } from './html.js';
import { acknowledgementsUrl, alertQuery } from './acknowledgements.js';
import { acknowledgeSelected, openSilenceForm, unacknowledge } from './actions.js';
import { linkHere, linkTo, openLink, readAddress, replaceLink } from './address.js';
import { send } from './feed.js';
import { icon } from './icons.js';
import { filterFor, fromApi, matchersFor, narrowed } from './matchers.js';
import { age, labelList, number, plural, sum } from './parts.js';
import { differingFirst, differingLabel, ownLabels } from './row_labels.js';
import { attempt, draw } from './screen.js';
import { canAcknowledge, canSilence, hasHistory, seesNotifications } from './settings.js';
import { rowStrip } from './strip.js';
import { groupStatus, outcomeIcon } from './verdict.js';

export const DEFAULT_STATES = 'firing,acknowledged';

const ALERTS_PER_PAGE = 100;
const ANY_NAME = { name: 'alertname', operator: '=~', value: '.+' };

const opened = new Set();
const selected = new Set();
/** The groups as they were when the pointer came over the list: no row moves under it. */
let frozen;
/** The alert whose group was last opened for it. The user may close that group again. */
let revealed;

export function alertList(groups, isWaiting, address, feed) {
  if (isWaiting) frozen = undefined;
  const current = new Map(groups.map(group => [group.key, group]));
  const rows = frozen ? frozen.map(group => current.get(group.key) ?? { ...group, isGone: true }) : groups;
  const added = groups.length - rows.filter(row => !row.isGone).length;
  const sorted = differingFirst(rows.map(rowLabels));
  const hasOutcomes = rows.some(row => row.outcomes);
  const shownReasons = new Set();
  const freeze = event => {
    if (event.pointerType === 'mouse' && !isWaiting) frozen ??= groups;
  };
  return html`
    ${added > 0 && html`<button class="added" @click=${unfreeze}>Show ${plural(added, 'new group')}</button>`}
    <div class="group head ${hasOutcomes ? 'with-outcomes' : ''}" aria-hidden="true">
      <span class="what">Alert</span>${hasHistory && html`<span class="day">Last 24 hours</span>`}
      <span class="age">Firing for</span><span class="notifications">${hasOutcomes ? 'Outcome' : seesNotifications ? 'Notified' : 'Forwarding'}</span>
    </div>
    <ol class="list groups ${hasOutcomes ? 'with-outcomes' : ''}" @pointermove=${freeze} @pointerleave=${unfreeze}>
      ${rows.map(group => keyed(group.key, groupRow(group, address, feed, sorted, shownReasons)))}
    </ol>
  `;
}

/** Lets the list show what is true now. */
export function unfreeze() {
  frozen = undefined;
  draw();
}

/** What people call a group: the name of its alerts, or else what they have in common. */
function nameOf({ alertname, ...labels }) {
  return alertname ?? (Object.values(labels).join(' ') || 'Others');
}

function rowLabels({ count, alerts, labels }) {
  return count === 1 ? alerts[0].labels : labels;
}

function groupRow(group, { view, params }, feed, sorted, shownReasons) {
  const name = nameOf(group.labels);
  const isSingle = group.count === 1;
  const labels = sorted(rowLabels(group));
  const shownLabels = isSingle ? ownLabels(labels) : group.labels.alertname ? labels.slice(1) : [];
  const shown = params.get('alert');
  if (shown !== revealed && !isSingle && group.alerts.some(({ fingerprint }) => fingerprint === shown)) {
    revealed = shown;
    opened.add(group.key);
  }
  const isPaged = params.get('open') === group.key;
  const isOpen = isPaged || opened.has(group.key);
  const link = linkTo(view, params, { alert: group.alerts[0].fingerprint, time: null });
  const open = () => {
    if (isSingle) return openLink(link);
    if (!isPaged) return toggle(opened, group.key);
    opened.delete(group.key);
    replaceLink(linkHere({ open: null, offset: null }));
  };
  const click = event => {
    if (!event.target.closest('a, button, input, .members') && !getSelection().toString()) open();
  };
  const press = event => {
    if (event.key === 'Enter' && event.target === event.currentTarget) open();
  };
  return html`
    <li class="group ${group.severity} ${group.isGone ? 'gone' : ''}" tabindex="-1" data-row
      data-key=${group.key} data-tone=${group.outcomes?.[0].pageTone} @click=${click} @keydown=${press}>
      ${canSilence ? checkbox(group, name) : html`<span></span>`}
      ${icon(group.severity, group.severity)}
      <div class="what">
        <h2>
          ${isSingle && html`<a href=${link}>${name}</a>`}
          ${!isSingle && html`<button aria-expanded=${isOpen} @click=${open}>${name}</button>`}
          ${!isSingle && html`<span class="count">${number(group.count)}</span>`}
          ${labelList(Object.fromEntries(shownLabels), { view, params })}
        </h2>
        <p>
          ${!isSingle && differingLabel(group)}<bdi>${group.summary}</bdi>
        </p>
        ${canSilence && quickButtons(group, name, feed)}
      </div>
      ${hasHistory && html`<span class="day">${rowStrip(group.key)}</span>`}
      <span class="age">${age(group.since)}</span>
      ${group.isGone && html`<span class="notifications">Resolved or filtered out</span>`}
      ${!group.isGone && groupStatus(group, shownReasons)}
      ${isOpen && !isSingle && memberList(group, { view, params })}
    </li>
  `;
}

function checkbox(group, name) {
  return html`
    <input type="checkbox" aria-label="Select ${name}" .checked=${selected.has(group.key)}
      @change=${() => toggle(selected, group.key)} />
  `;
}

function quickButtons(group, name, feed) {
  const isUndo = isAcknowledged(group);
  const [action, key, change] = isUndo ? ['Unacknowledge', 'u', unacknowledge] : ['Acknowledge', 'a', acknowledgeSelected];
  const acknowledgeButton = html`
    <button aria-label="${action} ${name}" title="${action} (${key})" @click=${() => changeGroups(change, [group], feed)}>
      ${icon(isUndo ? 'unacknowledge' : 'acknowledged')}
    </button>
  `;
  return html`
    <div class="quick">
      ${canAcknowledge && acknowledgeButton}
      <button aria-label="Silence ${name}" title="Silence (s)" @click=${() => silenceGroups([group])}>
        ${icon('silenced')}
      </button>
    </div>
  `;
}

function memberList(group, address) {
  const sorted = differingFirst(group.alerts.map(alert => alert.labels), group.labels);
  return html`
    <ul class="members">
      ${group.alerts.map(alert => keyed(alert.fingerprint, memberRow(alert, address, sorted)))}
      ${group.count > group.alerts.length && pageLinks(group, address.params)}
    </ul>
  `;
}

function pageLinks({ key, count, alerts, offset }, params) {
  const focusRow = event => event.target.closest('.group').querySelector('h2 button').focus();
  const link = (from, text) =>
    html`<a href=${linkTo('alerts', params, { open: key, offset: from || null })} @click=${focusRow}>${text}</a>`;
  const first = count > ALERTS_PER_PAGE ? `${ALERTS_PER_PAGE} of` : 'all';
  if (offset === undefined) return html`<li class="pages">${link(0, `Show ${first} ${number(count)}`)}</li>`;
  const end = offset + alerts.length;
  return html`
    <li class="pages">
      <span class="faint">${number(offset + 1)}–${number(end)} of ${number(count)}</span>
      ${offset > 0 && link(Math.max(0, offset - ALERTS_PER_PAGE), 'Previous')}${end < count && link(end, 'Next')}
    </li>
  `;
}

function memberRow(alert, { view, params }, sorted) {
  const { fingerprint, summary, labels, since } = alert;
  const isCurrent = params.get('alert') === fingerprint;
  return html`
    <li data-alert=${fingerprint}>
      ${alert.pageOutcome && outcomeIcon(alert)}
      <a data-row href=${linkTo(view, params, { alert: fingerprint, time: null })} aria-current=${isCurrent ? 'true' : null}>
        <bdi>${summary || 'No summary'}</bdi>
      </a>
      ${labelList(Object.fromEntries(sorted(labels)), { view, params })}
      <span class="age">${age(since)}</span>
    </li>
  `;
}

/** What can be done with the selected groups. The bar says how many alerts that are. */
export function selectionBar(groups, feed) {
  const chosen = groups.filter(group => selected.has(group.key));
  if (!chosen.length) return null;
  const clear = () => {
    selected.clear();
    draw();
  };
  const acknowledgeButton = chosen.every(isAcknowledged)
    ? html`<button @click=${() => changeGroups(unacknowledge, chosen, feed)}>Unacknowledge <kbd>u</kbd></button>`
    : html`<button class="main" @click=${() => changeGroups(acknowledgeSelected, chosen, feed)}>Acknowledge <kbd>a</kbd></button>`;
  return html`
    <div class="selection" role="toolbar" aria-label="Selection">
      <b>${plural(countAlerts(chosen), 'alert')} in ${plural(chosen.length, 'group')}</b>
      ${canAcknowledge && acknowledgeButton}
      <button @click=${() => silenceGroups(chosen)}>Silence… <kbd>s</kbd></button>
      <button class="quiet" aria-label="Clear selection" @click=${clear}>${icon('close')}</button>
    </div>
  `;
}

export function toggleSelected(key) {
  if (key && canSilence) toggle(selected, key);
}

/** `change` is `acknowledgeSelected` or `unacknowledge`. */
export function changeChosen(change, key, feed) {
  const alert = chosenAlert(key, feed);
  if (alert) change([alertQuery(alert)], feed);
  else changeGroups(change, chosenGroups(key, feed), feed);
}

export function silenceChosen(key, feed) {
  const alert = chosenAlert(key, feed);
  if (!alert) return silenceGroups(chosenGroups(key, feed));
  attempt(async () => {
    const { count, labels } = await send('GET', acknowledgementsUrl(alertQuery(alert)));
    if (count) openSilenceForm(filterFor(labels), count);
  });
}

/** The fingerprint of the focused or open alert, unless rows are selected or another row has the focus. */
function chosenAlert(key, feed) {
  const [group] = chosenGroups(key, feed);
  if (group && selected.has(group.key)) return undefined;
  const focused = document.activeElement.closest('[data-alert]')?.dataset.alert;
  const open = readAddress().params.get('alert');
  if (focused || !key || !open) return focused ?? open;
  if (!group) return undefined;
  const { labels = {} } = feed.get('acknowledgements').data ?? {};
  const mayBeUnlisted = group.count > group.alerts.length;
  const hasLabels = Object.entries(group.labels).every(([name, value]) => labels[name] === value);
  const isInRow = group.alerts.some(({ fingerprint }) => fingerprint === open) || (mayBeUnlisted && hasLabels);
  return isInRow ? open : undefined;
}

/** The selected groups; if there are none, the one that has the focus. */
function chosenGroups(key, feed) {
  const groups = feed.get('groups').data?.groups ?? [];
  const chosen = groups.filter(group => selected.has(group.key));
  return chosen.length ? chosen : groups.filter(group => group.key === key);
}

/** The selection's bar stays until the end, or a double tap would hit the row below it. */
async function changeGroups(change, groups, feed) {
  if (groups.length) await change(groups.map(rowQuery), feed);
  for (const { key } of groups) selected.delete(key);
}

function isAcknowledged({ count, notifications }) {
  const lines = notifications.filter(({ state }) => state === 'acknowledged');
  return sum(lines, line => line.count ?? count) === count;
}

/** Selects a row's alerts under the view's filters. If the row lists them all, one that has joined since is left out. */
function rowQuery({ key, count, alerts }) {
  const listed = count === alerts.length && { fingerprint: alerts.map(({ fingerprint }) => fingerprint).join() };
  return { ...viewQuery(), row: key, ...listed };
}

function viewQuery() {
  const { params } = readAddress();
  const view = [...params].filter(([name]) => ['filter', 'text', 'receiver', 'group'].includes(name));
  return { ...Object.fromEntries(view), state: params.get('state') || DEFAULT_STATES };
}

/** The rows' labels can match more than the rows show, as after a search. The server knows what keeps the others out. */
function silenceGroups(groups) {
  if (!groups.length) return;
  selected.clear();
  const { params } = readAddress();
  const grouping = params.get('group');
  const labels = groups.map(group => ({ ...(grouping && { [grouping]: '' }), ...rowLabels(group) }));
  // A silence needs one matcher that does not match the empty string.
  const isValid = Object.keys(labels[0]).some(name => labels.every(one => one[name]));
  const silence = narrowed(params.get('filter'), [...matchersFor(labels), ...(isValid ? [] : [ANY_NAME])]);
  const view = Object.entries({ ...viewQuery(), silence });
  attempt(async () => {
    const { toSilence } = await send('GET', acknowledgementsUrl([...view, ...groups.map(({ key }) => ['row', key])]));
    openSilenceForm(narrowed(silence, fromApi(toSilence)), countAlerts(groups));
  });
}

function countAlerts(groups) {
  return sum(groups, group => group.count);
}

function toggle(set, key) {
  if (!set.delete(key)) set.add(key);
  draw();
}
