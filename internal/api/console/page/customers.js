// Customers: a list by rule, and everything about one customer.
import {ruleBuilder} from './builder.js';
import {columns} from './charts.js';
import {call, chance, clock, day, el, link, meter, money, number, path, period, plural, problem, repeat, shop, span, table, title, update} from './common.js';
import {likes} from './likes.js';
import {customerList, firstCustomers, listAddress} from './list.js';
import {privacy} from './privacy.js';
import {predictsReturn, returnChance} from './returns.js';
import {loadHorizon, phrase, reasonsThen} from './rule.js';

export async function showCustomers({args: [id], query, signal}) {
  await Promise.all([shop(), loadHorizon(signal)]);
  return id ? customer(id, signal) : list(query, signal);
}

// --- The list -----------------------------------------------------------------------------------------------------------

async function list(query, signal) {
  const target = query.get('likely_to_buy'), audience = query.get('audience');
  const customers = customerList({signal, note: () => target ? ' the most likely first' : '', actions({where, consent, search}) {
    const parts = [where, audience && `${JSON.stringify(audience)} in audiences`, consent && `consent(${JSON.stringify(consent)})`].filter(Boolean);
    const rule = parts.map(part => parts.length > 1 && /\|\||\?/.test(part) ? `(${part})` : part).join(' && ');
    return rule && !target && !search ? el('a', {href: `#/audiences/new-audience?${new URLSearchParams({where: rule})}`}, 'Make it an audience') : '';
  }});
  const show = () => customers.show({where: rule.value, audience, likely_to_buy: target}).catch(rule.showError);
  const rule = ruleBuilder({value: query.get('where') ?? '', label: 'Who', signal, onchange() {
    const address = new URLSearchParams(location.hash.split(/\?(.*)/s)[1]);
    address.set('where', rule.value); // the edited rule survives a reload
    history.replaceState(null, '', `#/customers?${address}`);
    show();
  }});
  await show();
  const heading = target ? ['Most likely to buy ', await targetLink(target, signal)] : audience ? ['Customers in ', el('a', {href: `#/${path('audiences', audience)}`}, audience)] : 'Customers';
  return [el('h1', {}, heading), el('form', {className: 'audience', onsubmit: event => event.preventDefault()}, rule.element), customers.element];
}

// targetLink leads to the page of a value of likely_to_buy, such as category:Coffee.
async function targetLink(target, signal) {
  const [, kind = 'product', id] = target.match(/^(?:(product|category|brand|department):)?(.*)$/s);
  const product = kind === 'product' && await call(`v1/products:get?${new URLSearchParams({id})}`, {signal}).catch(() => null);
  return link(kind, id, product?.name);
}

// likelyBuyers shows the customers who are most likely to buy a product, or from a category, brand or department. It fills itself later,
// because the list reads all customers.
export function likelyBuyers(kind, id, signal) {
  const target = {likely_to_buy: `${kind}:${id}`}, output = el('div', {}, el('p', {className: 'empty'}, 'Waiting…'));
  const count = el('small'), section = el('section', {className: 'buyers'},
    el('div', {className: 'title'}, el('h2', {}, 'Most likely to buy', count), el('a', {href: listAddress(target)}, 'Full list')), output);
  firstCustomers(target, 5, signal).then(({total, complete, elements}) => {
    section.hidden = !total && complete;
    count.textContent = total > 5 ? ` the first 5 of ${number(total)}` : '';
    output.replaceChildren(...elements);
  }, err => {
    section.hidden = err.field === 'likely_to_buy'; // nobody has this name
    output.replaceChildren(problem(err));
  });
  return section;
}

// --- One customer -------------------------------------------------------------------------------------------------------

