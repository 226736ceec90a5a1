// Audiences: all of them, and one with its rule, its size and its customers. While the user edits the rule, count and customers follow.
import {call, el, missing, number, path, plural, problem, repeat, share, shop, table, update, warnings} from './common.js';
import {customerTable} from './customers.js';
import {pastFlags} from './returns.js';
import {loadHorizon, ruleField} from './rule.js';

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
  const field = (label, name, note, properties) => el('label', {}, label, el('input', {name, value: saved[name], autocomplete: 'off', ...properties}), note && el('span', {className: 'soft'}, note));

  const people = el('section', {ariaLive: 'polite'}), status = el('p', {role: 'status', className: 'soft'});
  const where = ruleField({value: query.get('where') ?? saved.where, label: 'Customers enter when', oninput: changed});
  const stay = ruleField({value: saved.stay, name: 'stay', label: 'and also stay while (optional)', oninput: changed});
  const save = el('button', {}, 'Save');
  const remove = el('button', {type: 'button', className: 'quiet', hidden: saved.source !== 'saved', onclick: drop}, 'Delete');
  const titleField = field('Title', 'title', '', {required: true, placeholder: 'Regulars who went quiet', maxLength: 100});
  const form = el('form', {className: 'audience', onsubmit: submit}, isNew && titleField,
    el('div', {className: 'filter'}, where.element, save),
    el('details', {}, el('summary', {}, isNew ? 'Description, second threshold, re-entry' : 'Title, description, second threshold, re-entry'),
      !isNew && titleField, field('Description', 'description'), stay.element,
      field('May enter again', 'reentry', 'always, once, daily, or a time such as 48h or 30 days', {placeholder: 'always'}),
      el('datalist', {id: 'reentries'}, ['always', 'once', 'daily', '48h', '30 days'].map(value => el('option', {value})))),
    el('p', {className: 'buttons'}, remove, status));

  form.elements.reentry.setAttribute('list', 'reentries');

  const entered = () => ({
    title: form.elements.title.value.trim(), description: form.elements.description.value.trim(), where: where.text.value.trim(), stay: stay.text.value.trim(), reentry: form.elements.reentry.value.trim(),
  });
  const edited = () => Object.entries(entered()).some(([key, value]) => value !== saved[key]);

  // show lists the members of the saved rule, or the customers who match the edited rule.
  let latest = 0;
  async function show() {
    const asked = ++latest, rule = where.text.value.trim(), asSaved = !isNew && rule === saved.where;
    save.disabled = !edited();
    if (!rule) return update(people, el('p', {className: 'empty'}, 'Write a rule, and see at once who matches it.'));
    try {
      const [audience, answer] = asSaved
        ? await Promise.all([call(`v1/${path('audiences', name)}`, {signal}), call(`v1/${path('audiences', name, 'customers')}?${new URLSearchParams({limit: 20, order: saved.order || 'spend_84'})}`, {signal})])
        : [null, await call('v1/audiences:test', {method: 'POST', body: {where: rule, limit: 20}, signal})];
      if (asked !== latest) return;
      where.showError(null);
      const customers = audience ? answer.customers : answer.examples, count = (audience ?? answer).customers;
      update(people, el('h2', {}, plural(count, 'customer'), el('small', {}, asSaved ? ' now' : ` would be in, ${share(answer.total ? count / answer.total : 0)} of all`)),
        el('p', {className: 'soft'}, speed((audience ?? answer).precision), basis[audience?.basis], audience?.evaluating.length > 0 && ` Still evaluating customers: ${plural(audience.evaluating.length, 'shard')} to go.`),
        audience?.error && problem(new Error(audience.error)), warnings(asSaved ? saved.warnings : answer.warnings), missing((audience ?? answer).missing),
        customers.length ? customerTable('Customers', customers) : el('p', {className: 'empty'}, 'Nobody at the moment.'));
    } catch (err) {
      if (asked !== latest || signal.aborted) return;
      if (err.field === 'where') where.showError(err);
      else update(people, problem(err));
    }
  }
  const speed = precision => precision === 'minute' ? 'Customers enter and leave within a minute, also when only time passes.' : 'Customers enter and leave after each event, and at the end of each day.';
  const basis = {model: ' The rule reads the score of a model.'};

  let timer;
  function changed() {
    status.textContent = '';
    // The edited rule is in the address, so that it survives a reload.
    history.replaceState(null, '', `#/${path('audiences', name)}?${new URLSearchParams({where: where.text.value})}`);
    clearTimeout(timer);
    timer = setTimeout(show, 250);
  }
  form.addEventListener('input', () => { save.disabled = !edited() });

  async function submit(event) {
    event.preventDefault();
    const body = {...entered(), order: saved.order, generation: saved.generation ?? 0}; // refused if somebody else has saved it meanwhile
    const target = isNew ? nameOf(body.title) : name;
    save.disabled = true;
    try {
      if (isNew && (await call('v1/audiences', {signal})).audiences.some(a => a.name === target)) throw new Error('There is already an audience with this title.');
      saved = await call(`v1/${path('audiences', target)}`, {method: 'PUT', body, signal});
      if (isNew) { location.replace(`#/audiences/${target}`); return }
      status.textContent = 'Saved.';
      remove.hidden = false;
      await show();
    } catch (err) {
      save.disabled = false;
      ({where, stay})[err.field]?.showError(err);
      if (!['where', 'stay'].includes(err.field)) status.textContent = err.message;
    }
  }
  async function drop() {
    if (!confirm(`Delete “${saved.title || name}”? Its customers leave it, unless a built-in audience has the same name.`)) return;
    try {
      await call(`v1/${path('audiences', name)}`, {method: 'DELETE', signal});
      location.hash = '#/audiences';
    } catch (err) { status.textContent = err.message }
  }

  await show();
  if (!isNew) repeat(3, signal, () => where.text.value.trim() === saved.where && show());
  return [el('div', {className: 'title'}, el('h1', {}, isNew ? 'New audience' : saved.title || name), saved.description && el('p', {className: 'soft'}, saved.description)), form, people, name === 'about_to_leave' && pastFlags(signal)].filter(Boolean);
}

// nameOf makes the name of an audience from its title: “Über 200 €” becomes uber_200.
function nameOf(title) {
  const name = title.normalize('NFKD').replace(/\p{M}/gu, '').toLowerCase().replace(/[^a-z0-9]+/g, '_').replace(/^[_\d]+|_+$/g, '');
  return name.slice(0, 64) || 'audience';
}
