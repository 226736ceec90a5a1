// The list of customers that all pages share: its count, search, consent, columns, sorting, pages and download.
import {ago, call, chance, day, el, missing, money, number, plural, problem, request, saveFile, share, table, title, today, update, warnings} from './common.js';
import {reasons} from './rule.js';

const pageSize = 50;

// titles has the columns that every shop has. The API computes them: most are expressions.
const titles = {
  customer_id: 'Customer', email: 'E-mail', name: 'Name', also_known_as: 'Other IDs', last_purchase: 'Last order', first_shopping_day: 'First order', purchases: 'Orders',
  spend_84: 'Spend, 12 weeks', 'orders.within(days(365)).spend()': 'Spend, 12 months', spend: 'Lifetime spend', last_basket: 'Last order value', discount: 'Discount received',
  refunds: 'Refunds', usual_gap: 'Usual time between orders', overdue: 'Overdue, in usual gaps', return_probability: 'Chance to come back', money_at_stake: 'Money at stake',
  expected_spend: 'Expected spend, 12 months', cart_items: 'Products in the cart', coupons_redeemed: 'Coupons redeemed', segment: 'Segment', audiences: 'Audiences',
};
const attributeColumn = name => /^[\p{L}\p{N}_-]+( [\p{L}\p{N}_-]+)*$/u.test(name) ? `attributes.${name}` : `attributes[${JSON.stringify(name)}]`;
const summary = ['last_purchase', 'purchases', 'spend_84', 'spend'];
// defaultColumns are the same in every shop, so that a file does not depend on what the page has loaded. The page writes the ones
// in details below the customer's ID, which leaves room for the numbers.
const defaultColumns = ['email', 'name', ...summary, 'segment'], details = ['name', 'email', 'segment'];

// formats write a cell by the type of its column.
const formats = {
  text: text => text, time: ago, money, number: n => number(Number(n)), share, days: n => plural(Math.floor(n), 'day'),
  date: date => day(date, {day: 'numeric', month: 'short', year: 'numeric'}), boolean: value => value === 'true' ? 'yes' : 'no',
};

const given = parameters => new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));

// listAddress leads to the list with the given where, audience, likely_to_buy, search, consent, guests or order.
export const listAddress = parameters => `#/customers?${given(parameters)}`;

// customerTable writes an answer of the API that has the column customer_id. heading returns the heading of a column, and isMain whether
// a phone shows it. The columns in below are written below the ID.
function customerTable({customers, columns}, heading, isMain, below = []) {
  const shown = [...columns.map(c => c.name), 'since(purchase)', 'recency_days', 'shopping_days'];
  const why = c => c.reason ?? reasons(c, ...shown);
  const about = c => below.map(name => c.cells[columns.findIndex(column => column.name === name)]).filter(text => text && text !== c.customer_id).join(' · ');
  const customer = c => [
    el('a', {href: `#/customers/${encodeURIComponent(c.customer_id)}`}, c.customer_id), el('span', {className: 'why'}, about(c)), el('span', {className: 'why narrow'}, why(c)),
  ];
  return table('Customers', [
    ...columns.map(({name, type}, i) => [
      heading(name, type), name === 'customer_id' ? customer : c => c.cells[i] ? (name === 'return_probability' ? chance : formats[type])(c.cells[i]) : '–', `${type === 'text' ? 'text' : 'n'}${isMain(name) ? '' : ' wide'}`,
    ]).filter((_, i) => !below.includes(columns[i].name)),
    ...customers.some(why) ? [['Why', why, 'why']] : [],
  ], customers);
}

// firstCustomers returns the number of customers in a list, and elements with its first ones.
export async function firstCustomers(parameters, limit, signal) {
  const answer = await call(`v1/customers?${given({...parameters, limit, count: true, columns: ['customer_id', ...summary].join()})}`, {signal});
  return {total: answer.total, complete: !answer.missing.length, elements: [missing(answer.missing), customerTable(answer, name => titles[name], name => !['purchases', 'spend'].includes(name))]};
}

