// Destinations: the state and the failures of each, with test, pause and replay. #/destinations/NAME is one destination.
import {ago, call, confirmed, el, missing, number, path, plural, problem, repeat, shop, span, table, title, update} from './common.js';

const guide = 'docs/guides/connect-a-mail-tool';
const shownFailures = 100;
const kinds = {webhook: 'Webhook', rabbitmq: 'RabbitMQ', klaviyo: 'Klaviyo', mailchimp: 'Mailchimp', brevo: 'Brevo'};
// states has the label, the look and the explanation of each state.
const states = {
  running: ['working', 'active'],
  paused: ['paused', '', 'Nothing is sent. Customers wait until you resume, for 7 days unless your administrator has set another period.'],
  throttled: ['slowed down', '', 'The receiver has asked for fewer calls. Footfall waits and then continues by itself.'],
  failing: ['failing', 'failed', 'The receiver accepts no calls. Customers wait, and Footfall keeps trying.'],
};
const reasons = {
  no_consent: 'No consent', erased: 'Erased', merged: 'Merged with another customer', no_address: 'No e-mail address',
  ignored: 'Unknown to the mail tool, or in its list already', campaign_ended: 'The campaign had ended', frequency_cap: 'Too many campaigns',
  in_campaign: 'In a group of a campaign for this audience',
};
const fields = {email: 'e-mail address', new_products: 'new products to try'};
const periods = [['the last hour', 1], ['the last day', 24], ['the last 7 days', 168]];

function badge({state, failed}) {
  const [label, look] = state === 'running' && +failed ? ['refusing', 'failed'] : states[state];
  return el('span', {className: `state ${look}`}, label);
}
const onlyCampaigns = d => d.causes.join() === 'campaign';
const commas = items => items.flatMap((item, i) => i ? [', ', item] : [item]);

export async function showDestinations({args: [name], signal}) {
  const load = async () => (await call('v1/destinations', {signal})).destinations;
  const [all] = await Promise.all([load(), shop()]);
  if (!name) return showAll(all, load, signal);
  const d = all.find(d => d.name === name);
  if (d) return showOne(d, load, signal);
  return [el('h1', {}, 'Destinations'), problem({message: `There is no destination “${name}”.`}), el('p', {}, el('a', {href: '#/destinations'}, 'All destinations'))];
}

function showAll(all, load, signal) {
  const list = el('section');
  const show = all => update(list, ...all.length ? [missing(all[0].missing), table('Destinations', [
    ['Name', d => el('span', {}, el('a', {href: `#/${path('destinations', d.name)}`}, d.name), el('span', {className: 'why'}, kinds[d.kind]))],
    ['State', badge],
    ['Sent', d => number(+d.delivered), 'n wide'],
    ['Waiting', d => number(+d.waiting), 'n'],
    ['Refused', d => el('span', {className: +d.failed ? 'bad' : ''}, number(+d.failed)), 'n wide'],
  ], all)] : [el('p', {className: 'empty'}, 'No destination is connected yet. Until then, you can download any list of customers and upload it to your mail tool.')]);
  show(all);
  repeat(3, signal, async () => show(await load()));
  return [
    el('div', {className: 'title'}, el('h1', {}, 'Destinations'), el('a', {href: guide}, 'How to connect a mail tool')),
    el('p', {className: 'lead'}, 'A destination is a mail tool or another program to which Footfall sends the customers of audiences and campaigns.'),
    list, setup(),
  ];
}

const examples = {
  Klaviyo: 'tool: klaviyo\nfields: [first_name, cart, recommendations]',
  Mailchimp: 'tool: mailchimp\nurl: https://us6.api.mailchimp.com\nlist: LIST_ID\ntag: TAG_ID',
  Brevo: 'tool: brevo\nlist: LIST_ID',
  Webhook: 'url: https://crm.example/footfall\npurpose: email\nfields: [email, cart, recommendations]\ncauses: [campaign]',
};

