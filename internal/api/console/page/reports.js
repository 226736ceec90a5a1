// Reports: pickers and the result. The address has the report's parameters, and also period (a preset for from and to) and measure.
import {call, el, go, problem, shop} from './common.js';
import {periodDays, pickers} from './pickers.js';
import {briefly, footer, periodOf, result, run} from './results.js';

export async function showReports({args: [name], query, signal}) {
  await shop();
  const {reports} = await call('v1/reports', {signal});
  const about = name ? reports.find(r => r.name === name) : reports[0];
  if (!about) throw new Error(`There is no report “${name}”.`);
  const {audiences} = about.parameters.some(p => p.type === 'rule') ? await call('v1/audiences', {signal}) : {};
  const address = query => `#/reports/${about.name}?${query}`;
  const form = pickers({parameters: about.parameters, query, audiences, signal, apply(next) {
    if (query.has('measure')) next.set('measure', query.get('measure'));
    go(address(next));
  }});
  const output = el('div'), days = el('p', {className: 'soft'});

  async function load() {
    try {
      const {period, measure, ...given} = Object.fromEntries(query);
      const parameters = {...period && periodDays(period), ...given};
      form.showApplied(parameters);
      const report = await run(about.name, parameters, output, signal);
      form.showApplied(report.parameters);
      days.textContent = periodOf(report);
      output.append(...result(report, {measure, onMeasure(name) {
        query.set('measure', name);
        history.replaceState(null, '', address(query));
      }}), ...footer(report));
    } catch (err) {
      if (!form.showError(err)) output.append(problem(err));
    }
  }
  await briefly(load());
  return [
    el('div', {className: 'title'}, el('h1', {}, about.title), days),
    el('p', {className: 'chips'}, reports.map(r => el('a', {href: `#/reports/${r.name}`, ariaCurrent: r === about ? 'true' : null}, r.title))),
    el('p', {className: 'soft lead'}, about.description.replaceAll('`', '')),
    about.parameters.length ? form.element : '', output,
  ];
}
