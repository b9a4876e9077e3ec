// Another alertmanager.yml: who would be notified of today's alerts? The server reads it and forgets it.

import { html } from './html.js';
import { send } from './feed.js';
import { icon } from './icons.js';
import { nameList, number, plural } from './parts.js';
import { attempt, draw } from './screen.js';

const RECEIVERS_SHOWN = 3;

/** The text that is tried, and what the server says of it: `result` or `error`. */
let trial = { text: '' };

function change(changes) {
  trial = { ...trial, ...changes };
  draw();
}

export function trialSection() {
  const type = event => change({ text: event.target.value });
  return html`
    <h2 class="section">Test a configuration</h2>
    <form class="trial" @submit=${compare}>
      <p class="faint">
        Shows which alerts from the last 24 hours would be routed differently. Nothing is saved or sent.
      </p>
      <textarea class="mono" rows="10" spellcheck="false" aria-label="alertmanager.yml" placeholder="route:"
        .value=${trial.text} @input=${type}></textarea>
      <div class="buttons">
        <button class="main" ?disabled=${!trial.text.trim() || trial.isWaiting}>Compare</button>
        <button type="button" @click=${takeCurrent}>Load the running configuration</button>
        <label>or load a file <input type="file" accept=".yml,.yaml" @change=${takeFile} /></label>
      </div>
    </form>
    <div role="status">
      ${trial.error && html`<p class="caution danger fault">${icon('critical')}${trial.error}</p>`}
      ${trial.result && difference(trial.result)}
    </div>
  `;
}

async function takeFile({ target }) {
  if (target.files.length) change({ text: await target.files[0].text(), result: undefined, error: undefined });
}

/** Its secrets are left out, which changes no route. */
function takeCurrent() {
  attempt(async () => {
    const { config } = await send('GET', 'api/v2/status');
    change({ text: config.original, result: undefined, error: undefined });
  });
}

async function compare(event) {
  event.preventDefault();
  change({ isWaiting: true });
  let answer;
  try {
    answer = { result: await send('POST', 'api/v1/preview/config', { config: trial.text }), error: undefined };
  } catch (error) {
    answer = { result: undefined, error: error.message };
  }
  change({ ...answer, isWaiting: false });
}

function difference({ alerts, receivers, changes, more, warnings }) {
  const moved = changes.reduce((sum, change) => sum + change.alerts, 0);
  const same = html`<p class="good">${icon('notified')}No changes: every alert keeps its receivers.</p>`;
  return html`
    <h2 class="section">${number(moved)} of ${plural(alerts, 'alert')} would be routed differently</h2>
    ${warnings.map(text => html`<p class="caution">${icon('warning')}${text}</p>`)}
    ${changes.length ? html`<ul class="list changes">${changes.map(changeRow)}</ul>` : same}
    ${more > 0 && html`<p class="faint more">and ${plural(more, 'other change')}</p>`}
    ${changes.length > 0 && receiverTable(receivers)}
  `;
}

function changeRow({ alertname, alerts, fingerprint, before, after }) {
  const names = list => (list.length ? nameList(list, RECEIVERS_SHOWN) : 'no receiver');
  return html`
    <li>
      ${icon(after.length ? 'sent' : 'critical')}
      <p>
        <a href="#/alerts?alert=${fingerprint}">${alertname || 'Unnamed alert'}</a>
        ${alerts > 1 && html`<span class="count">${number(alerts)}</span>`}
      </p>
      <p class=${after.length ? '' : 'bad'}><span class="faint">${names(before)} →</span> ${names(after)}</p>
    </li>
  `;
}

function receiverTable(receivers) {
  const row = ({ name, before, after }) => html`
    <tr class=${before === after ? 'faint' : ''}>
      <th scope="row">${name}</th>
      <td data-name="Current" class="number">${number(before)}</td>
      <td data-name="New" class="number">${number(after)}</td>
    </tr>
  `;
  return html`
    <table class="cards">
      <thead><tr><th>Receiver</th><th class="number">Alerts (current)</th><th class="number">Alerts (new)</th></tr></thead>
      <tbody>${receivers.map(row)}</tbody>
    </table>
  `;
}
