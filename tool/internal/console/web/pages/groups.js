// Consumer groups: lag, diagnosis and offsets.
import {call} from '../api.js';
import {charts} from '../chart.js';
import {badge, button, card, facts, fill, go, groupLink, h, heading, link, linkButton, live, notice, topicLink} from '../dom.js';
import {attributeField, changed, changeDialog, instant, withAttributes} from '../form.js';
import {count, duration, rate, yesNo} from '../format.js';
import {language, t} from '../i18n.js';
import {pagedTable, searchList, table} from '../table.js';
import {clientLink} from './clients.js';

const lagColumns = [
  [t('Lag'), row => row.lag ? h('b', count(row.lag)) : h('span.soft', 0), 'number', 'lag'],
  [t('Oldest waiting'), row => row.lag > 0 && duration(row.lagSeconds), 'number', 'age'],
];

export const groupColumns = [
  [t('Name'), g => groupLink(g.name), '', 'name'],
  [t('Members'), g => g.members ? badge(t('{0} online', g.members), 'good') : badge(t('offline'), g.lag ? 'warn' : ''), '', 'members'],
  ...lagColumns,
  [t('Out'), g => rate(g.outRate), 'number', 'out'],
  [t('Dead letters'), g => g.deadLetters > 0 && link(badge(count(g.deadLetters), 'bad'), 'dead', {group: g.name}), 'number', 'dead'],
  [t('Topics'), g => g.topics.slice(0, 20).map((topic, i) => [i > 0 && ', ', topicLink(topic)])],
];

const settingFields = ({maxRetries = 16, enabled = true, ordered = false, broadcast = true, attributes}) => [
  {name: 'maxRetries', label: t('Retries before a message is dead'), type: 'number', value: maxRetries, min: 0},
  attributeField('max.receive.rate', t('Received messages a second, on each broker'), attributes),
  {name: 'enabled', label: t('May consume'), type: 'checkbox', value: enabled},
  {name: 'ordered', label: t('In order (gRPC)'), type: 'checkbox', value: ordered},
  {name: 'order.scope', label: t('Order is kept within each'), value: attributes?.['order.scope'] ?? 'queue', options: [['queue'], ['key']]},
  {name: 'broadcast', label: t('May broadcast'), type: 'checkbox', value: broadcast},
];

function create() {
  changeDialog({title: t('New group'), path: 'group/create', args: v => withAttributes(settingFields({}), v),
    verb: t('Create'), done: ({group}) => go('group', {group}),
    fields: [{name: 'group', label: t('Name'), required: true}, ...settingFields({})]});
}

export const groupsPage = params => [
  heading(t('Groups'), button(t('New group'), create, 'primary')),
  searchList({path: 'group/list', params, columns: groupColumns, sort: 'lag', seconds: 5, systemLabel: t('System groups'),
    empty: t('No consumer group yet.')}),
];

function reset(group, topic) {
  const {elements: {to, time}} = changeDialog({title: t('Reset offsets'), path: 'group/reset', verb: t('Preview'),
    args: v => ({group, topic: v.topic, to: v.to === 'time' ? instant(v.time) : v.to}),
    fields: [
      {name: 'topic', label: t('Topic'), value: topic, required: true, suggest: 'topic/list'},
      {name: 'to', label: t('Go on from'),
        options: [['earliest', t('the oldest message')], ['latest', t('the end')], ['time', t('a time')]]},
      {name: 'time', label: t('Time'), type: 'datetime-local', step: 1},
    ]});
  to.onchange = () => {
    time.required = to.value === 'time';
    time.parentNode.hidden = !time.required;
  };
  to.onchange();
}

const nextMessage = (text, q) => link(text, 'messages', {topic: q.topic, broker: q.broker, queue: q.queue, fromOffset: q.committed});

function skip(group, {topic, broker, queue, committed}) {
  changeDialog({title: t('Skip this message'), path: 'group/reset', verb: t('Preview'), query: () => ({broker}),
    args: () => ({group, topic, queue, toOffset: committed + 1})});
}

function finding(group, {cause, summary, advice, detail, template, values = [], queues = []}) {
  const tone = {'healthy': 'good', 'catching-up': 'info', 'broadcasts': 'info', 'uncommitted-retries': 'info'}[cause] ??
    'warn';
  const named = ['stuck-ordered-message', 'stuck-message', 'unowned-queue'].includes(cause) ? queues.slice(0, 8) : [];
  return notice(tone, h('b', t(summary)), advice && h('p', t(advice)),
    template && h('p.soft', language === 'en' ? detail : t(template, ...values)),
    named.map(q => h('p.row', nextMessage(`${q.topic} / ${q.broker} / ${q.queue} @ ${q.committed}`, q),
      q.skippable && button(t('Skip this message'), () => skip(group, q)))));
}

