// Who is notified of an alert with certain labels.

import { html } from './html.js';
import { linkHere, replaceLink } from './address.js';
import { icon } from './icons.js';
import { caution, waitingFor } from './parts.js';

const DEEPEST = 4;
const LOCAL_ROUTES = "tocsin's local routes";

export const routes = {
  title: () => 'Routes',
  requests: ({ params }) => {
    const query = new URLSearchParams({ typed: params.get('filter') ?? '', relabeled: params.has('relabeled') });
    return { routes: `api/v1/routes?${query}` };
  },

  show: (feed, { params }) => {
    const answer = feed.get('routes');
    if (!answer.data) return waitingFor(answer);
    const { tree, matched, muted, notifies, forwards, alertmanagers, localRoutes, hints, answer: sentences } = answer.data;
    const type = event => replaceLink(linkHere({ filter: event.target.value, relabeled: null }));
    return html`
      <div class="title"><h1>Routes</h1></div>
      <label class="question">
        Find the routes for an alert with these labels
        <input type="search" class="mono" spellcheck="false" placeholder='severity="critical" team="payments"'
          .value=${params.get('filter') ?? ''} @input=${type} />
      </label>
      <div class="hints" role="status">${hints.map(caution)}${sentences.map(text => html`<p>${text}</p>`)}</div>
      ${alertmanagers.map((one, index) => routeTable(alertmanagerTitle(index, alertmanagers.length), one))}
      ${forwards && !alertmanagers.length && html`<h2 class="section">Alertmanager</h2><p class="faint">Its routes are unknown.</p>`}
      ${localRoutes && routeTable(LOCAL_ROUTES, localRoutes)}
      ${tree && routeTable(ownTitle(notifies, forwards), { tree, matched, muted })}
    `;
  },
};

function alertmanagerTitle(index, count) {
  return count > 1 ? `Alertmanager (configuration ${index + 1} of ${count})` : 'Alertmanager';
}

function ownTitle(notifies, forwards) {
  if (notifies === 'fallback') return "tocsin's backup, used only when Alertmanager fails";
  return forwards && (notifies === 'tocsin' ? LOCAL_ROUTES : 'tocsin');
}

function routeTable(title, { tree, matched, muted }) {
  return html`
    ${title && html`<h2 class="section">${title}</h2>`}
    <table class="tree">
      <thead>
        <tr><th>Matchers</th><th>Receiver</th><th>Group by</th><th>Group wait</th><th>Group interval</th><th>Repeat interval</th></tr>
      </thead>
      <tbody>${routeRows(tree, matched, muted, 0)}</tbody>
    </table>
  `;
}

function routeRows(route, matched, mutedNow, depth) {
  const isMatched = matched.includes(route.id);
  const isMuted = mutedNow.includes(route.id);
  const muted = name => html`<small>${icon('muted')}muted by ${name}</small>`;
  const active = name => html`<small>${icon('muted')}active only during ${name}</small>`;
  const row = html`
    <tr class="depth-${Math.min(depth, DEEPEST)} ${isMatched ? 'matched' : ''}" data-tone=${route.discards || isMuted ? 'gray' : 'green'}>
      <td>
        <code>${route.matchers || 'all alerts'}</code>
        ${route.continue && html`<small>continue: true</small>`}
      </td>
      <td>
        ${isMatched && icon(route.discards ? 'none' : isMuted ? 'muted' : 'notified', 'Matched')}<b>${route.receiver}</b>
        ${isMuted && html`<small>muted now</small>`}
        ${route.discards && html`<small>no integrations</small>`}
        ${route.pager && html`<small>${icon('alerts')}pager</small>`}
        ${route.muteTimeIntervals.map(muted)}${route.activeTimeIntervals.map(active)}
      </td>
      <td>${route.groupBy.join(', ')}</td>
      <td>${route.groupWait}</td>
      <td>${route.groupInterval}</td>
      <td>${route.repeatInterval}</td>
    </tr>
  `;
  return [row, ...route.routes.flatMap(child => routeRows(child, matched, mutedNow, depth + 1))];
}
