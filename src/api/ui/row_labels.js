// Chooses the labels that tell alerts apart, for rows that have room for only a few.

import { html } from './html.js';

/** @typedef {Record<string, string>} Labels */

/** Labels that usually name the affected object, most specific first. */
const IDENTIFYING = ['pod', 'container', 'node', 'hostname', 'host', 'instance', 'mountpoint', 'device', 'service'];
/** A row shows these in another way. */
const SHOWN_ELSEWHERE = ['alertname', 'severity'];
const MAX_VALUES = 3;

/**
 * @param {Labels} labels
 * @returns {[string, string][]}
 */
export function identifyingFirst(labels) {
  /** @param {string} name */
  const rank = name => IDENTIFYING.indexOf(name) + 1 || IDENTIFYING.length + 1;
  return Object.entries(labels).sort(([left], [right]) => rank(left) - rank(right));
}

/**
 * The labels of a single alert, without those that the row's title and icon show.
 * @param {Labels} labels
 */
export function ownLabels(labels) {
  return identifyingFirst(labels).filter(([name]) => !SHOWN_ELSEWHERE.includes(name));
}

/**
 * Summarizes the most identifying label in which a group's alerts differ, as in `pod=a, b, c, …`.
 * @param {{ count: number, alerts: { labels: Labels }[] }} group Its alerts have only the labels that differ.
 */
export function differingLabel({ count, alerts }) {
  const [name] = ownLabels(Object.assign({}, ...alerts.map(alert => alert.labels)))[0] ?? [];
  if (!name) return null;
  const values = [...new Set(alerts.map(alert => alert.labels[name]).filter(Boolean))];
  values.sort((left, right) => left.localeCompare(right, 'en', { numeric: true }));
  const hasMore = values.length > MAX_VALUES || count > alerts.length;
  return plainLabels([[name, values.slice(0, MAX_VALUES).join(', ') + (hasMore ? ', …' : '')]]);
}

/**
 * Labels that are not links.
 * @param {[string, string][]} labels
 */
export function plainLabels(labels) {
  return labels.map(([name, value]) => html`<span class="label"><i>${name}=</i><bdi>${value}</bdi></span> `);
}
