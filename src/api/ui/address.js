// The address holds all that a colleague has to see when they open your link: `#/VIEW?PARAMETERS`.
//
// It stands behind the `#`, so the page works below any path, and the links in Alertmanager's notifications
// (`/#/alerts?receiver=…`, `/#/silences/new?filter=…`) open the right view.

/** Alertmanager's page has a switch for each state. */
const SWITCHES = { active: 'firing', silenced: 'silenced', inhibited: 'inhibited', muted: 'muted' };

/** `{ view, params }` of an address. */
export function readAddress(hash = location.hash) {
  const [view, query = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/s);
  const params = new URLSearchParams(query);
  const [, id, isEdited] = view.match(/^silences\/(?!new$|edit$)([^/]+)(\/edit$)?/) ?? [];
  if (id) return { view: isEdited ? 'silences/edit' : 'silences', params: new URLSearchParams({ id }) };
  // Some chat programs write `&quot;` into links.
  if (params.has('filter')) params.set('filter', params.get('filter').replaceAll('&quot;', '"'));
  if (view === 'alerts') readSwitches(params);
  return { view: view === 'status' ? 'delivery' : view || 'alerts', params };
}

/** What Alertmanager's page writes into the addresses of its lists. */
function readSwitches(params) {
  const states = Object.keys(SWITCHES).filter(name => params.get(name) === 'true');
  if (states.length && !params.has('state')) params.set('state', states.map(name => SWITCHES[name]).join());
  if (states.length && !params.has('customGrouping')) params.delete('group');
  for (const name of [...Object.keys(SWITCHES), 'customGrouping']) params.delete(name);
  const receiver = params.get('receiver');
  if (receiver) params.set('receiver', receiver.replace(/\\([^\w])/g, '$1'));
}

/** An address with some parameters changed; null and '' remove one. */
export function linkTo(view, params, changes = {}) {
  const next = new URLSearchParams(params);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null || value === '') next.delete(name);
    else next.set(name, value);
  }
  return next.size ? `#/${view}?${next}` : `#/${view}`;
}

/** Like `linkTo`, for the current address. An event can come before the redraw, when its handler still has the old one. */
export function linkHere(changes) {
  const { view, params } = readAddress();
  return linkTo(view, params, changes);
}

export function openLink(link) {
  location.hash = link;
}

/** Changes the address without a new entry in the browser's history: for what changes with every key. */
export function replaceLink(link) {
  history.replaceState(null, '', link);
  askAgain();
}

/** Lets the view say again which answers it needs, after something else than the address has changed. */
export function askAgain() {
  dispatchEvent(new Event('askagain'));
}
