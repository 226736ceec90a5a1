// Imports: send files, follow an upload from its preview to its result, and undo past imports. #/imports/ID is one upload.
import {askForToken, call, clock, confirmed, day, download, el, go, number, path, problem, shop, sleep, table} from './common.js';
import {days, exactMoney, preview, result, sentence} from './preview.js';

const shownImports = 20;
const states = {waiting: 'waiting', reading: 'being read', ready: 'not imported yet', importing: 'being imported', undoing: 'being undone', done: 'done', failed: 'failed'};
const steps = {read: 'Reading the files', compare: 'Comparing with your orders', import: 'Importing', check: 'Adding up the result', undo: 'Taking the import back'};
const atRest = ({state}) => ['ready', 'done', 'failed'].includes(state);
const address = ({id}) => `#/${path('imports', id)}`;

export async function showImports({args: [id], signal}) {
  try {
    const first = await onItsNode(() => call(id ? `v1/${path('uploads', id)}` : 'v1/uploads', {signal, askIfDenied: false}));
    await shop({askIfDenied: false}).catch(() => {}); // importing does not need the role read
    return id ? showUpload(first, signal) : await showStart(first, signal);
  } catch (err) {
    if (err.code === 'permission_denied') return denied(err);
    return [el('h1', {}, 'Imports'), problem({message: sentence(err.message)}), id ? back() : ''];
  }
}

const back = () => el('p', {}, el('a', {href: '#/imports'}, 'All imports'));

// onItsNode repeats a call that has reached another node than the upload's. A load balancer soon chooses the right one.
async function onItsNode(attempt) {
  for (let left = 30; ; left--) {
    try { return await attempt() } catch (err) { if (err.code !== 'wrong_node' || !left) throw err }
  }
}

function denied(err) {
  return [el('h1', {}, 'Imports'), el('section', {className: 'stack'},
    el('h2', {}, 'This token may not import'),
    el('p', {}, sentence(err.message), ' An import changes your orders, so it needs the role ingest. Whoever runs Footfall can make you such a token:'),
    el('pre', {}, el('code', {}, 'footfall auth token NAME --roles read,ingest --file tokens.yaml')),
    el('p', {}, el('button', {onclick: () => askForToken('Enter a token with the role ingest.').then(() => go(location.hash), () => {})}, 'Enter another token')))];
}

// progressBar shows a step. Screen readers hear only when the step changes.
function progressBar(onCancel) {
  const step = el('b', {role: 'status'}), detail = el('span', {className: 'soft'}), bar = el('progress', {ariaLabel: 'Progress'});
  return {
    element: el('section', {className: 'working'}, el('p', {}, step, ' ', detail), bar, el('button', {className: 'quiet', name: 'cancel', onclick: onCancel}, 'Cancel')),
    show(text, {done, total, share = total > 0 ? done / total : 0} = {}) {
      if (step.textContent !== text) step.textContent = text;
      detail.textContent = share ? `${Math.floor(Math.min(1, share) * 100)}%` : done ? `${number(done)} rows` : '';
      if (share) bar.value = share;
      else bar.removeAttribute('value');
    },
  };
}

// --- Choosing files, and past imports -----------------------------------------------------------------------------------

const size = bytes => bytes >= 2 ** 30 ? `${number(bytes / 2 ** 30)} GiB` : bytes >= 2 ** 20 ? `${number(bytes / 2 ** 20)} MiB` : `${number(bytes / 2 ** 10)} KiB`;

