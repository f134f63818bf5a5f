// The language of the page. English texts are their own keys.
import zhServer from './zh-server.js';
import zh from './zh.js';

export const language = (localStorage.language ?? navigator.language).startsWith('zh') ? 'zh-CN' : 'en';

/** Translates a text and fills in {0}, {1} and so on. */
export function t(text, ...values) {
  const translated = language !== 'en' && Object.hasOwn(zh, text) ? zh[text] : text;
  return translated.replace(/\{(\d)\}/g, (all, i) => values[i] ?? all);
}

const phrases = new Map(), maxPhrases = 5000;

/** Keeps the message ids and arguments that came with a response, by their English text. */
export function remember(received) {
  if (phrases.size > maxPhrases) phrases.clear();
  for (const [text, phrase] of Object.entries(received)) phrases.set(text, phrase);
}

/** Returns a message's translation and arguments. An entry that spells out one argument, such as "retry {} is waiting", wins. */
function lookUp({id, args}) {
  for (const fixed of [...args.keys(), -1]) {
    let i = 0;
    const key = id.replace(/\{\}/g, slot => i++ === fixed ? args[fixed] : slot);
    if (Object.hasOwn(zhServer, key)) return [zhServer[key], args.filter((_, at) => at !== fixed)];
  }
}

// A text without an id, such as a broker's remark, is matched against the entries. The most specific come first.
const templates = Object.entries(zhServer).map(([english, chinese]) => ({parts: english.split('{}'), chinese}))
  .sort((a, b) => b.parts.join('').length - a.parts.join('').length);
const isPhrase = text => /[a-z]+ [a-z]+ [a-z]/.test(text);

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
  // A template of one small word, such as "{} on {}", would fit many sentences.
  const weak = !first && /^ +[a-z]+ $/.test(rest.join(''));
  return at === text.length && !(weak && values.some(isPhrase)) ? values : undefined;
}

/** Translates a text of the server, and the texts within it. Names, quoted input and unknown texts stay as they are. */
export function said(text, depth = 0) {
  if (language === 'en' || !text?.includes(' ') || /^"[^"]*"$/.test(text) || depth > 12) return text;
  if (Object.hasOwn(zh, text)) return zh[text];
  const fill = (chinese, values, next = 0) => chinese.replace(/\{(\d?)\}/g, (_, i) => said(values[i || next++], depth + 1));
  const known = phrases.has(text) && lookUp(phrases.get(text));
  if (known) return fill(...known);
  const lines = text.split('\n');
  if (lines.length > 1 && !lines[0].endsWith(':')) return lines.map(line => said(line, depth + 1)).join('\n');
  const items = text.startsWith(', ') ? text.split(/(?=, )/) : []; // a list of any length that ends a sentence
  if (items.length > 1) return items.map(item => said(item, depth + 1)).join('');
  for (const {parts, chinese} of templates) {
    const values = variableParts(parts, text);
    if (values) return fill(chinese, values);
  }
  return text;
}

export function switchLanguage() {
  localStorage.language = language === 'en' ? 'zh-CN' : 'en';
  location.reload();
}
