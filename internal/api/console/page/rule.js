// Rules are expressions about a customer: words for the values that made one true.
import {call, chance, money, number, period, plural, share, span} from './common.js';

// horizon is the period of return_probability in days, once loadHorizon has read it.
export let horizon = '';
export async function loadHorizon(signal) { horizon = (await call('v1/shop', {signal}).catch(() => ({}))).horizon_days ?? '' }

const windows = {7: '7 days', 28: '4 weeks', 84: '12 weeks'};
const spent = (weeks, read = v => v) => v => `${money(read(v))} in ${weeks}`;
const days = window => v => `${plural(v, 'shopping day')} in ${windows[window]}`;
const rate = period => v => `about ${plural(v * 7, 'shopping day')} a week in the last ${period}`;
const returned = window => v => `came back within ${window} after ${share(v)} of such breaks`;
const last = (event, v) => v === 'never' ? `no ${event} yet` : `last ${event} ${span(v * 86400)} ago`;
const lately = event => v => v < 84 ? last(event, v) : `no ${event} in 12 weeks`;

// phrases describe the values of variables in a marketer's words.
const phrases = {
  recency_days: v => last('order', v),
  visit_days_7: days(7), visit_days_28: days(28), visit_days_84: days(84),
  visit_days_182: v => `${plural(v, 'shopping day')} in 6 months`,
  visit_days_365: v => `${plural(v, 'shopping day')} in a year`,
  visit_days_730: v => `${plural(v, 'shopping day')} in 2 years`,
  spend_28: spent(windows[28]), spend_84: spent(windows[84]), log_spend_28: spent(windows[28], Math.expm1), log_spend_84: spent(windows[84], Math.expm1),
  spend: v => `${money(v)} lifetime spend`,
  discount: v => `${money(v)} saved`,
  spend_trend: v => `spends ${share(v)} of the usual amount`,
  usual_gap: v => `usually buys every ${v < 1.5 ? 'day' : plural(Math.round(v), 'day')}`,
  gap_ewma: v => `${plural(Math.round(v), 'day')} between orders on average`,
  overdue: v => v >= 1 ? `${number(v)} times the usual gap since the last order` : '',
  departments_28: v => `${plural(v, 'department')} in 4 weeks`,
  discount_share_84: v => `${share(v)} discount in 12 weeks`,
  return_probability: v => `${chance(v)} chance to come back${horizon && ` within ${period(horizon)}`}`,
  money_at_stake: v => `${money(v)} at stake`,
  purchases: v => plural(v, 'order'),
  shopping_days: v => plural(v, 'shopping day'),
  last_basket: v => `last order value ${money(v)}`,
  usual_basket: v => `average order ${money(v)}`,
  gap_before_last: v => `${plural(v, 'day')} between the last two orders`,
  new_departments: v => plural(v, 'new department'),
  cart_items: v => `${plural(v, 'product')} in the cart`,
  // Inputs of models.
  log_away: v => last('order', v === 'never' ? v : Math.expm1(v)),
  log_known: v => `customer for ${span(Math.expm1(v) * 86400)}`,
  log_shopping_days: v => `${plural(Math.round(Math.expm1(v)), 'shopping day')} so far`,
  visit_rate_3: rate('days'), visit_rate_7: rate('week'), visit_rate_14: rate('2 weeks'), visit_rate_28: rate('month'), visit_rate_56: rate('2 months'), visit_rate_112: rate('4 months'),
  gap_ends_7: returned('a week'), gap_ends_28: returned('4 weeks'),
  campaigns: v => plural(v, 'running campaign'),
  campaigns_received: v => `${plural(v, 'campaign')} received`,
  campaign_days_left: v => `${plural(v, 'day')} until the last campaign ends`,
  campaign_days_left_28: v => `${plural(v, 'campaign day')} in the next 4 weeks`,
  campaign_age: lately('campaign'), redemption_age: lately('coupon redeemed'),
  redemptions: v => `${plural(v, 'coupon')} redeemed`,
  redemptions_84: v => `${plural(v, 'coupon')} redeemed in 12 weeks`,
  redemption_days_84: v => `coupons redeemed on ${plural(v, 'day')} in 12 weeks`,
  redemption_rate: v => `${plural(v, 'coupon')} redeemed per campaign`,
};
const events = {
  purchase: 'order', page_view: 'page view', cart_add: 'add to cart', cart_remove: 'removal from the cart', campaign_received: 'campaign', coupon_redeemed: 'coupon redeemed', event: 'event',
};

