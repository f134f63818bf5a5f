// Files of messages, as JSON Lines.
import {call} from '../api.js';
import {button, fill, h, notice, problems, reload, toast} from '../dom.js';
import {form} from '../form.js';
import {count} from '../format.js';
import {t} from '../i18n.js';

const chunkBytes = 256 << 10;

export function download(name, ...content) {
  const url = URL.createObjectURL(new Blob(content, {type: 'application/octet-stream'}));
  h('a', {href: url, download: name}).click();
  setTimeout(URL.revokeObjectURL, 60_000, url);
}

function showDialog(title, content) {
  const dialog = h('dialog', {ariaLabel: title, onclose: () => dialog.remove()}, h('div.stack', h('h2', title), content));
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** Also escapes what could control a terminal that shows the file. */
const jsonLine = m => JSON.stringify(m).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu,
  c => c.split('').map(unit => '\\u' + unit.charCodeAt(0).toString(16).padStart(4, '0')).join('')) + '\n';

/** Saves all pages of a list. */
export async function exportDialog(path, args, query) {
  const outcome = h('div.stack', t('Searching…'));
  const close = button(t('Cancel'), () => dialog.close());
  const dialog = showDialog(t('Export'), [outcome, h('div.row.end', close)]);
  const [parts, warnings] = [[], new Set()];
  let cursor, found = 0;
  do {
    const {data, ...trouble} = await call(path, {...args, export: true, cursor}, query);
    if (trouble.error || !dialog.open) return fill(outcome, problems(trouble));
    trouble.warnings?.forEach(text => warnings.add(text));
    parts.push(new Blob(data.items.map(jsonLine)));
    [cursor, found] = [data.cursor, found + data.items.length];
    fill(outcome, t('{0} found in {1} of {2} messages', count(found), count(data.scanned), count(data.range)));
  } while (cursor);
  download(`${args.topic ?? args.group ?? 'messages'}.jsonl`, ...parts);
  const done = t('Messages exported: {0}', count(found));
  close.textContent = t('Close');
  if (warnings.size) return fill(outcome, problems({warnings: [...warnings]}), done); // the file may have gaps
  dialog.close();
  toast('good', done);
}

/** Yields whole lines, a request's worth at a time. Empty lines stand for those before, so that errors name the file's line. */
async function* chunks(file, fromLine) {
  const [mark] = new Uint8Array(await file.slice(0, 1).arrayBuffer());
  const decoder = new TextDecoder({0xff: 'utf-16le', 0xfe: 'utf-16be'}[mark] ?? 'utf-8', {fatal: true});
  for (let at = 0, rest = '', before = 0; at < file.size;) {
    const piece = await file.slice(at, at += chunkBytes).arrayBuffer();
    const lines = decoder.decode(piece, {stream: at < file.size}).split('\n');
    lines[0] = rest + lines[0];
    if (at < file.size) rest = lines.pop();
    const messages = lines.filter((line, i) => before + i + 1 >= fromLine && line.trim()).length;
    if (messages) yield {lines: '\n'.repeat(before) + lines.join('\n'), messages, first: Math.max(before + 1, fromLine)};
    before += lines.length;
  }
}

/** Checks the whole file on the first click, and sends it on the second. */
export function importDialog(topic) {
  const outcome = h('div.stack');
  const submit = h('button.primary', t('Preview'));
  let checked;
  function offer(ready, ...content) {
    checked = ready;
    submit.textContent = ready ? t('Confirm') : t('Preview');
    fill(outcome, content);
  }
  async function run({topic, fromLine = 1}) {
    const dryRun = !checked;
    let done = 0;
    for await (const {lines, messages, first} of chunks(body.elements.file.files[0], fromLine)) {
      if (!dialog.open) return dryRun || toast('warn', t('Stopped before line {0}.', first));
      const result = await call('message/import', {topic, lines, fromLine}, {dryRun});
      if (result.error && !dialog.open) toast('bad', result.error);
      if (result.error) return offer(false, problems(result), !dryRun && !result.data && t('Stopped before line {0}.', first));
      fill(outcome, notice('info', t('Working…'), ' ', count(done += messages)));
    }
    if (dryRun) return offer(done > 0, notice('info', t('Messages to send to {1}: {0}', count(done), topic)));
    dialog.close();
    toast('good', t('Messages sent: {0}', count(done)));
    reload();
  }
  async function locked(values) {
    const lock = on => body.querySelectorAll('input').forEach(input => input.disabled = on);
    lock(true);
    await run(values).catch(() => offer(false, notice('bad', t('The file cannot be read as UTF-8.'))));
    lock(false);
  }
  const body = form('stack', [
    {name: 'topic', label: t('Topic'), value: topic, required: true, suggest: 'topic/list'},
    {name: 'file', label: t('An export, as JSON Lines'), type: 'file', required: true},
    {name: 'fromLine', label: t('From line'), type: 'number', min: 1, placeholder: '1'},
  ], locked, outcome, h('div.row.end', button(t('Cancel'), () => dialog.close()), submit));
  body.oninput = () => offer(false);
  const dialog = showDialog(t('Send a file'), body);
}
