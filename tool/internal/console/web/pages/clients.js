// Producers and consumers, and what each says about itself.
import {call} from '../api.js';
import {badge, button, card, facts, go, groupLink, h, heading, link, live, notice, reload, topicLink} from '../dom.js';
import {count, millis, rate, time} from '../format.js';
import {t} from '../i18n.js';
import {pagedTable, searchList, table} from '../table.js';

export const clientLink = (group, clientId) => link(h('code', clientId), 'client', {group, clientId});
const groupOf = c => c.kind === 'consumer' ? groupLink(c.group) : c.group;
const figure = (label, key, format) => [label, row => key in row ? format(row[key]) : '–', 'number'];

export const clientsPage = params => [heading(t('Clients')), searchList({path: 'client/list', params, seconds: 10,
  empty: t('No client is connected.'),
  columns: [
    [t('Role'), c => badge(t(c.kind))], [t('Group'), groupOf], [t('Client id'), c => clientLink(c.group, c.clientId)],
    [t('Address'), c => h('code', c.address)], [t('Language'), c => c.language], [t('Protocol version'), c => c.version],
  ]})];

const report = c => [
  [c.note, c.threadsNote].map(note => note && notice('info', t(note))),
  card('', facts([
    [t('Role'), t(c.kind)], [t('Group'), groupOf(c)], [t('Address'), h('code', c.address)], [t('Language'), c.language],
    [t('Library version'), c.library], [t('Protocol version'), c.version], [t('Running since'), time(c.started)],
  ])),
  c.threads && card(t('Thread dump'), h('pre', c.threads)),
  c.topics.length > 0 && card(t('Subscriptions'), table([
    [t('Topic'), s => topicLink(s.topic)], [t('Filter'), s => h('code', s.filter)],
    figure(t('Pull rate'), 'pullRate', rate), figure(t('Pull time'), 'pullMs', millis),
    figure(t('Success rate'), 'consumeRate', rate), figure(t('Consume time'), 'consumeMs', millis),
    figure(t('Failure rate'), 'failRate', rate), figure(t('Failed in the last hour'), 'failedLastHour', count),
  ], c.topics)),
  c.queues.length > 0 && card(t('Queues'), pagedTable([
    [t('Topic'), q => [topicLink(q.topic), ' ', q.dropped && badge(t('given up'))]], [t('Broker'), q => q.broker],
    figure(t('Queue'), 'queue', String), figure(t('Offset'), 'offset', count), figure(t('In flight'), 'held', count),
    [t('Last pull'), q => time(q.lastPull)], [t('Last consumption'), q => time(q.lastConsume)],
  ])(c.queues)),
  c.settings.length > 0 && card(t('Settings'), facts(c.settings.map(s => [s.key, s.value]), 'keys')),
];

export const clientPage = ({group, clientId, threads}) => [
  heading(clientId, button(t('Refresh'), reload), button(t('Thread dump'), () => go('client', {group, clientId, threads: 1}))),
  live(() => call('client/get', {group, clientId, threads: Boolean(threads)}), report),
];
