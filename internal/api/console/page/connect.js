// Connect your shop: the lines that a tracker needs, and its first event as it arrives.
import {ago, call, clock, el, number, plural, repeat, shop, table, title, update} from './common.js';

const node = new URL('.', location.href).href.replace(/\/$/, ''); // without the slash, since SDKs add one
const shownCalls = 8, hour = 3600_000;

export async function showConnect({args: [wanted], signal}) {
  const [sdks, before] = await Promise.all([call('console/connections.json', {signal}), call('v1/trackers', {signal}), shop()]);
  for (const sdk of sdks) [, sdk.tracker, sdk.place] = sdk.title.match(/(\S+) (?:for|with a) (.+)/);
  let sdk;
  const open = !sessionStorage.getItem('token'); // the node has answered without one
  const address = el('input', {name: 'address', value: node, type: 'url', spellcheck: false, oninput: draw});
  const key = el('input', {name: 'key', value: open ? 'shop' : '', placeholder: 'Paste the key', autocomplete: 'off', spellcheck: false, oninput: draw});
  const lines = el('div'), howTo = el('div');
  function draw() {
    const to = address.value.trim().replace(/\/$/, ''), doubt = unreachable(sdk, to);
    update(lines, code(sdk, to || node, key.value.trim()), sdk.end && el('p', {}, 'Before the program ends: ', el('code', {}, sdk.end)), doubt && el('p', {className: 'remark'}, doubt, ' ', el('a', {href: 'docs/operate/secure#trackers-on-the-internet'}, 'How to make one')));
    update(howTo, open ? el('p', {className: 'soft'}, `This node has no tokens, so any text is a key${inPages(sdk) ? ', but only pages on localhost may send. For a shop that is online, set auth.tokens_file' : ''}.`) : makeKey(sdk));
  }

  const trackers = choice('Tracker', sdks.map(({tracker}) => tracker)), places = choice('Where it runs', sdks.map(({place}) => place));
  function choose(next) {
    sdk = next;
    for (const button of trackers.elements) button.checked = button.value === sdk.tracker;
    for (const button of places.elements) {
      button.checked = button.value === sdk.place;
      button.parentNode.hidden = !sdks.some(({tracker, place}) => tracker === sdk.tracker && place === button.value);
    }
    draw();
  }
  choose(sdks.find(sdk => slug(sdk.title) === wanted) ?? sdks[0]);
  const choices = el('div', {onchange: () => {
    const offered = sdks.filter(({tracker}) => tracker === trackers.querySelector(':checked').value);
    choose(offered.find(({place}) => place === places.querySelector(':checked').value) ?? offered[0]);
    history.replaceState(null, '', `#/connect/${slug(sdk.title)}`);
  }}, trackers, places);

  const received = el('div', {className: 'received'}), trouble = el('div');
  const known = new Set(before.calls.flatMap(sources));
  function show({calls, refusals}) {
    update(received, ...arrived(calls, known));
    update(trouble, ...refused(calls, refusals));
  }
  show(before);
  repeat(1, signal, async () => show(await call('v1/trackers', {signal})));

  return [
    el('div', {className: 'title'}, el('h1', {}, 'Connect your shop'), el('p', {className: 'soft'}, 'Your shop already has a tracker? Change its host name, and its events arrive here.')),
    el('section', {className: 'step'}, el('h2', {}, 'Choose your tracker'), choices,
      el('p', {className: 'soft'}, 'Another one? ', el('a', {href: 'docs/start/connect-a-shop#other-trackers'}, 'Google Analytics, and code of your own'))),
    el('section', {className: 'step'}, el('h2', {}, 'Copy these lines'), el('p', {}, 'They replace the lines that start the tracker in your shop now.'), el('div', {className: 'fields'}, el('label', {}, 'Address of this node for your shop', address), el('label', {}, 'Key', key)), howTo, lines),
    el('section', {className: 'step'}, el('h2', {}, 'See the first event'), received, trouble,
      el('details', {}, el('summary', {}, 'Nothing arrives?'), el('ul', {className: 'checks'}, checks.map(check => el('li', {}, marked(check)))), el('p', {}, el('a', {href: 'docs/start/connect-a-shop#nothing-arrives'}, 'More')))),
  ];
}

const slug = text => text.toLowerCase().replace(/[^a-z]+/g, '-');

// choice lets the user choose one of several values.
function choice(name, values) {
  return el('fieldset', {className: 'choice'}, el('legend', {}, name), [...new Set(values)].map(value => el('label', {}, el('input', {type: 'radio', name, value}), title(value))));
}

// code shows the lines of an SDK with the node's address and the key.
function code({lines}, address, key) {
  const text = el('code', {}, lines.trimEnd().split(/(https:\/\/footfall\.example\.com|WRITE_KEY)/).map((part, i) =>
    i % 2 ? el('mark', {}, part === 'WRITE_KEY' ? key || part : address) : part));
  return el('div', {className: 'code'}, el('pre', {tabIndex: 0}, text), el('button', {type: 'button', className: 'quiet', onclick: copy}, 'Copy'));
}

