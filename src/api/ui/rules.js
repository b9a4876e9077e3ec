// Whom each of Prometheus's rules would notify: the table of `tocsin check --rules`, in Delivery.

import { html } from './html.js';
import { linkHere, replaceLink } from './address.js';
import { number, plural } from './parts.js';

const FIRST_ROWS = 20;
const MAX_ROWS = 500;
const OTHERS_SHOWN = 2;
const OUTCOMES = {
  noOne: 'Reaches no one',
  noPager: 'Reaches no pager',
  pages: 'Pages',
  mayPage: 'May page',
  notifies: 'Notifies',
  mayNotify: 'May notify',
  notNotified: 'Not notified',
  unknown: 'Unknown',
};

/**
 * @typedef {{ name: string, integrations: string[], condition?: string }} Receiver
 *
 * @typedef {object} Rule
 * @property {string} name
 * @property {Record<string, string>} labels
 * @property {keyof typeof OUTCOMES} outcome
 * @property {Receiver[]} receivers Where its known labels lead.
 * @property {Receiver[]} otherReceivers
 * @property {string[] | null} backups
 * @property {{ level: string, cause: string } | null} problem
 * @property {string | null} evaluationError
 */

/** @param {URLSearchParams} params */
export function rulesUrl(params) {
  const query = { text: params.get('text') ?? '', limit: params.get('limit') ?? `${FIRST_ROWS}` };
  return `api/v1/check/rules?${new URLSearchParams(query)}`;
}

/**
 * @param {{ total: number, matching: number, rules: Rule[] }} table
 * @param {URLSearchParams} params
 */
export function ruleSection({ total, matching, rules }, params) {
  if (!total) return null;
  /** @param {{ target: HTMLInputElement }} event */
  const type = ({ target }) => replaceLink(linkHere({ text: target.value, limit: null }));
  const count = matching < total ? `${number(matching)} of ${number(total)}` : number(total);
  return html`
    <section class="rules" aria-label="Rules">
      <h2 class="section">Who gets paged <span class="count">${count}</span></h2>
      <div class="question">
        <input type="search" aria-label="Search the rules" placeholder="Search by rule, label or receiver" spellcheck="false"
          .value=${params.get('text') ?? ''} @input=${type} />
      </div>
      ${rules.length ? ruleTable(rules) : html`<p class="faint">No rule matches.</p>`}
      ${matching > rules.length && moreRules(rules.length, matching)}
    </section>
  `;
}

/** @param {Rule[]} rules */
function ruleTable(rules) {
  return html`
    <table class="cards">
      <thead><tr><th>Rule</th><th>Result</th><th>Receivers</th><th>Backup</th></tr></thead>
      <tbody>${rules.map(ruleRow)}</tbody>
    </table>
  `;
}

/** @param {Rule} rule */
function ruleRow({ name, labels, outcome, receivers, otherReceivers, backups, problem, evaluationError }) {
  return html`
    <tr>
      <th scope="row"><bdi>${name}</bdi><small>${labels.severity}</small></th>
      <td data-name="Result">
        <div>
          <span class=${problem?.level === 'error' ? 'bad' : ''}>${OUTCOMES[outcome]}</span>
          ${problem && html`<small>${problem.cause}</small>`}
          ${evaluationError && html`<div class="bad">Its evaluation fails</div><small>${evaluationError}</small>`}
        </div>
      </td>
      <td data-name="Receivers"><div>${receivers.map(describe).join(', ') || '–'}${otherList(otherReceivers)}</div></td>
      <td data-name="Backup"><span>${backups ? backups.join(', ') || 'None' : '–'}</span></td>
    </tr>
  `;
}

/** @param {Receiver[]} others */
function otherList(others) {
  if (!others.length) return null;
  const lines = html`<small class="lines">${others.map(describe).join('\n')}</small>`;
  if (others.length <= OTHERS_SHOWN) return lines;
  return html`<details><summary>${number(others.length)} more, depending on labels</summary>${lines}</details>`;
}

/** @param {Receiver} receiver */
function describe({ name, integrations, condition = '' }) {
  return `${name} (${integrations.join(', ') || 'no integrations'}) ${condition}`.trim();
}

/**
 * @param {number} shown
 * @param {number} matching
 */
function moreRules(shown, matching) {
  const left = plural(matching - shown, 'more rule');
  if (shown >= MAX_ROWS) return html`<p class="faint more">${left}. Search to see them.</p>`;
  const showMore = () => replaceLink(linkHere({ limit: Math.min(shown * 5, MAX_ROWS) }));
  return html`<button class="more" @click=${showMore}>Show more (${left})</button>`;
}
