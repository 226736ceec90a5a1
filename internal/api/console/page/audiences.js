// Audiences: all of them, and one with its rule, its size and its customers. While the user edits the rule, count and customers follow.
import {audienceForm} from './audience-form.js';
import {call, el, number, path, plural, problem, repeat, share, shop, table, update, warnings} from './common.js';
import {customerList} from './list.js';
import {audienceHistory, memberDifferences} from './members.js';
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
  const about = el('p', {className: 'soft'}), fault = el('div'), insights = el('div', {className: 'insights', tabIndex: -1});
  const members = customerList({
    signal, name: isNew ? 'customers' : name,
    note: ({total, population}) => form.isSaved() ? ' now' : ` would be in, ${share(population ? total / population : 0)} of all`,
    actions: () => form.isSaved() ? [
      el('button', {type: 'button', className: 'quiet', onclick() { insights.focus({preventScroll: true}); insights.scrollIntoView() }}, 'History and differences'),
      el('a', {className: 'button quiet', href: `#/campaigns/new-campaign?${new URLSearchParams({audience: name})}`}, 'Start a campaign'),
    ] : '',
  });
  const form = audienceForm({saved, query, signal, onchange: show, onsave(audience) { saved = audience; described = false; show() }});

  // show lists the members of the saved rule, or the customers who match the edited rule.
  function show() {
    const asSaved = form.isSaved(), answer = members.show(asSaved ? {audience: name, order: saved.order} : {where: form.rule(), guests: true});
    about.hidden = fault.hidden = insights.hidden = !asSaved;
    if (asSaved) describe(saved);
    return form.count(asSaved ? answer.then(() => ({})) : answer);
  }

  // describe shows the state of the saved audience. History and comparison wait until all customers are evaluated.
  let described = false;
  function describe(audience) {
    const {precision, basis, evaluating, error} = audience;
    update(about, precision === 'minute' ? 'Customers enter and leave within a minute, also when only time passes.' : 'Customers enter and leave after each event, and at the end of each day.',
      basis === 'model' && ' The rule reads the score of a model.', evaluating.length > 0 && ` Still evaluating customers: ${plural(evaluating.length, 'shard')} to go.`);
    update(fault, error ? problem(new Error(error)) : '', warnings(saved.warnings));
    if (described) return;
    described = !evaluating.length;
    insights.replaceChildren(...described ? [audienceHistory(audience, signal), memberDifferences(name, signal)] : []);
  }

  await show();
  let size = saved.customers;
  if (!isNew) repeat(2, signal, async () => {
    if (!form.isSaved()) return;
    const now = await call(`v1/${path('audiences', name)}`, {signal});
    if (now.customers !== size || !described) await members.refresh();
    size = now.customers;
    describe(now);
  });
  return [
    el('div', {className: 'title'}, el('h1', {}, isNew ? 'New audience' : saved.title || name), saved.description && el('p', {className: 'soft'}, saved.description)),
    // A description says what the rule means, so the members come first.
    saved.description ? el('details', {className: 'edit', open: query.has('where')}, el('summary', {}, 'Show or edit the rule'), form.element) : form.element,
    el('div', {className: 'lead'}, about, fault), members.element, insights, name === 'about_to_leave' && pastFlags(signal),
  ].filter(Boolean);
}