// setup shows the settings to pass on to an administrator. No page can set an address or a key.
function setup() {
  const code = el('code');
  const show = kind => {
    const name = kind.toLowerCase();
    code.textContent = `destinations:\n  - name: ${name}\n${examples[kind]}\nsecret_file: /run/secrets/${name}`.replace(/\n(?=\w)/g, '\n    ');
  };
  show('Klaviyo');
  return el('section', {className: 'stack'},
    el('h2', {}, 'Add a destination'),
    el('p', {}, 'A destination gets personal data, so only an administrator can set its address and key. Ask yours to add this to the configuration of every node, and to restart them.'),
    el('label', {className: 'measure'}, 'Tool ', el('select', {name: 'tool', onchange() { show(this.value) }}, Object.keys(examples).map(kind => el('option', {}, kind)))),
    el('pre', {}, code),
    el('p', {className: 'soft'}, 'It then gets the campaigns that you send to it. To keep an audience up to date in it instead, see ', el('a', {href: guide}, 'the guide'), '.'));
}

async function showOne(d, load, signal) {
  const api = `v1/${path('destinations', d.name)}`;
  const heading = el('span'), status = el('div'), details = el('div'), outcome = el('div', {role: 'status', className: 'stack outcome'});

  // action returns a button that makes a call, and shows its outcome.
  const action = (label, run, className = 'quiet') => el('button', {className, async onclick() {
    if (this.ariaBusy === 'true') return;
    this.ariaBusy = 'true';
    try {
      outcome.replaceChildren(...await run() ?? []);
      await refresh();
    } catch (err) {
      outcome.replaceChildren(problem(err));
    }
    this.ariaBusy = null;
  }}, label);
  const post = (verb, body = {}) => call(`${api}:${verb}`, {method: 'POST', body, signal});
  const remark = text => [el('p', {className: 'remark'}, text)];

  const test = action('Send a test', async () => {
    outcome.replaceChildren(...remark('Sending a test…'));
    const {accepted, error, body} = await post('test');
    return [
      accepted ? el('p', {className: 'works'}, `${d.name} accepted the test. It was about an invented customer.`) : problem({message: `${d.name} did not accept the test: ${error}`}),
      body ? el('details', {}, el('summary', {}, 'What was sent'), el('pre', {}, el('code', {}, JSON.stringify(JSON.parse(body), null, 2)))) : '',
    ];
  }, '');
  const pause = action('Pause', async () => { await post(d.state === 'paused' ? 'resume' : 'pause') });
  const retry = action('Try these again', async () => remark(`${plural(+(await post('retry')).retried, 'refused change')} will be sent again.`));
  const period = el('select', {name: 'period'}, periods.map(([text, hours]) => el('option', {value: hours}, text)));
  const replay = action('Send again', async () => {
    const text = period.selectedOptions[0].text;
    if (!await confirmed(`Send ${text} again?`, `${d.name} gets every change of ${text} once more. If it does not skip repeats, customers may get a message twice.`, 'Yes, send again')) return;
    await post('replay', {since: new Date(Date.now() - period.value * 3600e3).toISOString()});
    return remark(`The changes of ${text} are sent again${d.state === 'paused' ? ' when you resume' : ''}.`);
  });
  const failures = el('div'), refused = el('section', {className: 'stack'}, el('h2', {}, 'Refused'), failures, el('p', {}, retry));

  async function show() {
    const failed = +d.failed ? await call(`${api}/failed?limit=${shownFailures}`, {signal}) : {calls: []};
    pause.textContent = d.state === 'paused' ? 'Resume' : 'Pause';
    refused.hidden = !failed.calls.length;
    update(heading, badge(d));
    update(status, ...summary(d));
    update(failures, ...refusals(failed));
    update(details, el('div', {className: 'columns'}, settings(d), suppressed(d)));
  }
  async function refresh() {
    d = (await load()).find(other => other.name === d.name) ?? d;
    await show();
  }
  await show();
  repeat(3, signal, refresh);
  return [
    el('div', {className: 'title'}, el('div', {className: 'buttons'}, el('h1', {}, d.name), heading), el('p', {className: 'buttons'}, test, pause)),
    outcome, status, refused, details,
    el('section', {className: 'stack'}, el('h2', {}, 'Replay'),
      el('p', {}, `If the receiver has lost data, send the changes again. Erased customers ${d.purpose ? 'and customers without consent ' : ''}are left out.`),
      el('p', {className: 'buttons'}, el('label', {}, 'Changes of ', period), replay)),
  ];
}