/**
 * Lists the keys that wait for one message, if there are any.
 * @param {{topic: string, broker: string, queue: number, byKey?: {blocked?: object[]}}[]} queues
 * @returns {HTMLElement | false}
 */
function blockedKeys(queues) {
  const rows = queues.flatMap(q => (q.byKey?.blocked ?? []).map(b => ({...q, ...b, committed: b.offset})));
  return rows.length > 0 && card(t('Blocked keys'), table([
    [t('Message group'), b => b.key ? h('code', b.key) : badge(t('none')), 'wrap'],
    [t('Message'), b => nextMessage(`${b.topic} / ${b.broker} / ${b.queue} @ ${b.offset}`, b)],
    [t('Failures'), b => count(b.failures), 'number'], [t('Open for'), b => duration(b.openMillis / 1000), 'number'],
    [t('Waiting behind it'), b => count(b.waiting), 'number'],
  ], rows.sort((a, b) => b.waiting - a.waiting).slice(0, 50)));
}

function owner(q) {
  if (q.byKey) return badge(t('ordered by key'));
  if (q.popped) return badge(t('shared'));
  return q.owner ? [h('code', q.owner), ' ', q.ordered && badge(t('ordered'))] : badge(t('none'), q.lag ? 'warn' : '');
}

export function groupPage({group}) {
  const actions = h('div.row');
  const queues = pagedTable([
    [t('Topic'), q => topicLink(q.topic)], [t('Broker'), q => q.broker], [t('Queue'), q => q.queue, 'number'],
    [t('Offset'), q => q.lag ? nextMessage(count(q.committed), q) : count(q.committed), 'number'], ...lagColumns,
    [t('In flight'), q => count(q.inFlight), 'number'], [t('Owner'), owner],
  ], t('The brokers have no offsets of this group.'));
  const members = pagedTable([
    [t('Client id'), m => clientLink(group, m.clientId)], [t('Address'), m => h('code', m.address)],
    [t('Version'), m => `${m.language} ${m.version}`],
  ], t('No client is connected.'));
  const remove = () => changeDialog({title: t('Delete {0}?', group), path: 'group/delete', verb: t('Delete'),
    args: () => ({group}), done: () => go('groups')});
  const edit = config => changeDialog({title: group, path: 'group/update', fields: settingFields(config),
    args: v => withAttributes(settingFields(config), {...changed(config, v), group})});
  // The details below report the same errors.
  const diagnose = () => call('group/diagnose', {group}).then(({data}) => ({data}));
  const explain = d => [d.findings.map(f => finding(group, f)),
    d.members > 0 && d.findings.every(f => f.cause !== 'broadcasts') &&
      h('small', t('Messages arrive at {0} and are finished at {1}.', rate(d.inRate), rate(d.outRate)))];
  const {chart, gaps, sample} = charts({group});
  let diagnosis;
  return [heading(group, actions), live(() => call('group/get', {group}).then(sample), g => {
    if (!diagnosis) {
      diagnosis = live(diagnose, explain, 5, t('Watching the group for a few seconds…'));
      fill(actions, button(t('Delete'), remove, 'bad'), linkButton(t('Dead letters'), 'dead', {group}),
        button(t('Edit'), () => edit(g.config)), button(t('Reset offsets'), () => reset(group, g.queues[0]?.topic), 'primary'));
    }
    return [
      diagnosis,
      h('div.tiles', chart('lag', t('Lag'), g.lag, count, {tone: 'warn'}),
        chart('lagSeconds', t('Oldest waiting'), g.lagSeconds, duration, {tone: 'warn'}),
        chart('outRate', t('Messages out'), g.outRate, rate)),
      gaps(),
      blockedKeys(g.queues),
      card(t('Queues'), queues(g.queues)),
      card(t('Members'), members(g.members)),
      g.subscriptions.length > 0 && card(t('Subscriptions'), table([
        [t('Topic'), s => topicLink(s.topic)], [t('Filter'), s => [badge(s.type), ' ', h('code', s.expression)], 'wrap'],
      ], g.subscriptions)),
      card(t('Settings'), facts(settingFields(g.config).map(f =>
        [f.label, f.type === 'checkbox' ? yesNo(f.value) : f.value ?? f.placeholder]))),
    ];
  }, 3)];
}
