// Pickers for the parameters of a report. The type of a parameter decides how it is picked.
import {ruleBuilder} from './builder.js';
import {call, el, kinds, title, today} from './common.js';

const date = (year, month, day) => new Date(Date.UTC(year, month, day)).toISOString().slice(0, 10);

// periods have a title, and return their first and last day for today's year, month and day. “Last” leaves out today, which is not over.
export const periods = {
  '7-days': ['Last 7 days', (y, m, d) => [date(y, m, d - 7), date(y, m, d - 1)]],
  '28-days': ['Last 28 days', (y, m, d) => [date(y, m, d - 28), date(y, m, d - 1)]],
  '12-weeks': ['Last 12 weeks', (y, m, d) => {
    const sunday = d - (new Date(Date.UTC(y, m, d)).getUTCDay() || 7);
    return [date(y, m, sunday - 83), date(y, m, sunday)];
  }],
  '12-months': ['Last 12 months', (y, m, d) => [date(y, m - (d > 1 ? 11 : 12), 1), date(y, m, d - 1)]],
  'this-month': ['This month', (y, m, d) => [date(y, m, 1), date(y, m, d)]],
  'last-month': ['Last month', (y, m) => [date(y, m - 1, 1), date(y, m, 0)]],
  'this-year': ['This year', (y, m, d) => [date(y, 0, 1), date(y, m, d)]],
  'last-year': ['Last year', y => [date(y - 1, 0, 1), date(y - 1, 11, 31)]],
};

// periodDays returns the parameters from and to of a period.
export function periodDays(name) {
  if (!Object.hasOwn(periods, name)) throw Object.assign(new Error(`There is no period “${name}”. Choose one from the list.`), {field: 'period'});
  const [year, month, day] = today().split('-').map(Number);
  const [from, to] = periods[name][1](year, month - 1, day);
  return {from, to};
}

const labels = {compare: 'Compare with', where: 'Customers', date: 'Up to', attribute: 'Customer attribute'};
export const comparisons = {none: 'Nothing', previous: 'Previous period', year: 'Previous year'};

// choice returns a select with options [value, text]. A value that is not among them is added, so that its error has a place.
export function choice(properties, options, chosen) {
  const all = options.some(([value]) => value === chosen) ? options : [...options, [chosen, chosen]];
  return el('select', properties, all.map(([value, text]) => el('option', {value, selected: value === chosen}, text)));
}

