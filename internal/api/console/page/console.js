// Shows the page that the address names: #/customers/1023?limit=50 is the page customers with the arguments ['1023'] and the query limit=50.
import {call, go, kinds, problem, whenRefused} from './common.js';

// pages has the module and the function of each page. A module is loaded when its page is first shown.
const pages = {
  '': ['today', 'showToday'],
  customers: ['customers', 'showCustomers'],
  audiences: ['audiences', 'showAudiences'],
  campaigns: ['campaigns', 'showCampaigns'],
  reports: ['reports', 'showReports'],
  imports: ['imports', 'showImports'],
  destinations: ['destinations', 'showDestinations'],
  connect: ['connect', 'showConnect'],
  models: ['system', 'showModels'],
  cluster: ['system', 'showCluster'],
  ...Object.fromEntries(Object.values(kinds).map(page => [page, ['products', 'showKind']])),
};
const main = document.getElementById('main');
const positions = new Map(); // how far each address was scrolled
let leave = new AbortController(), shown = null;

// route shows the page of the address. The page before stays until the new one has its data, so that nothing jumps.
async function route() {
  if (shown !== null) positions.set(shown, scrollY);
  const address = location.hash.replace(/^#\/?/, ''), first = shown === null;
  const [path, query] = address.split(/\?(.*)/s), samePage = shown?.split('?')[0] === path;
  shown = address;
  leave.abort();
  const {signal} = leave = new AbortController();
  let content;
  main.ariaBusy = 'true';
  try {
    const [name, ...args] = path.split('/').map(decodeURIComponent);
    if (!Object.hasOwn(pages, name)) throw new Error(`There is no page “${name}”.`);
    const section = `#/${Object.values(kinds).includes(name) ? kinds.product : name}`;
    for (const link of document.querySelectorAll('header nav a')) link.ariaCurrent = link.hash === section ? 'page' : null;
    const [file, show] = pages[name];
    const module = await import(`./${file}.js`).catch(cause => { throw new Error('This page could not be loaded. Reload it when the node answers again.', {cause}) });
    if (signal.aborted) return;
    content = await module[show]({name, args, query: new URLSearchParams(query), signal});
  } catch (err) {
    content = [problem(err)];
  }
  if (signal.aborted) return;
  // After a choice on a page, the reader stays at that field.
  const field = samePage && main.contains(document.activeElement) && document.activeElement.name, position = samePage ? scrollY : 0;
  main.replaceChildren(...content);
  if (field) main.querySelector(`[name="${field}"]`)?.focus({preventScroll: true});
  main.ariaBusy = 'false';
  document.title = `${main.querySelector('h1')?.textContent ?? 'Footfall'} · Footfall`;
  scrollTo(0, positions.get(address) ?? position);
  positions.delete(address);
  // Screen readers and the keyboard continue at the new page.
  if (!first && !main.contains(document.activeElement)) main.focus({preventScroll: true});
}
addEventListener('hashchange', route);

document.getElementById('skip').onclick = () => main.focus();

const more = document.getElementById('more');
addEventListener('click', event => { if (!event.target.closest('#more summary')) more.open = false });
more.onkeydown = event => {
  if (event.key !== 'Escape') return;
  more.open = false;
  more.firstElementChild.focus();
};

const find = document.getElementById('find');
// An exact ID leads to its customer, and other words to the customers who have them.
find.onsubmit = async event => {
  event.preventDefault();
  const id = find.elements.id.value.trim();
  find.reset();
  if (!id) return;
  const exact = await call('v1/customers:batchGet', {method: 'POST', body: {customer_ids: [id]}}).then(({customers}) => customers.length > 0, () => false);
  go(exact ? `#/customers/${encodeURIComponent(id)}` : `#/customers?${new URLSearchParams({search: id})}`);
};
addEventListener('keydown', event => {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.altKey || event.target.closest('input, textarea, select')) return;
  event.preventDefault();
  find.elements.id.focus();
});

// A refused call waits until the user has entered a token. Several calls share one question.
const access = document.getElementById('access');
let question = null;
whenRefused(reason => question ??= new Promise((resolve, reject) => {
  document.getElementById('access-reason').textContent = reason;
  access.returnValue = '';
  access.showModal();
  access.onclose = () => {
    const token = access.querySelector('input');
    question = null;
    if (access.returnValue === 'cancel' || !token.value.trim()) return reject(new Error(reason));
    sessionStorage.setItem('token', token.value.trim());
    token.value = '';
    resolve();
  };
}));

route();
