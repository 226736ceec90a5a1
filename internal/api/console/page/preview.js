// The preview of an upload, with its questions and the meaning of each column, and the result of its import.
import {clock, currency, day, el, number, plural, table, title} from './common.js';

// sentence turns an error of the API into a sentence. A name at its start stays as it is.
export const sentence = text => text.replace(/^[a-z]+ /, title).replace(/([^.?!])$/, '$1.');

// exactMoney keeps the cents of large amounts, because they are compared with the books.
export function exactMoney(amount, code) {
  const format = code === undefined ? currency() : /^[A-Z]{3}$/.test(code) ? {...currency(), currency: code} : {};
  return new Intl.NumberFormat('en', {...format, minimumFractionDigits: 2, maximumFractionDigits: 4}).format(amount || 0);
}

const fullDay = date => day(date, {day: 'numeric', month: 'short', year: 'numeric'});
export const days = ({first_day: first, last_day: last}) => !first ? '' : first === last ? fullDay(first) : `${fullDay(first)} to ${fullDay(last)}`;
const month = text => /^\d{4}-\d\d$/.test(text) ? day(`${text}-01`, {month: 'short', year: 'numeric'}) : title(text);
const button = (text, onclick, className = 'quiet') => el('button', {type: 'button', className, onclick}, text);
const bullets = texts => texts?.length > 0 && el('ul', {className: 'checks'}, texts.map(text => el('li', {}, text)));
const section = (heading, ...content) => el('section', {className: 'stack'}, el('h2', {}, heading), ...content);
const cautions = texts => (texts ?? []).map(text => el('p', {className: 'caution'}, sentence(text)));
const figure = (name, value, note = '') => el('div', {}, el('dt', {}, name), el('dd', {}, value), el('dd', {className: 'note'}, note));

// withParts shows an amount of a month. A phone has no room for the columns of the other amounts, and shows them below it.
const withParts = (month, name, others, money) => el('span', {}, money(month[name]),
  others.filter(other => Number(month[other])).map(other => el('small', {className: `narrow ${other === 'difference' ? 'bad' : 'soft'}`}, `${money(month[other])} ${other}`)));

// preview shows what an import would do. An upload whose files could not be read has only its mapping.
export function preview(upload, actions, draft) {
  const p = upload.preview, again = upload.state === 'failed' && (p || upload.result);
  if (!p) return [mappingEditor(upload, actions, draft), el('p', {className: 'buttons'}, again && button('Try again', () => actions.start(), ''), button('Discard', actions.discard))];
  const doubts = p.doubts ?? [], money = amount => exactMoney(amount, p.currency);
  const obstacle = p.problem ? 'Correct the columns first.' : doubts.length ? `Answer the ${doubts.length > 1 ? 'questions' : 'question'} first.` : '';
  const what = p.kind === 'orders' ? p.orders ? plural(p.orders, 'order') : plural(p.events, 'event') : p.kind === 'products' ? plural(p.products, 'product') : plural(p.customers, 'customer');
  const start = button(again ? 'Try again' : obstacle ? 'Import' : `Import ${what}`, () => actions.start(), ''), hint = el('span', {className: 'soft'});
  const reread = button('Read again with these columns', () => actions.change({columns: columns.changes()}), '');
  function showPending() {
    const pending = columns.changes().length > 0;
    Object.assign(start, {hidden: pending, disabled: !!obstacle});
    reread.hidden = !pending;
    hint.replaceChildren(pending ? '' : obstacle || (again ? '' : el('span', {className: 'wide'}, 'Nothing is imported yet.')));
  }
  const columns = columnTable(upload, showPending);
  showPending();
  const kind = el('select', {name: 'kind', onchange: () => actions.change({kind: kind.value})}, ['orders', 'customers', 'products'].map(k => el('option', {selected: k === p.kind}, k)));
  return [
    p.problem && el('p', {className: 'problem', role: 'alert'}, sentence(p.problem)),
    doubts.map((doubt, i) => question(doubt, money, reading => actions.change({doubt: i + 1, reading}))),
    cautions(p.warnings),
    p.replaces?.length > 0 && el('p', {className: 'remark'}, 'These files were imported before with other columns. This import replaces that one.'),
    !p.problem && !doubts.length && figures(p, money),
    section('Columns',
      el('p', {className: 'soft'}, el('label', {}, `${p.rows ? plural(p.rows, 'row') : 'The rows'} of `, kind), p.mapping && ` read with the mapping “${p.mapping}”`),
      columns.element),
    (p.evidence?.length > 0 || p.decisions?.length > 0) && el('div', {className: 'columns'},
      p.evidence?.length > 0 && section('What the values show', bullets(p.evidence)), p.decisions?.length > 0 && section('How the rows are read', bullets(p.decisions))),
    examples(p, money),
    skipped(p),
    p.comparison && comparison(p, money, 'Compared with your orders'),
    !doubts.length && p.months?.length > 0 && section('Revenue by month', el('div', {className: 'sums'}, table('Revenue by month', [
      ['Month', m => month(m.month)], ['Orders', m => number(m.orders), 'n'], ['Revenue', m => withParts(m, 'revenue', ['refunded', 'skipped'], money), 'n'],
      ['Refunded', m => money(m.refunded), 'n wide'], ['Skipped', m => money(m.skipped), 'n wide'],
    ], [...p.months, {...p.total, month: 'total'}]))),
    mappingEditor(upload, actions, draft),
    el('p', {className: 'buttons decide'}, start, reread, button('Discard', actions.discard), hint),
  ].flat().filter(Boolean);
}

