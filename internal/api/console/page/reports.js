// Reports: tables about all customers. Each row leads to its customers, and can become an audience.
import {call, day, download, el, missing, money, number, path, problem, share, shop, table, title} from './common.js';

export async function showReports({args: [name = 'rfm'], query, signal}) {
  await shop();
  const {reports} = await call('v1/reports', {signal});
  const about = reports.find(r => r.name === name);
  if (!about) throw new Error(`There is no report “${name}”.`);
  const load = more => call(address(name, query, more), {signal});
  let answers = [], error = null;
  try {
    // The groups and their grid belong together.
    answers = await Promise.all(name === 'rfm' ? [load({by: 'group'}), load({by: 'cell'})] : [load()]);
  } catch (err) {
    if (!err.field) throw err;
    error = err;
  }
  const parameters = about.parameters.filter(p => name !== 'rfm' || p.name !== 'by');
  return [
    el('div', {className: 'title'}, el('h1', {}, about.title), answers.length > 0 && el('p', {className: 'soft'}, `until ${day(answers[0].as_of, {day: 'numeric', month: 'long', year: 'numeric'})}`)),
    el('p', {className: 'chips'}, reports.map(r => el('a', {href: `#/reports/${r.name}`, ariaCurrent: r === about ? 'true' : null}, r.title))),
    el('p', {className: 'soft lead'}, about.description.replaceAll('\n', ' ').replaceAll('`', '')),
    ...parameters.length ? [form(name, parameters, query, answers[0]?.parameters ?? {})] : [],
    ...error ? [problem(error)] : [],
    ...answers.flatMap(answer => [
      ...answer.notes.map(note => el('p', {className: 'remark'}, note)), missing(answer.missing),
      answer.rows.length ? el('section', {className: 'report'}, answer.grid ? grid(answer) : plain(answer)) : el('p', {className: 'empty'}, 'There is nothing to show yet. Reports need the orders of past days.'),
    ]).filter(Boolean),
    el('p', {className: 'buttons'}, el('button', {className: 'quiet', onclick: () => download(address(name, query, {format: 'csv', ...name === 'rfm' && {by: 'group'}}), `${name}.csv`)}, 'Download as CSV')),
  ];
}

function address(name, query, more = {}) { return `v1/${path('reports', name)}?${new URLSearchParams({...Object.fromEntries(query), ...more})}` }

const isDate = value => /^\d{4}-\d\d-\d\d$/.test(value);

// form has a field for each parameter. applied are the values of the report that is shown.
function form(name, parameters, query, applied) {
  const field = ({name, description, default: fallback, values}) => {
    const value = query.get(name) ?? applied[name] ?? '';
    const input = values.length
      ? el('select', {name}, values.map(v => el('option', {value: v, selected: v === value}, title(v))))
      : el('input', {name, value, type: isDate(applied[name]) ? 'date' : 'text', placeholder: fallback, autocomplete: 'off'});
    return el('label', {title: description}, title(name), input);
  };
  const all = el('form', {className: 'parameters'}, parameters.map(field), el('button', {}, 'Show'));
  all.onsubmit = event => {
    event.preventDefault();
    const chosen = parameters.map(p => [p.name, all.elements[p.name].value.trim()]).filter(([key, value]) => value && (query.has(key) || value !== applied[key]));
    location.hash = `#/reports/${name}?${new URLSearchParams(chosen)}`;
  };
  return all;
}

const fraction = new Intl.NumberFormat('en', {maximumFractionDigits: 3});
const exact = n => Math.abs(n) < 1 ? fraction.format(n) : number(n);

function shown(column, value) {
  if (value === null || value === undefined) return isNumber(column) ? '–' : '';
  return {count: number, number: exact, money, share, date: v => day(v, {day: 'numeric', month: 'short', year: 'numeric'})}[column.type]?.(column.type === 'money' ? Number(value) : value) ?? value;
}

const customers = where => `#/customers?${new URLSearchParams({where})}`;
const isNumber = column => ['count', 'number', 'money', 'share'].includes(column.type);

// plain writes a report as a table. The number of customers leads to them; further expressions can become audiences.
function plain({title: caption, columns, rows}) {
  const where = columns.find(c => c.type === 'where');
  const counted = where && columns.slice(0, columns.indexOf(where)).findLast(c => c.type === 'count');
  const numbers = columns.filter(isNumber);
  const classes = c => isNumber(c) ? numbers.indexOf(c) > 1 && c !== counted ? 'n wide' : 'n' : c === columns[0] ? '' : 'wide';
  const cell = c => row => c === counted && row[c.name] && row[where.name] ? el('a', {href: customers(row[where.name])}, shown(c, row[c.name])) : shown(c, row[c.name]);
  return table(caption, columns.filter(c => c !== where).map(c => c.type === 'where'
    ? [c.title, row => row[c.name] && el('a', {href: `#/audiences/new-audience?${new URLSearchParams({where: row[c.name], title: row[columns[0].name]})}`}, 'Create'), 'wide']
    : [c.title, cell(c), classes(c)]), rows);
}

// grid writes a report as a heat map. The reader chooses what the cells show.
function grid({title: caption, columns, rows, grid: {rows: down, columns: across, cells}}) {
  const column = name => columns.find(c => c.name === name);
  const values = name => [...new Set(rows.map(row => row[name]))];
  const where = columns.find(c => c.type === 'where'), choices = cells.map(column).filter(isNumber), names = cells.map(column).filter(c => !isNumber(c));
  const at = new Map(rows.map(row => [JSON.stringify([row[down], row[across]]), row]));
  const place = el('div');
  const select = el('select', {ariaLabel: 'What the cells show', onchange: draw}, choices.map(c => el('option', {value: c.name}, c.title)));
  function draw() {
    const chosen = column(select.value), max = Math.max(...rows.map(row => Number(row[chosen.name])));
    place.replaceChildren(table(caption, [
      [[el('div', {}, `${column(across).title} →`), el('div', {}, `${column(down).title} ↓`)], value => shown(column(down), value)],
      ...values(across).map(value => [shown(column(across), value), line => {
        const row = at.get(JSON.stringify([line, value]));
        if (!row) return '';
        const heat = el('a', {...Number(row[chosen.name]) && {href: customers(row[where.name])}, title: columns.filter(c => c.type !== 'where').map(c => `${c.title}: ${shown(c, row[c.name])}`).join('\n')},
          shown(chosen, row[chosen.name]), names.map(c => el('span', {className: 'why'}, row[c.name])));
        // Roots make small values visible beside large ones.
        heat.style.setProperty('--heat', `${max > 0 ? Math.round(45 * Math.sqrt(Math.max(0, Number(row[chosen.name])) / max)) : 0}%`);
        return heat;
      }]),
    ], values(down)));
  }
  draw();
  return el('div', {className: 'grid'}, el('p', {className: 'buttons'}, select), place);
}
