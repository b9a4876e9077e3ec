// One alert, beside the list: was anybody notified, and why (not)? First the answer, then what happened, newest first.

import { html } from './html.js';
import { acknowledgementList, alertQuery, escalationNotice, unacknowledge } from './acknowledgements.js';
import { acknowledgeSelected, copyLink } from './actions.js';
import { linkTo } from './address.js';
import { icon } from './icons.js';
import { linkify } from './links.js';
import { matchersFor, printMatchers } from './matchers.js';
import { distance, labelList, safeLink, waitingFor } from './parts.js';
import { canAcknowledge, canSilence } from './settings.js';
import { clock, duration, now, toMs } from './time.js';
import { routeList, verdictBox } from './verdict.js';

const EVENTS_SHOWN = 30;
/** What is shown in a place of its own. */
const KNOWN = ['summary', 'description', 'message'];

export function alertPanel(feed, { view, params }) {
  const answer = feed.get('alert');
  const closed = linkTo(view, params, { alert: null });
  return html`
    <aside class="panel" aria-label="Alert" tabindex="-1">
      <div class="panel-buttons">
        <button class="quiet" aria-label="Copy link" title="Copy link (c)" @click=${copyLink}>
          ${icon('link')}
        </button>
        <a class="button quiet" aria-label="Close" title="Close (Esc)" href=${closed}>${icon('close')}</a>
      </div>
      ${answer.data ? content(answer.data, feed) : waitingFor(answer)}
    </aside>
  `;
}

function content({ alert, verdict, events, next, routes = [], firings, notes = [] }, feed) {
  const { labels, annotations, generatorURL } = alert;
  const filter = encodeURIComponent(printMatchers(matchersFor([labels])));
  const silenceLink = html`<a class="button main" href="#/silences/new?filter=${filter}&expected=1">Silence…</a>`;
  const { acknowledgements = [], escalation } = feed.get('acknowledgements').data ?? {};
  const acknowledgeButton = acknowledgements.length
    ? html`<button @click=${() => unacknowledge([alertQuery(alert.fingerprint)], feed)}>Unacknowledge</button>`
    : html`<button @click=${() => acknowledgeSelected([alertQuery(alert.fingerprint)], feed)}>Acknowledge</button>`;
  const others = Object.entries(annotations).filter(([name]) => !KNOWN.includes(name));
  const links = others.filter(([, value]) => /^https?:\/\/\S+$/.test(value));
  const texts = others.filter(entry => !links.includes(entry));
  const [summary, description] = KNOWN.map(name => annotations[name]).filter(Boolean);
  return html`
    <h2>${icon(labels.severity, labels.severity)}<span>${labels.alertname ?? 'Unnamed alert'}</span></h2>
    <p class="summary" dir="auto">${linkify(summary ?? '')}</p>
    ${verdictBox(verdict)}
    ${acknowledgementList(acknowledgements)}
    ${escalation && escalationNotice(escalation)}
    <div class="buttons">
      ${canSilence && alert.state === 'firing' && html`${silenceLink}${canAcknowledge && acknowledgeButton}`}
      ${links.map(([name, value]) => safeLink(value, linkName(name)))}${safeLink(generatorURL, 'Graph')}
    </div>
    ${description && html`<p class="description" dir="auto">${linkify(description)}</p>`}

    <h3>Timeline</h3>
    ${notes.map(note => html`<p class="faint">${note}</p>`)}
    <ol class="timeline">${next.map(nextItem)}${events.slice(0, EVENTS_SHOWN).map(eventItem)}</ol>
    ${routeList(routes, filter)}

    <h3>Labels</h3>
    ${labelList(labels, { view: 'alerts', params: new URLSearchParams() })}
    ${texts.length > 0 && html`<h3>Annotations</h3><dl class="texts">${texts.map(annotation)}</dl>`}

    ${firings.length > 0 && html`<h3>Recent firings</h3><ul class="firings">${firings.map(firingItem)}</ul>`}
  `;
}

function nextItem({ at, text }) {
  return html`
    <li class="faint">${icon('pending')}<span>${text}</span><span class="time">in ${distance(at)}</span></li>
  `;
}

/** `file` and `line` say which part of the configuration decided. */
function eventItem({ at, kind, text, detail, silence, alert, file, line }) {
  const link = silence ? `#/silences?id=${silence}` : alert && `#/alerts?alert=${alert}`;
  return html`
    <li title=${line ? `${file}:${line}` : null}>
      ${icon(kind)}
      <span>${link ? html`<a href=${link}>${text}</a>` : text}<small>${detail}</small></span>
      <time class="time" datetime=${at}>${clock(at)}</time>
    </li>
  `;
}

function firingItem({ from, to }) {
  const length = (to ? toMs(to) : now()) - toMs(from);
  const text = to ? duration(length) : length < 0 ? `starts in ${duration(-length)}` : `still firing, ${duration(length)}`;
  return html`<li><span>${clock(from, { seconds: false })}</span><span>${text}</span></li>`;
}

/** `runbook_url` → `Runbook`. */
function linkName(annotation) {
  const words = annotation.replace(/_?(url|link|uri)$/i, '').replaceAll('_', ' ') || annotation;
  return words[0].toUpperCase() + words.slice(1);
}

function annotation([name, value]) {
  return html`<div><dt class="faint">${name}</dt><dd dir="auto">${linkify(value)}</dd></div>`;
}