async function customer(id, signal) {
  const address = `v1/${path('customers', id)}`;
  const about = el('div'), liked = likes(address, signal), bought = orderList(address, signal), history = el('section');
  const page = el('div'), erased = new AbortController();
  const rights = privacy(id, signal, receipt => {
    erased.abort();
    page.replaceChildren(...receipt);
    scrollTo(0, 0);
  });
  let limit = 30;
  async function refresh() {
    const [c, {entries, truncated}, {audiences}] = await Promise.all([
      call(`${address}?forecast=true`, {signal}), call(`${address}/history?limit=${limit}`, {signal}), call('v1/audiences', {signal}).catch(() => ({audiences: []})),
    ]);
    const explainable = c.scores.filter(({kind}) => kind !== 'segment');
    if (c.return_forecast && c.return_forecast.source !== 'model') explainable.push({model: 'return_probability'});
    const explanations = await Promise.allSettled(explainable.map(({model}) => call(`${address}?explain=${model}`, {signal})));
    const titles = Object.fromEntries(audiences.map(({name, title}) => [name, title || name]));
    const version = JSON.stringify([c.lifetime, entries.at(-1)?.offset]);
    await Promise.all([liked.refresh(version), bought.refresh(version)]);
    update(about, ...profile(c, titles, explanations.map(({value}) => value?.explanation)));
    rights.refresh(c);
    update(history, el('h2', {}, 'Activity'), timeline(c, entries, titles),
      truncated && entries.length >= limit && el('p', {className: 'buttons'}, el('button', {className: 'quiet', onclick: event => { limit *= 4; event.target.blur(); refresh() }}, 'Show older events')));
  }
  try { await refresh() } catch (err) {
    if (err.code !== 'not_found') throw err;
    return [el('h1', {}, id), el('p', {className: 'empty'}, 'There is no customer with this ID. ', el('a', {href: listAddress({search: id, guests: true})}, 'Search all IDs and attributes for it'), '.')];
  }
  repeat(3, AbortSignal.any([signal, erased.signal]), refresh);
  page.append(about, liked.element, bought.element, rights.element, history);
  return [page];
}

// orderList shows a customer's orders page by page. refresh loads them again when version changes, because that reads the whole history.
function orderList(address, signal) {
  const element = el('section', {hidden: true}), pageSize = 10, maxLimit = 1000;
  let shown = [], next = '', loaded, loading = Promise.resolve();
  // load appends the next page, or replaces the orders shown. One call runs at a time.
  const load = more => loading = loading.catch(() => {}).then(async () => {
    if (more && !next) return;
    const query = more ? {limit: 5 * pageSize, page: next} : {limit: Math.min(Math.max(pageSize, shown.length), maxLimit)};
    const answer = await call(`${address}/orders?${new URLSearchParams(query)}`, {signal});
    shown = [...more ? shown : [], ...answer.orders];
    next = answer.next_page;
    element.hidden = !shown.length;
    update(element, el('h2', {}, 'Orders'), el('ol', {className: 'orders'}, shown.map(order)),
      next !== '' && el('p', {className: 'buttons'}, el('button', {className: 'quiet', onclick: () => load(true)}, 'Show older orders'),
        el('span', {className: 'soft'}, `${number(shown.length)} of ${number(answer.total)}`)));
  });
  return {element, async refresh(version) {
    if (version !== loaded) await load(false);
    loaded = version;
  }};
}

// order shows an order as one line that opens to its products.
function order(o) {
  const some = amount => Number(amount) ? money(amount) : '';
  const charges = [['Shipping', o.shipping], ['Tax', o.tax]].filter(([, amount]) => Number(amount)).map(([name, amount]) => ({name, amount}));
  const facts = [departments(o.lines), o.store_id && `store ${o.store_id}`, o.channel, Number(o.repaid) > 0 && (o.counts ? `${money(o.repaid)} refunded` : 'fully refunded')];
  return el('li', {}, el('details', {},
    el('summary', {}, el('b', {}, `${day(o.time, {day: 'numeric', month: 'short', year: 'numeric'})} · ${money(o.amount)}`), ` · ${facts.filter(Boolean).join(' · ')}`),
    table(`Order ${o.order_id}`, [
      ['Product', l => l.product_id ? link('product', l.product_id, l.name) : l.name || 'Unnamed product'],
      ['Department', l => l.department ? link('department', l.department) : '', 'wide'],
      ['Quantity', l => l.quantity ? String(l.quantity) : '', 'n'],
      ['Amount', l => money(l.amount), 'n'],
      ...Number(o.discount) ? [['Discount', l => some(l.discount), 'n wide']] : [],
      ...Number(o.repaid) ? [['Refunded', l => some(l.repaid), 'n']] : [],
    ], [...o.lines, ...charges])));
}

