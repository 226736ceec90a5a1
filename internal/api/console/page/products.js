// Products: a search, and a page for each product, store, brand, category and department.
import {call, el, go, kinds, link, number, path, plural, problem, shop, table, title} from './common.js';
import {likelyBuyers} from './customers.js';
import {buyers} from './offers.js';
import {choice, periodDays, periods} from './pickers.js';
import {briefly, periodOf, result, run} from './results.js';

// showKind shows the page of a kind, such as products: without an ID the best sellers, else everything about that one.
export async function showKind({name, args: [id], query, signal}) {
  const kind = Object.keys(kinds).find(kind => kinds[kind] === name);
  await shop();
  return id ? one(kind, id, query, signal) : all(kind, query, signal);
}

// summaries returns a section for each {name, heading, parameters, rows}, and loads the reports in order: a node computes one at a time.
async function summaries(reports, signal) {
  const outputs = reports.map(() => el('div', {}, el('p', {className: 'empty'}, 'Waiting…'))), days = reports.map(() => el('small'));
  const said = new Set(); // a note that several reports share appears once
  await briefly((async () => {
    for (const [i, {name, parameters, rows}] of reports.entries()) {
      try {
        const report = await run(name, {...parameters, ...rows && {rows}}, outputs[i], signal);
        days[i].textContent = periodOf(report);
        outputs[i].append(...result({...report, notes: report.notes.filter(note => !said.has(note) && said.add(note))}, {summary: true}));
      } catch (err) {
        outputs[i].append(problem(err));
      }
    }
  })());
  return reports.map(({name, heading, parameters}, i) => el('section', {className: 'summary'},
    el('div', {className: 'title'}, el('h2', {}, heading, ' ', days[i]), el('a', {href: `#/reports/${name}?${new URLSearchParams(parameters)}`, ariaLabel: `Full report: ${heading}`}, 'Full report')), outputs[i]));
}

async function all(kind, query, signal) {
  const search = query.get('search') ?? '';
  const input = el('input', {type: 'search', name: 'search', value: search, placeholder: 'Name, brand, category or ID', autocomplete: 'off'});
  const form = el('form', {className: 'filter', role: 'search', onsubmit(event) {
    event.preventDefault();
    go(`#/products?${new URLSearchParams({search: input.value.trim()})}`);
  }}, el('label', {className: 'rule'}, 'Find a product', input), el('button', {}, 'Find'));
  return [
    el('h1', {}, title(kinds[kind])),
    el('p', {className: 'chips kinds'}, Object.entries(kinds).map(([other, page]) => el('a', {href: `#/${page}`, ariaCurrent: other === kind ? 'true' : null}, title(page)))),
    kind === 'product' ? form : '',
    ...search ? [await found(search, signal)] : await summaries([{name: 'sales', heading: 'Highest sales', rows: 20, parameters: {by: kind, compare: 'previous', ...periodDays('28-days')}}], signal),
  ];
}

// found lists the products of the catalogue that contain a text.
async function found(search, signal) {
  const section = el('section'), products = [];
  const fact = kind => p => p[kind] && link(kind, p[kind]);
  async function more(page = '') {
    const answer = await call(`v1/products?${new URLSearchParams({search, limit: 50, page})}`, {signal});
    products.push(...answer.products);
    section.replaceChildren(el('h2', {}, plural(answer.total, 'product')),
      products.length ? table('Products', [
        ['Product', p => [link('product', p.product_id, p.name), p.name && el('span', {className: 'why'}, p.product_id)]],
        ['Brand', fact('brand')], ['Category', fact('category'), 'wide'], ['Department', fact('department'), 'wide'],
      ], products) : el('p', {className: 'empty'}, 'The catalogue has no such product. If this is an ID, ', link('product', search, 'see its sales'), '.'),
      answer.next_page && el('p', {className: 'buttons'}, el('button', {className: 'quiet', onclick: () => more(answer.next_page)}, 'Show more'),
        el('span', {className: 'soft'}, `${number(products.length)} of ${number(answer.total)}`)));
  }
  await more();
  return section;
}

// one shows the sales of a product, store, brand, category or department, and then every other report that has it as a parameter.
async function one(kind, id, query, signal) {
  const [{reports}, product] = await Promise.all([call('v1/reports', {signal}), kind === 'product' && call(`v1/products:get?${new URLSearchParams({id})}`, {signal}).catch(err => {
    if (err.code !== 'not_found') throw err;
  })]);
  const period = query.get('period') ?? '12-months', days = periodDays(period), length = (new Date(days.to) - new Date(days.from)) / 86400e3;
  const sales = (heading, by) => ({name: 'sales', heading, rows: 5, parameters: {[kind]: id, by, compare: 'year', ...days}});
  const takes = (report, name) => report.parameters.some(p => p.name === name);
  const select = choice({name: 'period', onchange: () => go(`#/${path(kinds[kind], id)}?period=${select.value}`)}, Object.entries(periods).map(([name, [text]]) => [name, text]), period);
  const facts = ['brand', 'category', 'department'].filter(fact => product?.[fact]).map(fact => el('span', {}, `${title(fact)} `, link(fact, product[fact])));
  return [
    el('div', {className: 'title'}, el('h1', {}, product?.name || (['product', 'store'].includes(kind) ? `${title(kind)} ${id}` : id)), el('label', {}, 'Sales of ', select)),
    el('p', {className: 'soft facts'}, el('span', {}, el('a', {href: `#/${kinds[kind]}`}, title(kinds[kind]))), product?.name && el('span', {}, `ID ${id}`), facts,
      kind === 'product' && !product && el('span', {}, 'Not in the catalogue'), product?.exclude_from_recommendations && el('span', {}, 'Left out of recommendations')),
    buyers(kind, id, days, signal),
    ...await summaries([
      sales('Sales, against a year earlier', kind), sales('Sales over time', length > 120 ? 'month' : length > 40 ? 'week' : 'day'),
      ...reports.filter(r => r.name !== 'sales' && takes(r, kind)).map(r => ({name: r.name, heading: r.title, rows: takes(r, 'rows') && 5, parameters: {[kind]: id}})),
      kind === 'product' ? sales('Best stores', 'store') : sales('Best sellers', 'product'),
    ], signal),
    kind === 'store' ? '' : likelyBuyers(kind, id, signal),
  ];
}
