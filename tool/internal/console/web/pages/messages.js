// Finding, following, reading and sending messages.
import {call} from '../api.js';
import {badge, button, card, facts, go, groupLink, h, heading, link, linkButton, live, notice, reload, topicLink} from '../dom.js';
import {changeDialog, form, instant} from '../form.js';
import {count, time} from '../format.js';
import {said, t} from '../i18n.js';
import {pagedTable, table} from '../table.js';
import {bodyCard, bodyColumn} from './body.js';
import {importDialog} from './message-file.js';
import {contentFields, filled, messageList, timeFields} from './search.js';
import {storyCard, traceTopic} from './story.js';

export {download} from './message-file.js';

const listed = 200;
const stateTones = {'consumed': 'good', 'in-flight': 'info', 'waiting': 'warn', 'retried': 'warn', 'dead': 'bad'};

/** Ids differ at their end, so a long one is cut at its beginning. Copying it gives the whole. */
export const idText = id => h('code.id', {title: id}, h('bdi', id));
export const messageLink = m => link(idText(m.id || m.offsetId), 'message', {id: m.offsetId, key: m.id, topic: m.topic, offset: m.offset});

const deadPrefix = '%DLQ%';
const placeOf = ({topic}) => topic.startsWith(deadPrefix)
  ? [badge(t('dead'), 'bad'), ' ', groupLink(topic.slice(deadPrefix.length))] : topicLink(topic);
const columns = ({topic, contains}) => [
  [t('Time'), m => time(m.stored)], [t('Message id'), messageLink],
  ...topic ? [[t('Tag'), m => m.tag], [t('Keys'), m => m.keys]] : [[t('Topic'), placeOf]], bodyColumn(contains),
];

/** Without ids it resends all that no bulk resend has covered. */
export function resend(group, ids) {
  changeDialog({title: t('Resend to {0}', group), path: 'dlq/resend', verb: t('Preview'), args: v => ({...v, group, ids}),
    fields: [{name: 'toTopic', label: t('Publish to the topic instead, for all its groups'), type: 'checkbox'}]}).requestSubmit();
}

const showSent = ({topic}, {sent}) => go('message', {id: sent.offsetId, topic});

export const sendButton = (topic, done = showSent) => button(t('Send a test message'), () => changeDialog({
  title: t('Send a test message'), path: 'message/send', verb: t('Send'), done,
  fields: [
    {name: 'topic', label: t('Topic'), value: topic ?? 'demo', required: true, suggest: 'topic/list'},
    {name: 'body', label: t('Body'), type: 'textarea', value: 'Hello, Skylark!', required: true},
    {name: 'tag', label: t('Tag')}, {name: 'keys', label: t('Keys')},
    {name: 'delay', label: t('Delay'), placeholder: '30s, 10m, 2h'},
    {name: 'create', label: t('Create the topic if it does not exist'), type: 'checkbox', value: !topic},
  ],
}), 'primary');

const nothingFound = topic => [
  h('p', t('No message matches.'), ' ', t('Delayed messages that still wait and open transactions are not searched.')),
  link(t('Timers'), 'timers', {topic}), ' · ', link(t('Transactions'), 'transactions', {topic}),
];

function results({topic, key, contains, where, from, to, broker = '', queue, fromOffset}) {
  const number = text => text && Number(text);
  const args = {topic, key, contains, where, from: instant(from), to: instant(to), queue: number(queue), fromOffset: number(fromOffset)};
  return messageList({path: topic ? 'message/list' : 'message/search', args, query: {broker}, columns: columns(args),
    title: queue && `${broker} / ${t('Queue')} ${queue}`, empty: nothingFound(topic)});
}

