// One alert, beside the list: was anybody notified, and why (not)? First the answer and each path, then what happened, oldest first.

import { html } from './html.js';
import { acknowledgementList, acknowledgementsUrl, alertQuery, escalationNotice } from './acknowledgements.js';
import { acknowledgeSelected, copyLink, unacknowledge } from './actions.js';
import { linkTo } from './address.js';
import { icon } from './icons.js';
import { linkify } from './links.js';
import { filterFor } from './matchers.js';
import { labelList, nameList, plural, safeLink, waitingFor } from './parts.js';
import { canAcknowledge, canSilence, forwardsOnly } from './settings.js';
import { clock, duration, now, toMs, zone } from './time.js';
import { routeList, verdictBox } from './verdict.js';

const EVENTS_SHOWN = 30;
const FIRINGS_SHOWN = 5;
/** What is shown in a place of its own. */
const KNOWN = ['summary', 'description', 'message'];

export function panelRequests(params) {
  const [alert, at] = [params.get('alert'), params.get('time')];
  if (!alert) return {};
  return {
    alert: `api/v1/explain/${encodeURIComponent(alert)}?${new URLSearchParams({ tz: zone.name, ...(at && { at }) })}`,
    ...(!forwardsOnly && { acknowledgements: acknowledgementsUrl({ fingerprint: alert }) }),
  };
}

export function panelClosed({ view, params }) {
  return linkTo(view, params, { alert: null, time: null });
}

export function alertPanel(feed, { view, params }) {
  const answer = feed.get('alert');
  const absence = !answer.isWaiting && answer.error && answer.body?.verdict;
  const closed = panelClosed({ view, params });
  const isEarlier = !answer.isWaiting && answer.data?.nextFiringAt;
  const present = html`<a href=${linkTo(view, params, { time: null })}>Show the latest firing</a>`;
  return html`
    <aside id="panel" class="panel" aria-label="Alert" tabindex="-1">
      <div class="panel-buttons">
        <button class="quiet" aria-label="Copy link" title="Copy link (c)" @click=${copyLink}>
          ${icon('link')}
        </button>
        <a class="button quiet" aria-label="Close" title="Close (Esc)" href=${closed}>${icon('close')}</a>
      </div>
      ${isEarlier && html`<p class="as-of">The alert has fired again since. ${present}</p>`}
      ${answer.data && !answer.isWaiting ? content(answer.data, feed, { view, params }) : absence ? verdictBox(absence) : waitingFor(answer)}
    </aside>
  `;
}

