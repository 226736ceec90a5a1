// The form that starts a campaign. While the user chooses, it says what size of effect the audience can show.
import {call, confirmed, el, freeName, go, number, path, period, plural, problem, table} from './common.js';
import {choice} from './pickers.js';
import {gaps} from './results.js';

const periods = [7, 14, 28, 56, 91, 182, 364].map(days => [String(days), period(days)]);

export async function newCampaign(query, signal) {
  const [{audiences}, {destinations}, {kinds, partial}, {campaigns, frequency_cap: cap}] = await Promise.all(['audiences', 'destinations', 'names', 'campaigns'].map(name => call(`v1/${name}`, {signal})));
  // A sample of the customers may have missed the consents. That must not turn the check off.
  const purposes = [...new Set([...kinds.consent?.names ?? (partial ? ['email'] : []), ...destinations.map(d => d.purpose).filter(Boolean)])];
  const taken = [...campaigns.map(c => c.name), ...kinds.received?.names ?? []];

  // field returns a control with its label, a hint, and a place for its error.
  const field = (label, control, hint = '') => {
    control.id = `campaign-${control.name}`;
    control.setAttribute('aria-describedby', `${control.id}-hint ${control.id}-error`);
    return el('div', {}, el('label', {htmlFor: control.id}, label), control,
      el('p', {id: `${control.id}-hint`, className: 'why'}, hint), el('p', {id: `${control.id}-error`, className: 'bad', role: 'alert'}));
  };
  const select = (name, options, chosen, properties) => choice({name, ...properties}, options, chosen);
  const title = el('input', {name: 'title', required: true, maxLength: 100, autocomplete: 'off', placeholder: 'Spring coupon'});
  const audience = select('audience', [['', 'Choose an audience'], ...audiences.map(a => [a.name, `${a.title || a.name} (${number(a.customers)})`])], query.get('audience') ?? '', {required: true});
  const participants = select('participants', [['members', 'Today’s members'], ['entrants', 'Everybody who enters during the period']], 'members');
  const destination = select('destination', [['', 'A file that I download'], ...destinations.map(d => [d.name, d.name])], '');
  const purpose = select('purpose', [...purposes.map(p => [p, `Only with consent to ${p}`]), ['', 'Not checked']], purposes.includes('email') ? 'email' : purposes[0] ?? '');
  const holdout = select('holdout', [...['5', '10', '20', '50'].map(percent => [percent, `${percent}%`]), ['0', 'Nobody: measure no effect']], '10');
  const days = select('days', periods, '28'), windowDays = select('window_days', periods, '28');
  const windowField = field('Count orders for', windowDays, 'From the moment at which a customer enters.');
  const cautions = el('div'), estimate = el('div', {className: 'stack', ariaLive: 'polite'}), trouble = el('div'), start = el('button', {}, 'Start the campaign');
  const form = el('form', {onsubmit: submit, onchange(event) { if (event.target !== title) changed() }},
    el('section', {className: 'fields campaign'},
      field('Title', title), field('Audience', audience), field('Who takes part', participants),
      field('Send to', destination, destinations.length ? '' : 'An administrator can add your mail tool as a destination.'),
      field('Consent', purpose, cap.campaigns > 0 ? `Customers at the frequency cap, ${plural(cap.campaigns, 'campaign')} in ${plural(cap.days, 'day')}, are left out too.` : ''),
      field('Hold out', holdout, 'A random share gets nothing, and shows what would have happened anyway.'), field('Period', days), windowField),
    el('section', {}, el('h2', {}, 'What this campaign can show'), estimate), cautions, trouble,
    el('p', {className: 'buttons'}, start, el('span', {className: 'why'}, 'Afterwards you can stop it, but not change it.')));

  const chosenAudience = () => audiences.find(a => a.name === audience.value);
  const isOpen = () => participants.value === 'entrants';
  const measuredDays = () => Number((isOpen() ? windowDays : days).value);
  const percent = () => Number(holdout.value);
  let leave;

  function changed() {
    const target = destinations.find(d => d.name === destination.value);
    purpose.disabled = Boolean(target?.purpose);
    if (target?.purpose) purpose.value = target.purpose;
    windowField.hidden = !isOpen();
    cautions.replaceChildren(...[
      !purpose.value && `Consent is not checked${purposes.length ? '' : ', because Footfall knows of no customer’s consent'}. Make sure that you may write to these customers.`,
      target && target.state !== 'running' && `The destination ${target.name} is ${target.state}. Customers wait until it works again.`,
      ...destinations.filter(d => audience.value && percent() > 0 && getsEntries(d, audience.value)).map(d => d === target
        ? !isOpen() && `${d.name} also follows this audience, so it may already have customers who will be held out. Make sure that it writes only to the customers that this campaign sends.`
        : isOpen() && `${d.name} still gets everybody who enters this audience, including the held-out customers. Make sure that it does not send them the same offer.`),
    ].filter(Boolean).map(text => el('p', {className: 'caution'}, text)));
    leave?.abort();
    leave = new AbortController();
    showEstimate(AbortSignal.any([signal, leave.signal]));
  }

  async function showEstimate(signal) {
    if (!audience.value) return estimate.replaceChildren(el('p', {className: 'soft'}, 'Choose an audience to see how large an effect must be to show.'));
    estimate.replaceChildren(el('p', {className: 'running'}, el('progress', {ariaLabel: 'Estimating'}), 'Looking at the orders of similar customers…'));
    const where = `${JSON.stringify(audience.value)} in audiences${purpose.value && ` && consent(${JSON.stringify(purpose.value)})`}`;
    try {
      const report = await call(`v1/reports/power?${new URLSearchParams({where, holdout: percent(), days: measuredDays()})}`, {signal});
      const proposed = Math.round(100 * report.rows.find(row => row.advice?.includes('proposed')).holdout);
      const accept = () => { holdout.value = proposed; holdout.focus(); changed() };
      const [headline, ...rest] = describeEstimate(report, isOpen());
      estimate.replaceChildren(...gaps(report), headline,
        proposed > percent() ? el('p', {}, el('button', {type: 'button', className: 'quiet', onclick: accept}, `Hold out ${proposed}%, as proposed`)) : '', ...rest);
    } catch (err) {
      if (!signal.aborted) estimate.replaceChildren(problem(err));
    }
  }

  async function submit(event) {
    event.preventDefault();
    for (const place of [trouble, ...form.querySelectorAll('.bad')]) place.replaceChildren();
    for (const control of form.elements) control.ariaInvalid = null;
    start.disabled = true;
    try {
      const body = {
        name: freeName(title.value, taken, 'campaign'), title: title.value.trim(), audience: audience.value, participants: participants.value,
        destination: destination.value, purpose: purpose.value, holdout: percent() / 100, days: Number(days.value), window_days: measuredDays(),
      };
      const who = isOpen() ? 'Customers who enter' : `Up to ${plural(chosenAudience()?.customers ?? 0, 'customer')} of`;
      if (body.destination && !await confirmed(`Send to ${body.destination}?`,
        `${who} “${chosenAudience()?.title || body.audience}” will be sent at once, with ${percent()}% held out. Sends cannot be taken back.`, 'Start sending')) return;
      taken.push(body.name); // if somebody else has taken it, the next attempt has another
      await call('v1/campaigns', {method: 'POST', body, signal});
      go(`#/${path('campaigns', body.name)}`);
    } catch (err) {
      const control = err.field && form.elements[err.field];
      if (!control) return trouble.append(problem(err));
      control.ariaInvalid = 'true';
      form.querySelector(`#${control.id}-error`).textContent = err.message;
      control.focus();
    } finally {
      start.disabled = false;
    }
  }

  changed();
  return [el('h1', {}, 'New campaign'), form];
}

