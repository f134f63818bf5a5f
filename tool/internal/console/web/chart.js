// Live charts. They begin with the brokers' last hour, and the browser adds what it sees.
import {call} from './api.js';
import {h, tile} from './dom.js';
import {duration} from './format.js';
import {idOf, said, t} from './i18n.js';

const gapWarning = 'the history lacks the share of {} for {} minutes: it is new or has restarted';
const keptMillis = 60 * 60 * 1000;
const keptByBrokers = ['inRate', 'outRate', 'lag', 'lagSeconds', 'sendP99Millis', 'diskUsed'];

function svg(tag, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

/**
 * Returns the charts of one page, about the cluster or about the topic or group that subject names. sample passes on the result of
 * a call once the past is here or late, and marks it as new, so that the charts move on even if nothing has changed. gaps says
 * whose share the past lacks.
 */
export function charts(subject) {
  const series = new Map();
  let gaps = [];
  const loaded = call('cluster/history', subject).then(({data, warnings = []}) => {
    gaps = warnings.filter(w => idOf(w) === gapWarning).sort(); // the page's own call reports failing brokers
    for (const key of keptByBrokers) series.set(key, data?.items.map(p => ({at: Date.now() - p.ageMillis, value: p[key] ?? 0})));
  });
  const past = Promise.race([loaded, new Promise(done => setTimeout(done, 500))]); // a frozen slave must not hold up the page
  return {
    sample: response => past.then(() => ({...response, data: response.data && {...response.data, sampled: Date.now()}})),
    chart: (...args) => chart(series, ...args),
    gaps: () => gaps.map(text => h('small.sentence', said(text))),
  };
}

/** Adds a value to the series of that key and returns its tile. top fixes the scale. */
function chart(series, key, label, value, format, {tone = '', top} = {}) {
  if (value === undefined) return tile(label, '–');
  const now = Date.now();
  const points = [...(series.get(key) ?? []).filter(p => p.at > now - keptMillis), {at: now, value}];
  series.set(key, points);
  const span = now - points[0].at;
  const peak = Math.max(...points.map(p => p.value));
  const y = v => 98 - 94 * v / (top ?? (peak || 1));
  const line = span ? points.map(p => `${100 - 100 * (now - p.at) / span},${y(p.value)}`).join(' ') : `0,${y(value)} 100,${y(value)}`;
  const plot = svg('svg', {class: `chart ${tone}`, viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': label},
    svg('polygon', {points: `0,100 ${line} 100,100`}), svg('polyline', {points: line}));
  const left = h('small', t('last {0}', duration(span / 1000)));
  const right = h('small', t('peak {0}', format(peak)));
  plot.onpointermove = event => {
    const at = points[0].at + span * event.offsetX / plot.clientWidth;
    const point = points.find(p => p.at >= at) ?? points.at(-1);
    left.textContent = new Date(point.at).toLocaleTimeString('sv');
    right.textContent = format(point.value);
  };
  return tile(label, format(value), plot, h('div.axis', left, right));
}
