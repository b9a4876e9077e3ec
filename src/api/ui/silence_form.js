// A new silence, or one that is changed. The right half shows what it silences.

import { html } from './html.js';
import { askAgain, openLink, replaceLink } from './address.js';
import { authorField, knownAuthor } from './author.js';
import { send } from './feed.js';
import { asMeant, fromApi, parseMatchers, printMatcher, printMatchers, toApi } from './matchers.js';
import { plural, waitingFor } from './parts.js';
import { attempt, showToast } from './screen.js';
import { forwardsOnly } from './settings.js';
import { previewOf, previewRequests } from './silence_preview.js';
import { clock, duration, now, toMs } from './time.js';
import { timeField } from './time_field.js';
import { continueInAlertmanager, onlyLocalRoutes } from './upstream.js';

const HOUR = 3_600_000;
const DURATIONS = [HOUR / 2, HOUR, 2 * HOUR, 8 * HOUR, 24 * HOUR, 7 * 24 * HOUR];
/** What people write most, for those who have one hand free. */
const COMMENTS = ['Working on it', 'Maintenance', 'Known issue'];

/** What has been entered. Each matcher can be switched off and on again; `endsAt` counts instead of `duration`. */
const EMPTY = { filter: undefined, matchers: [], duration: 2 * HOUR, endsAt: undefined, comment: '' };
/** `id` and `silence` are of the one that is changed: `silence` is undefined until the server has answered. */
let draft = EMPTY;

export const silenceForm = {
  title: () => heading(),

  enter: ({ view, params }, before) => {
    const [id, filter] = [params.get('id') ?? undefined, params.get('filter') ?? ''];
    if (before.view === view && draft.id === id && (id || draft.filter === filter)) return;
    // On a phone the last message would lie on the form's buttons.
    if (!before.view.startsWith('silences/')) showToast();
    if (id) return edit(id);
    draft = { ...EMPTY, filter, matchers: switchedOn(parseMatchers(filter)), comment: params.get('comment') ?? '' };
  },

  requests: () => previewRequests(chosenMatchers()),

  show: (feed, { params }) => html`
    <div class="title"><h1>${heading()}</h1></div>
    ${draft.id && !draft.silence ? waitingFor(draft) : halves(feed, Number(params.get('expected') ?? Infinity))}
  `,
};

function heading() {
  return draft.id ? 'Edit silence' : 'New silence';
}

function halves(feed, expected) {
  return html`
    <div class="halves">
      ${form(feed.get('preview').data, feed)}
      <section class="preview" aria-label="Preview" aria-live="polite">
        ${previewOf(chosenMatchers(), expected, feed)}
      </section>
    </div>
  `;
}

/** Asks for the silence once: nothing takes away what is being written. */
async function edit(id) {
  draft = { ...EMPTY, id };
  let changes;
  try {
    const silence = await silenceOf(id);
    if (isExpired(silence)) return replaceLink(linkToRenew(silence));
    const { comment, endsAt, matchers } = silence;
    changes = { silence, comment, endsAt: toMs(endsAt), matchers: switchedOn(fromApi(matchers)) };
  } catch (error) {
    changes = { error: error.message };
  }
  if (draft.id === id) change(changes);
}

function silenceOf(id) {
  return send('GET', `api/v2/silence/${encodeURIComponent(id)}`);
}

function isExpired(silence) {
  return silence.status.state === 'expired';
}

function switchedOn(matchers) {
  return matchers.map(matcher => ({ ...matcher, isOn: true }));
}

function startsAt() {
  return draft.startsAt ?? (draft.silence ? toMs(draft.silence.startsAt) : now());
}

function isScheduled() {
  return (draft.startsAt ?? toMs(draft.silence?.startsAt)) > now();
}

function endsAt() {
  return draft.endsAt ?? Math.max(now(), startsAt()) + draft.duration;
}

function chosenMatchers() {
  return draft.matchers.filter(matcher => matcher.isOn);
}

function change(changes) {
  draft = { ...draft, ...changes };
  askAgain();
}

/** What has to be done before the silence can be saved. */
function missing() {
  if (!chosenMatchers().length) return 'Add at least one matcher.';
  if (endsAt() <= now()) return 'The end must be in the future.';
  return endsAt() <= startsAt() && 'The end must be after the start.';
}

function form(data, feed) {
  const elsewhere = data?.elsewhere ?? [];
  const isUpstream = forwardsOnly || elsewhere.length > 0;
  return html`
    <form class="form" @submit=${event => save(event, feed)}>
      <fieldset>
        <legend>Silence alerts that match all of</legend>
        ${draft.matchers.length > 0 && matcherChoices()}
        <div class="add">
          <input class="mono" name="matcher" aria-label="Add a matcher" placeholder='cluster="eu-west-1"'
            autocomplete="off" spellcheck="false" @keydown=${event => event.key === 'Enter' && addMatchers(event)} />
          <button type="button" @click=${addMatchers}>Add</button>
        </div>
      </fieldset>
      ${data?.unmuted && onlyLocalRoutes(data.unmuted, printMatchers(chosenMatchers()))}
      ${isUpstream ? data && continueInAlertmanager(elsewhere, printMatchers(chosenMatchers())) : details(data?.alerts)}
    </form>
  `;
}

