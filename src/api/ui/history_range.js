// The date range of the History view: the `since` and `at` parameters of its address.

import { html } from './html.js';
import { linkHere, replaceLink } from './address.js';
import { toMs } from './time.js';
import { timeField } from './time_field.js';

/** The fields have no seconds, so the end of a range includes its whole minute. */
const REST_OF_MINUTE = 59_999;

/** @param {URLSearchParams} params */
export function rangeFields(params) {
  /**
   * @param {string} label
   * @param {string} name
   * @param {number} offset
   */
  const field = (label, name, offset) =>
    timeField(label, toMs(params.get(name)) || undefined, time => {
      const value = time ? new Date(time + offset).toISOString() : null;
      replaceLink(linkHere({ [name]: value, limit: null }));
    });
  return html`
    <div class="range" role="group" aria-label="Date range">
      ${field('From', 'since', 0)}${field('To', 'at', REST_OF_MINUTE)}
    </div>
  `;
}