function profile(c, titles, explanations) {
  const total = c.lifetime ?? {purchases: 0, spend: '0'};
  // The sequence limits ages to 84 days, so older shopping days have no date.
  const days = c.sequence.filter(d => d.log_spend > 0 && d.age_days < 84).map(d => ({date: new Date(new Date(c.as_of.time) - d.age_days * 86400e3), spend: Math.expm1(d.log_spend)}));
  const names = Object.entries(c.attributes);
  const scores = c.scores.filter(s => s.model !== 'customer_segmentation'), predicted = scores.length > 0 || Boolean(c.rhythm) && !c.shared;
  const shown = s => forecast(s, explanations.find(e => e?.model === s.model));
  const behaviour = [
    el('section', {}, el('h2', {}, 'Audiences'), memberships(c, titles)),
    c.cart.length > 0 && el('section', {}, el('h2', {}, 'In the cart'), el('ul', {className: 'people cart'}, c.cart.map(item =>
      el('li', {}, link('product', item.product_id, item.name), el('span', {}, `${item.quantity} ×`))))),
    days.length > 1 && el('section', {}, el('h2', {}, 'Latest shopping days'),
      columns(`${money(days.reduce((sum, d) => sum + d.spend, 0))} on ${plural(days.length, 'day')}`, days.map(d => ({
        label: day(d.date, {day: 'numeric', month: 'short'}), value: d.spend, text: `${day(d.date)}: ${money(d.spend)}`,
      })), 3)),
  ].filter(Boolean);
  return [
    el('div', {className: 'title'}, el('h1', {}, c.customer_id), el('p', {className: 'soft'}, [
      c.segment, c.shared && 'shared by many people: no forecasts and no audiences', total.first_shopping_day && `customer since ${day(total.first_shopping_day, {month: 'long', year: 'numeric'})}`,
      c.also_known_as.length > 0 && `also ${c.also_known_as.join(', ')}`].filter(Boolean).join(' · '))),
    el('dl', {className: 'figures'}, [
      ['Last order', c.rhythm ? `${span(c.rhythm.recency_days * 86400)} ago` : 'never', c.rhythm?.usual_gap ? phrase('usual_gap', c.rhythm.usual_gap) : ''],
      ['Spend, 12 weeks', money(Math.expm1(c.features.log_spend_84)), phrase('visit_days_84', c.features.visit_days_84).replace(/ in .*/, '')],
      ['Lifetime spend', money(total.spend), plural(total.purchases, 'order')],
      ...c.next_year ? [['Next 12 months', money(c.next_year.revenue),
        `on average; probably ${c.next_year.orders_high > 0 ? `${money(c.next_year.revenue_low)} to ${money(c.next_year.revenue_high)}` : 'no order'}`]] : [],
    ].map(([title, value, note]) => el('div', {}, el('dt', {}, title), el('dd', {}, value), el('dd', {className: 'note'}, note)))),
    el('div', {className: 'columns'}, predicted ? el('div', {}, behaviour) : behaviour,
      predicted && el('section', {}, el('h2', {}, 'Forecasts'),
        c.rhythm && returnChance(c, explanations.find(e => e?.model === (c.return_forecast?.source === 'model' ? 'churn_risk' : 'return_probability'))), scores.filter(s => !predictsReturn(s)).map(shown),
        scores.some(predictsReturn) && el('details', {}, el('summary', {}, 'Raw scores of the churn and purchase models'), scores.filter(predictsReturn).map(shown)))),
    names.length > 0 && el('section', {}, el('h2', {}, 'Profile'), el('dl', {className: 'pairs'}, names.flatMap(([name, value]) => [el('dt', {}, name.replaceAll('_', ' ')), el('dd', {}, value)]))),
  ].filter(Boolean);
}

const causes = {
  event: 'after an event', time: 'because time passed', rule: 'when the rule changed', merge: 'when two IDs were merged', correction: 'after a correction', import: 'with an import',
  resync: 'found after a recovery',
};

function memberships(c, titles) {
  // The end of a day may change the audiences too, so a later moment says nothing.
  const next = Date.parse(c.next_evaluation) - Date.now() < 86400e3 && el('p', {className: 'soft'}, `If nothing happens, this can change on ${day(c.next_evaluation, {day: 'numeric', month: 'long', hour: '2-digit', minute: '2-digit'})}.`);
  if (!c.audiences.length) return el('div', {}, el('p', {className: 'empty'}, 'In no audience at the moment.'), next);
  return el('div', {}, el('ul', {className: 'people'}, c.audiences.map(m => el('li', {},
    el('a', {href: `#/audiences/${m.audience}`}, titles[m.audience] ?? m.audience), el('span', {className: 'soft'}, `since ${day(m.since)}, ${causes[m.cause] ?? m.cause}`),
    el('span', {className: 'why'}, reasonsThen(m))))), next);
}

