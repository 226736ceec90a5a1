// The chance of coming back: of one customer, and how last period's flags turned out.
import {call, chance, el, meter, money, number, period, problem, share, table} from './common.js';

const sources = {
  model: 'From the trained churn model.',
  fit: 'From the gaps between the orders of this shop’s customers.',
  assumption: 'A rough guess: too few customers of this shop have come back yet.',
};

// predictsReturn reports whether a score is another chance of coming back, or its opposite.
export const predictsReturn = ({model}) => /^(churn_risk|purchase_prediction|purchase_sequence)$/.test(model);

// returnChance shows a customer's chance of coming back. explanation is that of return_probability.
export function returnChance({return_forecast: f}, explanation) {
  if (!f) return el('p', {className: 'empty'}, 'The chance to come back is known a few seconds after the shop’s first orders.');
  return el('div', {className: 'forecast'},
    el('h3', {}, `Chance to come back within ${period(f.horizon_days)}`, el('b', {}, chance(f.return_probability))), meter(f.return_probability),
    el('p', {className: 'soft'}, `${money(f.money_at_stake)} at stake. ${sources[f.source]}`),
    el('ul', {}, (explanation?.reasons ?? []).slice(0, 3).map(({sentence}) => el('li', {}, sentence))));
}

// pastFlags returns an element that fills itself with the report leaving, so that its page need not wait.
export function pastFlags(signal) {
  const waiting = el('div', {className: 'empty'}, 'Waiting…'), element = el('section', {}, el('h2', {}, 'Did last period’s flagged customers leave?'), waiting);
  call('v1/reports/leaving', {signal}).then(({rows, notes, missing = []}) => waiting.replaceWith(
    rows.length ? table('Last period’s flags', [['Chosen', r => r.chosen], ['Customers', r => number(r.customers), 'n'], ['Left', r => share(r.share), 'n']], rows) : '',
    el('p', {className: 'soft'}, notes.join(' '), missing.length > 0 && ' Some shards did not answer.'),
  ), err => signal.aborted || waiting.replaceWith(problem(err)));
  return element;
}
