// What can be done with alerts, from wherever they are shown.

import { openLink } from './address.js';
import { send } from './feed.js';
import { matchersFor, printMatchers, toApi } from './matchers.js';
import { plural } from './parts.js';
import { attempt, showToast } from './screen.js';
import { now } from './time.js';

/** Whoever has forgotten an alert is notified again after this time. */
const LONGEST = 8 * 3_600_000;

/** Says who works on the alerts, as far as they pass a filter: they are not notified again until they resolve. */
export function acknowledge(labelSets, feed, filter = []) {
  const { notifies } = feed.get('groups').data ?? {};
  if (notifies === 'shadow') return showToast('Nobody is notified from here. Acknowledge it where people are.');
  if (notifies === 'fallback')
    return showToast('The Alertmanagers notify, and know no acknowledgements. Silence it there.');
  // One for each: one for all would also match alerts that were not chosen.
  const narrowed = labels => [...matchersFor([labels]), ...filter.filter(({ name }) => !(name in labels))];
  const chosen = labelSets.map(labels => toApi(narrowed(labels))).filter(matchers => matchers.length);
  if (!chosen.length) return;
  const names = new Set(labelSets.map(labels => labels.alertname ?? Object.values(labels).join(' ')));
  const what = names.size === 1 ? [...names][0] : plural(names.size, 'alert');
  const acknowledgement = {
    annotations: { acknowledgement: 'true' },
    comment: 'Working on it',
    createdBy: localStorage.getItem('author') ?? 'somebody',
    startsAt: new Date(now()),
    endsAt: new Date(now() + LONGEST),
  };
  const make = matchers => send('POST', 'api/v2/silences', { ...acknowledgement, matchers });
  const end = ({ silenceID }) => send('DELETE', `api/v2/silence/${silenceID}`);
  attempt(async () => {
    const made = await Promise.all(chosen.map(make));
    await feed.refresh();
    showToast(`Acknowledged ${what}. No repeats until it resolves.`, async () => {
      await Promise.all(made.map(end));
      await feed.refresh();
      showToast('No longer acknowledged.');
    });
  });
}

/** Opens the form for a silence of `expected` alerts: it warns if the matchers match more. */
export function openSilenceForm(labelSets, expected) {
  if (!labelSets.length) return;
  const filter = encodeURIComponent(printMatchers(matchersFor(labelSets)));
  openLink(`#/silences/new?filter=${filter}&expected=${expected}`);
}

export function copyLink() {
  // Browsers have no clipboard for pages without TLS.
  if (!navigator.clipboard) return showToast('Copy the address of this page: it opens exactly this view.');
  attempt(async () => {
    await navigator.clipboard.writeText(location.href);
    showToast('Link copied. It opens exactly this view.');
  });
}