async function showStart({uploads, max_bytes: limit}, signal) {
  const status = el('div');
  const input = el('input', {type: 'file', name: 'files', multiple: true, className: 'unseen', onchange() { send([...input.files]); input.value = '' }});
  const zone = el('label', {className: 'drop'}, input, el('b', {className: 'wide'}, 'Drop the export of your shop here'), el('span', {className: 'button'}, 'Choose files'),
    el('span', {className: 'soft'}, `Orders, customers or products as CSV, Excel, Parquet, JSON or ZIP, up to ${size(limit)}. You see a preview first.`));

  async function send(files) {
    if (!files.length || zone.hidden) return;
    const isMapping = file => /\.ya?ml$/i.test(file.name), form = new FormData(), cancel = new AbortController();
    const bytes = files.reduce((sum, file) => sum + (isMapping(file) ? 0 : file.size), 0);
    try {
      if (bytes > limit) throw new Error(`The files have ${size(bytes)}, but the node accepts ${size(limit)} (limits.max_upload). Compress them as ZIP, or import them with the command line: footfall import FILE`);
      if (files.every(isMapping)) throw new Error('This is a mapping. Choose it together with the files that it describes.');
      for (const file of files) form.append(isMapping(file) ? 'mapping' : 'file', file);
      const bar = progressBar(() => cancel.abort());
      bar.show('Sending the files');
      zone.hidden = true;
      status.replaceChildren(bar.element);
      go(address(await post(form, AbortSignal.any([signal, cancel.signal]), progress => bar.show('Sending the files', progress))));
    } catch (err) {
      zone.hidden = false;
      status.replaceChildren(cancel.signal.aborted ? '' : problem({message: sentence(err.message)}));
      input.focus();
    }
  }
  // The whole window takes files: beside the zone, the browser would open them instead.
  for (const type of ['dragover', 'dragleave', 'drop']) {
    addEventListener(type, event => {
      event.preventDefault();
      zone.classList.toggle('over', type === 'dragover');
      if (type === 'drop') send([...event.dataTransfer.files]);
    }, {signal});
  }

  const open = uploads.filter(u => !u.undo || u.state !== 'done');
  return [
    el('div', {className: 'title'}, el('h1', {}, 'Imports'), el('a', {href: 'docs/start/import-orders'}, 'How files are read')),
    limit ? zone : el('p', {className: 'remark'}, 'This node accepts no files (limits.max_upload is 0). Use the command line: ', el('code', {}, 'footfall import orders.csv')),
    status,
    el('section', {}, open.length > 0 && [el('h2', {}, 'Your uploads'), el('ul', {className: 'people'}, open.map(u => el('li', {},
      el('a', {href: address(u)}, u.undo ? `Undo of ${u.undo}` : u.files.join(', ')), el('span', {className: 'soft'}, states[u.state]))))]),
    await pastImports(signal),
  ];
}

// post sends a form and reports its progress, which fetch cannot do.
function post(form, signal, onProgress) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest(), token = sessionStorage.getItem('token');
    request.open('POST', 'v1/uploads');
    request.responseType = 'json';
    if (token) request.setRequestHeader('Authorization', `Bearer ${token}`);
    request.upload.onprogress = ({loaded, total}) => onProgress({done: loaded, total});
    request.onloadend = () => request.status === 200 ? resolve(request.response) : reject(new Error(request.response?.error?.message
      ?? `The files did not arrive${request.status ? ` (status ${request.status})` : ''}. Folders cannot be sent, and a proxy may limit the size. Try again, or use the command line: footfall import FILE`));
    signal.addEventListener('abort', () => request.abort(), {once: true});
    request.send(form);
  });
}

async function pastImports(signal) {
  const section = el('section', {className: 'past'}, el('h2', {}, 'Past imports')), trouble = el('div'), list = el('div');
  section.append(trouble, list);
  const name = entry => entry.files.join(', ') || entry.id;
  async function undo(entry) {
    if (!await confirmed(`Undo the import of ${name(entry)}?`, 'Its orders, refunds, attributes and consent are withdrawn, and the versions that it replaced count again. Products, merged IDs, views and carts stay.', 'Undo the import')) return;
    try {
      go(address(await call('v1/uploads:undo', {method: 'POST', body: {import: entry.id}, signal})));
    } catch (err) {
      trouble.replaceChildren(problem(err));
    }
  }
  const stateTexts = {running: 'running or interrupted', undoing: 'being undone or interrupted'};
  const content = entry => entry.kind === 'orders' ? `${number(entry.orders)} order${entry.orders === 1 ? '' : 's'}` : `${number(entry[entry.kind] ?? 0)} ${entry.kind}`;
  const show = (entries, count) => list.replaceChildren(table('Past imports', [
    ['Files', e => el('span', {}, name(e), el('span', {className: 'why'}, `${day(e.started, {day: 'numeric', month: 'short', year: 'numeric'})}, ${clock(e.started)}`), el('span', {className: 'narrow'}, content(e)))],
    ['Content', e => el('span', {}, content(e), el('span', {className: 'why'}, days(e))), 'wide'],
    ['Revenue', e => e.kind === 'orders' && e.revenue ? exactMoney(e.revenue) : '–', 'n wide'],
    ['State', e => el('span', {className: `state ${e.state === 'done' ? 'active' : ''}`}, stateTexts[e.state] ?? e.state)],
    [el('span', {className: 'unseen'}, 'Action'), e => e.state !== 'undone' && e.kind !== 'products' && el('button', {className: 'quiet', ariaLabel: `Undo ${name(e)}`, onclick: () => undo(e)}, 'Undo'), 'n'],
  ], entries.slice(0, count)), entries.length > count ? el('button', {className: 'quiet', onclick: () => show(entries, Infinity)}, `Show all ${number(entries.length)}`) : '');
  try {
    const {imports} = await call('v1/imports', {signal});
    if (imports.length) show(imports, shownImports);
    else list.append(el('p', {className: 'empty'}, 'Nothing was imported yet.'));
  } catch (err) {
    trouble.append(problem(err));
  }
  return section;
}

