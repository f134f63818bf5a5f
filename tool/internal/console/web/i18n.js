// The language of the page. English texts are their own keys.
import zhRemarks from './zh-remarks.js';
import zhServer from './zh-server.js';
import zh from './zh.js';

export const language = (localStorage.language ?? navigator.language).startsWith('zh') ? 'zh-CN' : 'en';

/** Translates a text and fills in {0}, {1} and so on. In English, "messages" after a count of 1 becomes "message". */
export function t(text, ...values) {
  const translated = language !== 'en' && Object.hasOwn(zh, text) ? zh[text] : text;
  const singular = (all, i, were) => String(values[i]) === '1' ? `{${i}} message${were ? ' was' : ''}` : all;
  return translated.replace(/\{(\d)\} messages( were)?/g, singular).replace(/\{(\d)\}/g, (all, i) => values[i] ?? all);
}

const phrases = new Map(), maxPhrases = 100000;

/** Keeps the message ids and arguments that came with a response, by their English text. */
export function remember(received) {
  for (const text of phrases.keys()) {
    if (phrases.size <= maxPhrases) break;
    phrases.delete(text); // the oldest, since the page may still show the others
  }
  for (const [text, phrase] of Object.entries(received)) {
    phrases.delete(text);
    phrases.set(text, phrase);
  }
}

export const idOf = text => phrases.get(text)?.id ?? text;

/** Returns the arguments of the outermost message with this id that ends a text. */
export function argumentsOf(id, text) {
  const phrase = phrases.get(text), last = phrase?.args.at(-1);
  if (phrase?.id === id) return phrase.args;
  return last && last !== text && text.endsWith(last) ? argumentsOf(id, last) : undefined;
}

const translations = new Map(Object.entries({...zhRemarks, ...zhServer, ...zh}));

/** Returns a message's translation and arguments. An entry that spells out one argument, such as "retry {} is waiting", wins. */
function lookUp({id, args}) {
  for (const fixed of args.keys()) {
    let i = 0;
    const key = id.replace(/\{\}/g, slot => i++ === fixed ? args[fixed] : slot);
    if (translations.has(key)) return [translations.get(key), args.filter((_, at) => at !== fixed)];
  }
  return [translations.get(id), args];
}

// A remark that comes without an id is matched against its own table. The most specific entries come first.
const templates = Object.entries(zhRemarks).map(([english, chinese]) => ({parts: english.split('{}'), chinese}))
  .sort((a, b) => b.parts.join('').length - a.parts.join('').length);

/** Returns what stands between a template's fixed parts, or undefined if the text has another form. */
function variableParts([first, ...rest], text) {
  if (!text.startsWith(first) || !text.endsWith(rest.at(-1) ?? first)) return;
  const values = [];
  let at = first.length;
  for (const [i, part] of rest.entries()) {
    const found = i === rest.length - 1 ? text.length - part.length : text.indexOf(part, at);
    if (found < at) return;
    values.push(text.slice(at, found));
    if (/^,? /.test(part) && /[:;] /.test(values[i])) return; // that is another clause
    at = found + part.length;
  }
  return at === text.length ? values : undefined;
}

const isLiteral = text => !text.includes(' ') || /^"[^"]*"$/.test(text);
const fill = (chinese, values, next = 0) => chinese.replace(/\{(\d?)\}/g, (all, i) => values[i || next++] ?? all);

/** Translates a fixed text, or else a remark of a broker or a library. */
function remark(text, depth = 0) {
  if (isLiteral(text) || depth > 12) return text;
  if (translations.has(text)) return translations.get(text);
  const inner = part => remark(part, depth + 1);
  if (text.includes('\n')) return text.split('\n').map(inner).join('\n');
  for (const {parts, chinese} of templates) {
    const values = variableParts(parts, text);
    if (values) return fill(chinese, values.map(inner));
  }
  return text;
}

/**
 * Translates a text of the server by its id, and the texts within it. Names, quoted input and unknown texts stay as
 * they are. omit is a part of a remark to leave out.
 */
export function said(text, omit = '', depth = 0) {
  if (language === 'en' || !text) return text?.replace(omit, '');
  if (text.startsWith(omit)) text = text.slice(omit.length);
  const phrase = phrases.get(text);
  if (!phrase || depth > 100) return remark(text.replace(omit, ''));
  const [chinese, args] = lookUp(phrase);
  return fill(chinese ?? phrase.id.replaceAll('}; {', '}；{'), args.map(arg => said(arg, omit, depth + 1)));
}

export function switchLanguage() {
  localStorage.language = language === 'en' ? 'zh-CN' : 'en';
  location.reload();
}
