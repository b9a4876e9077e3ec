// The page is a function of its address and of the server's last answers. `draw` draws all of it, and html.js changes
// what differs: so text stays selected, rows keep the focus, and nothing has to be kept in step by hand.
//
// A view says which answers it needs (`requests`) and draws them (`show`). `keys` are shortcuts of its own.

import { html, render } from './html.js';
import { ack } from './ack.js';
import { readAddress } from './address.js';
import { alertPanel, panelClosed, panelRequests } from './alert.js';
import { alerts } from './alerts.js';
import { authorDialog } from './author.js';
import { CHECK_URL, currentPath, headerVerdict, showInTab } from './check.js';
import { Feed } from './feed.js';
import { icon } from './icons.js';
import { onDemand } from './on_demand.js';
import { currentRow, followPanel } from './panel_focus.js';
import { message } from './parts.js';
import { draw, flushDraw, setPage, showToast, toast } from './screen.js';
import { filterRequest, resetFields } from './search.js';
import { canAcknowledge, canSilence, forwardsOnly, hasHistory, seesNotifications } from './settings.js';
import { followStrips } from './strip.js';
import { clock, duration, minute, now, zone } from './time.js';
import { writing } from './writes.js';

const ICON = new URL('icon.svg', import.meta.url).href;
const silenceForm = onDemand(async () => (await import('./silence_form.js')).silenceForm);
/** Where alerts are only forwarded, there are no routes, unless the Alertmanagers' are read. */
const VIEWS = {
  alerts,
  ack,
  silences: onDemand(async () => (await import('./silences.js')).silences),
  ...(hasHistory && { history: onDemand(async () => (await import('./history.js')).history) }),
  ...(hasHistory && { report: onDemand(async () => (await import('./report.js')).report) }),
  delivery: onDemand(async () => (await import('./delivery.js')).delivery),
  ...(seesNotifications && { routes: onDemand(async () => (await import('./routes.js')).routes) }),
  ...(canSilence && { 'silences/new': silenceForm }),
  ...(canSilence && !forwardsOnly && { 'silences/edit': silenceForm }),
};
/** Beside them an alert can be open. */
const WITH_ALERT = ['alerts', 'history'];
const TABS = [
  { view: 'alerts', name: 'Alerts', key: 'a', picture: 'alerts' },
  { view: 'silences', name: 'Silences', key: 's', picture: 'silenced' },
  { view: 'history', name: 'History', key: 'h', picture: 'history' },
  { view: 'report', name: 'Report', key: 'w', picture: 'report' },
  { view: 'delivery', name: 'Delivery', key: 'd', picture: 'delivery' },
  { view: 'routes', name: 'Routes', key: 'r', picture: 'routes' },
].filter(({ view }) => view in VIEWS);
const SHORTCUTS = {
  '/': 'Search',
  'j k': 'Next, previous row',
  Enter: 'Open',
  ...(canSilence && { x: 'Select', s: 'Silence' }),
  ...(canAcknowledge && { a: 'Acknowledge', u: 'Unacknowledge' }),
  c: 'Copy link',
  Esc: 'Close',
  ...Object.fromEntries(TABS.map(({ key, name }) => [`g ${key}`, `Go to ${name}`])),
};
const MISSING = {
  title: () => 'Not found',
  requests: () => ({}),
  show: (_, { view }) => message(whyMissing(view), html`<a href="#/alerts">Go to Alerts</a>`),
};

/** There an open alert covers everything. The same width is in layout.css. */
const phone = matchMedia('(max-width: 760px)');
const feed = new Feed(showResponse, 'check');
let address = readAddress();
/** The last address outside the silence form. */
let outsideForm;
let navigatedHash;
let isAfterG = false;

function page() {
  const view = currentView();
  const isAlertOpen = WITH_ALERT.includes(address.view) && address.params.has('alert');
  followStrips(feed, address);
  document.title = `${view.title(feed)} · tocsin`;
  return html`
    <a class="skip" href="#main" @click=${skipToContent}>Skip to content</a>
    <header>
      <a class="brand" href="#/alerts"><img src=${ICON} alt="" width="20" height="20" />tocsin</a>
      <nav aria-label="Views">${TABS.map(tabLink)}</nav>
      ${headerVerdict(currentPath(feed))}
      <button class="quiet" title="Switch between local time and UTC" @click=${switchZone}>
        ${minute(now())} ${zone.shortName}
      </button>
      <button class="quiet" aria-label="Switch theme" title="Switch between light and dark theme" @click=${switchTheme}>
        ${icon('theme')}
      </button>
      <button class="quiet keyboard-only" aria-label="Shortcuts" title="Shortcuts (?)" @click=${showHelp}>?</button>
    </header>
    ${staleWarning()}
    <div class="view">
      <main id="main" tabindex="-1" data-view=${address.view} ?inert=${isAlertOpen && phone.matches}>
        ${guarded(view.show)}
      </main>
      ${isAlertOpen && guarded(alertPanel)}
    </div>
    <div class="toast" role="status">${writing.size ? html`<p>Saving…</p>` : toast && toastText()}</div>
    <dialog id="help" aria-labelledby="help-title">
      <h2 id="help-title">Keyboard shortcuts</h2>
      <dl>${Object.entries(SHORTCUTS).map(shortcutItem)}</dl>
      <form method="dialog"><button>Close</button></form>
    </dialog>
    ${authorDialog()}
  `;
}