function figures(p, money) {
  const {new: added, changed, unchanged} = p.catalogue ?? {};
  return el('dl', {className: 'figures'},
    p.kind === 'orders' && [
      figure('Revenue', money(p.total.revenue), Number(p.total.refunded) ? `${money(p.total.refunded)} refunded` : ''),
      figure('Orders', number(p.orders), days(p))],
    p.customers > 0 && figure('Customers', number(p.customers)),
    (p.products > 0 || p.kind === 'products') && figure('Products', number(p.products), p.catalogue ? `${number(added)} new, ${number(changed)} changed, ${number(unchanged)} known` : ''),
    figure('Skipped rows', number((p.skipped ?? []).reduce((sum, {rows}) => sum + rows, 0)), `of ${number(p.rows)}`));
}

function question({question, evidence, readings}, money, choose) {
  return el('section', {className: 'stack doubt'}, el('h2', {}, question), el('p', {className: 'soft'}, evidence),
    el('div', {className: 'readings'}, readings.map((r, i) => el('button', {type: 'button', onclick: () => choose(i + 1)},
      el('span', {}, r.text), r.revenue && el('span', {}, el('b', {}, money(r.revenue)), el('span', {className: 'why'}, ` from ${plural(r.orders, 'order')}`))))));
}

// --- Columns ------------------------------------------------------------------------------------------------------------

// meanings has the words for the keys of a mapping, by group. A key after + joins the columns that have it.
const meanings = {
  Order: {
    order: 'Order number', time: 'Date, or date and time', '+time': 'Time of day', timezone: 'Time zone', rows: 'State or type', total: 'Order total', shipping: 'Shipping', tax: 'Tax', order_discount: 'Order discount',
    order_discount_rate: 'Order discount rate', refunded: 'Refunded so far', refund_of: 'Order of the refund', currency: 'Currency', store: 'Store', channel: 'Sales channel',
  },
  Customer: {customer: 'Customer ID', '+customer': 'Customer ID, if missing', guest: 'Guest’s browser', 'attributes.email': 'E-mail address', 'consent.email': 'Consent to e-mail'},
  'Line item': {
    quantity: 'Quantity', price: 'Price of one piece', amount: 'Amount of the line', discount: 'Line discount', discount_rate: 'Line discount rate', line_shipping: 'Line shipping', line_tax: 'Line tax',
  },
  Product: {product: 'Product ID or SKU', product_name: 'Product name', department: 'Department', category: 'Category', brand: 'Brand', exclude_from_recommendations: 'Never recommend'},
};
const shownUnused = 8;
const fullKey = name => name.includes('.') || name === 'rows' ? name : name.replace(/^\+?/, '$&columns.');

