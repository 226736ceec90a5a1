// Charts: lines over time, and bars. They take their colours from style.css, and their texts are page text.
import {el} from './common.js';

// maxSeries is the number of colours.
export const maxSeries = 6;

function svg(name, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

// place sets styles in percent. The content security policy forbids style attributes, but not this.
function place(element, percentages) {
  for (const [key, value] of Object.entries(percentages)) element.style.setProperty(key, `${value}%`);
  return element;
}

// range returns the lowest and highest of some values and 0.
function range(values) {
  const [low, high] = values.reduce(([low, high], v) => [Math.min(low, v ?? 0), Math.max(high, v ?? 0)], [0, 0]);
  return [low, high > low ? high : 1];
}

// ticks returns up to six round numbers that cover a range.
function ticks([low, high], minStep) {
  const power = 10 ** Math.floor(Math.log10((high - low) / 4));
  const step = Math.max(minStep, [1, 2, 5, 10].map(n => n * power).find(step => step * 5 >= high - low));
  const first = Math.floor(low / step);
  return Array.from({length: Math.ceil(high / step) - first + 1}, (_, i) => (first + i) * step);
}

const swatch = className => el('i', {className: `swatch ${className}`});

// columns draws one upright bar for each item {label, value, text}, the last one and some before with their labels. The caption is the
// text of the item under the pointer, or the summary; a list has all texts for screen readers and keyboards.
export function columns(summary, items, labelled) {
  const [low, high] = range(items.map(item => item.value));
  const column = ({label, value, text}, i) => {
    const element = el('i', {}, place(el('b'), {bottom: 100 * (Math.min(value, 0) - low) / (high - low), height: 100 * Math.abs(value) / (high - low)}));
    element.dataset.text = text;
    if ((items.length - 1 - i) % labelled === 0) element.dataset.label = label;
    return element;
  };
  const figure = el('figure', {className: 'chart'},
    el('figcaption', {}, summary),
    el('div', {className: 'points', ariaHidden: 'true'}, items.map(column)),
    el('details', {}, el('summary', {}, 'All values'), el('ul', {}, items.map(item => el('li', {}, item.text)))));
  figure.dataset.summary = summary;
  figure.onpointerover = event => { figure.firstChild.textContent = event.target.dataset.text ?? summary };
  figure.onpointerleave = () => { figure.firstChild.textContent = summary };
  return figure;
}

// lines draws series {name, values, before} over points {at, label, title, partial}. at is the place on the time axis; partial marks a
// period of which only some days count. before are the values of the comparison period, which is named comparison. A missing value is null.
// The pointer, a tap and the arrow keys show the values of a point.
export function lines({caption, points, series, comparison, format, tick, minStep = 0}) {
  const figure = el('figure', {className: 'lines'});
  const length = points.at(-1).at - points[0].at;
  const x = i => length ? 100 * (points[i].at - points[0].at) / length : 50;
  let only = null; // the series that the reader has singled out

  function draw() {
    const shown = only ? [only] : series, colour = s => `s${series.indexOf(s)}`;
    const compared = comparison && shown.length === 1; // more dashed lines could not be told apart
    const marks = ticks(range(shown.flatMap(s => [...s.values, ...compared ? s.before : []])), minStep);
    const y = value => 100 * (marks.at(-1) - value) / (marks.at(-1) - marks[0]);
    // A line without length is a dot, so a value between two gaps is visible.
    const line = (values, className, has = () => true) => svg('path', {class: className, d: values.map((v, i) =>
      v === null ? '' : `${i && values[i - 1] !== null && has(i) ? 'L' : 'M'}${x(i)} ${y(v)}h0`).join('')});
    const whole = i => !points[i].partial && !points[i - 1].partial;
    const dots = svg('g', {}), cursor = el('i', {className: 'cursor', hidden: true}), tip = el('div', {className: 'tip', role: 'status'});
    const every = Math.ceil(points.length / 7);
    const plot = el('div', {className: 'plot', tabIndex: 0, role: 'group', ariaLabel: `${caption}. The arrow keys show the values.`},
      el('div', {ariaHidden: 'true'},
        marks.map(mark => place(el('p', {className: mark ? 'mark' : 'mark zero'}, el('span', {}, tick(mark))), {top: y(mark)})),
        points.map((point, i) => i % every === 0 && place(el('span', {className: i / every % 2 ? 'label wide' : 'label'}, point.label), {left: x(i)})),
        cursor,
        svg('svg', {viewBox: '0 0 100 100', preserveAspectRatio: 'none'}, ...compared ? [line(shown[0].before, 'before')] : [],
          ...shown.toReversed().flatMap(s => [line(s.values, `${colour(s)} partial`, i => !whole(i)), line(s.values, colour(s), whole)]), dots)),
      tip);

    let current = null;
    function select(i) {
      if (i === current) return;
      current = i;
      cursor.hidden = i === null;
      dots.replaceChildren(...i === null ? [] : shown.filter(s => s.values[i] !== null).map(s => svg('path', {class: `dot ${colour(s)}`, d: `M${x(i)} ${y(s.values[i])}h0`})));
      if (i === null) return tip.replaceChildren();
      const row = (className, name, value, more) => el('p', {}, swatch(className), el('span', {}, name), el('b', {}, format(value)), more);
      tip.replaceChildren(el('h3', {}, points[i].title),
        ...shown.map(s => row(colour(s), s.name, s.values[i], comparison && !compared && el('small', {}, `was ${format(s.before[i])}`))),
        ...compared ? [row('before', comparison, shown[0].before[i])] : []);
      place(cursor, {left: x(i)});
      place(tip, {'--at': x(i)}).classList.toggle('left', x(i) > 50);
      tip.classList.toggle('low', shown.every(s => y(s.values[i]) < 45));
    }
    plot.onpointerdown = plot.onpointermove = event => {
      const {left, width} = plot.getBoundingClientRect(), at = 100 * (event.clientX - left) / width;
      select(points.reduce((best, _, i) => Math.abs(x(i) - at) < Math.abs(x(best) - at) ? i : best, 0));
    };
    plot.onpointerleave = event => { if (event.pointerType === 'mouse') select(null) };
    plot.onblur = () => select(null);
    plot.onkeydown = event => {
      const last = points.length - 1;
      const next = {ArrowLeft: Math.max(0, (current ?? last + 1) - 1), ArrowRight: Math.min(last, (current ?? -1) + 1), Home: 0, End: last, Escape: null}[event.key];
      if (next === undefined) return;
      event.preventDefault();
      select(next);
    };

    const toggle = (s, i) => el('button', {ariaPressed: String(s === only), title: 'Show only this line, or all again', onclick() {
      only = s === only ? null : s;
      draw();
      figure.querySelectorAll('button')[i].focus();
    }}, swatch(colour(s)), s.name);
    figure.replaceChildren(plot, el('figcaption', {className: 'legend'},
      series.length > 1 ? series.map(toggle) : el('span', {}, swatch('s0'), series[0].name),
      compared && el('span', {}, swatch('before'), comparison),
      points.some(point => point.partial) && el('span', {}, swatch('partial'), 'Not a whole period')));
  }
  draw();
  return figure;
}

// bars draws a group of level bars for each of labels, one for each of series {name, values, before}, with their values.
export function bars({caption, labels, series, comparison, format}) {
  const [low, high] = range(series.flatMap(s => [...s.values, ...comparison ? s.before : []]));
  const bar = (className, value) => el('span', {className: 'track', ariaHidden: 'true'},
    place(el('i', {className}), {left: 100 * (Math.min(value ?? 0, 0) - low) / (high - low), width: 100 * Math.abs(value ?? 0) / (high - low)}));
  const values = i => series.map((s, k) => (series.length === 1 || s.values[i] !== null) && el('dd', {title: `${s.name}: ${format(s.values[i])}${comparison ? `\n${comparison}: ${format(s.before[i])}` : ''}`},
    el('span', {}, bar(s.values[i] < 0 && series.length === 1 ? 'negative' : `s${k}`, s.values[i]), comparison && bar('before', s.before[i])),
    el('span', {className: 'n'}, series.length > 1 && el('span', {className: 'unseen'}, `${s.name}: `), format(s.values[i]))));
  return el('figure', {className: 'bars', ariaLabel: caption},
    (series.length > 1 || comparison) && el('figcaption', {className: 'legend'},
      series.map((s, k) => el('span', {}, swatch(`s${k}`), s.name)), comparison && el('span', {}, swatch('before'), comparison)),
    el('dl', {}, labels.map((label, i) => el('div', {}, el('dt', {}, label), values(i)))));
}