/** Whatever a view cannot draw, the header stays current. */
function guarded(show) {
  try {
    return show(feed, address);
  } catch (error) {
    reportError(error);
    return message('Cannot show this view', error.message);
  }
}

function toastText() {
  return html`
    <p>
      ${toast.text} ${toast.undo && html`<button @click=${toast.undo}>Undo</button>`}
      <button aria-label="Dismiss" @click=${() => showToast()}>${icon('close')}</button>
    </p>
  `;
}

function shortcutItem([keys, what]) {
  return html`<div><dt>${what}</dt><dd>${keys.split(' ').map(key => html`<kbd>${key}</kbd>`)}</dd></div>`;
}

/** Notifications link to the form for a silence, whatever this server does. */
function whyMissing(view) {
  if (!view.startsWith('silences')) return 'Page not found';
  return canSilence ? 'Edit this silence in Alertmanager' : 'The web UI is read-only';
}

function currentView() {
  return Object.hasOwn(VIEWS, address.view) ? VIEWS[address.view] : MISSING;
}

function tabLink({ view, name, picture }) {
  const isCurrent = address.view.split('/')[0] === view;
  return html`<a href="#/${view}" aria-current=${isCurrent ? 'page' : null}>${icon(picture)}<span>${name}</span></a>`;
}

/** A hidden tab is not drawn, but its icon is still visible. */
function showResponse() {
  if (!feed.get('check').isWaiting) showInTab(currentPath(feed));
  draw();
}

/** Old answers stay readable, but nobody may take them for new ones. */
function staleWarning() {
  const { at, error } = feed.health();
  if (!error || !at) return null;
  return html`
    <div class="stale" role="alert">
      <b>Cannot reach tocsin.</b> Showing data from ${clock(at)}, ${duration(now() - at)} ago.
      <button @click=${() => feed.refresh()}>Retry</button>
    </div>
  `;
}

function navigate() {
  const before = address;
  navigatedHash = location.hash;
  address = readAddress();
  const view = currentView();
  if (before.view !== address.view) resetFields();
  if (view !== silenceForm) outsideForm = address;
  view.enter?.(address, before, outsideForm);
  const explained = panelRequests(address.params);
  const filter = address.view !== 'routes' && filterRequest(address.params.get('filter'));
  feed.request({ ...filter, ...view.requests(address), ...explained, check: CHECK_URL }, view.intervals);
  if (before.view !== address.view) scrollTo(0, 0);
  draw();
  followPanel(address.view, explained.alert && `${address.params.get('alert')} ${address.params.get('time')}`);
}

function followHash() {
  if (location.hash !== navigatedHash) navigate();
}

/** A busy browser delivers keys before `hashchange` and the next frame, while the handlers still hold the old address. */
function catchUp() {
  followHash();
  flushDraw();
}

function pressKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
  const field = event.target.closest('input:not([type=checkbox]), textarea, select');
  if (field && event.key !== 'Escape') return;
  const tab = isAfterG && TABS.find(({ key }) => key === event.key);
  isAfterG = event.key === 'g';
  const ownKey = currentView().keys?.[event.key];
  if (tab) location.hash = `#/${tab.view}`;
  else if (event.key === '?') showHelp();
  else if (event.key === '/') document.querySelector('input[type=search]')?.focus();
  else if (event.key === 'Escape' && field) field.blur();
  else if (event.key === 'Escape' && address.params.has('alert')) location.hash = panelClosed(address);
  else if (event.key === 'j' || event.key === 'k') moveFocus(event.key === 'j' ? 1 : -1);
  else if (ownKey) ownKey(event.target.closest('[data-key]')?.dataset.key, feed);
  else return;
  event.preventDefault();
}

/** The focus is the cursor: it stays with its row when others come and go. */
function moveFocus(by) {
  const rows = [...document.querySelectorAll('[data-row]')];
  const current = rows.indexOf(currentRow());
  rows[Math.max(0, Math.min(rows.length - 1, current < 0 ? 0 : current + by))]?.focus();
}

function skipToContent(event) {
  event.preventDefault();
  document.getElementById('main').focus();
}

function showHelp() {
  document.getElementById('help').showModal();
}

function switchZone() {
  zone.isUtc = !zone.isUtc;
  navigate();
}

function switchTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  dataset.theme = isDark ? 'light' : 'dark';
  localStorage.setItem('theme', dataset.theme);
}

if (localStorage.getItem('theme')) document.documentElement.dataset.theme = localStorage.getItem('theme');
addEventListener('hashchange', followHash);
addEventListener('askagain', navigate);
addEventListener('beforeinput', catchUp, { capture: true });
addEventListener('keydown', catchUp, { capture: true });
addEventListener('keydown', pressKey);
setInterval(() => document.hidden || draw(), 1000);
setPage(() => render(page(), document.body));
navigate();
