// Campaigns: all of them with the frequency cap, and one with its result, its groups and the download of the treated.
import {call, confirmed, day, el, missing, number, path, plural, problem, repeat, share, shop, table, title, update} from './common.js';
import {newCampaign} from './campaign-form.js';
import {liftResult} from './lift.js';
import {downloadButton, listAddress} from './list.js';
import {briefly, run} from './results.js';

export async function showCampaigns({args: [name], query, signal}) {
  await shop();
  if (name === 'new-campaign') return newCampaign(query, signal);
  return name ? one(name, signal) : all(signal);
}

const fullDay = time => day(time, {day: 'numeric', month: 'short', year: 'numeric'});
const campaignLink = (name, text) => el('a', {href: `#/${path('campaigns', name)}`}, text || name);
const stateOf = c => el('span', {className: c.problem ? 'state failed' : c.state === 'running' ? 'state active' : 'state'}, c.problem ? 'stuck' : c.counts.assigning ? 'starting' : c.state);

// --- All campaigns ------------------------------------------------------------------------------------------------------

async function all(signal) {
  const own = el('section'), others = el('section');
  async function refresh() {
    const answer = await call('v1/campaigns', {signal}), {campaigns} = answer;
    update(own, missing(campaigns[0]?.counts.missing_shards), campaigns.length ? table('Campaigns', [
      ['Campaign', c => [campaignLink(c.name, c.title), el('span', {className: 'why'}, `${fullDay(c.started)} to ${fullDay(c.ends)}`, c.simulated_effect ? ' · its effect is simulated' : '')]],
      ['State', stateOf], ['Treated', c => number(c.counts.treated), 'n wide'], ['Held out', c => number(c.counts.held_out), 'n wide'],
    ], campaigns)
      : el('p', {className: 'empty'}, 'No campaigns yet. A campaign addresses an audience and holds out a random share of it, so that you learn what it really earned.'));
    return answer;
  }
  const {campaigns, frequency_cap: cap} = await refresh();
  repeat(5, signal, refresh);
  await briefly(showOthers(others, new Set(campaigns.map(c => c.name)), signal));
  return [el('div', {className: 'title'}, el('h1', {}, 'Campaigns'), el('a', {className: 'button', href: '#/campaigns/new-campaign'}, 'New campaign')), own, capForm(cap, signal), others];
}

// showOthers lists the campaigns that are known only from events.
async function showOthers(element, own, signal) {
  try {
    const report = await call('v1/reports/lift', {signal}), rows = report.rows.filter(row => !own.has(row.campaign));
    if (!rows.length) return;
    element.append(el('h2', {}, 'Campaigns of other tools'), el('p', {className: 'soft'}, 'Footfall knows of no holdout for them, so they show reach and redemptions, but no effect.'),
      missing(report.missing), table('Campaigns of other tools', [
        ['Campaign', row => campaignLink(row.campaign)], ['First received', row => row.first_day ? fullDay(row.first_day) : '–', 'wide'],
        ['Reached', row => number(row.reached), 'n'], ['Redeemed', row => number(row.redeemers), 'n'],
        ['Share', row => row.reached ? share(row.redemption_rate) : '–', 'n'],
      ], rows));
  } catch (err) {
    element.append(problem(err));
  }
}

function capForm(cap, signal) {
  const status = el('span', {role: 'status'});
  const field = (name, ariaLabel, min, max) => el('input', {type: 'number', name, ariaLabel, value: cap[name], min, max, required: true, oninput() { status.textContent = '' }});
  const campaigns = field('campaigns', 'Maximum number of campaigns', 0, 1000), days = field('days', 'Days', 1, 365);
  async function onsubmit(event) {
    event.preventDefault();
    try {
      await call('v1/frequency-cap', {method: 'PUT', body: {campaigns: campaigns.valueAsNumber, days: days.valueAsNumber}, signal});
      status.textContent = 'Saved.';
    } catch (err) { status.textContent = err.message }
  }
  return el('section', {className: 'stack'}, el('h2', {}, 'Frequency cap'),
    el('form', {className: 'buttons cap', onsubmit}, el('span', {}, 'A customer is in at most ', campaigns, ' campaigns in ', days, ' days.'), el('button', {className: 'quiet'}, 'Save'), status),
    el('p', {className: 'why'}, 'Being held out counts, and so do the campaigns of other tools. 0 campaigns means no limit.'));
}

// --- One campaign -------------------------------------------------------------------------------------------------------

// resultSeconds is the time between two lift reports of a page that stays open.
const resultSeconds = 60;

