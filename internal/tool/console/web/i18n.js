// The language of the page. English texts are their own keys.
import zh from './zh.js';

export const language = (localStorage.language ?? navigator.language).startsWith('zh') ? 'zh-CN' : 'en';

/** Translates a text and fills in {0}, {1} and so on. */
export function t(text, ...values) {
  const translated = language !== 'en' && Object.hasOwn(zh, text) ? zh[text] : text;
  return translated.replace(/\{(\d)\}/g, (all, i) => values[i] ?? all);
}

export function switchLanguage() {
  localStorage.language = language === 'en' ? 'zh-CN' : 'en';
  location.reload();
}