// getsEntries reports whether a destination gets an audience's ordinary entries, which include the held-out customers.
const getsEntries = ({audiences, changes, causes}, audience) => (!audiences.length || audiences.includes(audience)) && changes.join() !== 'left' && causes.join() !== 'campaign';

function describeEstimate(report, isOpen) {
  const [headline, ...notes] = report.notes, rise = lift => lift ? `+${number(100 * lift)}%` : '–';
  const rows = report.rows.filter(row => row.spend_lift || row.buyers_lift);
  if (isOpen) notes.unshift('This is for today’s members. The more customers enter, the smaller the effect that shows.');
  return [
    el('p', {className: 'remark'}, headline),
    rows.length > 0 && el('h3', {}, 'The smallest rise that shows, by the size of the holdout'),
    rows.length > 0 && table('Holdouts', [
      ['Holdout', row => el('span', {}, `${number(100 * row.holdout)}%`, el('span', {className: 'why'}, row.advice ?? ''))],
      ['Treated', row => number(row.treated), 'n wide'], ['Held out', row => number(row.held_out), 'n'],
      ['Spend', row => rise(row.spend_lift), 'n'], ['Buyers', row => rise(row.buyers_lift), 'n'],
    ], rows),
    ...notes.map(note => el('p', {className: 'soft'}, note)),
  ].filter(Boolean);
}
