// The author of silences and acknowledgements: the server's user, or else a name that the browser stores.

import { html } from './html.js';
import { serverUser } from './settings.js';

/** @type {(name: string) => void} */
let resolveDialog = () => {};

/** @returns {string} Empty if no name is known. */
export function knownAuthor() {
  return serverUser || (localStorage.getItem('author') ?? '').trim();
}

/** @param {string} name */
function rememberAuthor(name) {
  if (!serverUser && name.trim()) localStorage.setItem('author', name.trim());
}

/**
 * Opens the dialog that asks for a name.
 * @returns {Promise<string>} Empty if the user cancels.
 */
export function askForAuthor() {
  const dialog = /** @type {HTMLDialogElement} */ (document.getElementById('author'));
  nameInput(dialog).value = knownAuthor();
  dialog.returnValue = '';
  dialog.showModal();
  return new Promise(resolve => (resolveDialog = resolve));
}

export function authorDialog() {
  /** @param {{ target: HTMLDialogElement }} event */
  const onClose = ({ target }) => {
    const name = target.returnValue ? nameInput(target).value.trim() : '';
    rememberAuthor(name);
    resolveDialog(name);
  };
  /** @param {{ target: HTMLElement }} event */
  const cancel = ({ target }) => target.closest('dialog')?.close();
  return html`
    <dialog id="author" aria-labelledby="author-title" @close=${onClose}>
      <form class="form" method="dialog">
        <h2 id="author-title">Who is acknowledging?</h2>
        <label>
          Name or email
          <input name="name" required pattern=".*\\S.*" autocomplete="email" />
          <small>Shown to other responders, and stored in this browser.</small>
        </label>
        <div class="buttons">
          <button class="main" value="continue">Continue</button>
          <button type="button" @click=${cancel}>Cancel</button>
        </div>
      </form>
    </dialog>
  `;
}

/** The silence form's field. The name is optional, as in Alertmanager. */
export function authorField() {
  if (serverUser) return html`<p class="faint">Author: <bdi>${serverUser}</bdi></p>`;
  /** @param {{ target: HTMLInputElement }} event */
  const remember = ({ target }) => rememberAuthor(target.value);
  return html`
    <label>
      Your name or email
      <input name="author" autocomplete="email" value=${knownAuthor()} @change=${remember} />
    </label>
  `;
}

/** @param {HTMLDialogElement} dialog */
function nameInput(dialog) {
  return /** @type {HTMLInputElement} */ (dialog.querySelector('input'));
}
