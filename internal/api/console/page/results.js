// The result of a report as chart, table, grid or figures. Nothing here knows a particular report: the answer describes itself.
import {bars, lines, maxSeries} from './charts.js';
import {call, clock, currency, day, download, el, link, missing, money, number, path, plural, problem, table, title} from './common.js';
import {choice, comparisons} from './pickers.js';

const address = (name, parameters) => `v1/${path('reports', name)}?${new URLSearchParams(parameters)}`;

// run returns a report. Meanwhile an element shows for how long it has been running.
export async function run(name, parameters, element, signal) {
  const seconds = el('span', {ariaHidden: 'true'}), start = Date.now();
  const timer = setInterval(() => { seconds.textContent = ` ${Math.round((Date.now() - start) / 1000)} s` }, 1000);
  element.replaceChildren(el('p', {className: 'running', role: 'status'}, el('progress', {ariaLabel: 'The report is running'}), 'Adding up the orders…', seconds));
  try {
    return await call(address(name, parameters), {signal});
  } finally {
    clearInterval(timer);
    element.replaceChildren();
  }
}

// briefly waits for a promise, but only for a moment: a fast report appears with its page, and a slow one shows its progress.
export const briefly = promise => Promise.race([promise, new Promise(resolve => setTimeout(resolve, 400))]);

// --- Values -------------------------------------------------------------------------------------------------------------

const formatter = options => new Intl.NumberFormat('en', options).format;
const fraction = formatter({maximumFractionDigits: 3}), tenths = formatter({maximumFractionDigits: 1});
const percent = formatter({style: 'percent'}), finePercent = formatter({style: 'percent', maximumFractionDigits: 1}), tinyPercent = formatter({style: 'percent', maximumSignificantDigits: 1});
const fullDay = date => day(date, {day: 'numeric', month: 'short', year: 'numeric'});
const formats = {
  count: number, money, date: fullDay,
  number: n => Math.abs(n) < 1 ? fraction(n) : Math.abs(n) < 100 ? tenths(n) : number(n),
  share: n => Math.abs(n) < .001 ? tinyPercent(Math.round(n * 1e5) / 1e5 || 0) : Math.abs(n) < .1 ? finePercent(n) : percent(n),
  text: text => isMonth(text) ? day(`${text}-01`, {month: 'short', year: 'numeric'}) : text,
};
const isMonth = text => /^(19|20)\d\d-(0[1-9]|1[0-2])$/.test(text);
const isNumber = column => ['count', 'number', 'money', 'share'].includes(column.type);
const numeric = value => value === null || value === undefined ? null : Number(value);

function shown(column, value) {
  if (value === null || value === undefined || value === '') return isNumber(column) ? '–' : column.identifies ? `No ${column.identifies}` : '–';
  if (!isNumber(column)) return column.identifies ? value : formats[column.type](value);
  return (value > 0 && /(^|_)change(_|$)/.test(column.name) ? '+' : '') + formats[column.type](Number(value));
}

const customers = where => `#/customers?${new URLSearchParams({where})}`;

// describe returns the relations between the columns of a report.
function describe({columns, rows}) {
  const column = name => columns.find(c => c.name === name);
  const before = c => columns.find(other => other.compares === c.name);
  // The column product_name has the names for the column product.
  const nameOf = c => c.identifies && column(`${c.name}_name`) || c;
  const idOf = c => columns.find(other => other !== c && nameOf(other) === c) ?? c;
  // An expression selects the customers of the last count before it. A second one is a suggestion for an audience.
  const rules = new Map(), suggestions = [];
  columns.forEach((c, i) => {
    if (c.type !== 'where') return;
    const counted = columns.slice(0, i).findLast(other => other.type === 'count');
    if (counted && !rules.has(counted)) rules.set(counted, c);
    else suggestions.push(c);
  });
  const text = (c, row) => row[nameOf(idOf(c)).name] ? shown(nameOf(idOf(c)), row[nameOf(idOf(c)).name]) : shown(idOf(c), row[idOf(c).name]);
  // A first row named “all” is the total. It has no page, and would dwarf the other bars.
  const isTotal = row => row === rows[0] && text(columns[0], row) === 'all';
  // cell returns a value, with a link to its product or store, or to its customers.
  function cell(c, row) {
    const id = idOf(c), where = row[rules.get(c)?.name];
    if (id.identifies && row[id.name] && !isTotal(row)) return link(id.identifies, row[id.name], text(c, row));
    return where && row[c.name] ? el('a', {href: customers(where), title: 'Show these customers'}, shown(c, row[c.name])) : text(c, row);
  }
  // Away from its table, a title such as “Change” does not say enough.
  const measureName = c => title(columns.some(other => other !== c && isNumber(other) && other.title === c.title) ? c.name : c.title);
  // own are the columns that are shown by themselves.
  const own = columns.filter(c => c.type !== 'where' && !column(c.compares) && idOf(c) === c);
  return {column, before, nameOf, idOf, rules, suggestions, text, cell, measureName, isTotal, own};
}