async function one(name, signal) {
  const [{campaigns}, {audiences}] = await Promise.all([call('v1/campaigns', {signal}), call('v1/audiences', {signal})]);
  let campaign = campaigns.find(c => c.name === name);
  const result = el('section', {className: 'stack lift'});
  const show = report => update(result, ...liftResult(report));
  const loadResult = () => run('lift', {campaign: name}, result, signal).then(show, err => update(result, problem(err)));
  if (!campaign) {
    await briefly(loadResult());
    return [el('div', {className: 'title'}, el('h1', {}, `Campaign ${name}`), el('p', {className: 'soft'}, 'Not started in Footfall')), result];
  }

  const address = `v1/${path('campaigns', name)}`, state = el('span'), trouble = el('div'), groups = el('div', {className: 'stack'}), settings = el('dl', {className: 'pairs'});
  const stop = el('button', {className: 'quiet', async onclick() {
    if (!await confirmed(`Stop “${campaign.title || name}”?`, 'Nobody else takes part, and customers who are still waiting are not sent. The result is still measured. You cannot resume it.', 'Stop it')) return;
    await call(`${address}:stop`, {method: 'POST', body: {}, signal}).then(draw, err => trouble.append(problem(err)));
  }}, 'Stop the campaign');
  const treated = {where: campaign.treated_rule, guests: true};
  const files = el('div', {className: 'stack'},
    el('div', {className: 'buttons'}, downloadButton('Download the treated', () => ({...treated, columns: 'customer_id,email'}), name), el('a', {href: listAddress(treated)}, 'See them, and choose the columns')),
    el('p', {className: 'why'}, describeFile(campaign)));

  function draw(next) {
    const assigned = campaign.counts.assigning && !next.counts.assigning;
    campaign = next;
    stop.hidden = campaign.state !== 'running';
    files.hidden = campaign.counts.assigning; // the file would be incomplete
    update(state, stateOf(campaign));
    update(trouble, campaign.problem && problem(new Error(campaign.problem)));
    update(groups, ...describeGroups(campaign));
    update(settings, ...describeSettings(campaign, audiences.find(a => a.name === campaign.audience)));
    if (assigned) loadResult();
  }
  draw(campaign);
  if (!campaign.counts.assigning) await briefly(loadResult());
  repeat(2, signal, async () => draw(await call(address, {signal})));
  repeat(resultSeconds, signal, async () => campaign.counts.assigning || show(await call(`v1/reports/lift?${new URLSearchParams({campaign: name})}`, {signal})));
  const parts = [result, el('div', {className: 'columns'}, el('section', {className: 'stack'}, el('h2', {}, 'Customers'), groups, files), el('section', {}, el('h2', {}, 'Settings'), settings))];
  // On its first day, a campaign needs its download more than its result.
  if (campaign.state === 'running' && !campaign.destination && Date.now() - new Date(campaign.started) < 86400e3) parts.reverse();
  return [
    el('div', {className: 'title'}, el('h1', {}, campaign.title || name), el('div', {className: 'buttons'}, state, stop)),
    campaign.simulated_effect !== 0 && el('p', {className: 'caution'}, el('b', {}, 'Simulated effect. '),
      `The customers, their orders and the random split are real, but nobody got anything. To show how a result looks, this page changes the spend of the treated by ${share(campaign.simulated_effect)}.`),
    trouble, ...parts,
  ].filter(Boolean);
}

const describeFile = c => [
  `The file never has held-out customers${c.purpose ? ', nor customers who have withdrawn their consent since' : ''}.`,
  c.participants === 'entrants' && 'It has everybody who has been treated so far, also the customers of earlier downloads.',
].filter(Boolean).join(' ');

const suppressions = {
  no_consent: c => ['Left out: no consent', `They had not consented to ${c.purpose}.`],
  frequency_cap: () => ['Left out: frequency cap', 'They had been in too many campaigns lately.'],
};

const describeSends = (destination, received, treated) => el('span', {}, `${number(received)} of them have been sent to ${destination}. `,
  +received < +treated && el('a', {href: `#/${path('destinations', destination)}`}, 'See why the others have not.'));

function describeGroups(c) {
  const {treated, held_out: heldOut, merged, suppressed, received, assigning, missing_shards: shards} = c.counts;
  const rows = [
    ['Treated', c.destination ? describeSends(c.destination, received, treated) : 'They are in the download.', treated],
    c.holdout > 0 && ['Held out', 'Chosen at random. They get nothing from this campaign.', heldOut],
    ...Object.entries(suppressed).sort().map(([reason, n]) => [...suppressions[reason]?.(c) ?? [`Left out: ${title(reason)}`, ''], n]),
    merged > 0 && ['Merged across groups', 'One person with IDs in both groups. They get nothing more, and count in neither.', merged],
  ].filter(Boolean);
  return [
    assigning && el('p', {className: 'waiting', role: 'status'}, 'Splitting the audience. The download and the result appear when everybody has a group.'), missing(shards),
    table('Groups', [['Group', ([label, why]) => el('span', {}, label, el('span', {className: 'why'}, why))], ['Customers', ([, , n]) => number(n), 'n']], rows),
  ];
}

function describeSettings(c, audience) {
  return [
    ['Audience', audience ? el('a', {href: `#/${path('audiences', c.audience)}`}, audience.title || c.audience) : `${c.audience} (deleted)`],
    ['Who', c.participants === 'entrants' ? 'Everybody who enters it in the period' : 'Its members at the start'],
    ['Sent to', c.destination ? el('a', {href: `#/${path('destinations', c.destination)}`}, c.destination) : 'A file that you download'],
    ['Consent', c.purpose ? `Only with consent to ${c.purpose}` : 'Not checked'],
    ['Holdout', c.holdout > 0 ? `${Number((100 * c.holdout).toFixed(2))}%` : 'Nobody'],
    ['Period', `${fullDay(c.started)} to ${fullDay(c.ends)}`],
    ['Orders count', `For ${plural(c.window_days, 'day')} after a customer gets a group`],
    ['Campaign ID', el('span', {className: 'id'}, c.name)],
  ].flatMap(([term, value]) => [el('dt', {}, term), el('dd', {}, value)]);
}