// downloadButton returns a button that saves the list of parameters() as a CSV file. It shows the progress, and saves only a complete file.
export function downloadButton(label, parameters, name) {
  const status = el('span', {role: 'status', className: 'soft'});
  const button = el('button', {type: 'button', onclick: () => save(parameters())}, label);
  async function save(list, format = 'csv') {
    button.disabled = true;
    status.textContent = 'Preparing the file…';
    try {
      const response = await request(`v1/customers:export?${given({...list, format})}`), header = name => response.headers.get(name);
      const size = header('Content-Encoding') ? 0 : Number(header('Content-Length')), progress = el('progress', {ariaLabel: 'The download', ...size && {max: size}});
      status.replaceChildren(progress, 'Downloading…');
      const counted = new TransformStream({transform(chunk, next) { if (size) progress.value += chunk.length; next.enqueue(chunk) }});
      const file = await new Response(response.body.pipeThrough(counted), {headers: {'Content-Type': 'text/csv'}}).blob().catch(() => null);
      if (!file || size && file.size !== size) throw new Error('The download was interrupted, so no file was saved. Try again.');
      saveFile(file, `${name}-${today()}${format === 'excel' ? '-excel' : ''}.csv`);
      const fragile = header('Footfall-Fragile-Text');
      status.replaceChildren(`Saved ${plural(Number(header('Footfall-Customers')), 'customer')}.`, ...fragile ? [
        ` The file suits mail tools, but a spreadsheet would change values such as ${fragile}. `, el('button', {type: 'button', className: 'quiet', onclick: () => save(list, 'excel')}, 'Download for Excel'),
      ] : []);
    } catch (err) {
      status.replaceChildren(el('span', {className: 'bad'}, err.message[0].toUpperCase() + err.message.slice(1)));
    }
    button.disabled = false;
  }
  return el('span', {className: 'buttons'}, button, status);
}

