// Whether paging works: the verdict in the header and the tab, and the path from the senders to a phone.
// The server decides and words every state.

import { html } from './html.js';
import { icon, tabIcon } from './icons.js';
import { withCode } from './parts.js';

export const CHECK_URL = 'api/v1/check';

/** Each status has a shape of its own. A tab's icon cannot use the style sheets' colors. */
const STATUSES = {
  ok: { name: 'OK', picture: 'paged', tone: 'green', color: '#23864a' },
  warning: { name: 'Warning', picture: 'warning', tone: 'amber', color: '#c2710c' },
  unknown: { name: 'Unknown', picture: 'question', tone: 'gray', color: '#6b7682' },
  failed: { name: 'Failed', picture: 'broken', tone: 'red', color: '#d92d20' },
};

/**
 * @typedef {import('./feed.js').Feed} Feed
 * @typedef {keyof typeof STATUSES} Status
 * @typedef {{ name: string, status: Status, message: string, fix: string, member: string | null }} Finding
 * @typedef {{ id: string, name: string, status: Status, figure: string, findings: Finding[] }} Part
 * @typedef {{ verdict: string, status: Status, parts: Part[], worst: string | null, notes: Finding[], direct?: boolean, pending?: number }} Path
 */

/** @type {Finding} */
const DIRECT = {
  name: '',
  status: 'ok',
  message: 'Prometheus also sends to the Alertmanagers directly, so they can page without tocsin.',
  fix: '',
  member: null,
};

/**
 * Without a connection, the last response says nothing about the present.
 * @param {Feed} feed
 * @returns {Path | undefined}
 */
export function currentPath(feed) {
  /** @type {Path | undefined} */
  const path = feed.get('check').data?.path;
  if (!feed.health().error) return path;

  /** @type {Part[]} */
  const parts = (path?.parts ?? []).map(part =>
    part.id === 'tocsin'
      ? { ...part, status: 'failed', figure: 'No reply' }
      : { ...part, status: 'unknown', figure: 'Unknown' },
  );
  const direct = path?.direct;
  const notes = direct ? [DIRECT] : [];
  return { verdict: 'Offline', status: 'failed', parts, worst: null, notes, direct };
}

/** @param {Path} [path] */
export function headerVerdict(path) {
  if (!path) return null;
  const { tone, picture } = STATUSES[path.status];
  return html`<a class="protection" href="#/delivery" data-tone=${tone}>${icon(picture)}${path.verdict}</a>`;
}

/** @param {Path} [path] */
export function showInTab(path) {
  const { picture, color } = STATUSES[path?.status ?? 'unknown'];
  const link = document.querySelector('link[rel=icon]');
  const href = tabIcon(picture, color);
  if (link?.getAttribute('href') !== href) link?.setAttribute('href', href);
}

/**
 * @param {Path | undefined} path
 * @param {'compact' | 'full'} size
 * @param {Part} [open] The part whose details follow the picture.
 */
export function pathPicture(path, size, open) {
  if (!path?.parts.length) return null;
  const worst = path.parts.find(part => part.id === path.worst);
  return html`
    <section class="path ${size}" aria-label="Paging path">
      <ol>${path.parts.map(part => partItem(part, path, part === open))}</ol>
      ${worst && worst !== open && findingLine(worst.findings[0])}
      ${path.notes.map(note => findingLine(size === 'full' ? note : { ...note, fix: '' }))}
    </section>
  `;
}

/**
 * @param {Part} part
 * @param {Path} path
 * @param {boolean} isOpen
 */
function partItem({ id, name, status, figure }, path, isOpen) {
  // A part without evidence needs action only if no other part explains that.
  const { tone } = STATUSES[status === 'unknown' && id === path.worst ? 'warning' : status];
  const isBypassed = id === 'tocsin' && path.direct;
  const isCalm = status === 'ok' && !(id === 'tocsin' && path.pending);
  return html`
    <li data-part=${id} data-tone=${tone}>
      <a href=${isOpen ? '#/delivery' : `#/delivery?part=${id}`} aria-current=${isOpen ? 'true' : null}>
        ${icon(STATUSES[status].picture, STATUSES[status].name)}<b>${name}</b> <span class=${isCalm ? 'calm' : null}>${figure}</span>
      </a>
      ${isBypassed && html`<small class="direct" role="img" aria-label=${DIRECT.message}><span>Prometheus, directly</span></small>`}
    </li>
  `;
}

/** @param {{ name?: string, status: Status, message: string, fix?: string }} finding */
export function findingLine({ name, status, message, fix }) {
  return html`
    <p class="finding" data-tone=${STATUSES[status].tone}>
      ${icon(STATUSES[status].picture, STATUSES[status].name)}
      <span>${name && html`<b>${name}:</b> `}${withCode(message)} ${fix && html`<small>${withCode(fix)}</small>`}</span>
    </p>
  `;
}
