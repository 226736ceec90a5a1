// Models and Cluster: the pages for operators.
import {ago, call, clock, day, el, number, plural, problem, repeat, share, table, title, update} from './common.js';

// --- Models -------------------------------------------------------------------------------------------------------------

const actions = {first: 'started serving', canary: 'serves a share of the customers', shadow: 'is compared without serving', promote: 'became the champion', rollback: 'was rolled back', refuse: 'was rejected'};
const quality = ({evaluation: e}) => 'auc' in e ? e.auc.toFixed(3) : '';

export async function showModels({signal}) {
  const content = el('div');
  async function refresh() {
    const {models, missing} = await call('v1/models', {signal});
    update(content,
      missing.length > 0 && el('p', {className: 'problem'}, `Without ${missing.join(', ')}, which did not answer.`),
      models.length ? models.map(model) : el('p', {className: 'empty'}, 'No models yet, so there are no forecasts. Audiences work without them. ', el('code', {}, 'make train SOURCE=events.ndjson'), ' trains models on your own history.'));
  }
  await refresh();
  repeat(3, signal, refresh);
  return [el('div', {className: 'title'}, el('h1', {}, 'Models'), el('p', {className: 'soft'}, 'Quality is the AUC after training: 0.5 is guessing, 1 is always right.')), content];
}

function model({name, versions, events}) {
  return el('section', {}, el('h2', {}, title(name)), el('p', {className: 'soft'}, versions[0]?.description),
    table(`Versions of ${name}`, [
      ['Version', v => v.version], ['State', v => el('span', {className: `state ${v.state}`}, v.state)], ['Customers', v => share(v.traffic), 'n'],
      ['Quality', quality, 'n'], ['Rows', v => number(v.rows), 'n wide'], ['Device', v => v.device, 'wide'], ['', v => v.error, 'why'],
    ], versions),
    events.length > 0 && el('details', {}, el('summary', {}, 'Decisions'), el('ul', {className: 'people'}, events.map(e =>
      el('li', {}, `Version ${e.version} ${actions[e.action] ?? e.action}`, el('span', {className: 'soft'}, `${day(e.time)} ${clock(e.time)}`), el('span', {className: 'why'}, e.reason))))));
}

// --- Cluster ------------------------------------------------------------------------------------------------------------

export async function showCluster({signal}) {
  const content = el('div');
  let owners = '';
  async function refresh() {
    const [cluster, {shards}, ready] = await Promise.all([call('v1/cluster', {signal}), call('v1/shards', {signal}), call('readyz', {signal}).catch(err => err)]);
    const draw = () => update(content, ...overview(cluster, shards, ready));
    // Where the browser can, shards fly to their new node.
    const before = owners;
    owners = shards.map(s => s.owner).join();
    if (before && before !== owners && document.startViewTransition && !matchMedia('(prefers-reduced-motion: reduce)').matches) await document.startViewTransition(draw).finished;
    else draw();
  }
  await refresh();
  repeat(1, signal, refresh);
  return [el('h1', {}, 'Cluster'), content];
}

function overview({members, clock: mode, last_tick: lastDay, timezone, outages}, shards, ready) {
  const sum = key => shards.reduce((total, s) => total + s[key], 0);
  const orphans = shards.filter(s => !members.some(m => m.name === s.owner));
  return [
    el('dl', {className: 'figures'}, [
      ['Shards', number(shards.length), `${number(shards.filter(s => s.state === 'active').length)} active`],
      ['Customers', number(sum('customers')), `${number(sum('resident'))} in memory`],
      ['Events', number(sum('events')), `${number(sum('rate'))} per second`],
      ['Lag', shards.some(s => s.lag < 0) ? 'unknown' : number(sum('lag')), 'messages in the log'],
    ].map(([title, value, note]) => el('div', {}, el('dt', {}, title), el('dd', {}, value), el('dd', {className: 'note'}, note)))),
    ready instanceof Error && problem(ready),
    ...ready.notes?.map(note => el('p', {className: 'problem'}, note)) ?? [],
    ...outages?.map(o => el('p', {className: 'problem'}, !o.shards.length ? o.reason : `Not served: ${o.shards.length} of ${plural(shards.length, 'shard')}${o.since ? `, since ${clock(o.since)}` : ''}. ${o.reason}`)) ?? [],
    el('div', {className: 'members'}, members.map(m => member(m, shards.filter(s => s.owner === m.name)))),
    orphans.length > 0 && el('section', {}, el('h2', {}, 'Without a node'), tiles(orphans)),
    el('p', {className: 'soft'}, `Days end in ${timezone}${mode === 'driven' ? ', by command' : ''}. Last day ended: ${lastDay || 'none'}.`),
    el('details', {}, el('summary', {}, 'All shards as a table'), table('Shards', [
      ['Shard', s => s.shard, 'n'], ['Node', s => s.owner], ['State', s => s.state], ['Customers', s => number(s.customers), 'n'], ['Events/s', s => number(s.rate), 'n'],
      ['Lag', s => s.lag < 0 ? 'unknown' : number(s.lag), 'n'], ['Epoch', s => number(s.epoch), 'n wide'], ['Offset', s => number(s.offset), 'n wide'], ['Checkpoint', s => ago(s.last_checkpoint), 'n wide'],
    ], shards)),
  ];
}

function member(m, shards) {
  return el('section', {}, el('h2', {}, m.name, el('span', {className: `state ${m.state}`}, m.state)),
    el('p', {className: 'soft'}, [plural(shards.length, 'shard'), m.zone, `version ${m.version}`, m.started ? `started ${ago(m.started)}` : 'does not answer'].filter(Boolean).join(' · ')), tiles(shards));
}

function tiles(shards) {
  return el('ul', {className: 'tiles'}, shards.map(s => {
    const tile = el('li', {className: s.state, title: `Shard ${s.shard}: ${s.state}, ${plural(s.customers, 'customer')}`}, `${s.shard}`);
    tile.style.viewTransitionName = `shard-${s.shard}`;
    return tile;
  }));
}
