// A message's body as text, formatted JSON or hex.
import {badge, button, card, fill, h} from '../dom.js';
import {bytes} from '../format.js';
import {t} from '../i18n.js';
import {download} from './message-file.js';

const shownCharacters = 100_000;
const shownBytes = 16 << 10;

const isBinary = m => m.encoding || /[\0-\x08\x0e-\x1a]/.test(m.body);
const content = m => m.encoding ? Uint8Array.from(atob(m.body), c => c.charCodeAt(0)) : new TextEncoder().encode(m.body);
const hex = data => Array.from(data, b => b.toString(16).padStart(2, '0')).join(' ');

function excerpt(text, wanted) {
  const at = wanted ? text.indexOf(wanted) : -1;
  if (at < 0) return text.slice(0, 300);
  return [at > 12 && '…', text.slice(Math.max(at - 12, 0), at), h('mark', wanted), text.slice(at + wanted.length, at + 300)];
}

/** wanted is a text to show and mark. */
export const bodyColumn = wanted => [t('Body'), m => isBinary(m)
  ? [badge(t('binary, {0}', bytes(m.size))), ' ', h('code', hex(content(m).subarray(0, 32)))]
  : h('code', excerpt(m.body, wanted)), 'fill'];

function hexDump(data) {
  return Array.from({length: Math.ceil(data.length / 16)}, (_, i) => {
    const row = data.subarray(16 * i, 16 * i + 16);
    const text = String.fromCharCode(...row).replace(/[^ -~]/g, '.');
    return `${(16 * i).toString(16).padStart(8, '0')}  ${hex(row).padEnd(47)}  ${text}`;
  }).join('\n');
}

function isJSON(text) {
  try {
    return typeof JSON.parse(text.trim()) === 'object';
  } catch {
    return false;
  }
}

/** Indents JSON, or its beginning, without parsing its numbers, which would round large ones. */
function indented(text) {
  let depth = 0;
  const line = () => '\n' + '  '.repeat(Math.min(depth, 20));
  return text.replace(/"(?:[^"\\]|\\.)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, token => {
    if (token === '{' || token === '[') return depth++, token + line();
    if (token === '}' || token === ']') return depth--, line() + token;
    return token === ',' ? token + line() : token === ':' ? ': ' : token.trim();
  });
}

export function bodyCard(m) {
  const text = m.body.slice(0, shownCharacters);
  const views = [
    !m.encoding && isJSON(m.body) && ['JSON', () => h('pre', indented(text)), text !== m.body],
    !m.encoding && [t('Text'), () => h('pre', text), text !== m.body],
    [t('Hex'), () => h('pre.hex', hexDump(content(m).subarray(0, shownBytes))), m.size > shownBytes],
  ].filter(Boolean);
  const [shown, note] = [h('div'), h('small', t('Only the beginning is shown.'))];
  const buttons = views.map(([name, draw, cut], i) => button(name, () => {
    fill(shown, draw());
    note.hidden = !cut;
    buttons.forEach((b, j) => b.ariaPressed = String(i === j));
  }));
  buttons.at(isBinary(m) ? -1 : 0).click();
  return card([t('Body'), ' ', h('small', bytes(m.size))], shown, h('div.row.end.pager', note, views.length > 1 && buttons,
    button(t('Download'), () => download(`${m.offsetId}.bin`, content(m)))));
}
