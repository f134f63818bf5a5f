// The brokers' settings, one row for each key. The page searches for itself, so that it finds translated meanings.
import {call} from '../api.js';
import {badge, button, card, fill, h, heading, href, live} from '../dom.js';
import {changeDialog} from '../form.js';
import {language, t} from '../i18n.js';
import {pagedTable} from '../table.js';
import chinese from '../zh-keys.js';

const marks = {'pending-restart': [t('waits for a restart'), 'bad'], differs: [t('brokers differ'), 'warn'], changed: [t('changed'), 'info']};
const changes = {live: t('at once'), restart: t('after a restart'), file: t('only in the file'), none: t('no effect')};

function meaning(s) {
  if (language === 'en' || !s.meaning) return s.meaning;
  return (chinese[s.key] ?? chinese[s.meaning] ?? s.meaning) + (s.choices ? `。可选值：${s.choices.join(', ')}` : '');
}

function groupBy(list, keyOf) {
  const groups = new Map();
  for (const item of list) groups.set(keyOf(item), [...groups.get(keyOf(item)) ?? [], item]);
  return [...groups.values()];
}

const amount = (value, unit) => value === '' ? h('span.soft', t('not set')) : [h('code', value), unit && unit !== 'count' && h('small', ' ', t(unit))];

function values(brokers) {
  return groupBy(brokers, s => JSON.stringify([s.value, s.inForce])).map(([s, ...same], _, all) => h('div',
    s.inForce === undefined ? amount(s.value, s.unit) :
      [h('div', amount(s.inForce, s.unit), ' ', badge(t('in force'))), amount(s.value, s.unit), ' ', badge(t('after a restart'), 'warn')],
    all.length > 1 && h('div', h('small', [s, ...same].map(b => `${b.broker} ${b.address}`).join(', ')))));
}

function edit(brokers) {
  const [first] = brokers;
  const same = brokers.every(s => s.value === first.value);
  const body = changeDialog({title: first.key, path: 'config/set', args: v => ({key: first.key, value: v.value ?? ''}),
    query: v => v.broker ? {broker: v.broker} : {},
    fields: [{name: 'value', label: [t('Value'), first.unit && first.unit !== 'count' && ` (${t(first.unit)})`],
      value: first.value === '******' ? '' : first.value},
      {name: 'broker', label: t('Broker'), value: same ? '' : first.address,
        options: [['', t('On all brokers')], ...brokers.map(s => [s.address, `${s.broker} ${s.address}`])]}]});
  body.firstChild.after(h('span.soft', meaning(first)));
}

const marked = (brokers, mark) => brokers.some(s => s.marks?.includes(mark));

const columns = [
  [t('Key'), list => [h('code', list[0].key), Object.entries(marks).map(([mark, look]) => marked(list, mark) && [' ', badge(...look)]),
    h('div.soft', meaning(list[0]))], 'wrap'],
  [t('Value'), values, 'wrap'],
  [t('Default'), ([s]) => amount(s.default, s.unit), 'wrap'],
  [t('A change applies'), ([s]) => changes[s.change]],
  ['', list => list[0].change !== 'file' && button(t('Edit'), () => edit(list)), 'number'],
];

export function settingsPage(params) {
  const results = h('div');
  const search = h('input', {type: 'search', name: 'search', value: params.search ?? '', placeholder: t('Search'), ariaLabel: t('Search')});
  const [differs, all] = ['differs', 'all'].map(name => h('input', {type: 'checkbox', name, checked: Boolean(params[name])}));
  let keys = [];
  function draw() {
    const text = search.value.trim().toLowerCase();
    const found = keys.filter(list => [list[0].key, list[0].meaning, meaning(list[0])].join('\n').toLowerCase().includes(text) &&
      (!differs.checked || marked(list, 'differs')));
    const shown = found.filter(list => all.checked || list.some(s => s.change !== 'none' || s.marks || s.key.toLowerCase() === text));
    return fill(results, card('', pagedTable(columns, t('Nothing matches the search.'))(shown.length ? shown : found)));
  }
  function oninput() {
    history.replaceState(null, '', href('settings', {search: search.value, differs: differs.checked, all: all.checked}));
    draw();
  }
  return [heading(t('Settings')),
    h('div.row', {oninput}, search, h('label.check', differs, t('Only where brokers differ')), h('label.check', all, t('Keys without effect'))),
    live(() => call('config/list', {all: true}), data => {
      keys = groupBy(data.items, s => s.key);
      return draw();
    })];
}
