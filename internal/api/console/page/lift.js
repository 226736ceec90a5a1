// The report lift of one campaign: its verdict, and each effect with its interval.
import {el, money, number} from './common.js';
import {gaps, moment, withDays} from './results.js';

const tones = {'It worked': 'better', 'It did harm': 'worse', 'Not valid': 'worse'};
const isKnown = value => value !== null && value !== undefined;
const signed = format => n => (n > 0 ? '+' : n < 0 ? '−' : '') + format(Math.abs(n));
const tenths = new Intl.NumberFormat('en', {maximumFractionDigits: 1}).format;
const percent = n => `${number(100 * n)}%`;

export function liftResult(report) {
  const row = measure => report.rows.find(r => r.measure === measure), {verdict} = report.rows[0];
  const headline = report.notes.find(note => note.startsWith(`${verdict}: `)), explanation = headline?.slice(verdict.length + 2) ?? '';
  const effects = [
    effect('Extra spend', row('extra spend'), row('spend per customer'), money, money, 'Spend per customer'),
    effect('Extra buyers', row('extra buyers'), row('buyers per 100'), number, tenths, 'Buyers per 100 customers'),
  ].filter(Boolean);
  const reach = [['Reached', 'reached'], ['Redeemed a coupon', 'redeemed a coupon'], ['Redemptions', 'redemptions']].filter(([, measure]) => row(measure));
  return [
    ...gaps(report), el('h2', {className: `verdict ${tones[verdict] ?? ''}`}, verdict), el('p', {className: 'lead'}, explanation.charAt(0).toUpperCase() + explanation.slice(1)),
    effects.length > 0 && el('div', {className: 'effects'}, effects),
    el('dl', {className: 'figures'}, reach.map(([label, measure]) => el('div', {}, el('dt', {}, label), el('dd', {}, number(row(measure).treated))))),
    el('ul', {className: 'why stack'}, report.notes.filter(note => note !== headline).map(note => el('li', {}, withDays(note)))),
    report.complete_until && el('p', {className: 'why'}, `With all orders received up to ${moment(report.complete_until)}.`),
  ];
}

// effect shows the total of a measure with its interval, and the two groups' means. It returns null until there is an interval.
function effect(name, total, mean, format, formatMean, meanName) {
  if (!isKnown(total?.low) || !isKnown(mean?.low)) return null;
  const amount = signed(format), relative = isKnown(mean.lift) && el('small', {}, ` ${signed(percent)(mean.lift)}`);
  const certain = mean.low > 0 || mean.high < 0;
  return el('figure', {className: certain ? mean.low > 0 ? 'better' : 'worse' : ''},
    el('h3', {}, name), el('p', {className: 'estimate'}, amount(total.difference), relative), interval(mean),
    el('figcaption', {}, `Between ${amount(total.low)} and ${amount(total.high)}${certain ? '.' : ', so it may be nothing.'} `,
      `${meanName}: ${formatMean(mean.treated)} treated, ${formatMean(mean.held_out)} held out.`));
}

// interval draws an estimate and its interval on an axis that includes zero. The caption says the same in words.
function interval({difference, low, high}) {
  const from = Math.min(0, low), to = Math.max(0, high), at = value => 100 * (value - from) / (to - from || 1);
  const part = (className, start, end = start, ...text) => {
    const element = el('i', {className}, ...text);
    Object.assign(element.style, {left: `${at(start)}%`, right: `${100 - at(end)}%`});
    return element;
  };
  return el('div', {className: 'interval', ariaHidden: 'true'}, part('range', low, high), part('none', 0, 0, el('span', {}, 'no effect')), part('point', difference));
}
