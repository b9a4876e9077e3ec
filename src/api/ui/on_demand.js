// Views that are downloaded when they are first opened, which keeps them out of the first visit.

import { html } from './html.js';
import { askAgain } from './address.js';
import { message, waitingFor } from './parts.js';

/**
 * @typedef {{ view: string, params: URLSearchParams }} Address
 * @typedef {import('./feed.js').Feed} Feed
 *
 * @typedef {object} View
 * @property {(feed: Feed) => string} title
 * @property {(address: Address) => Record<string, string>} requests
 * @property {(feed: Feed, address: Address) => unknown} show
 * @property {(address: Address, before: Address) => void} [enter]
 * @property {Record<string, number>} [intervals] How often to poll each request, in milliseconds.
 */

/** @type {Promise<unknown> | undefined} */
let sharedStyles;

/**
 * Returns a placeholder that turns into the view once it has loaded.
 * @param {() => Promise<View>} load
 * @returns {View}
 */
export function onDemand(load) {
  /** @type {View} */
  const view = {
    title: () => 'Loading',
    requests: () => ({}),
    show: () => waitingFor({ error: undefined, isOffline: false }),
    enter: async () => {
      delete view.enter;
      sharedStyles ??= loadStyles('views.css');
      const loaded = Promise.all([load(), sharedStyles]).then(([module]) => module);
      Object.assign(view, await loaded.catch(() => ({ title: () => 'Not loaded', show: loadError })));
      askAgain();
    },
  };
  return view;
}

/** @param {string} name A style sheet in this folder. */
export function loadStyles(name) {
  const href = new URL(name, import.meta.url).href;
  return new Promise((onload, onerror) => {
    document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href, onload, onerror }));
  });
}

/** Browsers never retry a failed import, so only a reload helps. */
function loadError() {
  return message('Cannot load this view', html`<button @click=${() => location.reload()}>Reload</button>`);
}
