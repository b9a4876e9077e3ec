// What can be done with alerts, from wherever they are shown.

import { openLink } from './address.js';
import { askForAuthor, knownAuthor } from './author.js';
import { send } from './feed.js';
import { matchersFor, printMatchers, toApi } from './matchers.js';
import { plural } from './parts.js';
import { attempt, showToast } from './screen.js';
import { now } from './time.js';

/** Whoever has forgotten an alert is notified again after this time. */
const LONGEST = 8 * 3_600_000;

/** Says who works on the alerts, as far as they pass a filter: they are not notified again until they resolve. */
export async function acknowledge(labelSets, feed, filter = []) {
  const { notifies } = feed.get('groups').data ?? feed.get('acknowledgements').data ?? {};
  if (notifies === 'shadow') return showToast('This tocsin is in shadow mode and sends no notifications.');
  if (notifies === 'fallback')
    return showToast('The Alertmanagers send the notifications and do not support acknowledgements. Use a silence.');
  // One for each: one for all would also match alerts that were not chosen.
  const narrowed = labels => [...matchersFor([labels]), ...filter.filter(({ name }) => !(name in labels))];
  const chosen = labelSets.map(labels => toApi(narrowed(labels))).filter(matchers => matchers.length);
  if (!chosen.length) return;
  const createdBy = knownAuthor() || (await askForAuthor());
  if (!createdBy) return;
  const names = new Set(labelSets.map(labels => labels.alertname ?? Object.values(labels).join(' ')));
  const what = names.size === 1 ? [...names][0] : plural(names.size, 'alert');
  const acknowledgement = {
    annotations: { acknowledgement: 'true' },
    comment: 'Working on it',
    createdBy,
    // The server moves a past start to its own present, whatever the browser's clock says.
    startsAt: new Date(now() - LONGEST),
    endsAt: new Date(now() + LONGEST),
  };
  const make = matchers => send('POST', 'api/v2/silences', { ...acknowledgement, matchers });
  const end = ({ silenceID }) => send('DELETE', `api/v2/silence/${silenceID}`);
  attempt(async () => {
    const made = await Promise.all(chosen.map(make));
    await feed.refresh();
    showToast(`Acknowledged ${what}. Repeat notifications stop until it resolves.`, async () => {
      await Promise.all(made.map(end));
      await feed.refresh();
      showToast('Acknowledgement removed.');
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
  if (!navigator.clipboard) return showToast('Copy the URL from the address bar to share this view.');
  attempt(async () => {
    await navigator.clipboard.writeText(location.href);
    showToast('Link copied.');
  });
}
