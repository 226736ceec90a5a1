// Privacy: export or erase all data about one person, as data protection law demands on request.
import {call, confirmed, day, el, number, path, problem, saveFile, table, title} from './common.js';

const maxHistory = 10000, maxOrders = 1000; // in one answer

const saveJSON = (content, name) => saveFile(new Blob([JSON.stringify(content, null, 2)], {type: 'application/json'}), name);

// privacy returns the buttons for one customer. onErased gets the content of the page that replaces the customer's.
export function privacy(id, signal, onErased) {
  const address = `v1/${path('customers', id)}`, status = el('div', {role: 'status'});
  const button = (text, action) => el('button', {className: 'quiet', async onclick({target}) {
    target.disabled = true;
    status.replaceChildren();
    await action().catch(err => status.replaceChildren(problem(err)));
    target.disabled = false;
  }}, text);

  // The file has the same parts as that of footfall customer export.
  async function exportAll() {
    const [state, history] = await Promise.all([call(`${address}?forecast=true`, {signal}), call(`${address}/history?limit=${maxHistory}`, {signal})]);
    const orders = [];
    let page = '';
    do {
      const answer = await call(`${address}/orders?${new URLSearchParams({limit: maxOrders, page})}`, {signal});
      orders.push(...answer.orders);
      page = answer.next_page;
    } while (page);
    saveJSON({state, orders, history}, `customer-${id}.json`);
    if (history.truncated) status.append(el('p', {className: 'soft'}, 'The file has all orders, but only the newest of the other events.'));
  }

  async function erase() {
    if (!await confirmed(`Erase ${id}?`, 'All orders, attributes and consents of this person are deleted, also under merged IDs. This cannot be undone.', 'Erase permanently')) return;
    status.append(el('p', {className: 'soft'}, 'Erasing…'));
    // Leaving the page must not cancel the call, which also writes the erasure to the warehouse.
    onErased(receipt(await call(address, {method: 'DELETE'})));
  }

  return el('section', {className: 'stack'}, el('h2', {}, 'Personal data'),
    el('p', {className: 'buttons'}, button('Download all data', exportAll), button('Erase this customer', erase)), status);
}

// receipt shows where a person's data was stored, by when it is gone, and what is left to do.
function receipt(r) {
  return [
    el('h1', {}, r.customer_id),
    el('section', {className: 'stack'},
      el('p', {className: 'works', role: 'status'}, `Erased${r.ids.length > 1 ? `, under the IDs ${r.ids.join(', ')}` : ''}.`),
      table('Where data was stored', [
        ['Place', l => el('span', {}, title(l.name), el('span', {className: 'why'}, l.contents))],
        ['Entries', l => Number(l.count) ? number(Number(l.count)) : '', 'n wide'],
        ['Gone by', l => [l.deletion_date && day(l.deletion_date, {day: 'numeric', month: 'short', year: 'numeric'}), l.action].filter(Boolean).join('. ')],
      ], r.locations),
      el('p', {className: 'buttons'}, el('button', {onclick: () => saveJSON(r, `receipt-${r.customer_id}.json`)}, 'Download the receipt'),
        el('span', {className: 'soft'}, 'It is shown only once. Keep it until all data is gone.'))),
  ];
}
