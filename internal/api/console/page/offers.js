// Offers: the buyers of a product, brand, category, department or store, and those of them who have never bought something else.
import {call, el, problem, sleep} from './common.js';

const shownProducts = 8, shownGroups = 3, searchedProducts = 200;

const orders = (kind, id) => `orders.${kind}(${JSON.stringify(id)})`;
const list = (where, text, className = '') => el('a', {href: `#/customers?${new URLSearchParams({where})}`, className}, text);

// buyers returns a section that leads to the customers who bought something between two days.
export function buyers(kind, id, {from, to}, signal) {
  const bought = `${orders(kind, id)}.between("${from}", "${to}").count() > 0`;
  const found = el('div', {ariaLive: 'polite'});
  const input = el('input', {type: 'search', name: 'offer', placeholder: 'Product, brand or category', autocomplete: 'off', async oninput() {
    const search = input.value.trim(), superseded = () => search !== input.value.trim();
    await sleep(.25, signal);
    if (superseded()) return;
    if (!search) return found.replaceChildren();
    const content = await matches(search, signal).then(all => offers(all.filter(m => m.kind !== kind || m.id !== id)), problem);
    if (!superseded()) found.replaceChildren(content);
  }});
  const offers = things => things.length
    ? el('ul', {className: 'people'}, things.map(m => el('li', {},
      list(`${bought} && ${orders(m.kind, m.id)}.count() == 0`, `Buyers without ${m.name || m.id}`), el('span', {className: 'soft'}, m.kind === 'product' ? `ID ${m.id}` : m.kind))))
    : el('p', {className: 'empty'}, 'The catalogue has nothing else of this name.');
  return el('section', {className: 'offers'},
    list(bought, kind === 'store' ? 'Who bought here' : 'Who bought it', 'button'),
    el('label', {}, 'Offer them something they have never bought', input), found);
}

// matches returns the departments, categories, brands and products of the catalogue that contain a text.
async function matches(search, signal) {
  const {products} = await call(`v1/products?${new URLSearchParams({search, limit: searchedProducts})}`, {signal});
  const groups = ['department', 'category', 'brand'].flatMap(kind => [...new Set(products.map(p => p[kind]))]
    .filter(name => name?.toLowerCase().includes(search.toLowerCase())).slice(0, shownGroups).map(id => ({kind, id})));
  return [...groups, ...products.slice(0, shownProducts).map(p => ({kind: 'product', id: p.product_id, name: p.name}))];
}
