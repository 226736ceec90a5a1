// The rule builder: menus and text as two views of one rule. The node converts between them.
import {call, el} from './common.js';
import {conditionControls, isFinished, menu, select} from './conditions.js';
import {shopNames} from './names.js';

const delay = 250; // milliseconds without an edit before the other view follows
const maxDepth = 3; // of the groups that the menus add

// ruleBuilder returns an editor for the rule in value; an empty rule means everybody.
//   element       the editor
//   value         the rule as text; it only changes when the user edits it
//   settled()     waits for the last edit, and returns whether the rule is complete; if not, the editor says what is wrong
//   showError(e)  shows an error of the API about the rule; null clears it
// onchange is called when value has changed to a rule without errors. except is an audience that the rule must not name.
export function ruleBuilder({value = '', name = 'where', label, empty = 'No conditions: everybody.', except, signal, onchange}) {
  const names = shopNames(signal, except), menus = el('div'), rows = new Map(); // rows has the element of each condition
  const error = el('p', {className: 'error', id: `${name}-error`, role: 'status'});
  const text = textView({name, value, error, oninput: () => schedule(readText), onsubmit: () => element.closest('form')?.requestSubmit()});
  const element = el('fieldset', {className: 'builder'}, el('legend', {}, label), menus, error, text.element);
  let root = {join: 'all', parts: []}, scores = [], reported = value.trim(), valid = true, edited = false; // edited: in the menus
  let request = new AbortController(), timer, waiting = null, failed = null, running;

  // schedule converts the rule after a pause. It cancels the conversion of an earlier edit.
  function schedule(convert) {
    request.abort();
    clearTimeout(timer);
    waiting = convert;
    timer = setTimeout(start, delay);
  }
  function start() {
    clearTimeout(timer);
    const convert = waiting, current = AbortSignal.any([signal, (request = new AbortController()).signal]);
    waiting = failed = null;
    running = convert(body => call('v1/rules:convert', {method: 'POST', body, signal: current})).then(ok => {
      valid = ok;
      if (!ok || text.value === reported) return;
      showError(null);
      reported = text.value;
      onchange?.();
    }, err => {
      if (current.aborted) return;
      [valid, failed] = [false, convert];
      showError(err);
    });
  }
  async function readText(convert) {
    menus.inert = true; // until they show the text again
    root = (await convert({text: text.raw})).tree;
    menus.inert = false;
    draw();
    if (!valid) showError(null);
    return true; // the API names the place of other errors in the text
  }
  async function writeText(convert) {
    const sent = [], answer = await convert({tree: finishedParts(root, sent) ?? {join: 'all'}});
    conditionsOf(answer.tree).forEach(({error}, i) => showRowError(sent[i], error));
    text.value = answer.text;
    if (!valid) showError(null);
    return conditionsOf(answer.tree).every(({error}) => !error);
  }
  function changed() {
    edited = true;
    for (const [node, row] of rows) row.classList.toggle('unfinished', !isFinished(node));
    schedule(writeText);
  }

  function showError(err) {
    const reason = err?.message.replace(/^\w+: /, '').replace(/^line \d+, column \d+: /, '') ?? '';
    error.textContent = reason;
    text.mark(err);
    if (err && (menus.inert || !edited)) text.element.open = true;
  }
  function showRowError(node, message) {
    node.error = message;
    const row = rows.get(node);
    if (row) row.querySelector('.error').textContent = message ?? '';
  }

  function drawCondition(node, remove) {
    const body = el('div'), row = el('div', {className: 'condition'}, body, remove, el('p', {className: 'error', role: 'status'}));
    const fill = () => body.replaceChildren(...conditionControls(node, {names, changed, redraw}).filter(Boolean));
    // redraw keeps the focus on the control with the same label, or moves it to the next one to fill in.
    function redraw(focus = document.activeElement.ariaLabel) {
      fill();
      const controls = [...body.querySelectorAll('select, input:not([hidden])')];
      (controls.find(control => control.ariaLabel === focus) ?? firstInput(body))?.focus();
      changed();
    }
    fill();
    row.classList.toggle('unfinished', !isFinished(node));
    rows.set(node, row);
    showRowError(node, node.error);
    return row;
  }

  function drawGroup(group, depth, remove) {
    const adder = el('select', {className: 'add', ariaLabel: 'Add a condition', onchange() {
      const [, node] = Object.values(menu(scores)).flat().find(([label]) => label === adder.value);
      edit(() => group.parts.push(node));
      firstInput(rows.get(node))?.focus();
    }, onkeydown(event) { // in a closed list, an arrow key would add the first condition
      if (event.key !== 'ArrowDown' || !adder.showPicker) return;
      event.preventDefault();
      adder.showPicker();
    }}, menuOptions());
    const addGroup = depth < maxDepth && el('button', {type: 'button', className: 'add', onclick() {
      const added = {join: group.join === 'all' ? 'any' : 'all', parts: []};
      edit(() => group.parts.push(added));
      adders.get(added).focus();
    }}, 'Add a group');
    adders.set(group, adder);
    const parts = group.parts.map((part, i) => {
      const remove = el('button', {type: 'button', className: 'remove', ariaLabel: `Remove this ${part.join ? 'group' : 'condition'}`, title: 'Remove', onclick() {
        edit(() => group.parts.splice(i, 1));
        adders.get(group).focus();
      }}, '×');
      return el('li', {}, i > 0 && el('span', {className: 'join'}, group.join === 'all' ? 'and' : 'or'), part.join ? drawGroup(part, depth + 1, remove) : drawCondition(part, remove));
    });
    const join = select('Conditions that must hold', {all: 'All of these (and)', any: 'Any of these (or)'}, group.join, join => {
      edit(() => { group.join = join });
      adders.get(group).closest('.group').querySelector('select').focus();
    });
    return el('div', {className: 'group'}, (depth > 1 || parts.length > 1) && el('div', {className: 'line'}, join, remove),
      parts.length ? el('ul', {}, parts) : depth === 1 && el('p', {className: 'soft'}, empty), el('div', {className: 'line'}, adder, addGroup));
  }
  const adders = new Map(); // the menu of each group
  const menuOptions = () => [el('option', {value: ''}, 'Add a condition'),
    ...Object.entries(menu(scores)).map(([label, entries]) => el('optgroup', {label}, entries.map(([text]) => el('option', {value: text}, text))))];
  function draw() {
    rows.clear();
    adders.clear();
    menus.replaceChildren(drawGroup(root, 1));
  }
  function edit(change) {
    change();
    draw();
    changed();
  }

  async function settled() {
    waiting ??= failed; // the node may answer again
    for (let awaited; waiting || awaited !== running; await (awaited = running)) if (waiting) start();
    const unfinished = menus.inert ? [] : conditionsOf(root).filter(node => !isFinished(node));
    for (const node of unfinished) showRowError(node, 'Finish this condition, or remove it.');
    if (unfinished.length) firstInput(rows.get(unfinished[0]))?.focus();
    return valid && !unfinished.length;
  }

  if (reported) {
    waiting = readText;
    start();
  } else draw();
  call('v1/models', {signal, askIfDenied: false}).then(({models}) => {
    scores = models.map(({name}) => name === 'customer_segmentation' ? 'segment' : name).filter(name => name !== 'product_ranker');
    for (const adder of adders.values()) if (scores.length) adder.replaceChildren(...menuOptions());
  }, () => { /* the menu has no scores */ });
  return {element, settled, showError, get value() { return text.value }};
}

