// What can be done with alerts, from wherever they are shown.

import { acknowledgementsUrl } from './acknowledgements.js';
import { openLink } from './address.js';
import { askForAuthor, knownAuthor } from './author.js';
import { send } from './feed.js';
import { matchersFor, printMatchers } from './matchers.js';
import { number, plural } from './parts.js';
import { attempt, showToast } from './screen.js';
import { now } from './time.js';

/** Whoever has forgotten an alert is notified again after this time. */
export const LONGEST = 8 * 3_600_000;

/** Acknowledges the alerts that the queries to `GET /api/v1/acknowledgements` select. */
export function acknowledgeSelected(queries, feed) {
  attempt(async () => {
    const selections = await Promise.all(queries.map(query => send('GET', acknowledgementsUrl(query))));
    if (selections.length) await acknowledge(selections, feed);
  });
}

/** Acknowledges the alerts of these responses. Only the server can tell which matchers select no other alert. */
export async function acknowledge(selections, feed, length = LONGEST) {
  const [{ notifies }] = selections;
  if (notifies === 'shadow') return showToast('This tocsin is in shadow mode and sends no notifications.');
  const chosen = selections.flatMap(({ toAcknowledge }) => toAcknowledge.matcherSets);
  if (!chosen.length) return showToast('Nothing to acknowledge: the alerts have resolved or changed.');
  const createdBy = knownAuthor() || (await askForAuthor());
  if (!createdBy) return;
  const acknowledgement = {
    annotations: { acknowledgement: 'true' },
    comment: 'Working on it',
    createdBy,
    // The server moves a past start to its own present, whatever the browser's clock says.
    startsAt: new Date(now() - LONGEST),
    endsAt: new Date(now() + length),
  };
  const make = matchers => send('POST', 'api/v2/silences', { ...acknowledgement, matchers });
  const end = ({ silenceID }) => send('DELETE', `api/v2/silence/${silenceID}`);
  attempt(async () => {
    const made = await Promise.all(chosen.map(make));
    await feed.refresh();
    showToast(describe(selections), async () => {
      await Promise.all(made.map(end));
      await feed.refresh();
      showToast('Acknowledgement removed.');
    });
  });
}

function describe(selections) {
  const total = field => selections.reduce((sum, { toAcknowledge }) => sum + toAcknowledge[field], 0);
  const [name, ...others] = new Set(selections.map(({ labels }) => labels.alertname));
  const what = plural(total('alerts'), name && !others.length ? `${name} alert` : 'alert');
  if (total('left')) return `Acknowledged ${what}. Acknowledge again for the other ${number(total('left'))}.`;
  const covered = selections.reduce((sum, selection) => sum + selection.covered, 0);
  if (covered) return `Acknowledged ${what}. That stops only the backup. To stop Alertmanager too, use a silence.`;
  if (selections[0].alsoForwarded)
    return `Acknowledged ${what}. That stops only tocsin's local routes. To stop Alertmanager too, add a silence there.`;
  return `Acknowledged ${what}. A group stops repeating once all its alerts are acknowledged.`;
}

/** Opens the form for a silence of `expected` alerts: it warns if the matchers match more. */
export function openSilenceForm(labelSets, expected, viewFilter = []) {
  if (!labelSets.length) return;
  const own = matchersFor(labelSets);
  const narrowing = viewFilter.filter(({ name }) => !own.some(matcher => matcher.name === name));
  const filter = encodeURIComponent(printMatchers([...own, ...narrowing]));
  openLink(`#/silences/new?filter=${filter}&expected=${expected}`);
}

export function copyLink() {
  // Browsers have no clipboard for pages without TLS.
  if (!navigator.clipboard) return showToast('Copy the URL from the address bar to share this view.');
  attempt(async () => {
    await navigator.clipboard.writeText(location.href);
    showToast('Link copied.');
  });
}