// forecast shows a score, and the sentences that explain it.
function forecast({model, value, version, kind, horizon_days: days}, explanation) {
  const amount = kind === 'amount';
  return el('div', {className: 'forecast'},
    el('h3', {title: `Version ${version}`}, title(model) + (days ? `, next ${period(days)}` : ''), el('b', {}, (amount ? money : chance)(value))), !amount && meter(value), explained(explanation));
}

// explained shows the summary of an explanation and its three main reasons.
function explained(explanation) {
  return explanation && [el('p', {className: 'soft'}, explanation.summary),
    el('details', {}, el('summary', {}, 'Why'), el('ul', {}, explanation.reasons.slice(0, 3).map(({sentence}) => el('li', {}, sentence))))];
}

const kinds = {
  purchase: ({lines = [], shipping, tax}) => ['Order', `${money([...lines.map(l => l.amount), shipping, tax].reduce((sum, amount) => sum + Number(amount || 0), 0))} for ${departments(lines)}`],
  refund: r => ['Refund', money(r.amount)],
  page_view: v => ['Viewed', v.url || v.product_id || v.department || 'a page'],
  cart_add: c => ['Added to cart', `${c.quantity ?? 1} × ${c.product_id ?? 'a product'}`],
  cart_remove: c => ['Removed from cart', `${c.quantity ?? 1} × ${c.product_id ?? 'a product'}`],
  campaign_received: c => ['Campaign', c.campaign_id ?? ''],
  coupon_redeemed: c => ['Coupon', c.coupon_id ?? ''],
  profile: p => ['Profile', Object.keys(p.attributes ?? {}).join(', ')],
  identify: i => ['Known as', i.known_as],
  void: () => ['Withdrawn', 'an earlier event'],
  consent: c => [c.granted ? 'Opted in' : 'Opted out', c.purpose],
  custom: c => ['Event', c.value ? `${c.name}: ${number(c.value)}` : c.name],
  campaign_assigned: c => [{treated: 'Chosen for a campaign', held_out: 'Held out of a campaign'}[c.group] ?? 'Left out of a campaign', c.campaign_id],
  retract: r => ['Import undone', r.import_id],
};

function departments(lines) {
  const names = [...new Set(lines.map(l => l.department).filter(Boolean))].map(name => name.toLowerCase());
  return names.length ? names.slice(0, 3).join(', ') + (names.length > 3 ? ` and ${names.length - 3} more` : '') : plural(lines.length, 'product');
}

// notes explain the outcomes whose names are not self-explanatory.
const notes = {applied: '', held: 'no matching order was known when it arrived'};

// timeline lists events and entries into audiences, the newest first.
function timeline(c, entries, titles) {
  const items = [
    ...entries.map(({event, outcome, reason}) => {
      const kind = Object.keys(kinds).find(name => event[name]);
      const [title, text] = kind ? kinds[kind](event[kind]) : ['Event', ''];
      return {time: event.time, title, text, note: notes[outcome] ?? `${outcome.replaceAll('_', ' ')}${reason ? `: ${reason}` : ''}`};
    }),
    ...c.audiences.filter(m => !entries.length || m.since >= entries[0].event.time).map(m => ({time: m.since, title: 'Entered', text: titles[m.audience] ?? m.audience, note: reasonsThen(m), audience: true})),
  ].toSorted((a, b) => new Date(b.time) - new Date(a.time));
  const year = time => day(time, {year: 'numeric'});
  const byDay = Map.groupBy(items, item => day(item.time, {weekday: 'short', day: 'numeric', month: 'short', ...year(item.time) !== year(new Date()) && {year: 'numeric'}}));
  return el('ol', {className: 'timeline'}, [...byDay].map(([date, items]) => el('li', {}, el('h3', {}, date),
    el('ul', {}, items.map(item => el('li', {className: item.audience ? 'entered' : ''},
      el('time', {dateTime: item.time}, clock(item.time)), el('b', {}, item.title), el('span', {}, item.text, item.note && el('span', {className: 'why'}, item.note))))))));
}
