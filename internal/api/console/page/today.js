// Today: orders and revenue, who is about to leave, and who enters and leaves audiences right now.
import {columns} from './charts.js';
import {call, clock, day, el, follow, missing, money, number, plural, problem, repeat, shop, update} from './common.js';
import {pastFlags} from './returns.js';
import {horizon, loadHorizon, reasons, reasonsThen} from './rule.js';

const leaving = 'about_to_leave';
const shownTransitions = 40;

// questions lead to the pages that answer them.
const questions = () => ({
  'Who are my best customers?': 'customers?order=spend',
  'Do new customers come back?': 'reports/cohorts',
  'How is this month against last year?': 'reports/sales?by=day&period=this-month&compare=year',
  'What sells best, and who buys it?': 'products',
  'Which department falls?': 'reports/trends',
  'Which store loses customers?': 'reports/buyers?by=store',
  'What is bought together?': `reports/together?weeks=${Math.min(52, Math.max(4, Math.round(horizon / 7)))}`,
  'Did my campaign work?': 'campaigns',
});

export async function showToday({signal}) {
  const {shards} = await shop();
  const figures = el('div'), sales = el('section'), leavers = el('section'), sizes = el('section');
  const feed = el('ol', {className: 'feed'});
  const titles = {};
  const quiet = el('p', {className: 'empty'}, 'Waiting for the next customer who enters or leaves an audience.');

  let hasBuyers = false;
  async function refresh() {
    const [audiences, days, members] = await Promise.allSettled([
      call('v1/audiences', {signal}), call('v1/sales', {signal}), call(`v1/audiences/${leaving}/customers?limit=5&order=money_at_stake`, {signal}), loadHorizon(signal),
    ]);
    const list = audiences.value?.audiences ?? [];
    update(figures, headline(days.value, list.find(({name}) => name === leaving)));
    hasBuyers ||= days.value?.days.some(d => d.orders) || await call('v1/customers?where=purchases>0&limit=1', {signal}).then(({customers}) => customers.length > 0, () => false);
    update(sales, ...days.value ? revenue(days.value, hasBuyers) : [el('h2', {}, 'Revenue'), problem(days.reason)]);
    update(leavers, ...members.value ? whoLeaves(members.value.customers, list.find(({name}) => name === leaving)) : [el('h2', {}, 'About to leave'), problem(members.reason)]);
    update(sizes, el('h2', {}, 'Audiences'), audiences.value ? audienceSizes(list) : problem(audiences.reason));
    for (const {name, title} of list) titles[name] = title || name;
  }
  await refresh();
  repeat(5, signal, refresh);

  // The feed begins with the latest changes. Some shards have more than their share of them.
  follow(`v1/transitions?recent=${Math.min(shownTransitions, Math.ceil(4 * shownTransitions / shards))}`, signal, event => {
    const {id, customer_id: customer, audience, change, time, ...why} = event;
    if (why.cause === 'resync') return; // a recovery repeats all members
    if (document.getElementById(id)) return; // after an interruption, some come again
    quiet.hidden = true;
    const older = [...feed.children].find(item => new Date(item.firstChild.dateTime) <= new Date(time));
    const when = day(time) === day(new Date()) ? clock(time) : day(time, {day: 'numeric', month: 'short'});
    feed.insertBefore(el('li', {id}, el('time', {dateTime: time}, when), el('p', {},
      el('a', {href: `#/customers/${encodeURIComponent(customer)}`}, customer), change === 'entered' ? ' entered ' : ' left ',
      el('a', {href: `#/audiences/${audience}`, className: change}, titles[audience] ?? audience),
      el('span', {className: 'why'}, reasonsThen(why, change)))), older ?? null);
    while (feed.children.length > shownTransitions) feed.lastChild.remove();
  }).catch(err => quiet.replaceWith(problem(err)));

  return [
    el('div', {className: 'title'}, el('h1', {}, 'Today'), el('p', {className: 'soft'}, day(new Date(), {weekday: 'long', day: 'numeric', month: 'long'}))),
    figures, sales,
    el('section', {}, el('h2', {}, 'Common questions'), el('ul', {className: 'sizes'}, Object.entries(questions()).map(([text, page]) => el('li', {}, el('a', {href: `#/${page}`}, text))))),
    el('div', {className: 'columns'}, el('div', {}, leavers, pastFlags(signal)), el('section', {}, el('h2', {}, 'Live'), quiet, el('div', {role: 'log'}, feed))),
    sizes,
  ];
}

