// Rules are expressions about a customer: a field to write them in, and words for the values that made one true.
import {call, el, money, number, plural, share, span} from './common.js';

const windows = {7: '7 days', 28: '4 weeks', 84: '12 weeks'};
const spent = (weeks, read = v => v) => v => `${money(read(v))} in ${weeks}`;
const days = window => v => `${plural(v, 'shopping day')} in ${windows[window]}`;

// phrases say what the values of variables mean.
const phrases = {
  recency_days: v => `last purchase ${span(v * 86400)} ago`,
  visit_days_7: days(7), visit_days_28: days(28), visit_days_84: days(84),
  spend_28: spent(windows[28]), spend_84: spent(windows[84]), log_spend_28: spent(windows[28], Math.expm1), log_spend_84: spent(windows[84], Math.expm1),
  spend: v => `${money(v)} in all`,
  gap_ewma: v => `usually buys every ${plural(Math.max(1, Math.round(v)), 'day')}`,
  overdue: v => v >= 1 ? `${number(v)} times the usual gap since the last purchase` : '',
  departments_28: v => `${plural(v, 'department')} in 4 weeks`,
  discount_share_84: v => `${share(v)} discount in 12 weeks`,
  return_7: v => `${share(v)} chance to buy within 7 days`,
  return_28: v => `${share(v)} chance to buy within 4 weeks`,
  purchases: v => plural(v, 'order'),
  shopping_days: v => plural(v, 'shopping day'),
  last_basket: v => `last order ${money(v)}`,
  usual_basket: v => `usual order ${money(v)}`,
  gap_before_last: v => `${plural(v, 'day')} between the last two purchases`,
  new_departments: v => plural(v, 'new department'),
};
const events = {
  purchase: 'purchase', page_view: 'page view', cart_add: 'product put into the cart', campaign_received: 'campaign', coupon_redeemed: 'coupon redeemed', event: 'event',
};

// phrase says what the value of a variable means. Other numbers from 0 to 1 are scores of models.
export function phrase(name, value) {
  if (Object.hasOwn(phrases, name)) return phrases[name](value);
  const event = events[name.match(/^since\((\w+)\)$/)?.[1]];
  if (event) return value === 'never' ? `no ${event} yet` : `last ${event} ${typeof value === 'number' ? span(value * 86400) : value} ago`;
  const department = name.match(/^shopping_days_in\("(.*?)", (?:(\d+)|"(.+)", "(.+)")\)$/);
  if (department) {
    const [, title, window, from, to] = department;
    return `${plural(value, 'shopping day')} in ${title} ${window ? `in ${window} days` : `from ${from} to ${to}`}`;
  }
  const past = name.match(/^(recency_on|shopping_days_until)\("(.+)"\)$/);
  if (past) return past[1] === 'recency_on' ? `last purchase ${plural(value, 'day')} before ${past[2]}` : `${plural(value, 'shopping day')} until ${past[2]}`;
  const title = name.replace(/^attributes\./, '').replaceAll('_', ' ');
  return `${title} ${typeof value !== 'number' ? value : value > 0 && value < 1 ? share(value) : number(value)}`;
}

// reasons says why a rule is true for a customer: the values of its variables, without those that the page shows anyway.
export function reasons({values = {}, texts = {}}, ...shown) {
  return [...Object.entries(texts), ...Object.entries(values)].filter(([name]) => !shown.includes(name)).map(([name, value]) => phrase(name, value)).filter(Boolean).join(' · ');
}

// reasonsThen labels the values that were stored when a customer entered or left an audience. They are not current.
export function reasonsThen(stored, change = 'entered') {
  const text = reasons(stored);
  return text && `On ${change === 'entered' ? 'entering' : 'leaving'}: ${text}`;
}

// ruleField returns the elements of a field for a rule. complain marks the place of a fault in the text; without an error it clears the mark.
export function ruleField({value = '', name = 'where', label, hint, oninput}) {
  const text = el('textarea', {
    name, value, rows: 1, maxLength: 4000, spellcheck: false, autocapitalize: 'off', autocomplete: 'off', placeholder: 'spend_84 > 200',
  });
  const copy = el('pre', {ariaHidden: 'true'});
  const fault = el('p', {className: 'fault', id: `${name}-fault`, role: 'status'});
  text.setAttribute('aria-describedby', fault.id);

  function complain(err) {
    const [, line, column] = err?.message.match(/line (\d+), column (\d+)/) ?? [];
    text.ariaInvalid = err ? 'true' : null;
    fault.textContent = err ? err.message.replace(/^\w+: /, '').replace(/^line \d+, column \d+: /, '') : '';
    // The copy behind the text has the same size, and gives the field its height.
    const before = line ? text.value.split('\n').slice(0, line - 1).join('\n').length + (line > 1) + [...text.value.split('\n')[line - 1] ?? ''].slice(0, column - 1).join('').length : text.value.length;
    const wrong = line ? text.value.slice(before).match(/^[\w.]+|^\s*\S?/u)[0] || ' ' : '';
    copy.replaceChildren(text.value.slice(0, before), ...wrong ? [el('mark', {}, wrong)] : [], text.value.slice(before + wrong.length), '\n');
  }
  text.oninput = () => { complain(null); oninput?.() };
  complain(null);

  const names = el('details', {className: 'names'}, el('summary', {}, 'Names you can use'));
  names.ontoggle = async () => {
    if (names.children.length > 1) return;
    const all = await call('console/names.json');
    names.append(el('ul', {}, all.map(({Name: name, Meaning: meaning}) => el('li', {}, el('button', {
      type: 'button', className: 'name', onclick: () => { text.focus(); text.setRangeText(name, text.selectionStart, text.selectionEnd, 'end'); text.oninput() },
    }, name), ' ', meaning.replaceAll('`', '')))));
  };
  return {text, complain, element: el('div', {className: 'rule'}, el('label', {}, label, el('span', {className: 'editor'}, copy, text)), el('div', {className: 'under'}, names, fault), hint)};
}
