// Chooses the labels that tell alerts apart, for rows that have room for only a few.

import { html } from './html.js';
import { number, withoutInternal } from './parts.js';

/**
 * @typedef {Record<string, string>} Labels
 * @typedef {{ name: string, count: number, new?: number, resolved: number, fingerprint: string, labels?: Labels }} Name
 */

/** Labels that usually name the affected object, most specific first. */
const IDENTIFYING = [
  ...['persistentvolumeclaim', 'deployment', 'statefulset', 'daemonset', 'job_name', 'pod', 'container'],
  ...['node', 'hostname', 'host', 'instance', 'mountpoint', 'device', 'service'],
];
/** If an exporter runs as a pod, these name the exporter and not what it reports on. */
const OF_THE_TARGET = ['pod', 'container', 'service'];
/** A row shows these in another way. */
const SHOWN_ELSEWHERE = ['alertname', 'severity'];
const MAX_VALUES = 3;
const MAX_NAMES = 10;

/**
 * Returns a function that sorts the labels of a listed alert. `alertname` comes first, then the labels with the most
 * different values among the alerts of that name, then those that usually name an object, then the rarest. An exporter's own
 * come last.
 * @param {Labels[]} listed
 * @param {Labels} [common] The labels that they share, if `listed` omits them.
 * @returns {(labels: Labels) => [string, string][]}
 */
export function differingFirst(listed, common = {}) {
  /** @type {Map<string, Set<string>>} */
  const values = new Map();
  /** @type {Map<string, number>} */
  const uses = new Map();
  for (const labels of listed)
    for (const [name, value] of Object.entries(labels)) {
      const [key, pair] = [`${labels.alertname}\0${name}`, `${name}\0${value}`];
      values.set(key, (values.get(key) ?? new Set()).add(value));
      uses.set(pair, (uses.get(pair) ?? 0) + 1);
    }
  /** @param {string} key */
  const variety = key => values.get(key)?.size ?? 1;
  /** @param {string} pair */
  const frequency = pair => uses.get(pair) ?? 0;
  /** @param {string} name */
  const rank = name => IDENTIFYING.indexOf(name) + 1 || IDENTIFYING.length + 1;
  return labels => {
    const { job = '', pod = '' } = { ...common, ...labels };
    const ignored = job.endsWith('exporter') && pod.includes(job) ? OF_THE_TARGET : [];
    return Object.entries(labels).sort(
      ([left], [right]) =>
        Number(right === 'alertname') - Number(left === 'alertname') ||
        Number(ignored.includes(left)) - Number(ignored.includes(right)) ||
        variety(`${labels.alertname}\0${right}`) - variety(`${labels.alertname}\0${left}`) ||
        rank(left) - rank(right) ||
        frequency(`${left}\0${labels[left]}`) - frequency(`${right}\0${labels[right]}`),
    );
  };
}

/**
 * Drops the labels that a row's title and icon show.
 * @param {[string, string][]} labels
 */
export function ownLabels(labels) {
  return labels.filter(([name]) => !SHOWN_ELSEWHERE.includes(name));
}

/**
 * Summarizes the label in which a group's alerts differ most, as in `pod=a, b, c, …`.
 * @param {{ count: number, labels: Labels, alerts: { labels: Labels }[] }} group Its alerts have only the labels that differ.
 */
export function differingLabel({ count, labels: common, alerts }) {
  const listed = alerts.map(({ labels }) => Object.fromEntries(ownLabels(Object.entries(labels))));
  const [name] = differingFirst(listed, common)(Object.assign({}, ...listed))[0] ?? [];
  if (!name) return null;
  const values = [...new Set(alerts.map(alert => alert.labels[name]).filter(Boolean))];
  values.sort((left, right) => left.localeCompare(right, 'en', { numeric: true }));
  const hasMore = values.length > MAX_VALUES || count > alerts.length;
  return plainLabels([[name, values.slice(0, MAX_VALUES).join(', ') + (hasMore ? ', …' : '')]]);
}

/**
 * Names the alerts of a notification in the server's order, and marks what changed unless that is all of them.
 * @param {{ names: Name[], count: number }} entry
 */
export function alertNames({ names, count }) {
  const shown = names.slice(0, MAX_NAMES);
  const rest = shown.reduce((left, one) => left - one.count, count);
  /**
   * @param {Name} one
   * @param {'new' | 'resolved'} change
   */
  const mark = (one, change) => {
    const changed = one[change] ?? 0;
    const total = names.reduce((sum, other) => sum + (other[change] ?? 0), 0);
    const text = changed < one.count ? `${number(changed)} ${change}` : change;
    return changed > 0 && total < count && html`<small class="change">${text}</small> `;
  };
  /** @param {Name} one */
  const item = one => {
    const size = one.count > 1 && html`<span class="count">${number(one.count)}</span> `;
    return html`<span class="name"><b>${one.name || 'Unnamed alert'}</b> ${size}${mark(one, 'new')}${mark(one, 'resolved')}</span> `;
  };
  return html`${shown.map(item)}${rest > 0 && `and ${number(rest)} more `}`;
}

/**
 * The summary of a notification, unless it is about another alert than the one that is named first.
 * @param {{ names: Name[], fingerprint: string, summary: string }} entry
 */
export function leadingSummary({ names, fingerprint, summary }) {
  return names[0]?.fingerprint === fingerprint ? summary : '';
}

/**
 * Labels that are not links.
 * @param {[string, string][]} labels
 */
export function plainLabels(labels) {
  /** @type {[string, string][]} */
  const shown = withoutInternal(labels);
  return shown.map(([name, value]) => html`<span class="label"><i>${name}=</i><bdi>${value}</bdi></span> `);
}
