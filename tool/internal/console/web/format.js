// Numbers and times as text.
import {language, t} from './i18n.js';

export const count = n => n.toLocaleString(language, {maximumFractionDigits: n < 10 ? 2 : 0});
export const rate = n => t('{0}/s', count(n));
export const millis = n => `${count(n)} ms`;
export const percent = share => `${Math.round(share * 100)}%`;
export const yesNo = on => on ? t('yes') : t('no');
// Swedish dates are written year first, in the local zone.
export const time = text => text ? new Date(text).toLocaleString('sv') : '';

export function bytes(n) {
  const unit = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${count(n / 1024 ** unit)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][unit]}`;
}

export function duration(seconds) {
  if (seconds < 120) return t('{0} s', Math.round(seconds));
  if (seconds < 7200) return t('{0} min', Math.round(seconds / 60));
  if (seconds < 172800) return t('{0} h', Math.round(seconds / 3600));
  return t('{0} days', Math.round(seconds / 86400));
}
