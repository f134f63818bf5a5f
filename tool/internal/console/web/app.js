// The frame of the console: login, navigation and routing.
import {call} from './api.js';
import {button, fill, h, href, notice, problems} from './dom.js';
import {form} from './form.js';
import {language, switchLanguage, t} from './i18n.js';
import {auditPage, policiesPage, usersPage} from './pages/access.js';
import {clientPage, clientsPage} from './pages/clients.js';
import {clusterPage, statsPage} from './pages/cluster.js';
import {deadLettersPage} from './pages/dead-letters.js';
import {groupPage, groupsPage} from './pages/groups.js';
import {messagePage, messagesPage, tailPage} from './pages/messages.js';
import {mirrorPage, mirrorsPage} from './pages/mirrors.js';
import {timersPage, transactionsPage} from './pages/pending.js';
import {settingsPage} from './pages/settings.js';
import {replicasPage} from './pages/replicas.js';
import {topicPage, topicsPage} from './pages/topics.js';

// Each entry of the menu leads to the first of its pages.
const sections = [
  [t('Cluster'), {cluster: clusterPage, replicas: replicasPage, stats: statsPage}],
  [t('Topics'), {topics: topicsPage, topic: topicPage}],
  [t('Groups'), {groups: groupsPage, group: groupPage}],
  [t('Messages'), {messages: messagesPage, message: messagePage, tail: tailPage}],
  [t('Dead letters'), {dead: deadLettersPage}],
  [t('Timers'), {timers: timersPage}],
  [t('Transactions'), {transactions: transactionsPage}],
  [t('Mirrors'), {mirrors: mirrorsPage, mirror: mirrorPage}],
  [t('Clients'), {clients: clientsPage, client: clientPage}],
  [t('Settings'), {settings: settingsPage}],
  [t('Users'), {users: usersPage}],
  [t('Policies'), {policies: policiesPage}],
  [t('Audit log'), {audit: auditPage}],
];

let session = {};

function loginPage() {
  const outcome = h('div.stack');
  const fields = [
    {name: 'user', label: t('User'), required: true, autocomplete: 'username', autofocus: true},
    {name: 'password', label: t('Password'), type: 'password', required: true, autocomplete: 'current-password'},
  ];
  async function logIn(values) {
    const result = await call('login', values);
    if (result.error) fill(outcome, problems(result));
    else await start();
  }
  return h('div.card.login.stack', h('h1', t('Log in')), h('span.soft', t('Use an account of the brokers’ access control.')),
    !isSecureContext && notice('warn', t('This connection is not encrypted.')),
    form('stack', fields, logIn, outcome, h('button.primary', t('Log in'))));
}

/** Each context has a console of its own, beside this one. */
function contextSwitch(page) {
  const {context, contexts} = session;
  if (!contexts) return context && h('b.context', context);
  return h('select.context', {name: 'context', ariaLabel: t('Cluster'), onchange: e => location.assign(`../${e.target.value}/#${page}`)},
    contexts.map(name => h('option', {selected: name === context}, name)));
}

function show() {
  const [name, query] = (location.hash.slice(1) || 'cluster').split('?');
  const [title, pages] = sections.find(([, pages]) => Object.hasOwn(pages, name)) ?? [];
  const logOut = () => call('logout', {}).then(() => location.reload());
  document.title = [title, session.context, 'Skylark'].filter(Boolean).join(' · ');
  document.querySelector('dialog')?.close();
  fill(document.querySelector('aside'),
    h('a.brand', {href: '#cluster'}, h('img', {src: 'logo.svg', alt: '', width: 28, height: 28}), 'Skylark'),
    contextSwitch(Object.keys(pages ?? {})[0] ?? ''),
    !session.loginRequired && h('nav', sections.map(([label, own]) =>
      h('a', {href: href(Object.keys(own)[0]), ariaCurrent: own === pages ? 'page' : null}, label))),
    h('footer', h('small', session.nameServers?.join(' ')), session.user && button(t('Log out {0}', session.user), logOut),
      button(language === 'en' ? '中文' : 'English', switchLanguage)));
  const page = session.loginRequired ? loginPage : pages?.[name] ?? (() => notice('bad', t('There is no such page.')));
  fill(document.querySelector('main'), page(Object.fromEntries(new URLSearchParams(query))));
}

async function start() {
  session = (await call('session')).data ?? {};
  show();
}

document.documentElement.lang = language;
await start();
addEventListener('hashchange', show);
addEventListener('session-changed', () => session.loginRequired || start());
