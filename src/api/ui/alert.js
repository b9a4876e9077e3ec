// One alert, beside the list: was anybody notified, and why (not)? First the answer, then what happened, newest first.

import { html } from './html.js';
import { acknowledge, copyLink } from './actions.js';
import { linkTo } from './address.js';
import { icon } from './icons.js';
import { matchersFor, printMatchers } from './matchers.js';
import { distance, labelList, nameList, safeLink, waitingFor } from './parts.js';
import { canSilence, forwardsOnly } from './settings.js';
import { clock, duration, now, toMs } from './time.js';

const RECEIVERS_SHOWN = 5;
const EVENTS_SHOWN = 30;
/** What is shown in a place of its own. */
const KNOWN = ['summary', 'description', 'message'];

export function alertPanel(feed, { view, params }) {
  const answer = feed.get('alert');
  const closed = linkTo(view, params, { alert: null });
  return html`
    <aside class="panel" aria-label="Alert" tabindex="-1">
      <div class="panel-buttons">
        <button class="quiet" aria-label="Copy the link" title="Copy the link (c)" @click=${copyLink}>
          ${icon('link')}
        </button>
        <a class="button quiet" aria-label="Close" title="Close (Esc)" href=${closed}>${icon('close')}</a>
      </div>
      ${answer.data ? content(answer.data, feed) : waitingFor(answer)}
    </aside>
  `;
}

function content({ alert, verdict, events, next, receivers, route, firings, notes = [] }, feed) {
  const { labels, annotations, generatorURL } = alert;
  const filter = encodeURIComponent(printMatchers(matchersFor([labels])));
  const silenceLink = html`<a class="button main" href="#/silences/new?filter=${filter}&expected=1">Silence…</a>`;
  const acknowledgeButton = html`<button @click=${() => acknowledge([labels], feed)}>Acknowledge</button>`;
  const others = Object.entries(annotations).filter(([name]) => !KNOWN.includes(name));
  const links = others.filter(([, value]) => /^https?:\/\//.test(value));
  const texts = others.filter(entry => !links.includes(entry));
  const [summary, description] = KNOWN.map(name => annotations[name]).filter(Boolean);
  return html`
    <h2>${icon(labels.severity, labels.severity)}<span>${labels.alertname ?? 'Alert without a name'}</span></h2>
    <p class="summary" dir="auto">${summary}</p>
    ${verdictBox(verdict, alert.state)}
    <div class="buttons">
      ${canSilence && alert.state === 'firing' && html`${silenceLink}${acknowledgeButton}`}
      ${links.map(([name, value]) => safeLink(value, linkName(name)))}${safeLink(generatorURL, 'Graph')}
    </div>
    ${description && html`<p dir="auto">${description}</p>`}

    <h3>What happened</h3>
    ${notes.map(note => html`<p class="faint">${note}</p>`)}
    <ol class="timeline">${next.map(nextItem)}${events.slice(0, EVENTS_SHOWN).map(eventItem)}</ol>
    ${!forwardsOnly && routeLine(route, receivers, filter)}

    <h3>Labels</h3>
    ${labelList(labels, { view: 'alerts', params: new URLSearchParams() })}
    ${texts.length > 0 && html`<h3>Annotations</h3><dl class="texts">${texts.map(annotation)}</dl>`}

    ${firings.length > 0 && html`<h3>Firing in the last days</h3><ul class="firings">${firings.map(firingItem)}</ul>`}
  `;
}

function routeLine(route, receivers, filter) {
  const steps = route?.length ? route.join(' › ') : 'the default route';
  return html`
    <h3>Route</h3>
    <p><a href="#/routes?filter=${filter}">${steps}</a> → ${nameList(receivers, RECEIVERS_SHOWN)}</p>
  `;
}

/** Who was notified may not have heard that it is resolved. */
function verdictBox({ notified, answer, text, until, silence }, state) {
  const isGood = notified && answer !== 'failed';
  return html`
    <div class="verdict ${isGood ? 'good' : ''}" aria-live="polite">
      ${icon(isGood ? 'notified' : notified ? 'failed' : state)}
      <p>
        <b>${text}</b>
        ${until && html`${distance(until)} left.`}
        ${silence && html`<a href="#/silences?id=${silence}">Show the silence</a>`}
      </p>
    </div>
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
    <li title=${line ? `${file}, line ${line}` : null}>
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
  return html`<div><dt class="faint">${name}</dt><dd dir="auto">${value}</dd></div>`;
}