function content({ alert, verdict, paths, events, routes = [], alertmanagerRoutes = [], firings, nextFiringAt, notes = [] }, feed, address) {
  const { labels, annotations, generatorURL } = alert;
  const filter = encodeURIComponent(filterFor(labels));
  const { acknowledgements = [], escalation, alerts: [listed] = [] } = (!nextFiringAt && feed.get('acknowledgements').data) || {};
  // An alert that only tocsin has silenced still pages through Alertmanager.
  const isUnmuted = alert.state === 'firing' || (listed?.fingerprint === alert.fingerprint && ['firing', 'acknowledged'].includes(listed.state));
  const suggestsAcknowledging = verdict.pageOutcome === 'backup_paged' && !acknowledgements.length;
  const silenceLink = html`<a class="button ${suggestsAcknowledging ? '' : 'main'}" href="#/silences/new?filter=${filter}&expected=1">Silence…</a>`;
  const acknowledgeButton = acknowledgements.length
    ? html`<button @click=${() => unacknowledge([alertQuery(alert.fingerprint)], feed)}>Unacknowledge</button>`
    : html`<button class=${suggestsAcknowledging ? 'main' : null} @click=${() => acknowledgeSelected([alertQuery(alert.fingerprint)], feed)}>Acknowledge</button>`;
  const others = Object.entries(annotations).filter(([name]) => !KNOWN.includes(name));
  const links = others.filter(([, value]) => /^https?:\/\/\S+$/.test(value));
  const texts = others.filter(entry => !links.includes(entry));
  const [summary, description] = KNOWN.map(name => annotations[name]).filter(Boolean);
  const usedRoutes = routes.filter(({ fallback }) => !fallback || alert.stranded || verdict.fallback);
  const timeline = events.map(item => eventItem(item, firings[0].to && item.at)).reverse();
  const earlier = firings.slice(1).map(item => firingItem(item, address));
  return html`
    <h2>${icon(labels.severity, labels.severity)}<span>${labels.alertname ?? 'Unnamed alert'}</span></h2>
    <p class="summary" dir="auto">${linkify(summary ?? '')}</p>
    ${verdictBox(verdict, paths)}
    ${acknowledgementList(acknowledgements)}
    ${escalation && escalationNotice(escalation)}
    <div class="buttons">
      ${canSilence && (isUnmuted || verdict.label === 'WAITING') && html`${silenceLink}${canAcknowledge && acknowledgeButton}`}
      ${links.map(([name, value]) => safeLink(value, linkName(name)))}${safeLink(generatorURL, 'Graph')}
    </div>
    ${description && html`<p class="description" dir="auto">${linkify(description)}</p>`}

    <h3>Timeline${!verdict.resolveOnly && html`<small> · ${firingLength(firings[0])}</small>`}</h3>
    ${notes.map(note => html`<p class="faint">${note}</p>`)}
    ${olderItems('timeline', timeline.slice(0, -EVENTS_SHOWN))}
    <ol class="timeline">${timeline.slice(-EVENTS_SHOWN)}</ol>
    ${earlier.length > 0 && html`<h3>Earlier firings</h3><ol class="firings">${earlier.slice(0, FIRINGS_SHOWN)}</ol>${olderItems('firings', earlier.slice(FIRINGS_SHOWN))}`}
    ${routeList(usedRoutes, filter, alertmanagerRoutes)}

    <h3>Labels</h3>
    ${labelList(labels, { view: 'alerts', params: new URLSearchParams() })}
    ${texts.length > 0 && html`<h3>Annotations</h3><dl class="texts">${texts.map(annotation)}</dl>`}
  `;
}

/** `file` and `line` say which part of the configuration decided. */
function eventItem({ at, kind, text, detail, silence, alert, file, line }, time) {
  const then = time && { time };
  const link = silence ? `#/silences?id=${silence}` : alert && linkTo('alerts', { alert, ...then });
  return html`
    <li title=${line ? `${file}:${line}` : null}>
      ${icon(kind)}
      <span>${link ? html`<a href=${link}>${text}</a>` : text}<small>${detail}</small></span>
      <time class="time" datetime=${at}>${clock(at)}</time>
    </li>
  `;
}

function firingLength({ from, to }) {
  const length = (to ? toMs(to) : now()) - toMs(from);
  return to ? `fired for ${duration(length)}` : length < 0 ? `starts in ${duration(-length)}` : `firing for ${duration(length)}`;
}

function firingItem(firing, { view, params }) {
  const { from, to, pages, receivers = [], answer } = firing;
  return html`
    <li>
      <span><a href=${linkTo(view, params, { time: from })}>${clock(from)}</a>${to && `, ${firingLength(firing)}`}</span>
      <span title=${answer.reason}>${answer.name}${pages > 0 && `, ${plural(pages, 'notification')}: ${nameList(receivers, 2)}`}</span>
    </li>
  `;
}

function olderItems(kind, items) {
  return items.length > 0 && html`<details><summary>${items.length} older</summary><ol class=${kind}>${items}</ol></details>`;
}

/** `runbook_url` → `Runbook`. */
function linkName(annotation) {
  const words = annotation.replace(/_?(url|link|uri)$/i, '').replaceAll('_', ' ') || annotation;
  return words[0].toUpperCase() + words.slice(1);
}

function annotation([name, value]) {
  return html`<div><dt class="faint">${name}</dt><dd dir="auto">${linkify(value)}</dd></div>`;
}
