// Tables and lists with pages. A column is [label, row => content, optional class, optional sort key].
import {call} from './api.js';
import {button, card, fill, h, href, live} from './dom.js';
import {count} from './format.js';
import {t} from './i18n.js';

const pageSize = 50;

function header([label, , style = '', key], {sort, reverse, change} = {}) {
  if (!key || !change) return h(`th.${style}`, {scope: 'col'}, label);
  const direction = (key === 'name') === Boolean(reverse) ? 'descending' : 'ascending';
  return h(`th.${style}`, {scope: 'col', ariaSort: key === sort ? direction : null},
    button(label, () => change({sort: key, reverse: key === sort && !reverse})));
}

export function table(columns, rows, empty = t('Nothing here.'), sorting) {
  if (!rows?.length) return h('div.empty', empty);
  const cell = (label, content, style = '') => {
    const td = h(`td.${style}`, content);
    if (label) td.dataset.label = label; // narrow windows show it in place of the header
    if (td.textContent.length > 30) td.title = td.textContent;
    return td;
  };
  return h('div.scroll', h('table',
    h('thead', h('tr', columns.map(column => header(column, sorting)))),
    h('tbody', rows.map(row => h('tr', columns.map(([label, content, style]) => cell(label, content(row), style)))))));
}

function pager(offset, total, move) {
  const step = (text, to) => Object.assign(button(text, () => move(to)), {disabled: to < 0 || to > offset && to >= total});
  return (total > pageSize || offset > 0) && h('div.row.end.pager',
    h('span.soft', t('{0}–{1} of {2}', count(offset + 1), count(Math.min(offset + pageSize, total)), count(total))),
    step(t('Previous'), offset - pageSize), step(t('Next'), offset + pageSize));
}

/** Returns a function that draws rows a page at a time, and keeps the page from one call to the next. */
export function pagedTable(columns, empty) {
  const element = h('div');
  let offset = 0;
  return function draw(rows) {
    const move = to => { offset = to; draw(rows); };
    return fill(element, table(columns, rows.slice(offset, offset + pageSize), empty), pager(offset, rows.length, move));
  };
}

/** A list that the server searches, sorts and cuts into pages. The address bar keeps the search and the order. */
export function searchList({path, params, columns, empty, systemLabel, seconds, sort}) {
  const args = {search: params.search ?? '', offset: Number(params.offset) || 0, system: params.system ? true : undefined};
  if (sort) Object.assign(args, {sort: params.sort ?? sort, reverse: Boolean(params.reverse)});
  const results = h('div');
  const page = location.hash.slice(1).split('?')[0];
  function show() {
    fill(results, live(() => call(path, {...args, limit: pageSize}), data => card('',
      table(columns, data.items, args.search ? t('Nothing matches the search.') : empty, {...args, change}),
      pager(args.offset, data.total, offset => change({offset}))), seconds));
  }
  function change(changes) {
    if (!results.isConnected) return;
    Object.assign(args, {offset: 0}, changes);
    history.replaceState(null, '', href(page, {...args, offset: args.offset || ''}));
    show();
  }
  let typing;
  const search = h('input', {type: 'search', name: 'search', value: args.search, placeholder: t('Search'), ariaLabel: t('Search')});
  search.oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(change, 200, {search: search.value.trim()});
  };
  const system = h('input', {type: 'checkbox', name: 'system', checked: args.system, onchange: () => change({system: system.checked})});
  show();
  return [h('div.row', search, systemLabel && h('label.check', system, systemLabel)), results];
}
