// A new silence, or one that is changed. The right half shows what it silences.

import { html } from './html.js';
import { countsOf } from './actions.js';
import { askAgain, linkTo, openLink, replaceLink } from './address.js';
import { authorField, knownAuthor } from './author.js';
import { send } from './feed.js';
import { fromApi, printMatcher, printMatchers, toApi } from './matchers.js';
import { caution, choiceButton, nameList, plural, sum, waitingFor } from './parts.js';
import { showToast } from './screen.js';
import { fieldHints, filterRequest, readField, resetFields } from './search.js';
import { forwardsOnly } from './settings.js';
import { previewOf, previewRequests } from './silence_preview.js';
import { HOUR, duration, minute, now, toMs } from './time.js';
import { timeField } from './time_field.js';
import { continueInAlertmanager, onlyLocalRoutes } from './upstream.js';
import { currentSilence, hasChanged, write } from './writes.js';

const DURATIONS = [HOUR / 2, HOUR, 2 * HOUR, 8 * HOUR, 24 * HOUR, 7 * 24 * HOUR];
/** What people write most, for those who have one hand free. */
const COMMENTS = ['Working on it', 'Maintenance', 'Known issue'];

/** What has been entered. Each matcher can be switched off and on again; `endsAt` counts instead of `duration`. */
const EMPTY = { matchers: [], typed: '', duration: 2 * HOUR, comment: '' };
/** What two people can both change: its name, its keys in `draft`, and its value in a silence. */
const FIELDS = [
  ['matchers', ['matchers'], ({ matchers }) => fromApi(matchers).map(printMatcher).sort().join()],
  ['start', ['startsAt'], ({ status, startsAt }) => status.state === 'pending' && toMs(startsAt)],
  ['end', ['endsAt', 'duration'], ({ endsAt }) => toMs(endsAt)],
  ['comment', ['comment'], ({ comment }) => comment],
];
/** `id` and `silence` are of the one that is changed. `sent` is what the last Save has sent. */
let draft = EMPTY;
/** The part of `draft` that the user has changed. */
let edits;
/** The link to the view that opened the form. */
let origin;

export const silenceForm = {
  title: heading,

  enter: ({ view, params }, before, opener) => {
    const [id, filter] = [params.get('id') ?? undefined, params.get('filter') ?? ''];
    if (before.view === view && draft.id === id && (id || draft.filter === filter)) return;
    // On a phone the last message would lie on the form's buttons.
    showToast();
    origin = opener && linkTo(opener.view, opener.params, { alert: null, time: null, id: null });
    [draft, edits] = [{ ...EMPTY, id, filter, comment: params.get('comment') ?? '', isLoading: Boolean(id || filter) }, {}];
    if (draft.isLoading) load(draft);
  },

  requests: () => ({ ...previewRequests(chosenMatchers()), ...filterRequest(printMatchers(chosenMatchers())) }),

  show: (feed, { params }) => html`
    <div class="title"><h1>${heading()}</h1></div>
    ${draft.isLoading ? waitingFor(draft) : halves(feed, Number(params.get('expected') ?? Infinity))}
  `,
};

function heading() {
  return draft.id ? 'Edit silence' : 'New silence';
}

function halves(feed, expected) {
  return html`
    <div class="halves">
      ${form(feed, expected)}
      <section class="preview" aria-label="Preview" aria-live="polite">${previewOf(chosenMatchers(), feed)}</section>
    </div>
  `;
}

/** Asks once: nothing takes away what is being written. */
async function load(loading) {
  const { id, filter } = loading;
  try {
    const silence = id && (await currentSilence(id));
    const read = !id && (await readField({ filter }));
    const isCopy = id && (await send('GET', 'api/v1/silenced')).editUpstream.includes(silence.id);
    const preview = read && (await send('GET', previewRequests(read.matchers).preview));
    if (draft !== loading) return;
    if (isCopy) return replaceLink(`#/silences/${silence.id}`);
    if (!silence) Object.assign(draft, read ? suggested(read.matchers, preview) : { typed: filter });
    else if (isExpired(silence)) return replaceLink(linkToRenew(silence));
    else adopt(silence);
    draft.isLoading = false;
  } catch (error) {
    loading.error = error.message;
  }
  askAgain();
}