// columnTable has a menu for each column. The changes apply together, because each reading of large files takes a while.
function columnTable({preview: p, meanings: offered = []}, onchange) {
  const isOffered = key => offered.some(m => m.key === key.replace('+', ''));
  const menus = [];
  function menu({column, as}) {
    const keys = offered.filter(m => m.columns.includes(column));
    const select = el('select', {ariaLabel: `Meaning of ${column}`, onchange}, el('option', {value: ''}, 'Not used'),
      Object.entries(meanings).map(([label, names]) => el('optgroup', {label},
        Object.entries(names).filter(([name]) => isOffered(fullKey(name))).map(([name, text]) => el('option', {value: fullKey(name)}, text)),
        label === 'Customer' && isOffered('attributes.email') && el('option', {value: attribute(column)}, 'Other attribute'))).filter(group => group.children.length));
    let initial = keys.length === 1 ? (keys[0].key !== 'rows' && keys[0].columns.indexOf(column) > 0 ? '+' : '') + keys[0].key : '';
    select.value = initial;
    if (select.selectedIndex < 0 || as && !initial) { // several meanings, or one that only the mapping's text can set
      select.prepend(el('option', {value: initial = 'keep'}, title(as || 'used')));
      select.value = initial;
    }
    menus.push({column, select, initial});
    return select;
  }
  const list = columns => table('The meaning of each column', [
    ['Column', c => el('span', {}, c.column, el('span', {className: 'narrow why'}, c.example))], ['For example', c => c.example, 'wide soft'],
    ['Meaning', menu],
  ], columns);
  const used = p.columns?.filter(c => c.as) ?? [], unused = p.columns?.filter(c => !c.as) ?? [];
  const element = el('div', {className: 'meanings'}, p.problem || unused.length <= shownUnused ? list([...used, ...unused])
    : [list(used), el('details', {className: 'list'}, el('summary', {}, `${number(unused.length)} columns are not used`), list(unused))]);
  const changes = () => menus.filter(({select, initial}) => select.value !== initial)
    .map(({column, select: {value}}) => ({column, meaning: value.replace(/^\+/, ''), add: value.startsWith('+')})).toSorted((a, b) => a.add - b.add);
  return {element, changes};
}

// attribute returns the key of the attribute that is named after a column.
const attribute = column => `attributes.${column.normalize('NFD').toLowerCase().replace(/\p{M}/gu, '').replace(/[^a-z0-9]+/g, '_').replace(/^[\d_]+|_$/g, '').replace(/^email$/, 'other_email') || 'other'}`;

function mappingEditor({mapping, preview}, actions, draft) {
  const text = el('textarea', {name: 'mapping', ariaLabel: 'Mapping', value: draft || mapping || '', rows: 14, spellcheck: false, autocapitalize: 'off'});
  return el('section', {}, el('details', {className: 'stack mapping', open: !!draft}, el('summary', {}, 'Save or edit the mapping: states, formats, rates and joins'),
    el('p', {className: 'soft'}, 'The mapping has all choices. Choose the saved file together with your next export, and it is read in the same way. ', el('a', {href: 'docs/reference/mappings', target: '_blank'}, 'Its keys')), text,
    el('p', {className: 'buttons'}, button('Read again with this mapping', () => actions.change({mapping: text.value})),
      preview && button('Start over', () => actions.change({kind: preview.kind})), mapping && button('Save the mapping', () => actions.download('mapping.yaml')))));
}

