// Mirrors of other clusters.
import {call} from '../api.js';
import {badge, button, card, fill, go, h, heading, link, live, notice, tile, topicLink} from '../dom.js';
import {changeDialog, mirrorQueueColumns, splitList} from '../form.js';
import {count, duration, rate} from '../format.js';
import {said, t} from '../i18n.js';
import {pagedTable, searchList, table} from '../table.js';

const tones = {interrupted: 'bad', stopped: 'bad', paused: 'warn', unproven: 'warn', copying: 'good',
  mirrored: 'good', finished: 'good'};
const state = row => badge(t(row.state), tones[row.state] ?? 'info');
const lag = [t('Lag'), row => count(row.lag), 'number'];
const behind = [t('Behind by'), row => duration(row.lagSeconds), 'number'];

function create() {
  changeDialog({title: t('New mirror'), path: 'mirror/create', verb: t('Check'), preview: true,
    done: ({mirror}) => go('mirror', {mirror}),
    args: v => ({...v, topics: splitList(v.topics), map: Object.fromEntries(splitList(v.map).map(pair => pair.split('=')))}),
    fields: [
      {name: 'mirror', label: t('Name'), required: true},
      {name: 'from', label: t('Name servers of the source'), placeholder: '10.0.0.1:9876;10.0.0.2:9876', required: true},
      {name: 'topics', label: t('Topics'), placeholder: t('all, or names separated by commas')},
      {name: 'map', label: t('Broker names that differ'), placeholder: 'old-a=broker-a', pattern: '[^,=]+=[^,=]*(,[^,=]+=[^,=]*)*'},
      {name: 'rate', label: t('Received messages a second, on each broker'), type: 'number', min: 1, placeholder: t('no limit')},
      {name: 'routeToSource', label: t('Route clients to the source until the promotion'), type: 'checkbox'},
      {name: 'copyUsers', label: t('Copy users and policies'), type: 'checkbox'},
      {name: 'sourceAccessKey', label: t('User at the source')},
      {name: 'sourceSecretKey', label: t('Password'), type: 'password', autocomplete: 'new-password'},
      {name: 'sourceTls', label: 'TLS', type: 'checkbox'},
      {name: 'sourceCa', label: t('Private authority (PEM)'), type: 'textarea', rows: 2},
    ]});
}

export const mirrorsPage = params => [
  heading(t('Mirrors'), button(t('New mirror'), create, 'primary')),
  searchList({path: 'mirror/list', params, seconds: 5, empty: t('This cluster mirrors no other.'), columns: [
    [t('Name'), m => link(m.name, 'mirror', {mirror: m.name})], [t('State'), state], [t('Source'), m => m.from.join(' ')],
    [t('Topics'), m => m.patterns.join(', '), 'wrap'], lag, behind,
  ]}),
];

export function mirrorPage({mirror}) {
  const change = (verb, label, more) => button(label, () =>
    changeDialog({title: `${label}: ${mirror}`, path: `mirror/${verb}`, verb: label, args: () => ({mirror}), ...more}), more?.style);
  const promote = (topics, style) => change('promote', t('Promote'), {preview: true, style, args: v => ({...v, mirror, topics}),
    title: `${t('Promote')}: ${mirror} / ${topics[0] ?? t('all topics')}`,
    fields: [{name: 'force', label: t('By force: the source is gone'), type: 'checkbox'}]});
  const actions = h('div.row');
  const topics = pagedTable([
    [t('Topic'), row => row.state === 'held' ? row.topic : topicLink(row.topic)], [t('Broker'), row => row.broker], [t('State'), state],
    lag, behind, ['', row => row.state === 'mirrored' && promote([row.topic])],
  ]);
  const queues = pagedTable(mirrorQueueColumns);
  const stragglers = pagedTable([[t('Group'), c => c.group], [t('Client id'), c => c.clientId], [t('Address'), c => c.address]]);
  let ended = false;
  return [heading(mirror, actions), live(() => call('mirror/status', {mirror, queues: ended}), m => {
    ended = m.state === 'detached';
    fill(actions, change('delete', t('Delete'), {preview: true, style: 'bad', done: () => go('mirrors')}),
      !ended && (m.paused ? change('resume', t('Resume')) : change('pause', t('Pause'))),
      !ended && m.state !== 'finished' && promote([], 'primary'));
    return [
      m.advice && notice(tones[m.state] ?? 'info', said(m.advice)),
      h('div.tiles', tile(t('State'), t(m.state)), tile(t('Lag'), count(m.lag)), tile(t('Behind by'), duration(m.lagSeconds)),
        m.waiting >= 0 ? tile(t('Waiting at the source'), count(m.waiting)) : tile(t('Limits'), m.rate ? rate(m.rate) : t('no limit'))),
      card(t('Brokers'), table([[t('Broker'), b => b.broker], [t('Source'), b => [b.source, ' ', h('small', m.from.join(' '))]],
        [t('State'), state], lag, [t('Detail'), b => said(b.problem), 'wrap']], m.brokers)),
      m.stragglers && card(t('Clients that still use the source’s name servers'), stragglers(m.stragglers)),
      m.queues.length > 0 && card(t('Queues'), queues(m.queues)),
      card(t('Topics'), topics(m.topics)),
    ];
  }, 2)];
}