// --- One upload ---------------------------------------------------------------------------------------------------------

function showUpload(upload, signal) {
  const url = `v1/${path('uploads', upload.id)}`, heading = el('h1', {tabIndex: -1}), status = el('div'), body = el('div');
  const api = (suffix, options) => onItsNode(() => call(url + suffix, {signal, ...options}));
  const bar = progressBar(discard);
  let draft; // a mapping that was typed but not accepted

  function fail(err) {
    if (signal.aborted) return;
    status.replaceChildren(problem({message: sentence(err.message)}));
    scrollTo(0, 0);
  }
  async function send(verb, change) {
    draft = change?.mapping;
    body.inert = true;
    try {
      upload = await api(`:${verb}`, {method: 'POST', body: {...change, revision: upload.revision}});
      await watch(true);
    } catch (err) {
      body.inert = false;
      fail(err);
    }
  }
  async function discard() {
    const changing = upload.undo ? !atRest(upload) : upload.state === 'importing';
    if (changing && !await confirmed('Stop in the middle?', upload.undo ? 'A part of the import stays until you undo it again.'
      : 'What was imported so far stays. To finish later, send the same files again; to take it back, undo it under “Past imports”.', 'Stop')) return;
    await api('', {method: 'DELETE'}).then(() => go('#/imports'), fail);
  }
  const actions = {
    change: change => send('change', change), start: change => send('start', change), discard, confirmed,
    download: name => onItsNode(() => download(`${url}/${name}`, name)).catch(fail),
  };

  function draw() {
    const {state, error, files, undone} = upload;
    heading.textContent = upload.undo ? 'Undo an import' : files.length > 3 ? `${files[0]} and ${files.length - 1} more` : files.join(', ');
    body.inert = !atRest(upload);
    if (!atRest(upload)) {
      bar.show(state === 'waiting' ? 'Waiting for its turn' : steps[upload.progress?.step] ?? {reading: steps.read, importing: steps.import, undoing: steps.undo}[state], upload.progress);
      if (!status.contains(bar.element)) status.replaceChildren(bar.element);
      return body.replaceChildren();
    }
    status.replaceChildren(error ? problem({message: sentence(error)}) : '');
    if (upload.result && state === 'done') return body.replaceChildren(...result(upload, actions));
    if (!upload.undo) return body.replaceChildren(...preview(upload, actions, error && draft));
    body.replaceChildren(undone ? el('section', {className: 'stack'},
      el('p', {className: 'works', role: 'status'}, `The import is undone: ${number(undone.customers)} customer${undone.customers === 1 ? '' : 's'} changed.`),
      (undone.stays ?? []).map(text => el('p', {className: 'soft'}, text))) : '', back());
  }
  // watch shows the upload until it is at rest. The node keeps working if the page is left or reloaded.
  async function watch(moveFocus) {
    draw();
    if (moveFocus) {
      scrollTo(0, 0);
      heading.focus({preventScroll: true});
    }
    for (let pause = .1; !atRest(upload) && !signal.aborted; pause = Math.min(2 * pause, .5)) {
      await sleep(pause, signal);
      try {
        upload = await api('');
        draw();
      } catch (err) {
        if (err.code && err.code !== 'unavailable') throw err;
      }
    }
  }
  watch(false).catch(fail);
  return [el('div', {className: 'title'}, heading, el('a', {href: '#/imports'}, 'All imports')), status, body];
}