function headline(sales, leavers) {
  const days = sales?.days ?? [], today = days.at(-1), before = days.at(-8);
  const figure = (title, value, note, href) => el('div', {className: href ? 'act' : ''}, el('dt', {}, title), el('dd', {}, value), el('dd', {className: 'note'}, href ? el('a', {href}, note) : note));
  const compare = value => before ? `${value(before)} last ${day(before.date, {weekday: 'long'})}` : '';
  return el('dl', {className: 'figures'},
    figure('Revenue', today ? money(today.revenue) : '–', compare(d => money(d.revenue))),
    figure('Orders', today ? number(today.orders) : '–', compare(d => number(d.orders))),
    figure('Customers', today?.customers ? el('a', {href: `#/customers?${new URLSearchParams({where: `last_shopping_day == "${today.date}"`, guests: true})}`}, number(today.customers)) : today ? '0' : '–', compare(d => number(d.customers))),
    leavers && figure('About to leave', number(leavers.customers), 'See who, and why', `#/audiences/${leaving}`));
}

function revenue({days, missing: shards}, hasBuyers) {
  const sum = days.reduce((total, d) => total + Number(d.revenue), 0), orders = days.reduce((total, d) => total + d.orders, 0);
  if (!orders) {
    return [el('h2', {}, 'Revenue'), missing(shards), el('p', {className: 'empty'}, hasBuyers
      ? [`No orders in the last ${plural(days.length, 'day')}. Add newer ones, or `, el('a', {href: '#/reports/sales?by=month&period=12-months'}, 'see earlier sales'), '.']
      : 'No orders yet. Begin with an export of your shop, or with its live events.'),
      el('p', {className: 'buttons'}, el('a', {href: '#/imports', className: 'button'}, 'Import your orders'), el('a', {href: '#/connect', className: 'button quiet'}, 'Connect your shop'))];
  }
  const best = days.reduce((a, b) => Number(b.revenue) > Number(a.revenue) ? b : a);
  return [
    el('h2', {}, `Revenue of ${plural(days.length, 'day')}`, el('small', {}, ' with shipping and tax')), missing(shards),
    columns(`${money(sum)} from ${plural(orders, 'order')}${sum > 0 ? `, best day ${day(best.date)}: ${money(best.revenue)}` : ''}`, days.map(d => ({
      label: day(d.date, {day: 'numeric', month: 'short'}), value: Number(d.revenue), text: `${day(d.date)}: ${money(d.revenue)} from ${plural(d.orders, 'order')}`,
    })), 7),
  ];
}

function whoLeaves(customers, audience) {
  return [
    el('h2', {}, 'About to leave'),
    customers.length
      ? el('ol', {className: 'people'}, customers.map(c => el('li', {},
        el('a', {href: `#/customers/${encodeURIComponent(c.customer_id)}`}, c.customer_id), el('b', {}, `${money(c.order)} at stake`), el('span', {className: 'why'}, reasons(c, 'money_at_stake', 'shopping_days')))))
      : el('p', {className: 'empty'}, 'Nobody at the moment. After an import, this list may take a few minutes to fill.'),
    customers.length > 0 && el('p', {}, el('a', {href: `#/audiences/${leaving}`}, `All ${number(audience?.customers ?? customers.length)}`)),
  ];
}

function audienceSizes(audiences) {
  if (!audiences.length) return el('p', {className: 'empty'}, 'No audiences yet. ', el('a', {href: '#/audiences'}, 'Create one'));
  return el('ul', {className: 'sizes'}, audiences.toSorted((a, b) => b.customers - a.customers).map(a =>
    el('li', {}, el('a', {href: `#/audiences/${a.name}`}, a.title || a.name, el('b', {}, number(a.customers))))));
}