function summary(d) {
  const figure = (name, value, note) => el('div', {}, el('dt', {}, name), el('dd', {}, number(+value)), el('dd', {className: 'note'}, note));
  const explanation = states[d.state][2], isCurrent = d.state === 'failing' || !d.last_error_time;
  return [
    missing(d.missing),
    explanation ? el('p', {className: 'caution'}, explanation) : '',
    d.last_error ? el('p', {className: isCurrent ? 'problem' : 'caution'}, `Last error${d.last_error_time ? `, ${ago(d.last_error_time)}` : ''}: ${d.last_error}`) : '',
    el('dl', {className: 'figures'},
      figure('Sent', d.delivered, 'entries and exits'),
      figure('Waiting', d.waiting, +d.waiting && d.oldest_seconds ? `the oldest for ${span(d.oldest_seconds)}` : ''),
      figure('Refused', d.failed, ''),
      +d.lost > 0 && figure('Lost', d.lost, 'waited too long')),
  ];
}

function refusals({calls, more}) {
  const customer = t => el('span', {}, el('a', {href: `#/${path('customers', t.customer_id)}`}, t.customer_id),
    el('span', {className: 'why'}, t.campaign ? `campaign ${title(t.campaign)}` : `${t.change} ${title(t.audience)}`));
  return [
    el('p', {className: 'soft'}, `The receiver did not accept these changes. They are sent again only when you say so.${more ? ` These are the oldest ${shownFailures}.` : ''}`),
    table('Refused changes', [['Customer', c => customer(c.transition)], ['When', c => ago(c.time), 'wide'], ['Answer', c => c.reason, 'id']], calls),
  ];
}

function settings(d) {
  const audiences = d.audiences.length ? commas(d.audiences.map(name => el('a', {href: `#/${path('audiences', name)}`}, title(name)))) : ['all audiences'];
  const changes = {entered: 'enter', left: 'leave'}[d.changes.join()] ?? 'enter or leave';
  const chosen = d.kind in {webhook: 1, rabbitmq: 1} ? ['customer_ID', ...d.fields] : [...new Set(['email', ...d.fields])];
  const limits = [
    d.batch > 1 && `${number(d.batch)} customers in a call`,
    d.rate && d.rate.replace(/\/(.*)/, (_, unit) => ` calls ${{s: 'a second', min: 'a minute', h: 'an hour'}[unit]}`),
    d.connections > 0 && `${plural(d.connections, 'call')} at a time`,
  ].filter(Boolean);
  const pairs = [
    ['Receiver', d.kind === 'rabbitmq' ? kinds.rabbitmq : `${kinds[d.kind]} at ${d.url.replace(/\/x+$/, '')}`],
    ['Gets', onlyCampaigns(d) ? 'only campaigns' : el('p', {}, 'campaigns, and customers who ', changes, ' ', audiences)],
    ['Consent', d.purpose ? `only with consent to ${d.purpose}` : 'not checked'],
    ['Fields', chosen.map(name => fields[name] ?? name.replaceAll('_', ' ')).join(', ')],
    ['Limits', limits.join(', ') || 'none'],
  ];
  return el('section', {className: 'stack'}, el('h2', {}, 'Settings'),
    el('dl', {className: 'pairs id'}, pairs.flatMap(([name, value]) => [el('dt', {}, name), el('dd', {}, value)])),
    el('p', {className: 'soft'}, 'Only an administrator can ', el('a', {href: guide}, 'change them'), '.'));
}

function suppressed(d) {
  const rows = Object.entries(d.suppressed).filter(([, n]) => +n).sort((a, b) => b[1] - a[1]);
  return el('section', {}, el('h2', {}, 'Left out'), rows.length
    ? table('Entries that were left out', [['Reason', ([reason]) => reasons[reason] ?? title(reason)], ['Entries', ([, n]) => number(+n), 'n']], rows)
    : el('p', {className: 'empty'}, 'Nobody was left out.'));
}