// --- Orders -------------------------------------------------------------------------------------------------------------

function examples(p, money) {
  if (p.examples?.length) {
    return section('Some orders', table('Some orders', [
      ['Order', e => el('span', {}, e.order, el('span', {className: 'narrow why'}, e.time))], ['Customer', e => e.customer_id, 'id'], ['Time', e => e.time, 'wide'], ['Lines', e => e.cancelled ? '–' : number(e.lines), 'n wide'],
      ['Amount', e => el('span', {}, money(e.amount), el('span', {className: 'why'}, e.cancelled ? 'cancelled' : Number(e.refunded) ? `${money(e.refunded)} refunded` : '')), 'n'],
    ], p.examples));
  }
  return p.product_examples?.length > 0 && section('Some products', table('Some products', [
    ['ID', e => e.product_id], ['Name', e => e.name], ['Department', e => e.department, 'wide'], ['Category', e => e.category], ['Brand', e => e.brand, 'wide'],
  ], p.product_examples));
}

function skipped({skipped: reasons, files}, ...more) {
  return reasons?.length > 0 && section('Skipped rows', table('Skipped rows', [
    ['Reason', s => el('span', {className: s.invalid ? 'bad' : ''}, sentence(s.reason))], ['Rows', s => number(s.rows), 'n'],
    ['The first', s => `${files.length > 1 ? `${s.file}, ` : ''}line ${number(s.line)}`, 'n wide'],
  ], reasons), ...more);
}

const differences = ({count, first}) => [table('Orders that differ', [
  ['Order', d => el('span', {}, d.order, el('span', {className: 'narrow why'}, d.customer_id))], ['Customer', d => d.customer_id, 'wide'], ['Time', d => d.time, 'wide'], ['Footfall', d => d.cluster || '–'], ['File', d => d.file || '–'],
], first ?? []), count > first?.length && el('p', {className: 'soft'}, `and ${number(count - first.length)} more`)];

const orderList = (text, list, money) => el('details', {className: 'list'}, el('summary', {}, `${text} (${money(list.amount)})`), differences(list));

// comparison counts the orders by what Footfall had before. Lists in offered have a section of their own.
function comparison({comparison: c}, money, heading, offered = [], ...more) {
  const lists = {
    changed: 'changed: the file’s version counts', moved: 'moved to another customer', withdrawn: 'withdrawn: cancelled, unpaid or read differently now',
    newer: 'newer in Footfall than in the file', missing: 'of the same days that the file lacks',
  };
  return section(heading, el('p', {}, `${plural(c.new, 'new order')}, ${number(c.unchanged)} known and unchanged.`),
    c.erased > 0 && el('p', {}, `Not imported: ${plural(c.erased, 'order')} of erased customers.`),
    Object.entries(lists).filter(([name]) => c[name].count && !offered.includes(name)).map(([name, text]) => orderList(`${plural(c[name].count, 'order')} ${text}`, c[name], money)),
    c.other_stores > 0 && el('p', {className: 'soft'}, `Footfall also has ${plural(c.other_stores, 'order')} of these days from other stores.`), ...more);
}

