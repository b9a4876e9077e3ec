// An input for a date and time in the chosen time zone.

import { html } from './html.js';
import { fromField, toField } from './time.js';

/**
 * @param {string} label
 * @param {number | undefined} time In milliseconds.
 * @param {(time: number | undefined) => void} onChange Gets `undefined` when the field is cleared.
 */
export function timeField(label, time, onChange) {
  const focused = document.activeElement;
  // A half-typed time has no value, so a redraw must leave the focused field alone.
  const isTyping = focused instanceof HTMLInputElement && focused.name === label;
  const value = isTyping ? focused.value : time ? toField(time) : '';
  /** @param {{ target: HTMLInputElement }} event */
  const onInput = ({ target }) => {
    if (target.validity.valid) onChange(target.value ? fromField(target.value) : undefined);
  };
  return html`
    <label class="time-field">
      <span>${label}</span>
      <input type="datetime-local" name=${label} min="2000-01-01T00:00" max="2199-12-31T23:59" .value=${value}
        @input=${onInput} />
    </label>
  `;
}
