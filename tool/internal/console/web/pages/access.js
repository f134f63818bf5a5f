// Users, their policies and the audit log.
import {badge, button, h, heading, link} from '../dom.js';
import {attributeField, changeDialog, splitList, withAttributes} from '../form.js';
import {time} from '../format.js';
import {said, t} from '../i18n.js';
import {searchList} from '../table.js';

const actions = ['Pub', 'Sub', 'Get', 'List', 'Create', 'Update', 'Delete', 'All'];

function rowButtons(edit, name, path, args) {
  const remove = () => changeDialog({title: t('Delete {0}?', name), path, verb: t('Delete'), args: () => args});
  return h('div.row.end', button(t('Edit'), edit), button(t('Delete'), remove, 'bad'));
}

function editUser(user) {
  const limit = (name, label) => attributeField(name, label, user?.attributes, t('default; a number, or unlimited'));
  const fields = [
    {name: 'user', label: t('Name'), value: user?.name, readOnly: Boolean(user), required: true},
    {name: 'password', label: t('Password'), type: 'password', autocomplete: 'new-password', required: !user,
      placeholder: user ? t('unchanged') : ''},
    limit('max.send.rate', t('Sent messages a second, on each broker')),
    limit('max.send.bytes', t('Sent bytes a second, on each broker')),
    limit('max.connections', t('Connections to each server')),
    {name: 'super', label: t('Super user'), type: 'checkbox', value: user?.super},
    {name: 'disabled', label: t('Disabled'), type: 'checkbox', value: user?.disabled},
  ];
  changeDialog({title: user?.name ?? t('New user'), path: user ? 'user/update' : 'user/create', fields,
    args: v => withAttributes(fields, v)});
}

export const usersPage = params => [
  heading(t('Users'), button(t('New user'), () => editUser(), 'primary')),
  searchList({path: 'user/list', params, columns: [
    [t('Name'), u => h('b', u.name)],
    [t('Rights'), u => u.super ? badge(t('Super user'), 'info') : link(t('Policies'), 'policies', {search: u.name})],
    [t('State'), u => u.disabled ? badge(t('Disabled'), 'bad') : badge(t('Active'), 'good')],
    [t('Limits'), u => Object.entries(u.attributes ?? {}).map(e => e.join('=')).join(', '), 'wrap'],
    [t('Brokers'), u => u.brokers.join(', ')],
    ['', u => rowButtons(() => editUser(u), u.name, 'user/delete', {user: u.name})],
  ]}),
];

function editPolicy(p) {
  const identity = {required: true, readOnly: Boolean(p)};
  changeDialog({title: p?.resource ?? t('New policy'), path: 'policy/set',
    args: v => ({...v, default: p?.default, actions: splitList(v.actions), sources: splitList(v.sources)}),
    fields: [
      {name: 'user', label: t('User'), value: p?.user, suggest: 'user/list', ...identity},
      {name: 'resource', label: t('Resource'), value: p?.resource, placeholder: 'Topic:orders*', ...identity},
      {name: 'actions', label: t('Actions'), value: p?.actions?.join(', '), placeholder: actions.join(', '), required: true},
      {name: 'sources', label: t('Source addresses'), value: p?.sources?.join(', '), placeholder: t('any, or such as 10.0.0.0/8')},
      {name: 'deny', label: t('Deny'), type: 'checkbox', value: p?.deny},
    ]});
}

export const policiesPage = params => [
  heading(t('Policies'), button(t('New policy'), () => editPolicy(), 'primary')),
  searchList({path: 'policy/list', params, columns: [
    [t('User'), p => h('b', p.user)], [t('Resource'), p => [h('code', p.resource), ' ', p.default && badge(t('default'))]],
    [t('Actions'), p => [p.deny ? badge(t('Deny'), 'bad') : badge(t('Allow'), 'good'), ' ', p.actions?.join(', ')]],
    [t('Source addresses'), p => p.sources?.join(', ')], [t('Brokers'), p => p.brokers.join(', ')],
    ['', p => rowButtons(() => editPolicy(p), p.resource, 'policy/delete', {user: p.user, resource: p.resource, default: p.default})],
  ]}),
];

export const auditPage = params => [
  heading(t('Audit log')),
  h('span.soft', t('The latest changes and denials since each broker started.')),
  searchList({path: 'audit/list', params, seconds: 10, columns: [
    [t('Time'), r => time(r.time)], [t('User'), r => [h('div', r.user), h('small', r.remote)]], [t('Broker'), r => r.broker],
    [t('Request'), r => [h('div', h('code', said(r.request))), r.denied ? said(r.result) : r.target], 'wrap.wide'],
    [t('Result'), r => r.denied ? badge(t('denied'), 'bad') : badge(said(t(r.result)), r.result === 'SUCCESS' ? 'good' : 'warn')],
  ]}),
];
