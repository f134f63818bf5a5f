// Forms, and the dialogs that change the cluster. A field is {name, label, type, value, options, suggest} with any other
// properties of its input element.
import {call} from './api.js';
import {badge, button, card, fill, h, notice, problems, reload, toast} from './dom.js';
import {count, time} from './format.js';
import {said, t} from './i18n.js';
import {pagedTable} from './table.js';

let lists = 0;

/** Offers the names that a list operation finds for the text so far. */
function suggestions(input, path) {
  const list = h('datalist', {id: `suggestions-${lists++}`});
  let typing;
  input.setAttribute('list', list.id);
  input.onfocus = input.oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(async () => {
      const {data} = await call(path, {search: input.value, limit: 20});
      fill(list, data?.items.map(item => h('option', item.name)));
    }, 200);
  };
  return list;
}

function field({label, type = 'text', value, options, suggest, ...rest}) {
  if (type === 'checkbox') return h('label.check', h('input', {type, checked: value, ...rest}), label);
  let input;
  if (options) input = h('select', rest, options.map(([value, text]) => h('option', {value}, text ?? value)));
  else if (type === 'textarea') input = h('textarea', {rows: 5, ...rest});
  else input = h('input', {type, autocomplete: 'off', spellcheck: false, ...rest});
  if (value !== undefined) input.value = value;
  return h('label', h('span.soft', label), input, suggest && suggestions(input, suggest));
}

/** Empty fields are left out of the values. */
export function form(style, fields, submit, ...rest) {
  const element = h(`form.${style}`, fields.map(field), rest);
  element.onsubmit = async event => {
    event.preventDefault();
    if (element.ariaBusy) return;
    const values = {};
    for (const {name, type} of fields) {
      const {value, checked} = element.elements[name];
      if (type === 'checkbox') values[name] = checked;
      else if (value !== '') values[name] = type === 'number' ? Number(value) : type ? value : value.trim();
    }
    element.ariaBusy = 'true';
    await submit(values);
    element.ariaBusy = null;
  };
  return element;
}

export const splitList = (text = '') => text.split(',').map(item => item.trim()).filter(Boolean);
/** Leaves out what the user has not changed, so that brokers that differ keep their values. */
export const changed = (before, after) => Object.fromEntries(Object.entries(after).filter(([key, value]) => before[key] !== value));
/** A field for an attribute. Its name has dots, which withAttributes goes by. */
export const attributeField = (name, label, attributes, placeholder = t('no limit')) =>
  ({name, label, value: attributes?.[name], placeholder});
/** Moves the values of attribute fields to `attributes` if they have changed. An emptied field removes its attribute. */
export function withAttributes(fields, values) {
  const args = {...values, attributes: {...values.attributes}};
  for (const {name, value} of fields.filter(f => f.name.includes('.'))) {
    if (args[name] !== value) args.attributes[name] = args[name] ?? '';
    delete args[name];
  }
  return args;
}
/** The server does not know the browser's time zone. */
export const instant = local => local && (new Date(local).toJSON() ?? local);

export const mirrorQueueColumns = [
  [t('Queue'), q => `${q.topic} / ${q.broker} / ${q.queue}`], [t('Copied to'), q => count(q.copiedTo), 'number'],
  [t('Last known end'), q => q.sourceEnd >= 0 && count(q.sourceEnd), 'number'], [t('Last message'), q => time(q.lastMessage)],
  [t('Detail'), q => said(q.problem), 'wrap'],
];

function planView(plan) {
  const tones = {done: 'good', failed: 'bad'};
  const sum = key => count(plan.offsets.reduce((total, o) => total + o[key], 0));
  return [
    plan.loss && notice(plan.loss.unread ? 'warn' : 'info',
      t('{0} messages will be dropped, {1} of them unread.', count(plan.loss.messages), count(plan.loss.unread))),
    plan.queues && card('', pagedTable(mirrorQueueColumns)(plan.queues)),
    plan.offsets && notice('info', t('{0} messages will be delivered again, and {1} skipped.', sum('replayed'), sum('skipped'))),
    plan.offsets && card('', pagedTable([
      [t('Broker'), o => o.broker], [t('Queue'), o => o.liteTopic ?? o.queue, 'number'],
      [t('Offset'), o => `${count(o.from)} → ${count(o.to)}`, 'number'],
      [t('Delivered again'), o => count(o.replayed), 'number'], [t('Skipped'), o => count(o.skipped), 'number'],
    ])(plan.offsets)),
    h('section.card.steps', pagedTable([
      [t('Server'), s => said(s.server)], [t('Change'), s => [said(s.action), s.note && h('div.soft', said(s.note))], 'wrap'],
      [t('State'), s => badge(t(s.status), tones[s.status])],
    ], t('Nothing to change.'))(plan.steps)),
  ];
}

/**
 * Opens a dialog for an operation. A destructive change, or any with preview, is shown first and runs on the second click.
 * args and query turn the fields' values into the request.
 */
export function changeDialog({title, path, fields = [], args = v => v, query = () => ({}), verb = t('Save'), preview, done = reload}) {
  const outcome = h('div.stack');
  const submit = h('button.primary', {onclick: event => event.detail < 2}, verb); // a double click must not confirm its own preview
  const cancel = button(t('Cancel'), () => dialog.close());
  let approved;
  function offer(values, destructive) {
    approved = values && JSON.stringify(values);
    submit.textContent = values ? t('Confirm') : verb;
    submit.classList.toggle('bad', Boolean(destructive));
  }
  async function run(values) {
    const send = how => call(path, args(values), {...query(values), ...how});
    if (approved !== JSON.stringify(values)) {
      const check = await send({dryRun: true});
      const {destructive, steps} = check.data ?? {};
      if (check.error || preview || destructive || !dialog.open) {
        fill(outcome, problems(check), steps && planView(check.data),
          destructive && steps.length > 0 && notice('warn', t('This cannot be undone.')));
        return offer(steps?.length > 0 && values, destructive);
      }
    }
    fill(outcome, notice('info', t('Working…')));
    const result = await send({confirm: Boolean(approved)});
    if (result.error) {
      fill(outcome, problems(result), result.data?.steps.length > 1 && planView(result.data));
      if (!dialog.open) toast('bad', result.error);
      return offer();
    }
    dialog.close();
    toast('good', result.data.steps.length ? t('Done.') : t('Nothing to change.'));
    new Set([...result.warnings ?? [], ...result.data.steps.map(s => s.note)]).forEach(note => note && toast('warn', note));
    done(values, result.data);
  }
  const body = form('stack', fields, values => run(values).then(() => outcome.scrollIntoView()), outcome, h('div.row.end', cancel, submit));
  body.prepend(h('h2', title));
  body.oninput = () => { offer(); fill(outcome); };
  const dialog = h('dialog', {ariaLabel: title, onclose: () => dialog.remove()}, body);
  document.body.append(dialog);
  dialog.showModal();
  if (!fields.length) body.requestSubmit();
  return body;
}
