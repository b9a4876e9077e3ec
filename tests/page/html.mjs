// Tests ui/html.js in a real browser, under the policy of the real page.

import { newPage } from './browser.mjs';

// Each function runs in the page. `box` is an empty element, `equal` compares two values.
const tests = {
  'text is escaped': ({ html, render, box, equal }) => {
    const text = '<img src=x onerror=alert(1)> & "quotes"';
    render(html`<p title=${text} class="a ${text}">${text}</p>`, box);
    equal(box.querySelector('img'), null);
    equal(box.firstChild.textContent, text);
    equal(box.firstChild.title, text);
    equal(box.firstChild.className, `a ${text}`);
  },

  'internal labels are hidden': ({ parts, render, box, equal }) => {
    render(parts.labelList({ team: 'db', tocsin_batch: '07' }, { view: 'alerts', params: new URLSearchParams() }), box);
    equal(box.textContent.trim(), 'team=db');
  },

  'only the commands of tocsin are styled': ({ html, parts, render, box, equal }) => {
    render(html`<p>${parts.withCode('400: run `reset --all` on db`1. See `tocsin check --drill`.')}</p>`, box);
    equal([...box.querySelectorAll('code')].map(code => code.textContent), ['tocsin check --drill']);
    equal(box.textContent, '400: run `reset --all` on db`1. See tocsin check --drill.');
  },

  'marks of direction do not turn the line around': ({ html, render, box, equal }) => {
    const draw = text => render(html`<p>${text}</p>`, box);
    draw('a\u202eb');
    equal(box.textContent, 'a\\u202eb');
    draw('\u2067خادم');
    equal(box.textContent, '\\u2067خادم');
  },

  'an object in data is never taken for a template': ({ html, render, box, equal }) => {
    render(html`<p>${JSON.parse('{"strings":["<img>"],"values":[]}')}</p>`, box);
    equal(box.querySelector('img'), null);
    render(html`<p>${[JSON.parse('{"strings":["<img>"],"values":[]}')]}</p>`, box);
    equal(box.querySelector('img'), null);
  },

  'nothing is shown for null, undefined, true and false, but 0 is': ({ html, render, box, equal }) => {
    render(html`<p>${null}${undefined}${true}${false}${[null, undefined]}${0}${''}</p>`, box);
    equal(box.textContent, '0');
  },

  'attributes, flags and properties': ({ html, render, box, equal }) => {
    const draw = (title, busy, value) =>
      render(
        html`<input title=${title} data-a="1 ${title} 2 ${busy}" ?disabled=${busy} .value=${value} .tabIndex=${3} />`,
        box,
      );
    draw('a > b', true, 'x');
    const input = box.querySelector('input');
    equal(
      [input.title, input.dataset.a, input.disabled, input.value, input.tabIndex],
      ['a > b', '1 a > b 2 true', true, 'x', 3],
    );
    input.value = 'typed';
    draw(null, false, 'x');
    equal(
      [input.hasAttribute('title'), input.dataset.a, input.disabled, input.value],
      [false, '1  2 false', false, 'x'],
    );
  },

  'a select takes its value with its options': ({ html, render, box, equal }) => {
    const options = ['a', 'b', 'c'];
    render(html`<select .value=${'b'}>${options.map(option => html`<option>${option}</option>`)}</select>`, box);
    equal(box.querySelector('select').value, 'b');
  },

  'events are replaced, not added': ({ html, render, box, equal }) => {
    const calls = [];
    const draw = listener => render(html`<button @click=${listener}>x</button>`, box);
    draw(() => calls.push('old'));
    draw(() => calls.push('new'));
    box.querySelector('button').click();
    draw(null);
    box.querySelector('button').click();
    equal(calls, ['new']);
  },

  'nested conditions': ({ html, render, box, equal }) => {
    const draw = (a, b) =>
      render(html`${a ? html`${b ? html`<i>both</i>` : html`<b>a</b>`}` : 'none'}<hr />${b && html`<u>b</u>`}`, box);
    for (const [a, b, text] of [
      [0, 0, 'none'],
      [1, 0, 'a'],
      [1, 1, 'bothb'],
      [0, 1, 'noneb'],
      [1, 1, 'bothb'],
      [0, 0, 'none'],
    ]) {
      draw(a, b && true);
      equal(box.textContent.replace('0', ''), text);
    }
    equal(box.querySelectorAll('hr').length, 1);
  },

  'tables and SVG': ({ html, svg, render, box, equal }) => {
    const rows = [1, 2];
    const line = row => html`<tr>${rows.map(cell => html`<td>${row * cell}</td>`)}</tr>`;
    render(html`<table><tbody>${rows.map(line)}</tbody></table>`, box);
    equal(
      [...box.querySelectorAll('tr > td')].map(cell => cell.textContent),
      ['1', '2', '2', '4'],
    );
    render(html`<svg viewBox=${'0 0 9 9'}>${rows.map(x => svg`<rect x=${x}></rect>`)}</svg>`, box);
    equal(box.querySelectorAll('rect')[1] instanceof SVGRectElement, true);
    equal(box.querySelector('svg').viewBox.baseVal.width, 9);
  },

  'keyed rows keep their elements in every order': ({ html, keyed, render, box, equal }) => {
    const draw = ids =>
      render(
        html`<ul>${ids.map(id => keyed(id, html`<li>${id}</li>${id % 2 ? html`<li>odd</li>` : null}`))}</ul>`,
        box,
      );
    const rows = () => [...box.querySelectorAll('li')].filter(row => row.textContent !== 'odd');
    let seed = 1;
    const random = () => (seed = (seed * 48271) % 2147483647) / 2147483647;
    let before = new Map();
    for (let round = 0; round < 300; round++) {
      const ids = Array.from({ length: 12 }, (_, id) => id)
        .filter(() => random() < 0.7)
        .sort(() => random() - 0.5);
      draw(ids);
      equal(box.textContent, ids.map(id => `${id}${id % 2 ? 'odd' : ''}`).join(''));
      const now = new Map(rows().map(row => [Number(row.textContent), row]));
      for (const [id, row] of now) if (before.has(id)) equal(row === before.get(id), true);
      before = now;
    }
  },

  'focus, selection and half-written text stay while rows come, go and move': ({ html, keyed, render, box, equal }) => {
    const draw = ids => render(html`<ul>${ids.map(id => keyed(id, html`<li><input /> row ${id}</li>`))}</ul>`, box);
    draw([1, 2, 3, 4]);
    const input = box.querySelectorAll('input')[2];
    input.value = 'half written';
    input.focus();
    input.setSelectionRange(2, 6);
    let lost = 0;
    input.addEventListener('blur', () => lost++);
    for (const ids of [[9, 1, 3], [3], [7, 8, 3, 1, 2], [3, 7, 8], [8, 7, 3], [1, 2, 3, 4]]) {
      draw(ids);
      equal([document.activeElement === input, input.selectionStart, input.selectionEnd], [true, 2, 6]);
    }
    equal(lost, 0);
    input.blur();
    const text = box.querySelectorAll('li')[2].childNodes[1];
    getSelection().setBaseAndExtent(text, 1, text, 4);
    draw([8, 3, 5]);
    equal(getSelection().toString(), text.data.slice(1, 4));
  },

  'the focus also stays in browsers that cannot move elements': ({ html, keyed, render, box, equal }) => {
    const { moveBefore } = Element.prototype;
    Element.prototype.moveBefore = undefined;
    const draw = ids => render(html`<ul>${ids.map(id => keyed(id, html`<li tabindex="0">${id}</li>`))}</ul>`, box);
    draw([1, 2, 3, 4, 5]);
    box.querySelectorAll('li')[2].focus();
    for (const ids of [
      [9, 1, 3, 5],
      [3, 5, 9],
      [5, 1, 2, 3, 8, 7],
    ]) {
      draw(ids);
      equal([box.textContent, document.activeElement.textContent], [ids.join(''), '3']);
    }
    Element.prototype.moveBefore = moveBefore;
  },

  'a value where none can be is an error': ({ html, render, box, equal }) => {
    let message;
    try {
      render(html`<textarea>${'text'}</textarea>`, box);
    } catch (error) {
      message = error.message;
    }
    equal(/none can be/.test(message), true);
  },
};

/** How long 5,000 rows take, with either library. */
async function race({ html, keyed, list, render, box }) {
  const labels = n => ({ cluster: `c${n % 7}`, job: `job-${n % 13}` });
  const make = count =>
    Array.from({ length: count }, (_, id) => ({ id, name: `Alert ${id}`, critical: id % 9 === 0, labels: labels(id) }));
  const row = one => html`<li class="row ${one.critical ? 'critical' : ''}" @click=${() => one.id}>
    <input type="checkbox" .checked=${one.critical} /><a href=${`#${one.id}`}>${one.name}</a>
    ${one.critical ? html`<b>critical</b>` : null}
    ${Object.entries(one.labels).map(([name, value]) => html`<i>${name}=${value}</i>`)}
  </li>`;
  const rows = make(5000);
  const steps = {
    create: rows,
    'same again': rows,
    'change every tenth': rows.map(one => (one.id % 10 ? one : { ...one, name: `${one.name}!` })),
    'remove every tenth': rows.filter(one => one.id % 10),
    reverse: [...rows].reverse(),
    clear: [],
  };
  const times = Object.fromEntries(Object.keys(steps).map(name => [name, []]));
  for (let round = 0; round < 4; round++) {
    for (const [name, value] of Object.entries(steps)) {
      const start = performance.now();
      render(html`<ul>${list(value, one => one.id, row)}</ul>`, box);
      times[name].push(performance.now() - start);
      await new Promise(resolve => setTimeout(resolve));
    }
  }
  return Object.fromEntries(Object.entries(times).map(([name, all]) => [name, Math.round(Math.min(...all))]));
}

export async function testHtml(browser, url, report) {
  const { page, context, errors } = await newPage(browser);
  await page.goto(url);
  const module = await page.locator('script[type=module]').getAttribute('src');
  const library = new URL(module.replace('app.js', 'html.js'), url).href;
  const run = (how, extra = '') =>
    page.evaluate(`(async () => {
      const library = await import('${library}');
      const parts = await import('${library.replace('html.js', 'parts.js')}');
      const box = document.createElement('div');
      document.body.append(box);
      const equal = (a, b) => {
        const [x, y] = [a, b].map(value => JSON.stringify(value));
        if (x !== y) throw new Error(x + ' is not ' + y);
      };
      try { return await (${how})({ ...library, parts, box, equal, ${extra} }); } finally { box.remove(); }
    })()`);
  for (const [name, test] of Object.entries(tests)) await report(`html: ${name}`, () => run(test));
  await report('html: no error, no breach of the policy', () => {
    if (errors.length) throw new Error(errors.join('\n'));
  });
  const ours = await run(race, 'list: (rows, key, draw) => rows.map(one => library.keyed(key(one), draw(one)))');
  await context.close();
  return ours;
}
