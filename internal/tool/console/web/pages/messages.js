// Finding, following, reading and sending messages.
import {call} from '../api.js';
import {badge, button, card, facts, go, groupLink, h, heading, link, linkButton, live, notice, reload, topicLink} from '../dom.js';
import {changeDialog, form, instant} from '../form.js';
import {bytes, count, time} from '../format.js';
import {t} from '../i18n.js';
import {pagedTable, table} from '../table.js';
import {storyCard, traceTopic} from './story.js';

const listed = 200;
const shownCharacters = 100_000;
const stateTones = {'consumed': 'good', 'in-flight': 'info', 'waiting': 'warn', 'retried': 'warn', 'dead': 'bad'};

export const messageLink = m => link(h('code', m.id || m.offsetId), 'message', {id: m.offsetId, key: m.id, topic: m.topic});
export const bodyColumn = [t('Body'), m => m.encoding ? badge(t('binary, {0}', bytes(m.size))) : h('code', m.body.slice(0, 300)), 'fill'];
const columns = [
  [t('Time'), m => time(m.stored)], [t('Message id'), messageLink], [t('Tag'), m => m.tag], [t('Keys'), m => m.keys], bodyColumn,
];

export function download(name, content) {
  const url = URL.createObjectURL(new Blob([content], {type: 'application/octet-stream'}));
  h('a', {href: url, download: name}).click();
  setTimeout(URL.revokeObjectURL, 60_000, url);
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

function results({topic, key, from, to, broker = '', queue, fromOffset}) {
  const number = text => text && Number(text);
  const args = {topic, key, from: instant(from), to: instant(to), queue: number(queue), fromOffset: number(fromOffset), limit: listed};
  return live(() => call('message/list', args, {broker}), ({items, total}) => [
    total > items.length && h('span.soft', t('{0} of {1} messages. Narrow the time to see others.', items.length, count(total))),
    card(queue && `${broker} / ${t('Queue')} ${queue}`, pagedTable(columns, t('No message matches.'))(items)),
  ]);
}

export function messagesPage(params) {
  const {topic} = params;
  const fields = [
    {name: 'topic', label: t('Topic'), suggest: 'topic/list'}, {name: 'id', label: t('Message id')}, {name: 'key', label: t('Key')},
    {name: 'from', label: t('From'), type: 'datetime-local', step: 1}, {name: 'to', label: t('To'), type: 'datetime-local', step: 1},
  ].map(field => ({...field, value: params[field.name]}));
  const search = v => v.id ? go('message', {id: v.id, topic: v.topic}) : go('messages', v);
  return [
    heading(t('Messages'), topic && linkButton(t('Live tail'), 'tail', {topic}), sendButton(topic)),
    form('row', fields, search, h('button.primary', t('Search'))),
    topic ? results(params) : card('', h('div.empty', t('Enter a topic, or the id of a message.'))),
    !topic && live(() => call('topic/list', {limit: 20}),
      ({items}) => h('div.row', items.map(({name}) => linkButton(name, 'messages', {topic: name})))),
  ];
}

export function tailPage({topic}) {
  let state = {items: [], skipped: 0};
  let cursor, paused;
  async function poll() {
    const {data, ...trouble} = paused ? {} : await call('message/tail', {topic, cursor, sample: true, limit: 100});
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
  return [heading([t('Live tail'), ' · ', topicLink(topic)], pause, sendButton(topic, () => {})), live(poll, ({items, skipped}) => [
    skipped > 0 && notice('info', t('The topic is faster than this page: {0} messages were left out.', count(skipped))),
    card('', table(columns, items, t('Waiting for new messages…'))),
  ], 1)];
}

/** Indents JSON without parsing its numbers, which would round large ones. Other text stays as it is. */
function indented(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => '\n' + '  '.repeat(Math.min(depth, 20));
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, token => {
    if (token === '{' || token === '[') return depth++, token + line();
    if (token === '}' || token === ']') return depth--, line() + token;
    return token === ',' ? token + line() : token === ':' ? ': ' : token.trim();
  });
}

function messageView({message: m, groups, story, note}) {
  const content = () => m.encoding ? Uint8Array.from(atob(m.body), c => c.charCodeAt(0)) : m.body;
  return [
    card([t('Body'), ' ', h('small', bytes(m.size), ' ', m.encoding)], h('pre', indented(m.body.slice(0, shownCharacters))),
      h('div.row.end.pager', m.body.length > shownCharacters && h('small', t('Only the beginning is shown.')),
        button(t('Download'), () => download(`${m.offsetId}.bin`, content())))),
    card(t('Where is it?'), pagedTable([
      [t('Group'), d => groupLink(d.group)], [t('State'), d => badge(t(d.state), stateTones[d.state])],
      [t('Detail'), d => t(d.detail), 'wrap'],
    ], t('No group reads this topic.'))(groups)),
    storyCard({story, note}),
    card(t('Message'), facts([
      [t('Message id'), h('code', m.id)], [t('Offset id'), h('code', m.offsetId)], [t('Topic'), topicLink(m.topic)],
      [t('Broker'), m.broker], [t('Queue'), m.queue], [t('Offset'), m.offset], [t('Tag'), m.tag], [t('Keys'), m.keys],
      [t('Time'), time(m.stored)], [t('Producer'), m.producer], [t('Retries'), m.retries],
    ])),
    card(t('Properties'), facts(Object.entries(m.properties ?? {}))),
  ];
}

/** key is the producer's id, which also finds a message that has left the local log. */
export function messagePage({id, key, topic}) {
  async function load() {
    const result = await call('message/track', {id, topic, traceTopic: traceTopic()});
    return result.error && key ? call('message/track', {id: key, topic, traceTopic: traceTopic()}) : result;
  }
  return [heading(t('Message'), button(t('Refresh'), reload)), live(load, messageView)];
}
