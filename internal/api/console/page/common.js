// Helpers for all pages: elements, API calls, formats, tables.

// el creates an element. Children are nodes or text; text is never read as markup.
export function el(name, properties = {}, ...children) {
  const element = Object.assign(document.createElement(name), properties);
  element.append(...children.flat().filter(child => child !== null && child !== undefined && child !== false));
  return element;
}

// update gives an element new content. Unchanged nodes stay, with their focus, selection and scroll position.
export function update(element, ...children) { merge(element, el('div', {}, ...children)) }

function merge(old, next) {
  const nodes = [...next.childNodes];
  nodes.forEach((node, i) => {
    const before = old.childNodes[i];
    if (!before) return old.append(node);
    if (before.nodeName === 'DETAILS' && node.nodeName === 'DETAILS') node.open = before.open;
    if (before.isEqualNode(node)) return;
    if (before.nodeType === Node.ELEMENT_NODE && before.cloneNode(false).isEqualNode(node.cloneNode(false))) merge(before, node);
    else before.replaceWith(node);
  });
  while (old.childNodes.length > nodes.length) old.lastChild.remove();
}

// problem renders an error in place of the data that could not be loaded.
export function problem(err) {
  return el('p', {className: 'problem', role: 'alert'}, err.message);
}

// missing warns that an answer is incomplete.
export function missing(shards) {
  return shards?.length ? el('p', {className: 'problem'}, `Some customers are missing from these numbers: ${plural(shards.length, 'shard')} did not answer (${shards.join(', ')}).`) : '';
}

// warnings shows the names in a rule that nobody has.
export function warnings(texts = []) {
  return texts.length ? el('div', {className: 'remark', role: 'status'}, texts.map(text => el('div', {}, text[0].toUpperCase() + text.slice(1)))) : '';
}

// go shows the page of an address, or loads the current page again.
export function go(address) {
  if (new URL(address, location).hash === location.hash) dispatchEvent(new Event('hashchange'));
  else location.hash = address;
}

// confirmed asks before an action that is hard to take back.
export function confirmed(question, text, action) {
  return new Promise(resolve => {
    const dialog = el('dialog', {ariaLabel: question, onclose() { dialog.remove(); resolve(dialog.returnValue === 'yes') }}, el('form', {method: 'dialog'},
      el('h2', {}, question), el('p', {}, text),
      el('p', {className: 'buttons'}, el('button', {value: 'yes'}, action), el('button', {className: 'quiet', autofocus: true}, 'Go back'))));
    document.getElementById('main').append(dialog);
    dialog.showModal();
  });
}

// kinds are the things that have a page of their own, with the name of that page.
export const kinds = {product: 'products', store: 'stores', brand: 'brands', category: 'categories', department: 'departments'};

// link leads to the page of a product, store, brand, category or department.
export const link = (kind, id, name) => el('a', {href: `#/${path(kinds[kind], id)}`}, name || id);

// --- Calls --------------------------------------------------------------------------------------------------------------

// askForToken(reason) resolves when the user has entered a token.
export let askForToken;
export function whenRefused(ask) { askForToken = ask }

// request calls the API with the token of the user. An error has the code and field of the API's answer.
export async function request(path, {method = 'GET', body, signal, headers, askIfDenied = true} = {}) {
  for (;;) {
    const token = sessionStorage.getItem('token');
    let response;
    try {
      response = await fetch(path, {
        method, signal, body: body && JSON.stringify(body),
        headers: {...headers, ...body && {'Content-Type': 'application/json'}, ...token && {Authorization: `Bearer ${token}`}},
      });
    } catch (err) {
      if (!signal?.aborted) document.getElementById('offline').hidden = false;
      throw signal?.aborted ? err : new Error('The node does not answer.', {cause: err});
    }
    document.getElementById('offline').hidden = true;
    if (response.ok) return response;
    const {error, reasons} = await response.json().catch(() => ({}));
    const message = error?.message ?? reasons?.join('; ') ?? `The node answers ${response.status}.`;
    if (response.status !== 401 && !(response.status === 403 && askIfDenied)) throw Object.assign(new Error(message), {code: error?.code, field: error?.field});
    if (token === sessionStorage.getItem('token')) await askForToken(message);
  }
}

export async function call(path, options) {
  return (await request(path, options)).json();
}

// download saves an API response as a file.
export async function download(path, name) { saveFile(await (await request(path)).blob(), name) }

// saveFile hands a blob to the browser's downloads.
export function saveFile(blob, name) {
  const link = el('a', {href: URL.createObjectURL(blob), download: name});
  link.click();
  URL.revokeObjectURL(link.href);
}

// path joins the parts of a path: IDs may contain a slash.
export function path(...parts) { return parts.map(encodeURIComponent).join('/') }

// follow calls each with the server-sent events of a path until the page is left. After an interruption it continues where it was.
export async function follow(path, signal, each) {
  let last = '';
  while (!signal.aborted) {
    try {
      const response = await request(path, {signal, headers: {Accept: 'text/event-stream', ...last && {'Last-Event-ID': last}}});
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      let text = '';
      for (let part; !(part = await reader.read()).done;) {
        const events = (text + part.value).split(/\r?\n\r?\n/);
        text = events.pop();
        for (const event of events) {
          const field = name => event.split(/\r?\n/).filter(line => line.startsWith(`${name}:`)).map(line => line.slice(name.length + 1).trim()).join('\n');
          last = field('id') || last;
          if (field('data')) each(JSON.parse(field('data')));
        }
      }
    } catch (err) {
      if (err.code) throw err;
    }
    await sleep(2, signal);
  }
}

