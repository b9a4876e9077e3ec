// What can be done with alerts, from wherever they are shown.

import { acknowledgementsUrl } from './acknowledgements.js';
import { openLink } from './address.js';
import { askForAuthor, knownAuthor } from './author.js';
import { send } from './feed.js';
import { fromApi, printMatchers } from './matchers.js';
import { number, plural, sum } from './parts.js';
import { attempt, showToast } from './screen.js';
import { HOUR, now } from './time.js';
import { currentSilence, write } from './writes.js';

/** Whoever has forgotten an alert is notified again after this time. */
export const LONGEST = 8 * HOUR;

function select(queries) {
  return Promise.all(queries.map(query => send('GET', acknowledgementsUrl(query))));
}

/** Acknowledges the alerts that the queries to `GET /api/v1/acknowledgements` select. */
export function acknowledgeSelected(queries, feed) {
  return write(JSON.stringify(queries), feed, async () => acknowledgement(await select(queries)));
}

/** The plan for the alerts of these responses. Only the server can tell which matchers select no other alert. */
export async function acknowledgement(selections, length = LONGEST) {
  if (selections[0].notifies === 'shadow') return 'This tocsin is in shadow mode and sends no notifications.';
  const chosen = selections.flatMap(({ toAcknowledge }) => toAcknowledge.matcherSets);
  if (!chosen.length) return 'Nothing to acknowledge: the alerts have resolved or changed.';
  const createdBy = knownAuthor() || (await askForAuthor());
  const isOwn = ({ count, unacknowledged, acknowledgements }) =>
    !unacknowledged && sum(acknowledgements, ({ by, alerts }) => (by === createdBy ? alerts : 0)) >= count;
  if (selections.every(isOwn)) return 'You have already acknowledged this.';
  const silence = {
    annotations: { acknowledgement: 'true' },
    comment: 'Working on it',
    createdBy,
    // The server moves a past start to its own present, whatever the browser's clock says.
    startsAt: new Date(now() - LONGEST),
    endsAt: new Date(now() + length),
  };
  const changes = chosen.map(matchers => ({ after: { ...silence, matchers } }));
  return createdBy && { changes, done: () => describe(selections) };
}

/** Removes every acknowledgement of the alerts that the queries select. */
export function unacknowledge(queries, feed) {
  return write(`undo ${JSON.stringify(queries)}`, feed, async () => {
    // Each response counts the other queries' alerts among the `others`.
    const others = new Map();
    for (const { id, alerts, others: count } of (await select(queries)).flatMap(one => one.acknowledgements))
      others.set(id, others.has(id) ? others.get(id) - alerts : count);
    if (!others.size) return 'Nothing here is acknowledged.';
    const most = Math.max(...others.values());
    if (most > 0 && !confirm(`This acknowledgement also covers ${plural(most, 'other alert')}. Remove it from all?`)) return;
    const silences = await Promise.all([...others.keys()].map(currentSilence));
    return { changes: silences.map(before => ({ before })), done: () => 'Acknowledgement removed.' };
  });
}

/** The number of alerts in each state that these matchers of a silence select. */
export async function countsOf(matchers) {
  return (await send('GET', `api/v1/groups?limit=0&filter=${encodeURIComponent(printMatchers(fromApi(matchers)))}`)).counts;
}

function describe(selections) {
  const total = field => sum(selections, one => one.toAcknowledge[field]);
  const [name, ...others] = new Set(selections.map(({ labels }) => labels.alertname));
  const what = plural(total('alerts'), name && !others.length ? `${name} alert` : 'alert');
  if (total('left')) return `Acknowledged ${what}. Acknowledge again for the other ${number(total('left'))}.`;
  const covered = sum(selections, one => one.covered);
  const stopped = selections[0].localRoutes ? 'the backup and the local routes' : 'the backup';
  if (covered) return `Acknowledged ${what}. That stops only ${stopped}. To stop Alertmanager too, use a silence.`;
  if (selections[0].alsoForwarded)
    return `Acknowledged ${what}. That stops only tocsin's local routes. To stop Alertmanager too, add a silence there.`;
  return `Acknowledged ${what}. A group stops repeating once all its alerts are acknowledged.`;
}

/** Opens the form for a silence of `expected` alerts: it warns if the matchers match more. */
export function openSilenceForm(filter, expected) {
  openLink(`#/silences/new?filter=${encodeURIComponent(filter)}&expected=${expected}`);
}

export function copyLink() {
  // Browsers have no clipboard for pages without TLS.
  if (!navigator.clipboard) return showToast('Copy the URL from the address bar to share this view.');
  attempt(async () => {
    await navigator.clipboard.writeText(location.href);
    showToast('Link copied.');
  });
}
