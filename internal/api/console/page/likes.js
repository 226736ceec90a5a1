// Likes: a customer's recommendations and favourites.
import {call, el, kinds, link, money, problem, title, update} from './common.js';

const shown = 5;

// likes shows what a customer likes and will buy. refresh loads it again when version changes, because that reads the whole history.
export function likes(address, signal) {
  const element = el('div', {className: 'likes'});
  let loaded;
  return {element, async refresh(version) {
    if (version === loaded) return;
    try {
      const [again, fresh, favourites] = await Promise.all(
        [`recommendations?limit=${shown}`, `recommendations?new=true&limit=${shown}`, `favourites?limit=${shown}`].map(query => call(`${address}/${query}`, {signal})));
      update(element, recommendations(again, fresh), preferences(favourites));
      if (favourites.stats_date) loaded = version; // otherwise the missing parts follow soon
    } catch (err) {
      if (loaded === undefined && !signal.aborted) update(element, problem(err));
    }
  }};
}

const notes = texts => texts.map(text => el('p', {className: 'why'}, text));

function recommendations(again, fresh) {
  const section = (heading, list) => el('section', {}, el('h2', {}, heading),
    el('ol', {className: 'people'}, list.products.map(p => el('li', {}, link('product', p.product_id, p.name), el('span', {className: 'why'}, p.reason)))), notes(list.notes));
  if (!again.products.length) return null;
  if (again.ranked_by === 'popularity') return section('Popular products', again);
  return el('div', {className: 'columns'}, section('Likely to buy again', again), section('New products to offer', fresh));
}

function preferences(f) {
  const list = (heading, items, mixed) => items.length > 0 && el('div', {}, el('h3', {}, heading), el('ol', {className: 'people'}, items.map(item => el('li', {},
    link(item.kind, item.id, item.kind === 'store' ? `Store ${item.id}` : item.name), el('span', {className: 'soft'}, money(item.spend)),
    el('span', {className: 'why'}, [mixed && item.kind, item.reason, !mixed && item.stopped && 'stopped'].filter(Boolean).join(' · '))))));
  const lists = [
    list('Buys far more than others', f.more_than_others, true), list('Has stopped buying', f.stopped, true),
    ...['product', 'category', 'brand', 'department', 'store'].map(kind => list(title(kinds[kind]), f[kinds[kind]])),
  ].filter(Boolean);
  return lists.length > 0 && el('section', {}, el('h2', {}, 'Favourites'), el('div', {className: 'lists'}, lists), notes(f.notes));
}
