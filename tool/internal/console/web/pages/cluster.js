// The brokers: overview and figures.
import {call} from '../api.js';
import {charts} from '../chart.js';
import {badge, card, h, heading, link, linkButton, live, notice} from '../dom.js';
import {bytes, count, millis, percent, rate} from '../format.js';
import {t} from '../i18n.js';
import {pagedTable, searchList, table} from '../table.js';
import {groupColumns} from './groups.js';
import {sendButton} from './messages.js';

const tones = {'master': 'info', 'unreachable': 'bad', 'unregistered': 'bad',
  'in sync': 'good', 'catching up': 'warn', 'disconnected': 'bad'};
const diskTone = share => share > 0.85 ? 'bad' : share > 0.75 ? 'warn' : 'good';

// Name servers forget a dead broker at once. The page keeps those that it has seen, until it is reloaded.
const seenInCluster = new Map();

export function withLost(brokers, seen = seenInCluster) {
  for (const [address, b] of seen) seen.set(address, {...b, role: 'unregistered', replication: '', behindBytes: 0, error: true});
  for (const b of brokers) seen.set(b.address, b);
  return [...seen.values()];
}

async function loadOverview() {
  const [brokers, groups] = await Promise.all([call('cluster/list'), call('group/list', {limit: 5})]);
  return {...brokers, data: brokers.data && {brokers: withLost(brokers.data.items), groups: groups.data}};
}

function tiles(chart, brokers, groups) {
  const answering = brokers.filter(b => !b.error);
  const sum = (list, key) => list.length ? list.reduce((total, b) => total + b[key], 0) : undefined;
  const worst = key => answering.length ? Math.max(...answering.map(b => b[key])) : undefined;
  return h('div.tiles',
    chart('inRate', t('Messages in'), sum(answering.filter(b => b.role === 'master'), 'inRate'), rate),
    chart('outRate', t('Messages out'), sum(answering, 'outRate'), rate),
    chart('sendP99Millis', t('Send latency, p99'), worst('sendP99Millis'), millis),
    chart('lag', t('Lag'), groups?.totalLag, count, {tone: 'warn'}),
    chart('diskUsed', t('Fullest disk'), worst('diskUsed'), percent, {tone: diskTone(worst('diskUsed')), top: 1}));
}

function addresses(b) {
  const lines = (addrs, note) => Object.entries(addrs ?? {})
    .map(([network, address]) => h('div', h('code', address), ' ', h('small', network + note)));
  return [h('code', b.address), ...lines(b.networkAddrs, ''),
    ...b.role === 'master' ? lines(b.masterAddrs, `, ${t('master')}`) : []];
}

const known = content => b => b.error ? '' : content(b);

export const replicaColumns = [
  [t('Address'), addresses],
  [t('Role'), b => badge(t(b.role), tones[b.role])],
  [t('Replication'), b => [b.replication && badge(t(b.replication), tones[b.replication]), ' ',
    b.behindBytes > 0 && h('small', bytes(b.behindBytes))]],
  [t('In'), known(b => rate(b.inRate)), 'number'],
  [t('Out'), known(b => rate(b.outRate)), 'number'],
  [t('Stored'), known(b => bytes(b.logBytes)), 'number'],
  [t('Disk'), known(b => badge(percent(b.diskUsed), diskTone(b.diskUsed))), 'number'],
];

export function clusterPage() {
  const {chart, gaps, sample} = charts({});
  const load = () => loadOverview().then(sample);
  const brokerTable = pagedTable([
    [t('Broker'), b => [link(h('b', b.name), 'replicas', {name: b.name}), ' ', h('small', b.cluster)]], ...replicaColumns,
  ], t('No broker is registered with the name servers.'));
  return [heading(t('Cluster'), linkButton(t('All figures'), 'stats'), sendButton()), live(load, ({brokers, groups}) => [
    brokers.length > 0 && brokers.every(b => !b.error && !b.logBytes) &&
      notice('info', h('b', t('The cluster is ready, and has no messages yet.')), h('p', t('Send a test message to see one here.'))),
    tiles(chart, brokers, groups),
    gaps(),
    card(t('Brokers'), brokerTable(brokers)),
    groups && card(t('Groups with the most lag'), table(groupColumns, groups.items, t('No consumer group yet.'))),
  ], 3)];
}

const valueColumns = [
  [t('Key'), s => h('code', s.key), 'wrap'], [t('Value'), s => h('code', s.value), 'wrap'],
  [t('Broker'), s => [s.broker, ' ', h('small', s.address)]],
];

export const statsPage = params =>
  [heading(t('All figures')), searchList({path: 'cluster/stats', params, columns: valueColumns, seconds: 5})];
