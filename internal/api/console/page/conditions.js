// The conditions of the rule builder: its menu, and the controls of one condition. A condition is a RuleNode of the API.
import {currency, el, period, title} from './common.js';
import {namePicker} from './names.js';
import {horizon} from './rule.js';

// variables have a label and a type. Other names in a rule, such as the scores of models, are plain numbers.
const variables = {
  purchases: ['Orders so far', 'count'], shopping_days: ['Days with an order so far', 'count'],
  spend: ['Lifetime spend', 'money'], spend_28: ['Spend in the last 4 weeks', 'money'], spend_84: ['Spend in the last 12 weeks', 'money'],
  last_basket: ['Value of the last order', 'money'], usual_basket: ['Average value of earlier orders', 'money'], first_day_spend: ['Spend on the first day', 'money'],
  first_shopping_day: ['Date of the first order', 'date'], last_shopping_day: ['Date of the last order', 'date'],
  usual_gap: ['Usual time between orders', 'days'], gap_before_last: ['Time between the last two orders', 'days'], recency_days: ['Time since the last order', 'days'],
  overdue: ['Time away', 'gaps'], spend_trend: ['Recent spend, as a share of the usual', 'share'],
  discount: ['Money saved by discounts', 'money'], discount_share_84: ['Discount in the last 12 weeks', 'share'],
  refunds: ['Refunds', 'count'], new_departments: ['New departments in the last order', 'count'],
  cart_items: ['Products in the cart', 'count'], page_views: ['Pages viewed', 'count'], coupons_redeemed: ['Coupons redeemed', 'count'], campaigns_received: ['Campaigns received', 'count'],
  return_probability: ['Chance to come back', 'share'], money_at_stake: ['Money at stake', 'money'],
  expected_spend: ['Expected spend in a year', 'money'], expected_orders: ['Expected orders in a year', 'count'],
  churn_risk: ['Churn risk', 'share'], purchase_prediction: ['Chance to buy soon', 'share'], purchase_sequence: ['Chance to buy soon, by the sequence model', 'share'],
  redemption: ['Chance to redeem a coupon', 'share'], next_order_value: ['Expected value of the next order', 'money'], segment: ['Segment', 'text'], customer_id: ['Customer ID', 'text'],
};
const events = {
  purchase: 'Last order', page_view: 'Last page view', cart_add: 'Last add to cart', cart_remove: 'Last removal from the cart',
  campaign_received: 'Last campaign received', coupon_redeemed: 'Last coupon redeemed', event: 'Last activity of any kind',
};
// measures are the aggregates of orders and of custom events, with a label and a type.
const measures = {
  orders: {
    count: ['Number of orders', 'count'], spend: ['Amount spent', 'money'], quantity: ['Units bought', 'count'], days: ['Days with an order', 'count'],
    since_last: ['Last order', 'duration'], since_first: ['First order', 'duration'], first_gap: ['Time to the second order', 'days'],
  },
  custom: {count: ['Number of times', 'count'], sum: ['Sum of the values', 'count'], since_last: ['Last time', 'duration']},
};
const filters = ['product', 'category', 'brand', 'department', 'store', 'channel'];
// facts are the conditions without a comparison: the label of the name, and the words for true and false.
const facts = {
  consent: ['Purpose', 'Has consented to', 'Has not consented to'], received: ['Campaign', 'Received the campaign', 'Did not receive the campaign'],
  audiences: ['Audience', 'Is in the audience', 'Is not in the audience'],
};

// --- The menu -----------------------------------------------------------------------------------------------------------

const lastMonth = () => ({number: 30, unit: 'days'});
const defaults = {
  count: ['>=', {number: 1}], money: ['>=', {number: 100}], days: ['>=', {number: 30}], gaps: ['>=', {number: 2}], share: ['<', {number: 0.5}], number: ['>', {number: 0.5}],
  duration: ['<', lastMonth()], date: ['>=', {}], text: ['in'],
};
function comparisonFor(type) {
  const [operator, ...values] = structuredClone(defaults[type]);
  return {operator, values};
}
const ever = operator => ({aggregate: 'count', operator, values: [{number: 0}]});
const ordered = (name, operator = '>') => ({subject: 'orders', filters: [{name, values: []}], ...ever(operator)});
const measured = (aggregate, more) => [measures.orders[aggregate][0], {subject: 'orders', filters: [], aggregate, ...comparisonFor(measures.orders[aggregate][1]), ...more}];
const since = name => [events[name], {subject: 'since', name, ...comparisonFor('duration')}];
const describe = name => Object.hasOwn(variables, name) ? variables[name] : [title(name), 'number'];
const variable = name => [describe(name)[0], {subject: name, ...comparisonFor(describe(name)[1])}];