// copy copies the lines before a button. The clipboard's own API needs https, which a node on trial does not have.
function copy({target}) {
  getSelection().selectAllChildren(target.previousSibling);
  target.textContent = document.execCommand('copy') ? 'Copied' : 'Press Ctrl+C';
}

// marked shows the parts between backquotes as code.
const marked = text => text.split('`').map((part, i) => i % 2 ? el('code', {}, part) : part);

const inPages = ({place}) => place === 'web pages' || place === 'script tag';

function makeKey(sdk) {
  return el('details', {}, el('summary', {}, 'How to make a key'), el('pre', {}, el('code', {}, inPages(sdk)
    ? 'footfall auth token web --origins https://www.shop.example --rate 100 --file tokens.yaml'
    : 'footfall auth token shop --roles ingest --file tokens.yaml')),
  el('p', {className: 'soft'}, inPages(sdk)
    ? marked('`--origins` is the address of your shop. Everybody can read this key in its pages, so it only adds events. `tokens.yaml` is the file of `auth.tokens_file`.')
    : marked('Keep it as secret as a password. `tokens.yaml` is the file of `auth.tokens_file`.')));
}

// unreachable explains why a tracker may not reach an address.
function unreachable(sdk, address) {
  if (/^https?:\/\/(localhost|127\.|\[::1\])/.test(address)) return 'Only programs and pages on this computer reach this address. Your shop needs one that its visitors can reach.';
  return address.startsWith('http:') && inPages(sdk) ? 'Pages with https:// can only send to an address with https://.' : '';
}

const sources = c => ['', ...c.sdks].map(sdk => `${c.name}\n${sdk}`);

// arrived lists the newest calls. Calls that came since the page was opened are marked.
function arrived(calls, known) {
  if (!calls.length) return [el('div', {role: 'status'}, el('p', {className: 'waiting'}, 'Waiting for the first event. Open a page of your shop, or put something into its cart.'))];
  const isNew = c => sources(c).some(source => !known.has(source));
  const newest = calls.toSorted((a, b) => isNew(b) - isNew(a) || b.last_time.localeCompare(a.last_time));
  const first = newest.find(isNew);
  return [
    el('div', {role: 'status'}, first ? el('p', {className: 'works'}, `It works: ${first.sdks[0] || 'your tracker'} is connected. `, el('a', {href: '#/'}, 'See your shop today'))
      : el('p', {className: 'waiting'}, 'Your shop sends events already. A new tracker appears here at once.')),
    el('ol', {className: 'feed'}, newest.slice(0, shownCalls).map(c => el('li', {}, el('time', {dateTime: c.last_time}, clock(c.last_time)),
      el('p', {}, el('b', {}, c.name), ' ', meaning(c), el('span', {className: 'why'}, [c.sdks.join(', '), c.keys.length && `key ${c.keys.join(', ')}`, `${number(c.count)} this week`].filter(Boolean).join(' · ')))))),
    calls.length > shownCalls && el('details', {}, el('summary', {}, `All ${calls.length} names`), table('Calls of this week', [
      ['Call', c => c.name], ['Meaning', meaning], ['This week', c => number(c.count), 'n'], ['Refused', c => number(c.refused), 'n wide'], ['Last', c => ago(c.last_time), 'n wide'],
    ], calls)),
  ];
}

function meaning({kinds, refused}) {
  if (kinds.length) return ['becomes ', el('span', {className: 'entered'}, kinds.join(', ').replaceAll('_', ' '))];
  return refused ? el('span', {className: 'less'}, 'was refused') : el('span', {className: 'soft'}, 'is counted, but not used');
}

// refused lists recently rejected requests and events, with the reasons.
function refused(calls, refusals) {
  const withErrors = calls.filter(c => c.refused);
  return [
    ...refusals.filter(r => Date.now() - new Date(r.last_time) < hour).slice(0, 3).map(r => el('p', {className: 'problem'}, `${plural(r.count, 'request')} from ${r.from || 'a program'} refused, ${ago(r.last_time)}: ${r.reason}`)),
    withErrors.length > 0 && el('p', {className: 'problem'}, `${plural(withErrors.reduce((sum, c) => sum + c.refused, 0), 'event')} refused${withErrors[0].refused_field ? `, for example because of ${withErrors[0].refused_field}` : ''}. `,
      el('code', {}, 'footfall deadletters list'), ' has the reasons, and lets you repair them.'),
  ].filter(Boolean);
}

const checks = [
  'Does your shop reach this node? Where the tracker runs, `curl ADDRESS/v1/projects/shop/settings` must print JSON.',
  'In web pages: does the browser report a CORS error? Then something between your shop and this node answers, such as a load balancer. It must pass on `OPTIONS` requests.',
  'In programs: does it end before the tracker has sent its events? It must close or flush the tracker first.',
  'Does an ad blocker run in your browser? Try without it.',
];