// quoted returns the texts in quotes.
const quoted = source => [...source.matchAll(/"((?:[^"\\]|\\.)*)"/g)].map(([, text]) => text.replace(/\\(["\\])/g, '$1'));

const alternatives = names => names.length > 3 ? `${names[0]} or ${names.length - 1} others` : names.join(' or ');

// chainPhrase describes an aggregate such as orders.product("tea").within(days(30)).count().
function chainPhrase(name, value) {
  const calls = [...name.matchAll(/(\w+)\(((?:"(?:[^"\\]|\\.)*"|[^()"]|\([^()]*\))*)\)/g)];
  const args = Object.fromEntries(calls.map(([, method, text]) => [method, text])), aggregate = calls.at(-1)[1];
  const any = (word, method) => method in args && (args[method] === '""' ? `without a ${method}` : `${word} ${alternatives(quoted(args[method]).map(text => text || 'none'))}`);
  const filters = [
    any({quantity: 'of', spend: 'on'}[aggregate] ?? 'with', 'product'), any('in', 'department'), any('in', 'category'), any('from', 'brand'),
    any('in store', 'store'), any('via', 'channel'),
    args.within && `in the last ${args.within.replace(/^days\((.*[a-z].*)\)$/, (_, text) => text.replaceAll('_days', '').replace('*', '×')).replace(/(day|hour|minute)s\(([\d.]+)\)/g, (_, unit, n) => plural(Number(n), unit))}`,
    args.between && `from ${quoted(args.between).join(' to ')}`,
  ].filter(Boolean).map(text => ` ${text}`).join('');
  const event = args.custom ? `“${quoted(args.custom)[0]}”` : 'order';
  if (value === 'never') return `no ${event}${filters || (args.custom ? '' : ' yet')}`;
  if (aggregate.startsWith('since_')) return `${aggregate.replace('since_', '')} ${event}${filters}${filters && ':'} ${span(value * 86400)} ago`;
  return {
    count: args.custom ? `${number(value)} × ${event}` : plural(value, 'order'), days: plural(value, 'shopping day'), quantity: plural(value, 'unit'),
    spend: `${money(value)} spent`, sum: `${number(value)} in total for ${event}`, first_gap: `${plural(value, 'day')} between the first two orders`,
  }[aggregate] + filters;
}

// phrase describes the value of a variable. Other numbers from 0 to 1 are scores of models.
export function phrase(name, value) {
  if (Object.hasOwn(phrases, name)) return phrases[name](value);
  const event = events[name.match(/^since\((\w+)\)$/)?.[1]];
  if (event) return last(event, value);
  if (/^(orders\.|custom\()/.test(name)) return chainPhrase(name, value);
  if (name.startsWith('consent(')) return `${value === 'true' ? 'has' : 'has not'} consented to ${quoted(name)[0]}`;
  if (name.startsWith('treated(')) return `${value === 'true' ? 'was' : 'was not'} chosen for the campaign ${quoted(name)[0]}`;
  if (name.startsWith('held_out(')) return `${value === 'true' ? 'was' : 'was not'} held out of the campaign ${quoted(name)[0]}`;
  if (name.startsWith('received(')) return `${value === 'true' ? 'received' : 'did not receive'} the campaign ${quoted(name)[0]}`;
  const title = name.replace(/^attributes\./, '').replaceAll('_', ' ');
  return `${title} ${typeof value !== 'number' ? value : value > 0 && value < 1 ? share(value) : number(value)}`;
}

// reasons describes the values of a rule's variables, except the ones that the page already shows.
export function reasons({values = {}, texts = {}}, ...shown) {
  return [...Object.entries(texts), ...Object.entries(values)].filter(([name]) => !shown.includes(name)).map(([name, value]) => phrase(name, value)).filter(Boolean).join(' · ');
}

// reasonsThen labels the values that were stored when a customer entered or left an audience. They are not current.
export function reasonsThen(stored, change = 'entered') {
  const text = reasons(stored);
  return text && `On ${change === 'entered' ? 'entering' : 'leaving'}: ${text}`;
}
