// What an audience's page says about its members: their number over time, and how they differ from other customers.
import {call, chance, el, kinds, link, meter, missing, money, number, path, plural, problem, share, sleep, table, title} from './common.js';
import {result, run} from './results.js';

// audienceHistory returns a section that fills itself with the report audience. The warehouse may be a minute behind a changed rule, so
// the report runs again until it ends with the audience's size.
export function audienceHistory({name: audience, customers, changed}, signal) {
  const output = el('div');
  async function load() {
    let report = await run('audience', {audience}, output, signal);
    const behind = () => changed && Date.now() - new Date(changed) < 120e3 && (report.rows.at(-1)?.members ?? 0) !== customers;
    while (behind()) {
      output.replaceChildren(el('p', {className: 'empty'}, 'The history of a new rule appears within a minute or two.'));
      await sleep(5, signal);
      report = await call(`v1/reports/audience?${new URLSearchParams({audience})}`, {signal});
    }
    output.replaceChildren(...result(report, {summary: true}));
  }
  load().catch(err => output.replaceChildren(problem(err)));
  return el('section', {className: 'summary'},
    el('div', {className: 'title'}, el('h2', {}, 'History'), el('a', {href: `#/reports/audience?${new URLSearchParams({audience})}`, ariaLabel: 'Full report: History'}, 'Full report')), output);
}

const formats = {money, share, number, days: n => plural(Math.round(n), 'day')};

function traitName({kind, value}) {
  if (Object.hasOwn(kinds, kind)) return [kind === 'store' ? 'Bought in store ' : `Bought from the ${kind} `, link(kind, value)];
  return {channel: `Bought via ${value}`, consent: `Consent to ${value}`}[kind] ?? `${title(kind.replace(/^attributes\./, ''))}: ${value}`;
}

// difference compares two averages in words.
function difference({members, others}) {
  const ratio = members / others;
  if (members === others || Math.abs(ratio - 1) < .05) return 'about the same';
  return !others ? 'more' : ratio >= 2 ? `${number(ratio)} times as much` : `${share(Math.abs(ratio - 1))} ${ratio > 1 ? 'more' : 'less'}`;
}

function comparison({members, others, sampled, measures, traits, missing: shards}) {
  if (!members || !others) return [missing(shards), el('p', {className: 'empty'}, members ? 'All customers are members, so there is nobody to compare them with.' : 'There are no members to compare at the moment.')];
  const average = group => m => (m.expression === 'return_probability' ? chance : formats[m.type])(m[group]);
  const portion = group => t => [share(t[group]), meter(t[group], group)];
  return [
    missing(shards),
    el('p', {className: 'soft'}, `${sampled ? 'A sample of ' : ''}${plural(members, 'member')} against ${plural(others, 'other customer')}.`),
    table('Averages of members and of other customers', [
      ['On average', m => m.title], ['Members', average('members'), 'n'], ['Others', average('others'), 'n'], ['Difference', difference, 'n wide'],
    ], measures),
    traits.length ? table('What sets members apart', [['What sets them apart', traitName], ['Members', portion('members'), 'n'], ['Others', portion('others'), 'n']], traits)
      : el('p', {className: 'empty'}, 'In what they buy, where, and in their attributes, members do not differ from others by more than chance.'),
  ];
}

// memberDifferences returns a section that fills itself, because the comparison reads all customers.
export function memberDifferences(audience, signal) {
  const output = el('div', {}, el('p', {className: 'empty'}, 'Comparing…'));
  call(`v1/${path('audiences', audience, 'comparison')}`, {signal}).then(answer => output.replaceChildren(...comparison(answer)), err => output.replaceChildren(problem(err)));
  return el('section', {className: 'differences'}, el('h2', {}, 'How members differ'), output);
}
