// Turns the http and https URLs in a text into links. No other scheme becomes one, because others write the text.

import { html } from './html.js';

const URL_PATTERN = /(\bhttps?:\/\/[^\s<>"|\u202a-\u202e\u2066-\u2069]+)/i;
const OPENING = { ')': '(', ']': '[', '}': '{' };

/** @param {string} text */
export function linkify(text) {
  return text.split(URL_PATTERN).map((part, index) => {
    // The server marks a truncated text with an ellipsis, and half a URL leads nowhere.
    if (index % 2 === 0 || part.endsWith('…')) return part;
    const url = withoutPunctuation(part);
    return html`<a href=${url} target="_blank" rel="noreferrer">${url}</a>${part.slice(url.length)}`;
  });
}

/**
 * Drops what ends the sentence around a URL, including a bracket that the URL did not open.
 * @param {string} url
 */
function withoutPunctuation(url) {
  /** @param {string} character */
  const count = character => url.split(character).length - 1;
  const unopened = new Map(Object.entries(OPENING).map(([close, open]) => [close, count(close) - count(open)]));
  for (let end = url.length; ; end--) {
    const last = url[end - 1];
    const excess = unopened.get(last) ?? 0;
    if (excess > 0) unopened.set(last, excess - 1);
    else if (!".,;:!?'`*".includes(last)) return url.slice(0, end);
  }
}