// --- The result ---------------------------------------------------------------------------------------------------------

// periodOf returns the days of a report in words.
export function periodOf({parameters: {from}, as_of: to}) { return from ? `${fullDay(from)} to ${fullDay(to)}` : `up to ${fullDay(to)}` }

// withDays writes the dates in a note as the page does.
export const withDays = note => note.replace(/(?<![\w"-])(19|20)\d\d-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])(?![\w"-])/g, fullDay);

export const moment = time => `${fullDay(time)}, ${clock(time)}`;

// gaps warns that a report is incomplete.
export function gaps({stale, complete_until: until, missing: shards}) {
  return [stale && el('p', {className: 'problem', role: 'alert'}, until
    ? `These numbers hold as of ${moment(until)}. Later orders are not in them yet: reload the page in a minute.`
    : 'These numbers are incomplete. Some orders are not in them yet: reload the page in a minute.'), missing(shards)].filter(Boolean);
}

// result returns the elements for a report. measure names the column that the chart or grid shows, and onMeasure learns of another
// choice. A summary has either chart or table, with few columns.
export function result(report, {measure, onMeasure, summary = false} = {}) {
  const {rows, grid, chart} = report;
  const notes = report.notes.length > 0 && el('ul', {className: summary ? 'notes why' : 'notes remark'}, report.notes.map(note => el('li', {}, withDays(note))));
  if (!rows.length) return [...gaps(report), notes, !notes && el('p', {className: 'empty'}, 'There is nothing to show for this choice. Try a longer period.')].filter(Boolean);
  const about = describe(report), part = (...content) => el(summary ? 'div' : 'section', {className: 'report'}, ...content);
  const measured = (names, draw) => {
    const choices = names.map(about.column).filter(c => c && isNumber(c)), drawing = el('div');
    const select = choice({name: 'measure', onchange() {
      drawing.replaceChildren(...draw(report, about, about.column(select.value)));
      onMeasure?.(select.value);
    }}, choices.map(c => [c.name, about.measureName(c)]), (choices.find(c => c.name === measure) ?? choices[0]).name);
    drawing.append(...draw(report, about, about.column(select.value)));
    return part(choices.length > 1 ? el('label', {className: 'measure'}, 'Show ', select) : el('p', {className: 'measure soft'}, about.measureName(choices[0])), drawing);
  };
  const drawn = () => grid ? measured(grid.cells, heatMap) : chart && rows.length > 1 && measured(chart.values, drawChart);
  if (!summary) return [...gaps(report), drawn(), notes, !grid && part(...plain(report, about, 50))].filter(Boolean);
  const [first] = about.own, single = rows.length === 1 && report.parameters[first.identifies] === rows[0][first.name];
  return [...gaps(report), single ? figures(report, about) : (grid || chart?.kind === 'line') && drawn() || part(...plain(report, about, rows.length, true)), notes].filter(Boolean);
}

// footer offers a report as a file, and says how current it is.
export function footer(report) {
  const status = el('div');
  const button = el('button', {className: 'quiet', async onclick() {
    button.disabled = true;
    status.replaceChildren();
    await download(address(report.name, {...report.parameters, format: 'csv'}), `${report.name}-${report.as_of}.csv`).catch(err => status.append(problem(err)));
    button.disabled = false;
  }}, 'Download as CSV');
  return [el('p', {className: 'buttons'}, button, report.complete_until && el('span', {className: 'why'}, `With all orders received up to ${moment(report.complete_until)}`)), status];
}