// result shows the closing table, and what is left to decide.
export function result({result: r, mapping, offers = [], downloads = [], files_kept: kept, expires}, actions) {
  const money = amount => exactMoney(amount, r.currency), failures = r.failures ?? [], c = r.comparison;
  const saved = (name, text) => downloads.includes(name) && el('p', {}, button(text, () => actions.download(name)));
  const offer = (name, heading, text, action, consequence, change) => offers.includes(name) && el('section', {className: 'stack doubt'},
    el('h2', {}, heading(plural(c[name].count, 'order'))), el('p', {className: 'soft'}, text), differences(c[name]),
    el('p', {}, button(action, async () => await actions.confirmed(`${action}?`, consequence(`${plural(c[name].count, 'order')} worth ${money(c[name].amount)}`), action) && actions.start(change))));
  const unchecked = r.kind === 'orders' && r.orders > 0 && !r.closing, differs = r.closing?.months?.some(m => Number(m.difference));
  return [
    el('div', {className: 'outcome', role: 'status'}, failures.length
      ? el('div', {className: 'problem'}, el('b', {}, 'Imported, but Footfall does not equal the files:'), bullets(failures.map(sentence)))
      : differs ? el('p', {className: 'caution'}, el('b', {}, 'Imported, but Footfall’s sums differ from the files.'), ' The reasons are below.')
      : el('p', {className: 'works'}, r.closing ? 'Imported. All money of the files is accounted for. ' : unchecked ? 'Imported, but not compared with your orders. ' : 'Imported. ', el('a', {href: '#/'}, 'See your shop'))),
    cautions([...r.warnings ?? [], ...r.notes ?? []]),
    figures(r, money),
    offer('newer', n => `Footfall has a newer version of ${n}`,
      r.as_of && `The files count as exported on ${fullDay(r.as_of)}, ${clock(r.as_of)}. Later versions stay as they are, unless you know that the files are right.`, 'Use the files’ version',
      n => `The files count as newer, and replace ${n}.`, {as_of: c?.override_as_of ?? 'now'}),
    offer('missing', n => `The files lack ${n} of the same days`, 'Such orders still count. Withdraw them if your shop has deleted them, but not if they come from another export or channel.', 'Withdraw these orders',
      n => `${n} will no longer count. Undoing the import takes this back, too.`, {withdraw_missing: true}),
    r.closing && closing(r.closing, money),
    c && comparison(r, money, 'What has changed', offers, saved('differences.csv', 'Download the differences')),
    skipped(r, saved('skipped.csv', 'Download the skipped rows')),
    r.refused?.length > 0 && section('Refused events', table('Refused events', [['Reason', e => e.reason], ['Events', e => number(e.events), 'n']], r.refused)),
    el('p', {className: 'buttons'}, button('Done', actions.discard, ''), mapping && button('Save the mapping', () => actions.download('mapping.yaml')),
      el('span', {className: 'soft'}, kept ? `“Done” deletes the files from the node; otherwise they go at ${clock(expires)}.` : `The files are deleted from the node. This page stays until ${clock(expires)}.`)),
  ].flat().filter(Boolean);
}

function closing({months, total, held, unexplained}, money) {
  const reasons = (name, heading) => total[name]?.length > 0 && el('div', {}, el('h3', {}, heading), el('dl', {className: 'parts'}, total[name].map(({reason, amount}) =>
    el('div', {}, el('dt', {}, title(reason)), el('dd', {}, money(amount))))));
  const column = (heading, name) => [heading, m => el('span', {className: name === 'difference' && Number(m[name]) ? 'bad' : ''}, money(m[name])), 'n wide'];
  return section('To compare with your books',
    el('p', {className: 'soft'}, 'Read back from Footfall: the files’ money is counted, skipped, or held as a refund that fits no order. Refunds are subtracted.'),
    el('div', {className: 'sums'}, table('The money of each month', [
      ['Month', m => month(m.month)], ['Orders', m => number(m.orders), 'n wide'], ['Sales', m => money(m.sales), 'n wide'], ['Refunds', m => money(m.refunds), 'n wide'],
      ['Counted', m => withParts(m, 'counted', ['skipped', 'held', 'difference'], money), 'n'],
      column('Skipped', 'skipped'), column('Held', 'held'), column('Difference', 'difference'), ['Files', m => money(m.file), 'n'],
    ], [...months ?? [], {...total, month: 'total'}])),
    reasons('skipped_by', 'Skipped'), reasons('difference_by', 'Difference'),
    held.count > 0 && orderList(`${plural(held.count, 'refund')} without a fitting order`, held, money),
    unexplained.count > 0 && orderList(`${plural(unexplained.count, 'order')} with an unexplained difference`, unexplained, money));
}
