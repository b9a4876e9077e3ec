// The charts of the Report view. Each shows the previous period beside the current one, and has its figures as text.

import { html } from './html.js';
import { number, plural } from './parts.js';

/**
 * @typedef {{ current: number | null, previous: number | null }} Pair A figure is null if it is unknown.
 * @typedef {{ name: unknown, pair: Pair }} Row
 */

/**
 * @param {number | null} value
 * @param {(value: number) => string} [format]
 */
export function figure(value, format = number) {
  return value === null ? html`<span role="img" aria-label="unknown" title="Unknown">–</span>` : format(value);
}

/**
 * A table with a pair of bars under each name.
 * @param {string} subject The heading of the names.
 * @param {string} unit The heading of the figures.
 * @param {Row[]} rows
 */
export function barTable(subject, unit, rows) {
  const max = largest(rows.map(row => row.pair));
  /** @param {Row} row */
  const tableRow = ({ name, pair: { current, previous } }) => html`
    <tr>
      <th scope="row">
        ${name}
        <svg class="bars" aria-hidden="true">
          <rect class="current" width="${percent(current, max)}%" height="8" rx="2" />
          <rect class="previous" width="${percent(previous, max)}%" y="10" height="3" rx="1.5" />
        </svg>
      </th>
      <td class="number">${figure(current)}</td>
      <td class="number faint">${figure(previous)}</td>
    </tr>
  `;
  return html`
    <table>
      <thead>
        <tr><th>${subject}</th><th class="number">${unit}</th><th class="number">Previous</th></tr>
      </thead>
      <tbody>${rows.map(tableRow)}</tbody>
    </table>
  `;
}

/**
 * A pair of columns for each hour of the day.
 * @param {Pair[]} hours
 * @param {string} unit What it counts, as a heading.
 */
export function hourChart(hours, unit) {
  // An even top gives the middle grid line a whole number.
  const step = 2 * 10 ** Math.max(0, Math.floor(Math.log10(largest(hours) / 4)));
  const top = Math.ceil(largest(hours) / step) * step;
  /**
   * @param {Pair} pair
   * @param {number} hour
   */
  const column = ({ current, previous }, hour) => {
    const [own, before] = [percent(current, top), percent(previous, top)];
    return html`
      <div title="${hourName(hour)}: ${current ?? 'unknown'} (previous: ${previous ?? 'unknown'})">
        <svg>
          <rect class="current" x="12%" width="52%" y="${100 - own}%" height="${own}%" rx="2" />
          <rect class="previous" x="70%" width="18%" y="${100 - before}%" height="${before}%" rx="1" />
        </svg>
        <small>${hourName(hour).slice(0, 2)}</small>
      </div>
    `;
  };
  const rows = hours.map((pair, hour) => ({ name: hourName(hour), pair }));
  return html`
    <div class="hour-chart" role="img" aria-label=${describeHours(hours, unit.toLowerCase())}>
      <p>${[top, top / 2, 0].map(value => html`<small>${number(value)}</small>`)}</p>
      ${hours.map(column)}
    </div>
    <details><summary>Show as a table</summary>${barTable('Hour', unit, rows)}</details>
  `;
}

/**
 * @param {Pair[]} hours
 * @param {string} unit A plural.
 */
function describeHours(hours, unit) {
  const counts = hours.map(({ current }) => current ?? 0);
  const most = Math.max(...counts);
  if (!most) return `No ${unit} are recorded in this period.`;
  return `The busiest hour starts at ${hourName(counts.indexOf(most))}, with ${plural(most, unit.slice(0, -1))}.`;
}

/** @param {number} hour */
function hourName(hour) {
  return `${String(hour).padStart(2, '0')}:00`;
}

/** @param {Pair[]} pairs */
function largest(pairs) {
  return Math.max(1, ...pairs.flatMap(({ current, previous }) => [current ?? 0, previous ?? 0]));
}

/**
 * The length of a bar. Anything above zero stays visible.
 * @param {number | null} value
 * @param {number} max
 */
function percent(value, max) {
  return value ? Math.max(1, (100 * value) / max) : 0;
}
