// A group's dead letters, and their resending.
import {call} from '../api.js';
import {badge, button, card, go, h, heading, live, topicLink} from '../dom.js';
import {form, instant} from '../form.js';
import {time} from '../format.js';
import {t} from '../i18n.js';
import {table} from '../table.js';
import {bodyColumn} from './body.js';
import {groupColumns} from './groups.js';
import {messageLink, resend} from './messages.js';
import {contentFields, filled, messageList, timeFields} from './search.js';

function letters({group, contains, where, from, to}) {
  const picked = new Set();
  const some = Object.assign(button(t('Resend selected'), () => resend(group, [...picked])), {disabled: true});
  const toggle = id => {
    if (!picked.delete(id)) picked.add(id);
    some.disabled = !picked.size;
  };
  // A bulk resend would reach beyond what a search shows.
  const all = !(contains || where || from || to) && button(t('Resend all new'), () => resend(group), 'primary');
  return messageList({
    path: 'dlq/list', args: {group, contains, where, from: instant(from), to: instant(to)}, actions: [some, all],
    empty: all ? t('No dead letters.') : t('No message matches.'),
    columns: [
      ['', m => h('input', {type: 'checkbox', name: 'pick', ariaLabel: m.id, checked: picked.has(m.offsetId),
        onchange: () => toggle(m.offsetId)})],
      [t('Time'), m => time(m.stored)], [t('Message id'), messageLink], [t('Topic'), m => topicLink(m.origin)],
      [t('State'), m => m.resent ? badge(t('resent'), 'good') : m.resentSingly ? badge(t('resent singly'), 'good') : badge(t('dead'), 'bad')],
      bodyColumn(contains),
    ],
  });
}

const fields = [{name: 'group', label: t('Group'), suggest: 'group/list'}, ...contentFields, ...timeFields];
// Without a group, the search of all topics covers the dead letters.
const search = v => go(!v.group && (v.contains || v.where) ? 'messages' : 'dead', v);

export const deadLettersPage = params => [
  heading(t('Dead letters')),
  form('row.search', filled(fields, params), search, h('button', t('Search'))),
  params.group ? letters(params)
    : live(() => call('group/list', {deadLetters: true, limit: 200}),
      ({items}) => card('', table(groupColumns, items, t('No dead letters.')))),
];