/** A silence that goes to the Alertmanagers must match the labels that they receive. Without its tenant, it would mute every tenant. */
function suggested(matchers, { relabeled, unmuted }) {
  const excluded = unmuted ? [] : relabeled.filter(name => name !== '__tenant__');
  return { excluded, matchers: matchers.map(matcher => ({ ...matcher, isOn: !excluded.includes(matcher.name) })) };
}

/** Takes over the fields that the user has not changed. */
function adopt(silence) {
  const { comment, endsAt, matchers } = silence;
  Object.assign(draft, { silence, comment, endsAt: toMs(endsAt), matchers: switchedOn(fromApi(matchers)) }, edits);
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
  Object.assign(draft, changes);
  Object.assign(edits, changes);
  askAgain();
}

/** What has to be done before the silence can be saved. */
function missing() {
  if (!chosenMatchers().length) return 'Add at least one matcher.';
  if (endsAt() <= now()) return 'The end must be in the future.';
  return endsAt() <= startsAt() && 'The end must be after the start.';
}

function form(feed, expected) {
  const { data, isWaiting } = feed.get('preview');
  const type = event => {
    resetFields();
    change({ typed: event.target.value });
  };
  const elsewhere = data?.elsewhere ?? [];
  const relabeled = data?.relabeled ?? [];
  const filter = printMatchers(chosenMatchers().filter(({ name }) => !relabeled.includes(name)));
  const isUpstream = forwardsOnly || elsewhere.length > 0;
  return html`
    <form class="form" @submit=${event => save(event, feed)}>
      <fieldset>
        <legend>Silence alerts that match all of</legend>
        ${draft.matchers.length > 0 && matcherChoices()}
        <div class="add">
          <input class="mono" name="matcher" aria-label="Add a matcher" placeholder='cluster="eu-west-1"'
            autocomplete="off" spellcheck="false" .value=${draft.typed} @input=${type}
            @keydown=${event => event.key === 'Enter' && addMatchers(event)} />
          <button type="button" @click=${addMatchers}>Add</button>
        </div>
        ${fieldHints(feed)}
      </fieldset>
      ${!data?.unmuted && relabelingNote(relabeled)}
      ${data?.unmuted && onlyLocalRoutes(data.unmuted, filter)}
      ${data?.handover && caution(draft.silence?.note ? `Current state: ${draft.silence.note}.` : data.handover)}
      ${isUpstream ? data && continueInAlertmanager(elsewhere, filter) : details(data?.alerts, expected, isWaiting)}
    </form>
  `;
}

function relabelingNote(relabeled) {
  const why = names => `alert_relabel_configs drops or changes ${nameList(names, 3)} on the way to Alertmanager`;
  if (relabeled.length) return caution(`${why(relabeled)}, so these matchers would not mute those alerts there.`);
  const excluded = draft.excluded?.filter(name => !chosenMatchers().some(one => one.name === name)) ?? [];
  return excluded.length > 0 && html`<small>${why(excluded)}, so the silence leaves that out.</small>`;
}

/** Until the preview is current, the button would name the wrong number of alerts. */
function details(alerts, expected, isWaiting) {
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
    ${authorField()}
    <div class="buttons">
      ${alerts > expected && caution(`You selected ${plural(expected, 'alert')}. These matchers also match ${alerts - expected} more.`)}
      <button class="main" ?disabled=${reason || isWaiting}>${draft.id ? 'Save' : create}</button>
      <a class="button" href=${origin ?? '#/silences'}>Cancel</a>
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
  return choiceButton(comment, draft.comment === comment, () => change({ comment }));
}

