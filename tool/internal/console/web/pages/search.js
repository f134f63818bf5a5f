// Lists of messages that the server scans step by step.
import {call} from '../api.js';
import {button, card, fill, h, problems} from '../dom.js';
import {count} from '../format.js';
import {t} from '../i18n.js';
import {table} from '../table.js';
import {exportDialog} from './message-file.js';

const pageSize = 50;

export const contentFields = [
  {name: 'contains', label: t('Body contains'), placeholder: t('such as an order number')},
  {name: 'where', label: t('Condition (SQL92)'), placeholder: "JSON_VALUE(BODY, '$.total') > 100"},
];
export const timeFields = [
  {name: 'from', label: t('From'), type: 'datetime-local', step: 1}, {name: 'to', label: t('To'), type: 'datetime-local', step: 1},
];
export const filled = (fields, params) => fields.map(field => ({...field, value: params[field.name]}));

/** Follows the cursor until a page is full, the user stops it, or the list leaves the screen. */
export function messageList({path, args, query, columns, title, empty, actions}) {
  const selective = args.contains || args.where || args.key;
  const [notices, status, rows, place] = [h('div.stack'), h('span.soft', {role: 'status'}), h('div'), h('span.soft')];
  const bar = h('progress', {ariaLabel: t('Searching…')});
  const starts = [undefined]; // the cursors of this page and of those before it
  const warnings = new Set();
  let items, reached, error, running;
  const stop = button(t('Stop'), () => { running = null; draw(); });
  const resume = button(t('Search on'), scan);
  const previous = button(t('Previous'), () => { starts.pop(); open(); });
  const next = button(t('Next'), () => { starts.push(reached.cursor); open(); });
  const tools = h('div.row', button(t('Export'), () => exportDialog(path, args, query)), actions);
  const pager = h('div.row.end.pager', place, previous, next);
  const element = h('div.stack', notices, h('div.row.end', status, bar, stop, resume, tools), card(title, rows, pager));
  const more = () => !reached || Boolean(reached.cursor);

  function draw() {
    const first = (starts.length - 1) * pageSize;
    fill(notices, problems({error, warnings: [...warnings]}));
    fill(status, reached?.range > 0 && (selective
      ? t('{0} found in {1} of {2} messages', count(reached.total), count(reached.scanned), count(reached.range))
      : t('Messages: {0}', count(reached.total))));
    if (reached?.range) bar.value = reached.scanned / reached.range;
    if (!items.length) fill(rows, h('div.empty', running ? t('Searching…') : more() ? t('The search has stopped.') : empty));
    fill(place, items.length > 0 && `${count(first + 1)}–${count(first + items.length)}`);
    bar.hidden = stop.hidden = !running;
    resume.hidden = Boolean(running) || !more() || items.length >= pageSize;
    tools.hidden = !items.length;
    previous.disabled = !first;
    next.disabled = !more() || items.length < pageSize;
    pager.hidden = previous.disabled && next.disabled;
  }
  async function scan() {
    const mine = running = {};
    error = undefined;
    do {
      draw();
      const result = await call(path, {...args, cursor: reached?.cursor ?? starts.at(-1), limit: pageSize - items.length}, query);
      if (running !== mine || !element.isConnected) return;
      result.warnings?.forEach(text => warnings.add(text));
      if ((error = result.error)) break;
      reached = result.data;
      items.push(...reached.items);
      if (reached.items.length) fill(rows, table(columns, items));
    } while (more() && items.length < pageSize);
    running = null;
    draw();
  }
  function open() {
    [items, reached] = [[], undefined];
    scan();
  }
  open();
  return element;
}