// menu returns the conditions that can be added, by heading: [label, condition]. scores are the names of the shop's models.
export const menu = scores => ({
  'Products and stores': [
    ['Bought a product', ordered('product')], ['Has not bought a product', ordered('product', '==')],
    ['Bought in a category', ordered('category')], ['Bought a brand', ordered('brand')], ['Bought in a department', ordered('department')],
    ['Ordered in a store', ordered('store')], ['Ordered through a channel', ordered('channel')],
  ],
  Orders: [
    measured('count', {values: [{number: 2}]}), measured('spend'), since('purchase'), measured('since_first'),
    ...['first_shopping_day', 'last_basket', 'usual_basket', 'usual_gap', 'overdue', 'spend_trend', 'discount_share_84', 'refunds'].map(variable),
  ],
  Events: [
    ...['page_view', 'cart_add', 'coupon_redeemed', 'event'].map(since), ...['cart_items', 'page_views', 'coupons_redeemed'].map(variable),
    ['Received a campaign', {subject: 'received'}], since('campaign_received'),
    ['Other event, such as an opened e-mail', {subject: 'custom', filters: [{name: 'within', values: [lastMonth()]}], ...ever('>')}],
  ],
  Profile: [['Customer attribute', {subject: 'attributes', ...comparisonFor('text')}], ['Consent', {subject: 'consent'}], variable('customer_id')],
  Forecasts: ['return_probability', 'money_at_stake', 'expected_spend', 'expected_orders', ...scores].map(variable),
  Audiences: [['Is in an audience', {subject: 'audiences'}], ['Is not in an audience', {subject: 'audiences', negated: true}]],
  Advanced: [['Condition as text', {expression: ''}]],
});

// isFinished reports whether a condition has all its names and values.
export function isFinished(node) {
  if (!node.subject) return Boolean(node.expression.trim());
  const filled = values => values.length > 0 && values.every(value => value.text !== undefined || value.number !== undefined);
  if (!node.name && (Object.hasOwn(facts, node.subject) || ['attributes', 'custom'].includes(node.subject))) return false;
  return !node.operator || filled(node.values) && (node.filters ?? []).every(filter => filled(filter.values));
}

// --- The controls -------------------------------------------------------------------------------------------------------

const numberOperators = {'>=': 'is at least', '>': 'is more than', '<=': 'is at most', '<': 'is less than', '==': 'is exactly', '!=': 'is not'};
const operators = {
  duration: {'<': 'was less than', '<=': 'was at most', '>': 'was more than', '>=': 'was at least'},
  date: {'>=': 'is on or after', '>': 'is after', '<=': 'is on or before', '<': 'is before', '==': 'is on'},
};
// multiples are the variables that a value may be a multiple of, by its type.
const periods = {cycle_days: 'the shop’s purchase cycle', horizon_days: 'the shop’s forecast period'};
const multiples = {
  duration: periods, days: {...periods, usual_gap: 'their usual gap'}, share: {shop_return_threshold: 'the shop’s threshold', shop_likely_threshold: 'the shop’s threshold for likely buyers'},
  money: {shop_order_value: 'the shop’s typical order', shop_top_spend: 'the spend of a top customer', usual_basket: 'their average order'},
};
// textComparisons have a label, the fields of the condition, and the kind of input. Those from “is set” on are for attributes only.
const textComparisons = [
  ['is', {operator: 'in'}, 'names'], ['is not', {operator: 'in', negated: true, or_missing: true}, 'names'],
  ['contains', {operator: 'contains'}, 'text'], ['does not contain', {operator: 'contains', negated: true, or_missing: true}, 'text'],
  ['starts with', {operator: 'startsWith'}, 'text'], ['ends with', {operator: 'endsWith'}, 'text'],
  ['is set', {operator: '==', negated: true}, 'none'], ['is not set', {operator: '=='}, 'none'],
  ['is set, but is not', {operator: 'in', negated: true}, 'names'],
  ...Object.entries(numberOperators).slice(0, 5).map(([operator, label]) => [label, {operator}, 'number']),
  ...Object.entries(operators.date).slice(0, 4).map(([operator, label]) => [label, {operator}, 'date']),
];
const isDate = text => /^\d{4}-\d\d-\d\d$/.test(text);

// select returns a list of options {value: label}, which calls choose with a value. A chosen value that is not among them is added.
export function select(label, options, chosen, choose) {
  const all = Object.entries(Object.hasOwn(options, chosen) ? options : {...options, [chosen]: chosen});
  return el('select', {ariaLabel: label, onchange: event => choose(event.target.value)}, all.map(([value, text]) => el('option', {value, selected: value === chosen}, text)));
}

