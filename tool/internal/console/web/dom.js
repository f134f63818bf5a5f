// The elements that pages are made of. Strings always become text nodes, never markup.
import {argumentsOf, said, t} from './i18n.js';

// These two characters would reverse the text behind them.
const showOverrides = text => text.replace(/[\u202d\u202e]/g, c => `\\u${c.charCodeAt(0).toString(16)}`);
const flatten = children => children.flat(Infinity).filter(c => c || c === 0).map(c => typeof c === 'string' ? showOverrides(c) : c);

/** Builds an element, such as h('p.soft', {title}, 'text'). The properties are optional. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = document.createElement(tag);
  element.classList.add(...classes.filter(Boolean));
  if (children[0]?.constructor === Object) Object.assign(element, children.shift());
  return fill(element, children);
}

export function fill(element, ...children) {
  element.replaceChildren(...flatten(children));
  return element;
}

export function href(page, params = {}) {
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => value || value === 0)).toString();
  return `#${page}${query && '?' + query}`;
}

/** Shows a page, also if it is the current one. */
export function go(page, params) {
  history.pushState(null, '', href(page, params));
  reload();
}

export const reload = () => dispatchEvent(new Event('hashchange'));
export const link = (text, page, params) => h('a', {href: href(page, params)}, text);
export const linkButton = (text, page, params) => h('a.button', {href: href(page, params)}, text);
export const topicLink = topic => link(topic, 'topic', {topic});
export const groupLink = group => link(group, 'group', {group});
export const button = (text, onclick, style = '') => h(`button.${style}`, {type: 'button', onclick}, text);
export const badge = (text, tone = '') => h(`span.badge.${tone}`, text);
export const notice = (tone, ...content) => h(`div.notice.${tone}`, {role: tone === 'bad' ? 'alert' : 'note'}, content);
export const card = (title, ...content) => h('section.card', title && h('h2', title), content);
export const heading = (title, ...actions) => h('header.row', h('h1', title), h('div.row', actions));
export const tile = (label, value, ...rest) => h('div.tile', h('span.soft', label), h('strong', value), rest);
export const facts = (pairs, style = '') =>
  h(`dl.${style}`, pairs.map(([name, value]) => (value || value === 0) && [h('dt', name), h('dd', value)]));

/** The reason comes before a broker's response code, which may be NO_PERMISSION or SYSTEM_ERROR for a mere typing error. */
function failure(error) {
  const [request, name, code, reason] = argumentsOf('{} answered {} ({}): {}', error) ?? [];
  if (!reason || error.includes('\n')) return notice('bad', said(error));
  const footnote = h('p', h('small', `${request} → ${name} (${code})`));
  return notice('bad', [said(error, `${request} answered ${name} (${code}): `), footnote]);
}

export const problems = ({error, warnings = []}) => [error && failure(error), warnings.map(w => notice('warn', said(w)))];

export function toast(tone, text) {
  const element = notice(tone, said(text));
  document.getElementById('toasts').append(element);
  setTimeout(() => element.remove(), tone === 'good' ? 3000 : 12000);
}

/** Shows what load() returns, again every so many seconds while the element is on screen. Old data outlasts an error. */
export function live(load, render, seconds = 0, waiting = t('Loading…')) {
  const notices = h('div.stack');
  const content = h('div.stack', h('div.empty', waiting));
  const element = h('div.stack', notices, content);
  let shown, shownProblems;
  async function refresh() {
    const {data, ...trouble} = await load();
    if (shownProblems !== (shownProblems = JSON.stringify(trouble))) fill(notices, problems(trouble));
    if (data && shown !== (shown = JSON.stringify(data))) fill(content, render(data));
    else if (!shown) fill(content);
    if (seconds && !trouble.denied) setTimeout(tick, seconds * 1000); // each denial goes to the audit log
  }
  function tick() {
    const selecting = !getSelection().isCollapsed && content.contains(getSelection().anchorNode);
    if (!element.isConnected) return;
    if (document.hidden || selecting || content.querySelector(':focus-visible')) setTimeout(tick, 500);
    else refresh();
  }
  refresh();
  return element;
}
