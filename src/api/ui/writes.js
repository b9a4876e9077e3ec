// Every change of a silence or an acknowledgement, and its Undo.

import { acknowledgementsUrl, ANY_STATE, isAcknowledgement } from './acknowledgements.js';
import { send } from './feed.js';
import { fromApi, printMatcher } from './matchers.js';
import { showToast } from './screen.js';
import { toMs } from './time.js';

/**
 * @typedef {Record<string, any>} Silence As in API v2.
 * @typedef {{ before?: Silence, after?: Silence }} Change `before` is what the user saw.
 * @typedef {{ changes: Change[], done: () => Promise<string> | string }} Plan `done` words the result.
 */

/** Nothing changes for this long, so that the second half of a double tap hits the same control. */
const DOUBLE_TAP = 400;

/** The subjects of the writes under way. */
export const writing = new Set();

/**
 * @param {string} subject A second press for it is ignored until the first has finished.
 * @param {import('./feed.js').Feed} feed
 * @param {() => Promise<Plan | string | undefined> | Plan} prepare A string says why nothing changes. It is empty if the user cancels.
 */
export async function write(subject, feed, prepare, canUndo = true) {
  if (writing.has(subject)) return;
  writing.add(subject);
  showToast();
  /** @type {Change[]} */
  const inverse = [];
  let text;
  try {
    const pause = new Promise(done => setTimeout(done, DOUBLE_TAP));
    const plan = await prepare();
    if (plan) await pause;
    text = typeof plan === 'object' ? await carryOut(plan, inverse) : plan;
  } catch (error) {
    text = `Request failed: ${/** @type {Error} */ (error).message}`;
  }

  if (text) await feed.refresh();
  writing.delete(subject);
  const restore = async () => ({ changes: (await Promise.all(inverse.map(exact))).flat(), done: () => 'Undone.' });
  showToast(text, canUndo && inverse.length > 0 && (() => write(subject, feed, restore, false)));
}

/**
 * @param {Plan} plan
 * @param {Change[]} inverse Receives the opposite of each change that succeeds.
 */
async function carryOut({ changes, done }, inverse) {
  const results = await Promise.allSettled(changes.map(change => apply(change, inverse)));
  const warnings = results.map(result => {
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  });
  const text = await Promise.resolve(done()).catch(() => 'Saved.');
  return `${text} ${warnings.find(Boolean) ?? ''}`;
}

/**
 * @param {Change} change
 * @param {Change[]} inverse
 * @returns {Promise<string | undefined>} The server's warning.
 */
async function apply({ before, after }, inverse) {
  const current = before && (await currentSilence(before.id));
  if (before && hasChanged(before, current)) {
    // An earlier attempt may have succeeded without a response.
    if (after ? !hasChanged(after, current) : current.status.state === 'expired') return;
    throw new Error('the silence has changed or expired meanwhile.');
  }
  if (!after) {
    const response = await send('DELETE', `api/v2/silence/${current.id}`);
    inverse.push({ after: current });
    return response.warning;
  }
  // With its old ID, a local silence stays local when Undo restores it.
  const { silenceID, warning } = await send('POST', 'api/v2/silences', { ...after, id: (current ?? after).id });
  inverse.push({ before: { ...after, id: silenceID }, after: current });
  return warning;
}

/**
 * A new acknowledgement with the old matchers would also cover the alerts that began since.
 * @param {Change} change
 * @returns {Promise<Change | Change[]>}
 */
async function exact({ before, after }) {
  if (!after || !isAcknowledgement(after)) return { before, after };
  const { toAcknowledge } = await send('GET', acknowledgementsUrl({ acknowledgement: after.id, state: ANY_STATE }));
  return toAcknowledge.matcherSets.map((/** @type {unknown} */ matchers) => ({ after: { ...after, id: undefined, matchers } }));
}

/**
 * The silence as it is now. A handover or an edit may have given it another ID.
 * @param {string} id
 * @returns {Promise<any>}
 */
export async function currentSilence(id) {
  const silence = await send('GET', `api/v2/silence/${encodeURIComponent(id)}`);
  const copy = silence.status.state === 'expired' && (await send('GET', 'api/v1/silenced')).replacedBy[id];
  return copy ? currentSilence(copy) : silence;
}

/**
 * @param {Silence} seen
 * @param {Silence} current
 */
export function hasChanged(seen, current) {
  const { state } = current.status;
  /** @param {Silence} silence The server moves a start in the past. */
  const content = ({ startsAt, endsAt, comment, matchers }) =>
    [state === 'pending' && toMs(startsAt), toMs(endsAt), comment, fromApi(matchers).map(printMatcher).sort()].join();
  return state === 'expired' || content(seen) !== content(current);
}