// --- Charts -------------------------------------------------------------------------------------------------------------

const maxBars = 15, maxGroups = 8;

function drawChart(report, about, measure) {
  const {chart, parameters} = report, rows = report.rows.filter(row => !about.isTotal(row));
  const label = about.idOf(about.column(chart.labels)), divider = chart.series ? about.idOf(about.column(chart.series)) : null;
  const before = about.before(measure), format = value => shown(measure, value);
  const size = group => group.reduce((sum, row) => sum + Math.abs(row[measure.name] ?? 0), 0);
  const groups = [...Map.groupBy(rows, row => divider && row[divider.name]).values()].toSorted((a, b) => size(b) - size(a));
  const all = [...Map.groupBy(rows, row => row[label.name]).values()].map(([row]) => row);
  const places = chart.kind === 'line' ? all.toSorted((a, b) => position(a[label.name]) - position(b[label.name]) || 0) : all.slice(0, divider ? maxGroups : maxBars);
  const series = groups.slice(0, maxSeries).map(group => {
    const byLabel = new Map(group.map(row => [row[label.name], row]));
    const values = c => places.map(row => numeric(byLabel.get(row[label.name])?.[c.name]));
    return {name: divider ? about.text(divider, group[0]) : about.measureName(measure), values: values(measure), before: before && values(before)};
  });
  const known = before && series.some(s => s.before.some(value => value !== null));
  const common = {caption: `${about.measureName(measure)} by ${about.nameOf(label).title.toLowerCase()}`, series, format, comparison: known && (comparisons[parameters.compare] ?? title(before.title))};
  const compact = {notation: 'compact', maximumFractionDigits: 2};
  const cut = [places.length < all.length && `the first ${places.length} of ${number(all.length)}`, series.length < groups.length && `the ${series.length} largest of ${number(groups.length)} by ${about.nameOf(divider).title.toLowerCase()}`].filter(Boolean);
  return [
    chart.kind === 'line'
      ? lines({...common, points: timeAxis(report, label, places.map(row => row[label.name])), minStep: measure.type === 'count' ? 1 : 0,
        tick: formatter(measure.type === 'money' ? {...currency(), ...compact, minimumFractionDigits: 0} : measure.type === 'share' ? {style: 'percent', maximumFractionDigits: 2} : compact)})
      : bars({...common, labels: places.map(row => about.cell(label, row))}),
    cut.length ? el('p', {className: 'why'}, `The chart shows ${cut.join(', and ')}.`) : '',
  ];
}

// position returns the place of a date, month or number on an axis; NaN for other labels.
const position = value => typeof value === 'number' ? value : /^\d{4}-\d\d(-\d\d)?$/.test(value) ? Date.parse(value) : NaN;

// timeAxis returns the points of a line chart. A column named week or month has the first day of such a period.
function timeAxis({parameters: {from}, as_of: to}, column, values) {
  return values.map((value, i) => {
    const at = position(value);
    if (typeof value === 'number' || Number.isNaN(at)) return {at: Number.isNaN(at) ? i : at, label: shown(column, value), title: `${column.title}: ${shown(column, value)}`};
    const monthly = column.name === 'month' || isMonth(value), weekly = column.name === 'week', end = new Date(at);
    if (monthly) end.setUTCMonth(end.getUTCMonth() + 1, 0);
    if (weekly) end.setUTCDate(end.getUTCDate() + 6);
    const [first, last] = [new Date(at), end].map(date => date.toISOString().slice(0, 10)), partial = first < from || last > to;
    const days = partial || weekly ? `${fullDay(first < from ? from : first)} to ${fullDay(last > to ? to : last)}`
      : day(first, monthly ? {month: 'long', year: 'numeric'} : {weekday: 'short', day: 'numeric', month: 'short', year: 'numeric'});
    return {at, title: days, partial, label: day(first, monthly ? {month: 'short', year: 'numeric'} : {day: 'numeric', month: 'short'})};
  });
}

// --- Tables -------------------------------------------------------------------------------------------------------------

