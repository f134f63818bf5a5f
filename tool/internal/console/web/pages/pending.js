// Messages that have not reached their topic: timers and transactions.
import {call} from '../api.js';
import {badge, button, card, go, h, heading, live, topicLink} from '../dom.js';
import {changeDialog, form} from '../form.js';
import {time} from '../format.js';
import {t} from '../i18n.js';
import {pagedTable} from '../table.js';
import {messageLink} from './messages.js';

const limit = 500;
const common = [[t('Topic'), m => topicLink(m.topic)], [t('Message id'), messageLink]];

/** An empty list proves nothing if a broker has not listed its share, as Java's cannot. */
async function load(path, topic) {
  const {data, ...trouble} = await call(path, {topic, limit});
  return {...trouble, data: data && {...data, unknown: !data.items.length && trouble.warnings?.length > 0}};
}

const page = (name, title, path, topic, draw) => [
  heading(title),
  form('row', [{name: 'topic', label: t('Topic'), value: topic, suggest: 'topic/list'}], v => go(name, v), h('button', t('Search'))),
  live(() => load(path, topic), ({items, unknown}) => !unknown && card(items.length === limit && t('The first {0}', limit), draw(items)), 10),
];

export const timersPage = ({topic}) => page('timers', t('Timers'), 'timer/list', topic,
  pagedTable([[t('Due'), m => time(m.due)], ...common, [t('Broker'), m => m.broker]], t('No delayed message is waiting.')));

function resume({offsetId, topic}) {
  changeDialog({title: t('Check again'), path: 'transaction/resume', preview: true, args: () => ({id: offsetId, topic})});
}

export const transactionsPage = ({topic}) => page('transactions', t('Transactions'), 'transaction/list', topic, pagedTable([
  [t('Time'), m => time(m.began)], ...common, [t('Producer'), m => m.group], [t('Checks'), m => m.checks, 'number'],
  [t('State'), m => [m.givenUp ? badge(t('given up'), 'bad') : badge(t('open'), 'warn'), ' ', t(m.reason)], 'wrap'],
  ['', m => m.givenUp && button(t('Check again'), () => resume(m))],
], t('No transaction is open.')));
