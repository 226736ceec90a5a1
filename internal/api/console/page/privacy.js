// Privacy: what a person can demand under data protection law. Withdraw a consent, export all data, or erase it.
import {call, confirmed, day, el, number, path, problem, saveFile, table, title} from './common.js';

const maxHistory = 10000, maxOrders = 1000; // in one answer

const fullDay = time => day(time, {day: 'numeric', month: 'short', year: 'numeric'});
const saveJSON = (content, name) => saveFile(new Blob([JSON.stringify(content, null, 2)], {type: 'application/json'}), name);

// privacy returns the section for one customer; its refresh takes the profile. onErased gets the content of the page that replaces the customer's.
export function privacy(id, signal, onErased) {
  const address = `v1/${path('customers', id)}`, status = el('div', {role: 'status'}), consents = el('div', {className: 'stack'});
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

  let decisions = [];
  async function withdraw(purpose) {
    if (!await confirmed(`Withdraw the consent to ${purpose}?`, 'Messages that need it stop at once. Record this in your shop, too: a newer consent from there counts again.', 'Withdraw')) return;
    // The newest decision counts, also if this computer's clock is behind.
    const time = new Date(Math.max(Date.now(), Date.parse(decisions.find(c => c.purpose === purpose).time) + 1));
    const event = {event_id: `console-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`, customer_id: id, time, consent: {purpose, granted: false}};
    const {rejected: [refusal]} = await call('v1/events?wait=applied', {method: 'POST', body: [event]});
    if (refusal) throw new Error(`The consent was not withdrawn: ${refusal.reason}`);
    status.append(el('p', {className: 'works'}, `The consent to ${purpose} is withdrawn.`));
  }
  function consent({purpose, granted, time, until}) {
    const expired = granted && until && Date.parse(until) <= Date.now();
    const state = !granted ? `withdrawn on ${fullDay(time)}` : expired ? `expired on ${fullDay(until)}` : `given on ${fullDay(time)}${until ? `, until ${fullDay(until)}` : ''}`;
    return el('p', {className: 'buttons'}, `Consent to ${purpose}: ${state}`, granted && !expired && button(`Withdraw consent to ${purpose}`, () => withdraw(purpose)));
  }

  return {
    element: el('section', {className: 'stack'}, el('h2', {}, 'Consent and personal data'), consents,
      el('p', {className: 'buttons'}, button('Download all data', exportAll), button('Erase this customer', erase)), status),
    refresh(profile) {
      if (consents.firstChild && JSON.stringify(decisions) === JSON.stringify(profile.consents)) return;
      decisions = profile.consents;
      consents.replaceChildren(...decisions.length ? decisions.map(consent) : [el('p', {className: 'soft'}, 'No consent is recorded.')]);
    },
  };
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
        ['Gone by', l => [l.deletion_date && fullDay(l.deletion_date), l.action].filter(Boolean).join('. ')],
      ], r.locations),
      el('p', {className: 'buttons'}, el('button', {onclick: () => saveJSON(r, `receipt-${r.customer_id}.json`)}, 'Download the receipt'),
        el('span', {className: 'soft'}, 'It is shown only once. Keep it until all data is gone.'))),
  ];
}