// was returns the value of the comparison period, or of another comparison with its title.
function was(about, c, row) {
  const before = about.before(c);
  if (!before || row[before.name] === null) return [];
  return before.name.endsWith('_before') ? ['was ', about.cell(before, row)] : [about.cell(before, row), ` ${before.title.toLowerCase()}`];
}

// figures writes the only row of a report about one product or store.
function figures({rows: [row]}, about) {
  return el('dl', {className: 'figures'}, about.own.slice(1).filter(c => row[c.name] !== null && row[c.name] !== '').map(c =>
    el('div', {}, el('dt', {}, c.title), el('dd', {}, about.cell(c, row)), el('dd', {className: 'note'}, was(about, c, row)))));
}

// plain writes a report as a table of which limit rows are shown at first. On a phone it has the main columns, until the reader asks for all.
function plain({title: caption, columns, rows}, about, limit, summary = false) {
  const isMain = columns.some(c => c.main) ? c => c.main || about.nameOf(c).main : c => about.own.indexOf(c) < 3;
  // If a phone hides every number that leads to customers, the first of them is below the row's name.
  const linked = about.own.filter(c => about.rules.has(c)), hidden = !linked.some(isMain) && linked[0], name = about.own.find(isMain);
  const value = c => row => [
    about.cell(c, row), about.before(c) && el('span', {className: 'why'}, was(about, c, row)),
    about.text(c, row) !== row[c.name] && about.nameOf(c) !== c && el('span', {className: 'why'}, row[c.name]), // names are not unique
    c === name && hidden && row[hidden.name] > 0 && el('span', {className: 'narrow why'}, `${hidden.title}: `, about.cell(hidden, row)),
  ].filter(Boolean);
  const audience = c => row => row[c.name] && el('a', {href: `#/audiences/new-audience?${new URLSearchParams({where: row[c.name], title: about.text(about.own[0], row)})}`}, 'Create');
  const shownColumns = [
    ...about.own.filter((c, i) => !summary || isMain(c) || i < 6).map(c => [about.nameOf(c).title, row => el('span', {}, value(c)(row)), `${isNumber(c) ? 'n' : c.type}${isMain(c) ? '' : ' wide'}`]),
    ...about.suggestions.map(c => [c.title, audience(c), 'wide']),
  ];
  const content = el('div');
  const more = el('button', {className: 'quiet', onclick() { limit *= 10; draw() }});
  const all = el('button', {className: 'quiet narrow', hidden: summary || about.own.every(isMain), onclick() {
    all.textContent = content.classList.toggle('all') ? 'Main columns' : 'All columns';
  }}, 'All columns');
  function draw() {
    content.replaceChildren(table(caption, shownColumns, rows.slice(0, limit)));
    more.hidden = summary || rows.length <= limit;
    more.textContent = `Show more of ${plural(rows.length, 'row')}`;
  }
  draw();
  return [all, content, more];
}

// heatMap writes a report as a grid whose cells show a measure.
function heatMap({title: caption, columns, rows, grid: {rows: down, columns: across, cells}}, {column}, measure) {
  const values = name => [...new Set(rows.map(row => row[name]))];
  const where = columns.find(c => c.type === 'where'), names = cells.map(column).filter(c => !isNumber(c));
  const at = new Map(rows.map(row => [JSON.stringify([row[down], row[across]]), row]));
  const max = Math.max(...rows.map(row => Number(row[measure.name])));
  return [el('div', {className: 'grid'}, table(caption, [
    [[el('div', {}, `${column(across).title} →`), el('div', {}, `${column(down).title} ↓`)], value => shown(column(down), value)],
    ...values(across).map(value => [shown(column(across), value), line => {
      const row = at.get(JSON.stringify([line, value]));
      if (!row) return '';
      const heat = el('a', {...Number(row[measure.name]) && row[where?.name] && {href: customers(row[where.name])}, title: columns.filter(c => c.type !== 'where').map(c => `${c.title}: ${shown(c, row[c.name])}`).join('\n')},
        shown(measure, row[measure.name]), names.map(c => el('span', {className: 'why'}, row[c.name])));
      // Roots make small values visible beside large ones.
      heat.style.setProperty('--heat', `${max > 0 ? Math.round(45 * Math.sqrt(Math.max(0, Number(row[measure.name])) / max)) : 0}%`);
      return heat;
    }]),
  ], values(down)))];
}
