// Topics, and the export and import of topics and groups.
import {call} from '../api.js';
import {charts} from '../chart.js';
import {badge, button, card, go, groupLink, h, heading, link, linkButton, live, tile, toast, topicLink} from '../dom.js';
import {attributeField, changed, changeDialog, instant, splitList, withAttributes} from '../form.js';
import {bytes, count, rate, time} from '../format.js';
import {t} from '../i18n.js';
import {pagedTable, searchList, table} from '../table.js';
import {download, sendButton} from './messages.js';

const permissions = {RW: t('read and write'), R: t('read only'), W: t('write only'), none: t('closed')};
const types = ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'PRIORITY', 'LITE'];
const permission = topic => badge(permissions[topic.perm], topic.perm === 'RW' ? '' : 'warn');

const hoursOf = attributes => attributes?.['reserve.time'] > 0 ? Number(attributes['reserve.time']) : undefined;
/** An empty value removes the attribute. */
const retention = (hours, was) => hours === was ? {} : {attributes: {'reserve.time': String(hours ?? '')}};

const settingFields = ({queues = 8, type = '', perm = 'RW', attributes}) => [
  {name: 'queues', label: t('Queues on each broker'), type: 'number', value: queues, min: 1, required: true},
  {name: 'type', label: t('Message type'), value: type, options: [...new Set([type, ...types])].map(v => [v, v || t('not set')])},
  {name: 'perm', label: t('Permission'), value: perm, options: Object.entries(permissions)},
  {name: 'hours', label: t('Retention in hours'), type: 'number', value: hoursOf(attributes), min: 1, placeholder: t('as the broker')},
  attributeField('max.send.rate', t('Sent messages a second, on each broker'), attributes),
  attributeField('trace.enable', t('Record a trace for gRPC clients'), attributes, 'true / false'),
  {name: 'brokers', label: t('Brokers'), placeholder: t('all, or names separated by commas')},
];

function create() {
  changeDialog({title: t('New topic'), path: 'topic/create', verb: t('Create'), done: ({topic}) => go('topic', {topic}),
    args: ({hours, ...v}) => withAttributes(settingFields({}), {...v, ...retention(hours), brokers: splitList(v.brokers)}),
    fields: [{name: 'topic', label: t('Name'), required: true}, ...settingFields({})]});
}

function edit(config) {
  changeDialog({title: config.topic, path: 'topic/update', fields: settingFields(config),
    args: ({hours, ...v}) => withAttributes(settingFields(config),
      {...changed(config, v), ...retention(hours, hoursOf(config.attributes)), topic: config.topic, brokers: splitList(v.brokers)})});
}

function purge(topic) {
  changeDialog({title: t('Purge {0}?', topic), path: 'topic/purge', verb: t('Preview'), args: v => ({topic, before: instant(v.before)}),
    fields: [{name: 'before', label: t('Stored before (empty for all messages)'), type: 'datetime-local', step: 1}]});
}

async function exportAll() {
  const {data, error, warnings = []} = await call('export');
  warnings.forEach(text => toast('warn', text));
  if (error) toast('bad', error);
  else download('cluster.json', JSON.stringify(data, null, 2));
}

function importAll() {
  changeDialog({title: t('Import'), path: 'apply', verb: t('Preview'), preview: true, fields: [
    {name: 'manifest', label: t('Topics and groups, in YAML or JSON'), type: 'textarea', rows: 10, required: true,
      placeholder: 'topics:\n  - name: orders\n    queues: 8\ngroups:\n  - name: billing'},
  ]});
}

const topicColumns = [
  [t('Name'), topic => topicLink(topic.name), '', 'name'], [t('Message type'), topic => topic.type],
  [t('Queues'), topic => count(topic.queues), 'number', 'queues'], [t('Permission'), permission],
  [t('In'), topic => rate(topic.inRate), 'number', 'in'], [t('Out'), topic => rate(topic.outRate), 'number', 'out'],
  [t('Lag'), topic => h(topic.lag ? 'b' : 'span.soft', count(topic.lag)), 'number', 'lag'],
  [t('Disk use'), topic => 'logBytes' in topic ? bytes(topic.logBytes + topic.archiveBytes) : '', 'number', 'size'],
  [t('Brokers'), topic => topic.brokers.join(', ')], ['', topic => link(t('Messages'), 'messages', {topic: topic.name}), 'number'],
];

export const topicsPage = params => [
  heading(t('Topics'), button(t('Export'), exportAll), button(t('Import'), importAll), button(t('New topic'), create, 'primary')),
  searchList({path: 'topic/list', params, columns: topicColumns, sort: 'name', seconds: 10,
    systemLabel: t('System and retry topics'), empty: t('No topic yet.')}),
];

export function topicPage({topic}) {
  const remove = () => changeDialog({title: t('Delete {0}?', topic), path: 'topic/delete', verb: t('Delete'),
    args: () => ({topic}), done: () => go('topics')});
  const {chart, gaps, sample} = charts({topic});
  const groups = pagedTable([[t('Name'), groupLink]], t('No group reads this topic.'));
  const queues = pagedTable([
    [t('Broker'), q => q.broker], [t('Queue'), q => link(q.queue, 'messages', {topic, broker: q.broker, queue: q.queue}), 'number'],
    [t('First offset'), q => count(q.minOffset), 'number'], [t('End'), q => count(q.maxOffset), 'number'],
    [t('Last message'), q => time(q.lastWrite)],
  ]);
  return [
    heading(topic, button(t('Delete'), remove, 'bad'), button(t('Purge'), () => purge(topic), 'bad'),
      linkButton(t('Messages'), 'messages', {topic}), linkButton(t('Live tail'), 'tail', {topic}), sendButton(topic)),
    live(() => call('topic/get', {topic}).then(sample), data => [
      h('div.tiles', chart('inRate', t('Messages in'), data.inRate, rate), chart('outRate', t('Messages out'), data.outRate, rate),
        chart('lag', t('Lag'), data.lag, count, {tone: 'warn'}),
        tile(t('Stored messages'), count(data.messages),
          'logBytes' in data && h('p.soft', t('In the log'), ' ', bytes(data.logBytes)),
          data.archiveBytes > 0 && h('p.soft', t('In archives'), ' ', bytes(data.archiveBytes)))),
      gaps(),
      card(t('Settings'), table([
        [t('Broker'), c => c.brokers], [t('Queues'), c => c.queues, 'number'], [t('Message type'), c => c.type],
        [t('Permission'), permission], [t('Attributes'), c => Object.entries(c.attributes ?? {}).map(e => e.join('=')).join(', ')],
        ['', c => button(t('Edit'), () => edit(c)), 'number'],
      ], data.configs)),
      card(t('Groups'), groups(data.groups)),
      card(t('Queues'), queues(data.queues ?? [])),
    ], 5),
  ];
}