// conditionControls returns the controls of a condition, which change it in place. They call changed after each change, and redraw
// instead if the condition needs other controls. names finds the shop's products, stores and other names.
export function conditionControls(node, {names, changed, redraw}) {
  const word = text => el('span', {}, text), heading = text => el('b', {}, text);
  const line = (...children) => el('div', {className: 'line'}, ...children);
  const set = (target, fields) => { Object.assign(target, fields); redraw() };

  function textInput(value, type, label) {
    return el('input', {type, ariaLabel: label, value: value.text ?? '', autocomplete: 'off', oninput(event) { value.text = event.target.value || undefined; changed() }});
  }

  // amount edits a number with its unit.
  function amount(value, type, label = 'Value') {
    const scale = type === 'share' && !value.times ? 100 : 1, round = n => Number(n.toPrecision(14));
    const input = el('input', {type: 'number', step: 'any', ariaLabel: label, value: value.number === undefined ? '' : round(value.number * scale), oninput() {
      value.number = input.value === '' ? undefined : round(input.valueAsNumber / scale);
      changed();
    }});
    const plain = {money: currency().currency, days: 'days', share: '%', gaps: '× their usual gap'}[type] ?? '';
    if (!value.times && (!multiples[type] || type === 'share')) return [input, plain && word(plain)];
    const isDuration = type === 'duration', chosen = value.times || (isDuration ? value.unit : '');
    const units = isDuration ? {days: 'days', hours: 'hours', minutes: 'minutes'} : {'': plain || '× 1'};
    const others = {...value.times && {[value.times]: describe(value.times)[0].toLowerCase()}, ...multiples[type]};
    const inUnit = isDuration && value.times && value.unit !== 'days' ? `, in ${value.unit}` : '';
    const options = {...units, ...Object.fromEntries(Object.entries(others).map(([name, text]) => [name, `× ${text}${name === value.times ? inUnit : ''}`]))};
    return [input, select(label === 'Value' ? 'Unit' : `${label}: unit`, options, chosen, unit => {
      const times = Object.hasOwn(units, unit) ? '' : unit;
      set(value, {times, ...isDuration && {unit: times ? 'days' : unit}, ...times && !value.times && {number: 1}});
    })];
  }

  function comparison(type) {
    const [value] = node.values;
    return [
      select('Comparison', operators[type] ?? numberOperators, node.operator, operator => set(node, {operator})),
      ...type === 'date' ? [textInput(value, 'date', 'Date')] : amount(value, type), type === 'duration' && word('ago'),
    ];
  }

  const pickValues = (owner, kind, label) => namePicker({names, kind, label, chosen: owner.values.map(({text}) => text), onchange(texts) {
    owner.values = texts.map(text => ({text}));
    changed();
  }});
  const pickName = (kind, label) => namePicker({names, kind, label, single: true, chosen: node.name ? [node.name] : [], onchange: ([name = '']) => set(node, {name})});

  function textComparison() {
    const isAttribute = node.subject === 'attributes', [first] = node.values;
    let {operator, negated = false, or_missing: orMissing = false} = node, kind = node.input;
    if (!kind && first && first.text === undefined) kind = 'number';
    else if (!kind && operator === '==' && first.text === '' && isAttribute) kind = 'none';
    else if (!kind && (operator === 'in' || ['==', '!='].includes(operator) && first.text !== '')) [kind, operator, negated] = ['names', 'in', negated !== (operator === '!=')];
    kind ??= Object.hasOwn(operators.date, operator) && isDate(first.text) ? 'date' : 'text';
    const offered = isAttribute ? textComparisons : textComparisons.slice(0, 6).map(([label, fields, input]) => [label, {...fields, or_missing: false}, input]);
    const [chosen = [orMissing && 'is not set, or', negated && 'not', operator].filter(Boolean).join(' ')] = offered.find(([, fields, input]) =>
      input === kind && fields.operator === operator && Boolean(fields.negated) === negated && Boolean(fields.or_missing) === orMissing) ?? [];
    Object.assign(node, {input: kind}, kind === 'names' && {operator, negated});
    return [
      select('Comparison', Object.fromEntries(offered.map(([label]) => [label, label])), chosen, label => {
        const [, fields, input] = offered.find(([text]) => text === label);
        set(node, {negated: false, or_missing: false, ...fields, input, ...input !== kind && {values: {names: [], none: [{text: ''}]}[input] ?? [{}]}});
      }),
      ...kind === 'number' ? amount(first, 'number') : kind === 'none' ? [] : kind !== 'names' ? [textInput(first, kind, 'Value')]
        : [pickValues(node, isAttribute ? `attributes.${node.name}` : node.subject, 'Value')],
    ];
  }

  // periodControls edit the filter within or between. Custom events are kept for a limited time, so they always have a period.
  function periodControls() {
    const current = node.filters.find(({name}) => !filters.includes(name)), isCustom = node.subject === 'custom';
    if (!current && node.aggregate.startsWith('since_')) return [];
    const options = isCustom ? {within: 'in the last'} : {'': 'at any time', within: 'in the last', between: 'between'};
    return [
      select('Period', options, current?.name ?? '', name => set(node, {
        filters: [...node.filters.filter(filter => filter !== current), ...name ? [{name, values: name === 'within' ? [lastMonth()] : [{}, {}]}] : []],
      })),
      ...current?.name === 'within' ? amount(current.values[0], 'duration', 'Length of the period') : [],
      ...current?.name === 'between' ? [textInput(current.values[0], 'date', 'First day'), word('and'), textInput(current.values[1], 'date', 'Last day')] : [],
    ];
  }

  function chain() {
    const all = measures[node.subject], isCustom = node.subject === 'custom', [value] = node.values;
    // “Has ordered” is a count above 0. A count that the user is editing stays one, also at 0.
    node.input ??= node.aggregate === 'count' && value.number === 0 && !value.times && ['>', '=='].includes(node.operator) ? node.operator : node.aggregate;
    const options = {
      ...isCustom ? {'>': 'Happened', '==': 'Did not happen'} : {'>': 'Has ordered', '==': 'Has not ordered'},
      ...Object.fromEntries(Object.entries(all).map(([name, [label]]) => [name, label])),
    };
    const measure = select('Measure', options, node.input, input => {
      Object.assign(node, {input}, all[input] ? {aggregate: input, ...comparisonFor(all[input][1])} : ever(input));
      if (input.startsWith('since_')) node.filters = node.filters.filter(({name}) => filters.includes(name));
      else if (isCustom && !node.filters.length) node.filters = [{name: 'within', values: [lastMonth()]}];
      redraw();
    });
    const unused = filters.filter(name => !node.filters.some(filter => filter.name === name));
    const narrow = !isCustom && unused.length > 0 && select('Narrow down', {'': 'Only with…', ...Object.fromEntries(unused.map(name => [name, `a ${name}`]))}, '', name => {
      node.filters.unshift({name, values: []});
      redraw(title(name));
    });
    if (narrow) narrow.className = 'add';
    return [
      line(...isCustom ? [heading('Event'), pickName('custom', 'Event')] : [], measure, ...all[node.input] ? comparison(all[node.input][1]) : [], ...periodControls(), narrow),
      ...node.filters.filter(({name}) => filters.includes(name)).map(filter => line(word(title(filter.name)), pickValues(filter, filter.name, title(filter.name)),
        el('button', {type: 'button', className: 'remove', ariaLabel: `Any ${filter.name}`, title: `Any ${filter.name}`, onclick: () => set(node, {filters: node.filters.filter(other => other !== filter)})}, '×'))),
    ];
  }

  function controls() {
    if (!node.subject) {
      return [line(el('input', {className: 'expression', ariaLabel: 'Condition as text', value: node.expression, placeholder: 'spend - last_basket > 200', spellcheck: false, autocomplete: 'off',
        oninput(event) { node.expression = event.target.value; changed() }}))];
    }
    if (Object.hasOwn(measures, node.subject)) return chain();
    if (Object.hasOwn(facts, node.subject)) {
      const [label, yes, no] = facts[node.subject];
      return [line(select('Comparison', {yes, no}, node.negated ? 'no' : 'yes', answer => set(node, {negated: answer === 'no'})), pickName(node.subject, label))];
    }
    if (node.subject === 'since') return [line(select('Event', events, node.name, name => set(node, {name})), ...comparison('duration'))];
    if (node.subject === 'attributes') return [line(heading('Attribute'), pickName('attribute', 'Attribute'), ...node.name ? textComparison() : [])];
    const [label, type] = describe(node.subject), within = node.subject === 'return_probability' && horizon ? ` within ${period(horizon)}` : '';
    const isText = type === 'text' || type === 'date' && (node.input || node.negated || !Object.hasOwn(operators.date, node.operator));
    return [line(heading(label + within), ...isText ? textComparison() : comparison(type))];
  }

  const includesNever = (node.subject === 'since' || node.aggregate === 'since_last') && node.operator.startsWith('>');
  return [...controls(), includesNever && el('p', {className: 'why'}, 'This condition also holds if it never happened.')];
}
