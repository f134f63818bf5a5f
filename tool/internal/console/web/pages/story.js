// The story of a message, on one timeline.
import {badge, card, groupLink, h, reload} from '../dom.js';
import {form} from '../form.js';
import {millis, time} from '../format.js';
import {t} from '../i18n.js';
import {clientLink} from './clients.js';

const events = {
  'sent': [t('Sent'), 'info'], 'sent again': [t('Sent again'), 'warn'], 'send failed': [t('Send failed'), 'bad'],
  'committed': [t('Transaction committed'), 'info'], 'rolled back': [t('Transaction rolled back'), 'warn'],
  'undecided': [t('Transaction undecided'), 'warn'], 'given up': [t('Transaction given up'), 'bad'],
  'resumed': [t('Transaction resumed'), 'info'],
  'due': [t('Delay ends'), 'info'], 'recalled': [t('Recalled'), 'warn'], 'recall failed': [t('Recall failed'), 'bad'],
  'delivered': [t('Delivered to a client'), 'info'], 'consumed': [t('Consumption succeeded'), 'good'],
  'failed': [t('Consumption failed'), 'bad'],
  'retried': [t('Queued for a retry'), 'warn'], 'dead': [t('Dead letter'), 'bad'], 'resent': [t('Resent'), 'warn'],
};

/** The clients' own trace topic, which the browser remembers. */
export const traceTopic = () => localStorage.traceTopic || undefined;

const exactTime = text => `${time(text)}.${String(new Date(text).getMilliseconds()).padStart(3, '0')}`;

function step(e) {
  const [label, tone] = events[e.event];
  const isClientId = e.group && e.client?.includes('@'); // some traces have only the host
  return h(`li.${tone}`, h('time.soft', {dateTime: e.time}, exactTime(e.time)), h('div.row',
    badge(label, tone), e.group && groupLink(e.group), e.attempt > 0 && h('span', t('attempt {0}', e.attempt)),
    isClientId ? clientLink(e.group, e.client) : e.client && h('code', e.client),
    e.tookMs >= 0 && h('span.soft', millis(e.tookMs)), e.detail && h('span', t(e.detail))));
}

export function storyCard({story, note}) {
  const field = {name: 'traceTopic', label: t('Trace topic of the clients'), value: traceTopic(), placeholder: 'RMQ_SYS_TRACE_TOPIC'};
  const remember = values => {
    localStorage.traceTopic = values.traceTopic ?? '';
    reload();
  };
  return card(t('Story'), h('ol.story', story.map(step)), note && h('div.pager.soft', t(note)),
    h('details.pager', {open: Boolean(traceTopic())}, h('summary.soft', t('Read another trace topic')),
      form('row', [field], remember, h('button', t('Read the trace')))));
}