// pickers returns a form for some parameters, with the values of query. It calls apply with the new query: at once after a choice from a
// list, else when the user submits it. showApplied fills in the defaults that a report has used. showError returns whether the error
// belongs to a picker.
export function pickers({parameters, query, audiences, apply, signal}) {
  const given = name => query.get(name) ?? '';
  const fields = new Map(); // by parameter: {read, showError}
  const chosen = name => parameters.some(p => p.type.startsWith('choice') && (given(p.name) || p.default).split(',').includes(name));
  const hasPeriod = ['from', 'to'].every(name => parameters.some(p => p.name === name && p.type === 'date'));
  const submit = () => form.requestSubmit();
  let applied = {};

  function field(name, label, description, input, read = () => input.value.trim()) {
    const error = el('p', {className: 'error', id: `${name}-error`, role: 'alert'});
    input.setAttribute('aria-describedby', error.id);
    fields.set(name, {read, showError(err) {
      input.ariaInvalid = 'true';
      error.textContent = title(err.message.replace(`${name}: `, ''));
      input.closest('details')?.setAttribute('open', '');
    }});
    return el('div', {}, el('label', {title: description && title(description)}, label, input), error);
  }

  function period() {
    const select = choice({name: 'period', onchange() {
      if (!select.value) return form.elements.from.focus();
      submit();
    }}, [...Object.entries(periods).map(([name, [text]]) => [name, text]), ['', 'These dates']], given('period'));
    return field('period', 'Period', '', select);
  }

  function dateField({name, description}, label) {
    const inPeriod = hasPeriod && ['from', 'to'].includes(name);
    const input = el('input', {name, type: 'date', value: given(name), oninput() { if (inPeriod) form.elements.period.value = '' }});
    // A default stays out of the address, so that a bookmark moves with the days. Changing one end of a period fixes the other.
    const changed = name => query.has(name) || form.elements[name].value !== applied[name];
    const counts = () => inPeriod ? !form.elements.period.value && (query.has('period') || changed('from') || changed('to')) : changed(name);
    return field(name, label, description, input, () => counts() ? input.value : '');
  }

  function choices({name, description, type, values, default: fallback}, label) {
    const options = values.map(value => [value, name === 'compare' && comparisons[value] || title(value)]);
    const fixed = fallback.split(',').every(value => values.includes(value)); // else the report decides, or the reader must
    const [first, ...more] = (given(name) || (fixed ? fallback : '')).split(',');
    const select = choice({name, onchange: submit}, [...fixed ? [] : [['', fallback ? 'Automatic' : 'Choose…']], ...options], first);
    if (type === 'choice') return field(name, label, description, select);
    const second = choice({name: `${name}-2`, onchange: submit}, [['', '–'], ...options], more.join());
    return [
      field(name, label, description, select, () => [...new Set([select.value, second.value])].filter(Boolean).join()),
      el('div', {}, el('label', {}, `and ${label.toLowerCase()}`, second)),
    ];
  }

  // rule offers the audiences, and an editor for any other rule.
  function rule({name, description}, label) {
    const options = [['', 'Everybody'], ...audiences.map(a => [`"${a.name}" in audiences`, a.title || a.name])];
    const own = 'own rule', isOwn = !options.some(([value]) => value === given(name));
    const editor = ruleBuilder({name, value: isOwn ? given(name) : '', label: 'Only these customers', signal});
    editor.element.hidden = !isOwn;
    const select = choice({name: `${name}-audience`, onchange() {
      editor.element.hidden = select.value !== own;
      if (select.value !== own) submit();
    }}, [...options, [own, 'By a rule…']], isOwn ? own : given(name));
    fields.set(name, {read: () => select.value === own ? editor.value : select.value, showError(err) {
      editor.element.hidden = false;
      editor.showError(err);
    }});
    editors.push(editor);
    return el('div', {}, el('label', {title: title(description)}, label, select));
  }

  function text({name, description, type, default: placeholder}, label) {
    const input = el('input', {name, type: type === 'integer' ? 'number' : 'text', value: given(name), placeholder, autocomplete: 'off'});
    const element = field(name, label, description, input);
    if (Object.hasOwn(kinds, name) && name !== 'store') element.append(suggestions(input, name, signal));
    return element;
  }

  // Texts and numbers are further options, unless the report needs them. A text that is named as a choice belongs to that choice.
  const editors = [], main = [], further = [];
  for (const p of parameters) {
    const label = labels[p.name] ?? title(p.name), typed = p.type === 'text' || p.type === 'integer';
    const detail = p.type === 'text' && !Object.hasOwn(kinds, p.name) && parameters.some(other => other.values.includes(p.name));
    if (detail && !chosen(p.name)) continue;
    if (hasPeriod && p.name === 'to') continue;
    if (hasPeriod && p.name === 'from') {
      main.push(period(), dateField(p, label), dateField(parameters.find(({name}) => name === 'to'), 'To'));
      continue;
    }
    const picker = {date: dateField, choice: choices, choices, rule}[p.type] ?? text;
    (typed && !detail && !p.required && !given(p.name) ? further : main).push(picker(p, label));
    if (detail) {
      const {read} = fields.get(p.name);
      fields.get(p.name).read = () => [...form.querySelectorAll('select')].some(s => s.value === p.name) ? read() : '';
    }
  }
  if (further.length < 3) main.push(...further.splice(0));
  const names = further.map(element => element.querySelector('label').firstChild.data.toLowerCase());
  const form = el('form', {className: 'parameters', noValidate: true},
    el('div', {className: 'pickers'}, ...main, el('button', {}, 'Show')), editors.map(({element}) => element),
    further.length > 0 && el('details', {}, el('summary', {}, `More: ${names.join(', ')}`), el('div', {className: 'pickers'}, ...further)));
  form.onsubmit = async event => {
    event.preventDefault();
    for (const editor of editors) if (!editor.element.hidden && !await editor.settled()) return;
    apply(new URLSearchParams([...fields].map(([name, {read}]) => [name, read()]).filter(([name, value]) =>
      value && (query.has(name) || !parameters.some(p => p.name === name && p.values.length && p.default === value)))));
  };
  return {
    element: form,
    showApplied(values) {
      applied = values;
      for (const {name, type} of parameters) {
        if (type === 'date' && !form.elements[name].value) form.elements[name].value = values[name] ?? '';
      }
    },
    showError(err) {
      fields.get(err.field)?.showError(err);
      return fields.has(err.field);
    },
  };
}

// suggestions returns a list that offers the catalogue's products, brands, categories or departments for the text in an input.
function suggestions(input, kind, signal) {
  const list = el('datalist', {id: `${kind}-suggestions`});
  input.setAttribute('list', list.id);
  let timer;
  input.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(async () => {
      const search = input.value.trim();
      const {products} = await call(`v1/products?${new URLSearchParams({search, limit: kind === 'product' ? 20 : 500})}`, {signal}).catch(() => ({products: []}));
      if (search !== input.value.trim()) return;
      const found = new Map(products.map(p => kind === 'product' ? [p.product_id, p.name] : [p[kind], '']));
      list.replaceChildren(...[...found].filter(([value]) => value).map(([value, label]) => el('option', {value}, label)));
    }, 250);
  };
  return list;
}