export function sleep(seconds, signal) {
  return new Promise(resolve => {
    const timer = setTimeout(resolve, seconds * 1000);
    signal.addEventListener('abort', () => { clearTimeout(timer); resolve() }, {once: true});
  });
}

// repeat calls refresh every few seconds until the page is left, but not while the tab is hidden.
export async function repeat(seconds, signal, refresh) {
  for (;;) {
    await sleep(seconds, signal);
    if (signal.aborted) return;
    if (document.hidden) continue;
    try { await refresh() } catch { /* the page shows that the node does not answer, and keeps its data */ }
  }
}

// --- Formats ------------------------------------------------------------------------------------------------------------

let settings;
// shop returns the currency and time zone of the cluster.
export async function shop(options) { return settings ??= await call('v1/cluster', options) }

const whole = new Intl.NumberFormat('en', {maximumFractionDigits: 0});
const decimal = new Intl.NumberFormat('en', {maximumFractionDigits: 1});
export const number = n => (Math.abs(n) < 10 ? decimal : whole).format(n);
export const share = n => new Intl.NumberFormat('en', {style: 'percent', maximumFractionDigits: 0}).format(n);
// chance formats a probability. It never rounds to a certainty.
export const chance = p => p < .005 ? 'under 1%' : p >= .995 ? 'over 99%' : share(p);
export const title = name => (name.charAt(0).toUpperCase() + name.slice(1)).replaceAll('_', ' ');
export const plural = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;
export const currency = () => ({style: 'currency', currency: settings?.currency || 'USD', currencyDisplay: 'narrowSymbol'});
export function money(amount) {
  const digits = Math.abs(amount) < 1000 ? 2 : 0;
  return Number(amount).toLocaleString('en', {...currency(), minimumFractionDigits: digits, maximumFractionDigits: digits});
}

// day writes the day of a time in the shop's time zone, or a date such as 2026-03-12.
export function day(time, options = {weekday: 'short', day: 'numeric', month: 'short'}) {
  const date = /^\d{4}-\d\d-\d\d$/.test(time);
  return new Intl.DateTimeFormat('en-GB', {...options, timeZone: date ? 'UTC' : settings?.timezone}).format(new Date(time));
}

// today returns the shop's current day as an ISO 8601 date. If days end by command, that is the day after the last one that ended.
export function today() {
  if (settings?.clock === 'driven' && settings.last_tick) return new Date(Date.parse(settings.last_tick) + 86400e3).toISOString().slice(0, 10);
  return day(new Date(), {year: 'numeric', month: '2-digit', day: '2-digit'}).split('/').reverse().join('-');
}
export const clock = time => day(time, {hour: '2-digit', minute: '2-digit'});

// span writes a duration in its largest useful unit.
export function span(seconds) {
  for (const [unit, length] of [['day', 86400], ['hour', 3600], ['minute', 60]]) {
    if (seconds >= 2 * length || unit === 'day' && seconds >= length) return plural(Math.floor(seconds / length), unit);
  }
  return seconds < 60 ? 'a moment' : '1 minute';
}
// period names a number of days as the node does: 7 days, 4 weeks, 6 months.
export const period = days => days % 91 === 0 ? plural(days / 91 * 3, 'month') : days > 7 && days % 7 === 0 ? plural(days / 7, 'week') : plural(days, 'day');
export const ago = time => time ? `${span((Date.now() - new Date(time)) / 1000)} ago` : 'never';

// freeName makes a name that is not taken from a title: “Über 200 €” becomes uber_200, or uber_200_2.
export function freeName(title, taken, fallback) {
  const stem = title.normalize('NFKD').replace(/\p{M}/gu, '').toLowerCase().replace(/[^a-z0-9]+/g, '_').replace(/^[_\d]+|_+$/g, '').slice(0, 58) || fallback;
  let name = stem;
  for (let n = 2; taken.includes(name); n++) name = `${stem}_${n}`;
  return name;
}

// --- Meters and tables --------------------------------------------------------------------------------------------------

// meter shows a share as a bar of the given length.
export function meter(value, className = '') {
  const bar = el('i', {className});
  bar.style.width = `${Math.max(0, Math.min(1, value)) * 100}%`;
  return el('span', {className: 'meter', ariaHidden: 'true'}, bar);
}

// table writes rows. A column is [title, value(row), class].
export function table(caption, columns, rows) {
  // The keyboard must be able to scroll a wide table.
  return el('div', {className: 'scroll', tabIndex: 0, role: 'group', ariaLabel: caption}, el('table', {},
    el('caption', {}, caption),
    el('thead', {}, el('tr', {}, columns.map(([title, , className = '']) => el('th', {scope: 'col', className}, title)))),
    el('tbody', {}, rows.map(row => el('tr', {}, columns.map(([, value, className = ''], i) =>
      el(i ? 'td' : 'th', {className, ...i ? {} : {scope: 'row'}}, value(row))))))));
}