// customerList returns a list of customers. name is the name of its file. note(answer) follows the count, and actions(parameters) returns
// links. The reader's choices are in the address, and the chosen columns in the browser's storage.
//   element       the section with the list
//   show(source)  lists the customers of where, audience, likely_to_buy, consent and guests, by the default order. It returns the answer,
//                 or nothing if another call has replaced it. It throws an error in where, and shows other errors.
//   refresh()     loads the current page again
export function customerList({signal, name = 'customers', note = () => '', actions = () => []}) {
  const address = () => new URLSearchParams(location.hash.split(/\?(.*)/s)[1]);
  const view = Object.fromEntries(['search', 'consent', 'guests', 'order'].map(key => [key, address().get(key) ?? '']));
  let source, offered, chosen = JSON.parse(localStorage.getItem('columns')); // chosen has the title of each ticked column
  // pages are the tokens of the pages up to the current one, for the list that is named listed. They survive the back button.
  let {pages = [''], listed} = history.state ?? {}, nextPage = '', running = new AbortController();

  const selection = () => ({
    ...source, search: view.search, consent: source.consent || view.consent, guests: source.guests || view.guests, order: source.likely_to_buy ? '' : view.order || source.order || 'spend_84',
  });
  const sortColumn = () => selection().order.replace(/ asc$/, '');
  const ticked = () => chosen ? Object.keys(chosen) : defaultColumns;
  const columns = () => [...new Set(['customer_id', ...ticked(), sortColumn()])].filter(Boolean);
  const change = changes => { Object.assign(view, changes); return refresh() };

  let timer;
  const search = el('input', {type: 'search', name: 'search', value: view.search, placeholder: 'ID, e-mail, name, city…', maxLength: 128, autocomplete: 'off', oninput() {
    clearTimeout(timer);
    timer = setTimeout(() => change({search: search.value.trim()}), 300);
  }});
  const consent = el('select', {name: 'consent', ariaLabel: 'Consent', onchange: () => change({consent: consent.value})}), consentField = el('label', {}, 'Consent', consent);
  const guests = el('label', {className: 'tick'}, el('input', {type: 'checkbox', checked: view.guests === 'true', onchange: ({target}) => change({guests: target.checked ? 'true' : ''})}), 'Include guests');
  const menu = el('div', {onchange() {
    chosen = Object.fromEntries([...menu.querySelectorAll(':checked')].map(({value}) => [value, offered[value]]));
    localStorage.setItem('columns', JSON.stringify(chosen));
    change({order: ['customer_id', ...ticked()].includes(sortColumn()) ? view.order : ''});
  }});
  const first = el('select', {ariaLabel: 'How many to download'}, el('option', {value: ''}, 'All of them'), [100, 500, 1000, 5000, 10000].map(n => el('option', {value: n}, `The first ${number(n)}`)));
  const download = el('div', {className: 'buttons'}, first, downloadButton('Download as CSV', () => ({
    ...selection(), columns: [...columns(), ...source.likely_to_buy ? ['score', 'reason'] : []].join(), limit: first.hidden ? '' : first.value,
  }), name));
  const turn = (label, step) => el('button', {type: 'button', className: 'quiet', async onclick() {
    if (element.ariaBusy === 'true') return;
    step();
    await refresh();
    element.scrollIntoView({block: 'start'});
  }}, label);
  const previous = turn('Previous', () => pages.pop()), next = turn('Next', () => pages.push(nextPage)), position = el('span', {className: 'soft'});
  const heading = el('h2', {ariaLive: 'polite'}), links = el('p', {className: 'buttons'}), rows = el('div'), pager = el('p', {className: 'buttons', hidden: true}, previous, next, position);
  const element = el('section', {className: 'customers'}, el('div', {className: 'title'}, heading, links),
    el('div', {className: 'tools'}, el('label', {}, 'Search', search), consentField, guests, download),
    el('details', {className: 'choose'}, el('summary', {}, 'Columns'), menu), rows, pager);

  // offer fills the menus with the attributes and purposes of this shop.
  function offer({attribute, consent: purposes} = {}) {
    const attributes = attribute?.names ?? [], known = [...new Set(['email', view.consent, ...purposes?.names ?? []])].filter(Boolean);
    const {customer_id, email, name, ...others} = titles;
    offered = {
      email, name, ...Object.fromEntries(attributes.filter(key => !['email', 'name'].includes(key)).map(key => [attributeColumn(key), title(key)])), ...others,
      ...Object.fromEntries(known.map(purpose => [`consent(${JSON.stringify(purpose)})`, `Consent to ${purpose}`])), ...chosen,
    };
    menu.replaceChildren(...Object.entries(offered).map(([value, text]) => el('label', {className: 'tick'}, el('input', {type: 'checkbox', value, checked: ticked().includes(value)}), text)));
    update(consent, el('option', {value: ''}, 'Not required'), ...known.map(value => el('option', {value, selected: value === view.consent}, `Only with consent to ${value}`)));
  }
  offer();
  let shopNames; // loaded after the first page, which they would delay

  const sortButton = (column, type) => el('button', {type: 'button', className: 'sort', value: column, async onclick() {
    const ascending = sortColumn() === column ? selection().order === column : type === 'text';
    await change({order: ascending ? `${column} asc` : column});
    [...rows.querySelectorAll('.sort')].find(button => button.value === column)?.focus();
  }}, titleOf(column));
  const titleOf = column => offered[column] ?? titles[column] ?? title(column);

  function draw(answer) {
    const {total, customers} = answer, {search, consent, where, audience, order} = selection(), before = (pages.length - 1) * pageSize;
    update(heading, `${answer.missing.length ? 'At least ' : ''}${plural(total, 'customer')}`, el('small', {}, search || view.consent ? '' : note(answer)));
    const content = customers.length
      ? customerTable(answer, order ? sortButton : titleOf, column => chosen || ['customer_id', 'last_purchase', sortColumn() || 'spend_84'].includes(column),
        chosen ? [] : details.filter(column => column !== sortColumn()))
      : el('p', {className: 'empty'}, search ? 'Nobody in this list has these words in an ID or attribute.' : consent || audience ? 'Nobody at the moment.'
        : where ? 'No customer matches this rule. Try a lower threshold.' : 'No customers yet. They appear with their first event.');
    for (const button of content.querySelectorAll('.sort')) {
      if (button.value === sortColumn()) button.parentNode.ariaSort = order === button.value ? 'descending' : 'ascending';
    }
    update(rows, warnings(answer.warnings), missing(answer.missing), content);
    nextPage = answer.next_page;
    position.textContent = `${number(before + 1)}–${number(before + customers.length)} of ${number(total)}`;
    [previous.disabled, next.disabled, pager.hidden, download.hidden, first.hidden] = [!before, !nextPage, !before && !nextPage, !total, total <= 100];
  }

  async function load() {
    running.abort();
    const current = AbortSignal.any([signal, (running = new AbortController()).signal]);
    element.ariaBusy = 'true';
    const list = String(given(selection()));
    if (list !== listed) [listed, pages] = [list, ['']];
    history.replaceState({listed, pages}, '', `${location.hash.split('?')[0]}?${given({...Object.fromEntries(address()), ...view})}`.replace(/\?$/, ''));
    [consentField.hidden, guests.hidden] = [Boolean(source.consent), Boolean(source.guests || source.audience)];
    update(links, actions(selection()));
    try {
      const answer = await call(`v1/customers?${list}&${given({columns: columns().join(), limit: pageSize, count: true, page: pages.at(-1)})}`, {signal: current});
      shopNames ??= call('v1/names', {signal}).then(({kinds}) => offer(kinds), () => { /* the list works without them */ });
      if (answer.customers.length || pages.length === 1) draw(answer);
      else { pages = ['']; return await load() } // the list has shrunk
      return answer;
    } catch (err) {
      if (current.aborted) return;
      heading.textContent = 'Customers';
      download.hidden = pager.hidden = true;
      update(rows, err.field === 'where' ? el('p', {className: 'empty'}, 'Correct the rule to see its customers.') : problem(err));
      if (err.field === 'where') throw err;
    } finally {
      if (!current.aborted) element.ariaBusy = 'false';
    }
  }
  const refresh = () => load().catch(() => { /* show has reported the error in the rule */ });
  return {element, refresh, show(next) { source = next; return load() }};
}
