// Audiences: all of them, and one with its rule, its size and its customers. While the user edits the rule, count and customers follow.
import {audienceForm} from './audience-form.js';
import {call, el, missing, number, path, plural, problem, repeat, share, shop, table, update, warnings} from './common.js';
import {customerTable} from './customers.js';
import {pastFlags} from './returns.js';
import {loadHorizon} from './rule.js';

export async function showAudiences({args: [name], query, signal}) {
  await Promise.all([shop(), loadHorizon(signal)]);
  return name ? one(name, query, signal) : all(signal);
}

async function all(signal) {
  const list = el('section'), horizons = el('p', {className: 'soft'});
  async function refresh() {
    const [{audiences}, {description}] = await Promise.all([call('v1/audiences', {signal}), call('v1/shop', {signal})]);
    horizons.textContent = description;
    update(list, audiences.length ? table('Audiences', [
      ['Audience', a => [el('a', {href: `#/audiences/${a.name}`}, a.title || a.name), el('span', {className: 'why'}, a.description)]],
      ['Customers', a => number(a.customers) + (a.evaluating.length ? ' …' : ''), 'n'],
    ], audiences) : el('p', {className: 'empty'}, 'No audiences yet. An audience is a rule; Footfall notices at once when a customer starts or stops matching it.'));
  }
  await refresh();
  repeat(3, signal, refresh);
  return [el('div', {className: 'title'}, el('h1', {}, 'Audiences'), el('a', {className: 'button', href: '#/audiences/new-audience'}, 'New audience')), horizons, list];
}

async function one(name, query, signal) {
  const isNew = name === 'new-audience'; // no audience can have this name
  let saved = isNew ? {name: '', title: query.get('title') ?? '', description: '', where: '', stay: '', reentry: ''} : await call(`v1/${path('audiences', name)}`, {signal});
  const people = el('section', {ariaLive: 'polite'});
  const form = audienceForm({saved, query, signal, onchange: () => form.count(show()), onsave(audience) { saved = audience; form.count(show()) }});

  // show lists the members of the saved rule, or the customers who match the edited rule. It cancels its previous call.
  let request = new AbortController();
  async function show() {
    request.abort();
    const asSaved = form.isSaved(), options = {signal: AbortSignal.any([signal, (request = new AbortController()).signal])};
    try {
      const [audience, answer] = asSaved
        ? await Promise.all([call(`v1/${path('audiences', name)}`, options), call(`v1/${path('audiences', name, 'customers')}?${new URLSearchParams({limit: 20, order: saved.order || 'spend_84'})}`, options)])
        : [null, await call('v1/audiences:test', {method: 'POST', body: {where: form.rule(), limit: 20}, ...options})];
      const customers = audience ? answer.customers : answer.examples, count = (audience ?? answer).customers;
      update(people, el('h2', {}, plural(count, 'customer'), el('small', {}, asSaved ? ' now' : ` would be in, ${share(answer.total ? count / answer.total : 0)} of all`)),
        el('p', {className: 'soft'}, speed((audience ?? answer).precision), basis[audience?.basis], audience?.evaluating.length > 0 && ` Still evaluating customers: ${plural(audience.evaluating.length, 'shard')} to go.`),
        audience?.error && problem(new Error(audience.error)), warnings(asSaved ? saved.warnings : answer.warnings), missing((audience ?? answer).missing),
        customers.length ? customerTable('Customers', customers) : el('p', {className: 'empty'}, 'Nobody at the moment.'));
      return asSaved ? {} : {total: count, population: answer.total, missing: answer.missing};
    } catch (err) {
      if (err.field === 'where') throw err;
      if (!options.signal.aborted) update(people, problem(err));
    }
  }
  const speed = precision => precision === 'minute' ? 'Customers enter and leave within a minute, also when only time passes.' : 'Customers enter and leave after each event, and at the end of each day.';
  const basis = {model: ' The rule reads the score of a model.'};

  await form.count(show());
  if (!isNew) repeat(3, signal, () => form.isSaved() && show());
  return [el('div', {className: 'title'}, el('h1', {}, isNew ? 'New audience' : saved.title || name), saved.description && el('p', {className: 'soft'}, saved.description)), form.element, people, name === 'about_to_leave' && pastFlags(signal)].filter(Boolean);
}
