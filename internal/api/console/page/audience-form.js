// The form that creates, changes and deletes an audience.
import {ruleBuilder} from './builder.js';
import {call, confirmed, el, freeName, path, plural, share} from './common.js';

// audienceForm returns a form for the audience saved, which has no name if it is new.
//   element        the form
//   rule()         the rule in the form
//   isSaved()      whether that is the saved rule
//   count(promise) shows the size of the rule, {total, population}, once it is known; it shows an error of the rule beside the rule
// onchange is called when the rule has changed, and onsave with the audience after it was saved.
export function audienceForm({saved, query, signal, onchange, onsave}) {
  const isNew = !saved.name, address = `#/${path('audiences', saved.name || 'new-audience')}`;
  const field = (label, name, note, properties) => el('label', {}, label, el('input', {name, value: saved[name] ?? '', autocomplete: 'off', ...properties}), note && el('span', {className: 'soft'}, note));

  const status = el('p', {role: 'status', className: 'soft'}), size = el('p', {role: 'status', className: 'size'});
  const where = ruleBuilder({value: query.get('where') ?? saved.where, label: 'Customers enter when', except: saved.name, signal, onchange() {
    status.textContent = '';
    history.replaceState(null, '', `${address}?${new URLSearchParams({where: where.value})}`); // the edited rule survives a reload
    more.open ||= Boolean(stay.value); // the second threshold may need the same change
    onchange();
  }});
  const stay = ruleBuilder({value: saved.stay, name: 'stay', label: 'Members also stay while', empty: 'No conditions: members leave when the rule above no longer holds.', except: saved.name, signal});
  const rule = () => where.value || 'true';
  const save = el('button', {}, 'Save');
  const remove = el('button', {type: 'button', className: 'quiet', hidden: saved.source !== 'saved', onclick: drop}, 'Delete');
  const titleField = field('Title', 'title', '', {required: true, placeholder: 'Regulars who went quiet', maxLength: 100, value: saved.title || saved.name});
  const more = el('details', {className: 'more'}, el('summary', {}, isNew ? 'Description, second threshold, re-entry' : 'Title, description, second threshold, re-entry'),
    el('div', {}, !isNew && titleField, field('Description', 'description'), stay.element,
      field('May enter again', 'reentry', 'always, once, daily, or a time such as 48h or 30 days', {placeholder: 'always'}),
      el('datalist', {id: 'reentries'}, ['always', 'once', 'daily', '48h', '30 days'].map(value => el('option', {value})))));
  const form = el('form', {className: 'audience', onsubmit: submit}, isNew && titleField, where.element, more, el('div', {className: 'buttons decide'}, save, remove, size, status));
  form.elements.reentry.setAttribute('list', 'reentries');
  titleField.firstElementChild.oninvalid = () => { more.open ||= !isNew };

  async function submit(event) {
    event.preventDefault();
    status.textContent = '';
    save.disabled = true;
    try {
      if (!await where.settled()) return;
      if (!await stay.settled()) { more.open = true; return }
      const [title, description, reentry] = ['title', 'description', 'reentry'].map(name => form.elements[name].value.trim());
      const name = saved.name || await unusedName(title, signal);
      // The generation lets the node refuse the change if somebody else has saved the audience meanwhile.
      const body = {title, description, reentry, where: rule(), stay: stay.value, order: saved.order, generation: saved.generation ?? 0};
      saved = await call(`v1/${path('audiences', name)}`, {method: 'PUT', body, signal});
      if (isNew) return location.replace(`#/audiences/${name}`);
      history.replaceState(null, '', address);
      status.textContent = 'Saved.';
      remove.hidden = false;
      onsave(saved);
    } catch (err) {
      const builder = {where, stay}[err.field];
      if (builder) builder.showError(err);
      else status.textContent = err.message;
      more.open ||= ['stay', 'reentry', 'description'].includes(err.field);
    } finally { save.disabled = false }
  }
  async function drop() {
    if (!await confirmed(`Delete “${saved.title || saved.name}”?`, 'Its customers leave it, unless a built-in audience has the same name.', 'Delete it')) return;
    try {
      await call(`v1/${path('audiences', saved.name)}`, {method: 'DELETE', signal});
      location.hash = '#/audiences';
    } catch (err) { status.textContent = err.message.replace(/^name: /, '') }
  }

  let latest;
  async function count(promise) {
    latest = promise;
    size.textContent = 'Counting…';
    try {
      const {total, population, missing} = await promise ?? {};
      if (latest !== promise) return;
      size.textContent = total === undefined ? '' : `${missing?.length ? 'At least ' : ''}${plural(total, 'customer')}${population > total ? `, ${total && total < population / 100 ? 'under 1%' : share(total / population)} of all` : ''}`;
    } catch (err) {
      if (latest !== promise) return;
      size.textContent = '';
      if (err.field === 'where') where.showError(err);
    }
  }
  return {element: form, rule, isSaved: () => !isNew && rule() === saved.where.trim(), count};
}

// unusedName makes the name of a new audience from its title.
async function unusedName(title, signal) {
  const {audiences} = await call('v1/audiences', {signal});
  if (audiences.some(a => a.title === title)) throw new Error('There is already an audience with this title.');
  return freeName(title, audiences.map(a => a.name), 'audience');
}