function details(alerts) {
  const reason = missing();
  const create = isScheduled() ? 'Schedule silence' : alerts ? `Silence ${plural(alerts, 'alert')}` : 'Create silence';
  const type = event => change({ comment: event.target.value });
  const startNow = () => change({ startsAt: draft.silence && now() });
  return html`
    <fieldset>
      <legend>Duration</legend>
      <div class="choices">${DURATIONS.map(durationChoice)}</div>
      <div class="range">
        ${timeField('Starts at', startsAt(), time => change({ startsAt: time }))}
        ${isScheduled() && html`<button type="button" @click=${startNow}>Start now</button>`}
      </div>
      ${timeField('Expires at', endsAt(), time => change({ endsAt: time }))}
    </fieldset>
    <label>
      Comment
      <input name="comment" placeholder="Replacing the power supply of rack 12, OPS-4412"
        .value=${draft.comment} @input=${type} />
    </label>
    <div class="choices" role="group" aria-label="Suggested comments">${COMMENTS.map(commentChoice)}</div>
    ${authorField(draft.silence?.createdBy)}
    <div class="buttons">
      <button class="main" ?disabled=${reason}>${draft.id ? 'Save' : create}</button>
      <a class="button" href="#/silences">Cancel</a>
      ${reason && html`<small>${reason}</small>`}
    </div>
  `;
}

function matcherChoices() {
  const toggle = matcher =>
    change({ matchers: draft.matchers.map(one => (one === matcher ? { ...one, isOn: !one.isOn } : one)) });
  const choice = matcher => html`
    <button type="button" class="choice mono" aria-pressed=${matcher.isOn} @click=${() => toggle(matcher)}>
      <bdi>${printMatcher(matcher)}</bdi>
    </button>
  `;
  return html`
    <div class="choices">${draft.matchers.map(choice)}</div>
    <small>Click a matcher to exclude it. Fewer matchers silence more alerts.</small>
  `;
}

function commentChoice(comment) {
  const choose = () => change({ comment });
  return html`
    <button type="button" class="choice" aria-pressed=${draft.comment === comment} @click=${choose}>${comment}</button>
  `;
}

function durationChoice(length) {
  const choose = () => change({ duration: length, endsAt: undefined });
  const isChosen = !draft.endsAt && draft.duration === length;
  return html`
    <button type="button" class="choice" aria-pressed=${isChosen} @click=${choose}>
      ${duration(length)}
    </button>
  `;
}

function addMatchers(event) {
  event.preventDefault();
  const field = event.target.closest('form').elements.matcher;
  const added = switchedOn(parseMatchers(asMeant(field.value)));
  if (!added.length) return showToast('Enter a matcher such as cluster="eu-west-1".');
  field.value = '';
  change({ matchers: [...draft.matchers, ...added] });
}

function save(event, feed) {
  // Without a label that is typed and not added yet, more would be silenced than was meant.
  if (event.target.elements.matcher.value.trim()) return addMatchers(event);
  event.preventDefault();
  const alerts = feed.get('preview').data?.alerts ?? 0;
  const { silence: old, comment } = draft;
  const length = duration(endsAt() - Math.max(now(), startsAt()));
  const start = isScheduled() && clock(startsAt(), { seconds: false });
  const silence = {
    ...old,
    matchers: toApi(chosenMatchers()),
    comment,
    createdBy: event.target.elements.author?.value.trim() ?? knownAuthor(),
    startsAt: new Date(startsAt()),
    endsAt: new Date(endsAt()),
  };
  attempt(async () => {
    if (old && isExpired(await silenceOf(old.id))) {
      replaceLink(linkToRenew(silence));
      return showToast('This silence expired while you were editing it. You can create a new one.');
    }
    const { silenceID } = await send('POST', 'api/v2/silences', silence);
    openLink(old || start ? '#/silences' : '#/alerts');
    if (old) return sayChanged('Silence updated.', { ...old, id: silenceID }, feed);
    const done = start ? `Silence scheduled for ${length} from ${start}.` : `${plural(alerts, 'alert')} silenced for ${length}.`;
    showToast(done, async () => {
      await send('DELETE', `api/v2/silence/${silenceID}`);
      await feed.refresh();
      showToast('Silence expired.');
    });
  });
}

/** The form for a new silence like this one. */
export function linkToRenew({ matchers, comment }) {
  return `#/silences/new?${new URLSearchParams({ filter: printMatchers(fromApi(matchers)), comment })}`;
}

/** Says that a silence was changed, and offers to make it again what it was `before`. */
export async function sayChanged(text, before, feed) {
  await feed.refresh();
  showToast(text, async () => {
    await send('POST', 'api/v2/silences', before);
    await feed.refresh();
    showToast('Change undone.');
  });
}
