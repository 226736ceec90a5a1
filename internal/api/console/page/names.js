// The names that rules use, such as products, stores and attributes, and a field that searches them.
import {call, el, number} from './common.js';

const maxOptions = 50, maxTokens = 6;
// maxProducts bounds the choice “all matching products”, since a rule has a limited length.
const maxProducts = 200;

// shopNames returns a source of names, which loads them when they are first needed. It leaves out the audience named except.
export function shopNames(signal, except) {
  const cache = new Map();
  function load(address) {
    if (!cache.has(address)) cache.set(address, call(address, {signal}).catch(err => { if (!err.code) cache.delete(address); throw err }));
    return cache.get(address);
  }
  const productAddress = id => `v1/products:get?${new URLSearchParams({id})}`;
  const audiences = async () => (await load('v1/audiences')).audiences.map(a => ({value: a.name, label: a.title || a.name}));

  return {
    // search returns the options {value, label, note} that contain all words of a text, their total, and whether there may be others.
    async search(kind, text, signal) {
      const words = text.toLowerCase().split(/\s+/), matching = all => all.filter(({label}) => words.every(word => label.toLowerCase().includes(word)));
      if (kind === 'audiences') return {options: matching(await audiences()).filter(({value}) => value !== except), closed: true};
      const {products = [], total = 0} = kind === 'product' ? await call(`v1/products?${new URLSearchParams({search: text, limit: maxProducts})}`, {signal}) : {};
      for (const p of products) cache.set(productAddress(p.product_id), Promise.resolve(p));
      const {kinds, partial} = await load('v1/names'), {names = [], more} = kinds[kind] ?? {};
      const options = [
        ...products.map(p => ({value: p.product_id, label: p.name || p.product_id, note: [p.brand, p.category, p.product_id].filter(Boolean).join(' · ')})),
        ...matching(names.map(name => ({value: name, label: name}))).sort((a, b) => a.label.localeCompare(b.label, 'en', {numeric: true})),
      ];
      return {options, total: options.length + total - products.length, partial: partial || more};
    },
    // label returns the display name of a value.
    async label(kind, value) {
      if (kind === 'audiences') return (await audiences()).find(option => option.value === value)?.label;
      if (kind === 'product' && value) return (await load(productAddress(value))).name;
    },
  };
}

let pickers = 0;

// namePicker returns a combobox for one or several names of a kind. It calls onchange with all chosen names.
export function namePicker({names, kind, label, chosen, single = false, onchange}) {
  const id = `names-${++pickers}`, tokens = el('span', {className: 'tokens'});
  const list = el('ul', {id, role: 'listbox', ariaLabel: `${label}: choices`}), note = el('p', {className: 'why', role: 'status'});
  const popup = el('div', {className: 'popup', hidden: true, onmousedown: event => event.preventDefault()}, list, note);
  const input = el('input', {role: 'combobox', ariaLabel: label, ariaExpanded: 'false', ariaAutoComplete: 'list', autocomplete: 'off', spellcheck: false});
  input.setAttribute('aria-controls', id);
  let request = new AbortController(), timer, active = -1, showAll = false;

  function drawTokens() {
    const shown = showAll ? chosen : chosen.slice(0, maxTokens);
    tokens.replaceChildren(...shown.map(value => {
      const text = el('span', {title: value}, value || '(none)');
      const remove = el('button', {type: 'button', className: 'remove', ariaLabel: `Remove ${value}`, onclick: () => choose(chosen.filter(other => other !== value))}, '×');
      names.label(kind, value).then(name => { if (name) [text.textContent, remove.ariaLabel] = [name, `Remove ${name}`] }, () => { /* the ID stays */ });
      return el('span', {className: 'token'}, text, remove);
    }), shown.length < chosen.length ? el('button', {type: 'button', className: 'token', onclick() { showAll = true; drawTokens() }}, `and ${chosen.length - shown.length} more`) : '');
    input.hidden = single && chosen.length > 0;
    input.placeholder = chosen.length ? 'or…' : kind === 'product' ? 'Search by name' : 'Choose or type';
  }
  function choose(values) {
    chosen = [...new Set(values)];
    input.value = '';
    drawTokens();
    input.focus();
    close();
    onchange(chosen);
  }
  function close() {
    request.abort();
    clearTimeout(timer);
    popup.hidden = true;
    input.ariaExpanded = 'false';
    activate(-1);
  }
  function activate(index) {
    active = index;
    [...list.children].forEach((option, i) => { option.ariaSelected = i === index });
    if (index < 0) return input.removeAttribute('aria-activedescendant');
    input.setAttribute('aria-activedescendant', list.children[index].id);
    list.children[index].scrollIntoView({block: 'nearest'});
  }
  async function open() {
    request.abort();
    clearTimeout(timer);
    const {signal} = request = new AbortController(), text = input.value.trim();
    let rows = [];
    try {
      const {options, total = options.length, partial, closed} = await names.search(kind, text, signal);
      const exact = ({value, label}) => [value, label].some(name => name.toLowerCase() === text.toLowerCase());
      const fresh = options.filter(({value}) => !chosen.includes(value)).sort((a, b) => exact(b) - exact(a));
      rows = fresh.slice(0, maxOptions).map(({value, label, note}) => [[value], label, note]);
      if (text && !single && fresh.length > 1 && total <= maxProducts) rows.splice(1, 0, [fresh.map(({value}) => value), `All ${fresh.length} with “${text}”`]);
      if (text && !closed && !options.some(exact)) rows.push([[text], `Use “${text}” as typed`]);
      note.textContent = total > maxOptions ? `${number(total)} matches. Type more to narrow them down.`
        : partial ? 'Rare names may be missing here. You can type them.' : total ? '' : text ? 'Nothing matches.' : 'Your data has none yet. You can type a name.';
    } catch (err) {
      if (!signal.aborted) note.textContent = err.message;
    }
    if (signal.aborted) return;
    list.replaceChildren(...rows.map(([values, label, note], i) =>
      el('li', {id: `${id}-${i}`, role: 'option', onclick: () => choose([...chosen, ...values])}, label, note && el('span', {className: 'why'}, note))));
    list.hidden = !rows.length;
    popup.hidden = !rows.length && !note.textContent;
    input.ariaExpanded = rows.length > 0;
    activate(text && rows.length ? 0 : -1);
  }

  input.onfocus = input.onclick = open;
  input.onblur = close;
  input.oninput = () => {
    request.abort();
    activate(-1);
    clearTimeout(timer);
    timer = setTimeout(open, 150);
  };
  input.onkeypress = event => event.key !== 'Enter'; // it must not submit the form
  input.onkeydown = async event => {
    const step = {ArrowDown: 1, ArrowUp: -1}[event.key], count = list.children.length;
    if (event.key === 'Escape') close();
    if (event.key === 'Backspace' && !input.value && chosen.length) choose(chosen.slice(0, -1));
    if (!step && event.key !== 'Enter') return;
    event.preventDefault();
    if (step) return popup.hidden || !count ? open() : activate(active < 0 && step < 0 ? count - 1 : (active + step + count) % count);
    if (active < 0 && input.value.trim()) await open(); // typed faster than the search
    list.children[active]?.click();
  };
  drawTokens();
  return el('span', {className: 'picker'}, tokens, input, popup);
}