function durationChoice(length) {
  const isChosen = !draft.endsAt && draft.duration === length;
  return choiceButton(duration(length), isChosen, () => change({ duration: length, endsAt: undefined }));
}

async function addMatchers(event) {
  event.preventDefault();
  const { typed } = draft;
  const read = await readField({ typed });
  if (!read || typed !== draft.typed) return;
  const added = read.matchers.map(printMatcher);
  const others = draft.matchers.filter(matcher => !added.includes(printMatcher(matcher)));
  change({ matchers: [...others, ...switchedOn(read.matchers)], typed: '' });
}

function save(event, feed) {
  // Without a label that is typed and not added yet, more would be silenced than was meant.
  if (draft.typed.trim()) return addMatchers(event);
  event.preventDefault();
  const { silence: before, comment } = draft;
  const length = duration(endsAt() - Math.max(now(), startsAt()));
  const start = isScheduled() && minute(startsAt());
  const after = {
    ...before,
    matchers: toApi(chosenMatchers()),
    comment,
    createdBy: (event.target.elements.author?.value.trim() ?? knownAuthor()) || (before?.createdBy ?? ''),
    // A start in the past is the server's present.
    startsAt: new Date(before || start ? startsAt() : now() - HOUR),
    endsAt: new Date(endsAt()),
  };
  const { relabeled = [], unmuted } = feed.get('preview').data ?? {};
  const done = async () => {
    openLink(start ? '#/silences' : (origin ?? (before ? '#/silences' : '#/alerts')));
    if (before) return 'Silence updated.';
    if (start) return `Silence scheduled for ${length} from ${start}.`;
    if (relabeled.length && !unmuted) return `Silence created for ${length}. Alertmanager receives some alerts with labels that it does not match.`;
    return `${plural(sum(Object.values(await countsOf(after.matchers))), 'alert')} silenced for ${length}.`;
  };
  const saving = draft;
  const prepare = async () => {
    const saved = saving.sent && (await findSaved(saving.sent));
    const problem = !saved && before && (await conflict(before, after));
    if (problem) return problem;
    saving.sent = after;
    return { changes: [{ before: saved || before, after: saved && !start ? { ...after, startsAt: saved.startsAt } : after }], done };
  };
  // Undo would only go back to the earlier attempt.
  write('form', feed, prepare, !saving.sent);
}

/** The silence that an earlier Save has left, if only its response was lost. Its end is exact to the millisecond. */
async function findSaved(sent) {
  const filters = fromApi(sent.matchers).map(matcher => ['filter', printMatcher(matcher)]);
  return (await send('GET', `api/v2/silences?${new URLSearchParams(filters)}`)).find(one => !hasChanged(sent, one));
}

/** If someone else has changed the silence, this brings the form up to date and says so. */
async function conflict(before, after) {
  const current = await currentSilence(before.id);
  if (isExpired(current)) {
    replaceLink(linkToRenew(after));
    return 'This silence expired while you were editing it. You can create a new one.';
  }
  if (!hasChanged(before, current)) return;

  // Where both have changed a field, the user must see the other's value before overwriting it.
  const clashes = FIELDS.filter(([, keys, valueOf]) => keys.some(key => key in edits) && valueOf(before) !== valueOf(current));
  for (const key of clashes.flatMap(([, keys]) => keys)) {
    delete edits[key];
    draft[key] = EMPTY[key];
  }
  adopt(current);
  askAgain();
  const shown = clashes.length ? `shows their ${clashes.map(([name]) => name).join(' and ')} in place of yours` : 'has both changes';
  return `Not saved: someone else has changed this silence. The form now ${shown}. Check it, and save again.`;
}

/** The form for a new silence like this one. */
export function linkToRenew({ matchers, comment }) {
  return `#/silences/new?${new URLSearchParams({ filter: printMatchers(fromApi(matchers)), comment })}`;
}
