// A group's dead letters, and their resending.
import {call} from '../api.js';
import {badge, button, card, go, h, heading, live, topicLink} from '../dom.js';
import {changeDialog, form} from '../form.js';
import {count, time} from '../format.js';
import {t} from '../i18n.js';
import {pagedTable, table} from '../table.js';
import {groupColumns} from './groups.js';
import {bodyColumn, messageLink} from './messages.js';

function resend(group, ids) {
  changeDialog({title: t('Resend to {0}', group), path: 'dlq/resend', verb: t('Preview'), args: v => ({...v, group, ids}),
    fields: [{name: 'toTopic', label: t('Publish to the topic instead, for all its groups'), type: 'checkbox'}]}).requestSubmit();
}

function letters(group, {items, total}) {
  const picked = new Set();
  const some = Object.assign(button(t('Resend selected'), () => resend(group, [...picked])), {disabled: true});
  const toggle = id => {
    if (!picked.delete(id)) picked.add(id);
    some.disabled = !picked.size;
  };
  return [
    total > 0 && h('div.row.end', h('span.soft', t('The newest {0} of {1}', items.length, count(total))), some,
      button(t('Resend all new'), () => resend(group), 'primary')),
    card('', pagedTable([
      ['', m => h('input', {type: 'checkbox', name: 'pick', ariaLabel: m.id, checked: picked.has(m.offsetId),
        onchange: () => toggle(m.offsetId)})],
      [t('Time'), m => time(m.stored)], [t('Message id'), messageLink], [t('Topic'), m => topicLink(m.origin)],
      [t('State'), m => m.resent ? badge(t('resent'), 'good') : badge(t('dead'), 'bad')], bodyColumn,
    ], t('No dead letters.'))(items)),
  ];
}

export const deadLettersPage = ({group}) => [
  heading(t('Dead letters')),
  form('row', [{name: 'group', label: t('Group'), value: group, suggest: 'group/list'}], v => go('dead', v), h('button', t('Search'))),
  group ? live(() => call('dlq/list', {group, limit: 500}), page => letters(group, page))
    : live(() => call('group/list', {deadLetters: true, limit: 200}),
      ({items}) => card('', table(groupColumns, items, t('No dead letters.')))),
];