const conditionsOf = node => node.join ? node.parts.flatMap(conditionsOf) : [node];

// firstInput returns the first empty field of a condition, or else its first field.
function firstInput(row) {
  const inputs = [...row.querySelectorAll('input:not([hidden])')];
  return inputs.find(input => !input.value && !input.parentNode.querySelector(':scope > .tokens > .token')) ?? inputs[0] ?? row.querySelector('select');
}

// finishedParts returns a tree for the API without unfinished conditions and empty groups; null if nothing remains. It appends the
// conditions that it keeps to sent. A list of one text becomes a plain comparison.
function finishedParts(node, sent) {
  if (node.join) {
    const parts = node.parts.map(part => finishedParts(part, sent)).filter(Boolean);
    return parts.length ? {join: node.join, parts} : null;
  }
  if (!isFinished(node)) return null;
  sent.push(node);
  const {input, error, ...fields} = node;
  return node.operator === 'in' && node.values.length === 1 && node.values[0].text ? {...fields, operator: node.negated ? '!=' : '==', negated: false} : fields;
}

// textView returns the rule as text, folded away. mark underlines the place of an error; without an error it clears the mark.
function textView({name, value, error, oninput, onsubmit}) {
  const area = el('textarea', {name, value, rows: 1, ariaLabel: 'Rule as text', spellcheck: false, autocapitalize: 'off', autocomplete: 'off', placeholder: 'spend_84 > 200'});
  const copy = el('pre', {ariaHidden: 'true'});
  area.setAttribute('aria-describedby', error.id);

  function mark(err) {
    const [, line, column] = err?.message.match(/line (\d+), column (\d+)/) ?? [], lines = area.value.split('\n');
    area.ariaInvalid = err ? 'true' : null;
    // The copy behind the text has the same size, and gives the field its height.
    const before = line ? lines.slice(0, line - 1).join('\n').length + (line > 1) + [...lines[line - 1] ?? ''].slice(0, column - 1).join('').length : area.value.length;
    const wrong = line ? area.value.slice(before).match(/^[\w.]+|^\s*\S?/u)[0] || ' ' : '';
    copy.replaceChildren(area.value.slice(0, before), ...wrong ? [el('mark', {}, wrong)] : [], area.value.slice(before + wrong.length), '\n');
  }
  area.oninput = () => { mark(null); oninput() };
  area.onkeydown = event => {
    if (event.key !== 'Enter' || event.shiftKey) return;
    event.preventDefault();
    onsubmit();
  };
  mark(null);

  const fields = el('details', {className: 'names'}, el('summary', {}, 'Fields you can use'));
  fields.ontoggle = async () => {
    if (fields.children.length > 1) return;
    const all = await call('console/names.json');
    fields.append(el('ul', {}, all.map(({Name: name, Meaning: meaning}) => el('li', {}, el('button', {
      type: 'button', className: 'name', onclick: () => { area.focus(); area.setRangeText(name, area.selectionStart, area.selectionEnd, 'end'); area.oninput() },
    }, name), ' ', meaning.replaceAll('`', '')))));
  };
  return {
    element: el('details', {className: 'as-text'}, el('summary', {}, 'Rule as text'), el('span', {className: 'editor'}, copy, area), fields), mark,
    get raw() { return area.value },
    get value() { return area.value.trim() },
    set value(rule) {
      if (rule.trim() === this.value) return;
      area.value = rule;
      mark(null);
    },
  };
}