export function messagesPage(params) {
  const {topic, contains, where, key} = params;
  const asked = topic || contains || where || key;
  const fields = filled([
    {name: 'topic', label: t('Topic'), suggest: 'topic/list', placeholder: t('all topics')}, ...contentFields,
    {name: 'id', label: t('Message id')}, {name: 'key', label: t('Key')}, ...timeFields,
  ], params);
  const search = v => v.id ? go('message', {id: v.id, topic: v.topic}) : go('messages', v);
  return [
    heading(t('Messages'), topic && linkButton(t('Live tail'), 'tail', {topic, contains, where}),
      button(t('Send a file'), () => importDialog(topic)), sendButton(topic)),
    form('row.search', fields, search, h('button.primary', t('Search'))),
    asked ? results(params) : card('', h('div.empty', t('Enter a text from a body, a topic, or the id of a message.'))),
    !asked && live(() => call('topic/list', {limit: 20}),
      ({items}) => h('div.row', items.map(({name}) => linkButton(name, 'messages', {topic: name})))),
  ];
}

export function tailPage({topic, contains, where}) {
  let state = {items: [], skipped: 0};
  let cursor, paused;
  async function poll() {
    const {data, ...trouble} = paused ? {} : await call('message/tail', {topic, contains, where, cursor, sample: true, limit: 100});
    if (data) {
      cursor = data.cursor;
      state = {items: [...data.items.reverse(), ...state.items].slice(0, listed), skipped: state.skipped + data.skipped};
    }
    return {...trouble, data: cursor && state};
  }
  const pause = button(t('Pause'), () => {
    paused = !paused;
    pause.textContent = paused ? t('Resume') : t('Pause');
  });
  const filter = form('row.search', filled(contentFields, {contains, where}), v => go('tail', {...v, topic}), h('button', t('Search')));
  return [heading([t('Live tail'), ' · ', topicLink(topic)], pause, sendButton(topic, () => {})), filter, live(poll, ({items, skipped}) => [
    skipped > 0 && notice('info', t('The topic is faster than this page: {0} messages were left out.', count(skipped))),
    card('', table(columns({topic, contains}), items, t('Waiting for new messages…'))),
  ], 1)];
}

function messageView({message: m, groups, story, note}) {
  const deadId = group => m.storedIn === deadPrefix + group ? m.offsetId : m.id;
  return [
    groups.filter(d => d.state === 'dead').map(({group, deadLetter}) => notice('bad', h('div.row',
      t('The group {0} failed to consume this message, and has given it up.', group),
      button(t('Resend to {0}', group), () => resend(group, [deadLetter ?? deadId(group)]))))),
    m.held && m.due && notice('info', t('A delayed message for {0}, due at {1}.', m.topic, time(m.due))),
    bodyCard(m),
    card(t('Where is it?'), pagedTable([
      [t('Group'), d => groupLink(d.group)], [t('State'), d => badge(t(d.state), stateTones[d.state])],
      [t('Detail'), d => d.state === 'dead' ? said(d.detail).replace(/\d{4}-\d\d-\d\dT\S+/, time) : said(d.detail), 'wrap'],
    ], t('No group reads this topic.'))(groups)),
    storyCard({story, note}),
    card(t('Message'), facts([
      [t('Message id'), h('code', m.id)], [t('Offset id'), h('code', m.offsetId)], [t('Topic'), topicLink(m.topic)],
      [t('State'), m.held && badge(t(m.held), 'warn')], [t('Due'), time(m.due)], [t('Broker'), m.broker],
      [t('Queue'), !m.held && m.queue], [t('Offset'), !m.held && m.offset], [t('Tag'), m.tag], [t('Keys'), m.keys],
      [t('Time'), time(m.stored)], [t('Producer'), m.producer], [t('Retries'), m.retries],
    ])),
    card(t('Properties'), facts(Object.entries(m.properties ?? {}), 'keys')),
  ];
}

/** key is the producer's id, which also finds a message that has left the local log. */
export function messagePage({id, key, topic, offset}) {
  async function load() {
    const result = await call('message/track', {id, topic, offset: offset && Number(offset), traceTopic: traceTopic()});
    return result.error && key ? call('message/track', {id: key, topic, traceTopic: traceTopic()}) : result;
  }
  return [heading(t('Message'), button(t('Refresh'), reload)), live(load, messageView)];
}
