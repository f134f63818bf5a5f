// Calls of the JSON API.
import {remember, t} from './i18n.js';

/** Resolves to {data, warnings, error, denied} and never rejects. Without args it is a GET. */
export async function call(path, args, query = {}) {
  const post = args && {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify(args)};
  try {
    const response = await fetch(`api/v1/${path}?${new URLSearchParams(query)}`, post);
    if (response.status === 401 && path !== 'login') dispatchEvent(new Event('session-changed'));
    if (response.headers.get('Content-Type')?.startsWith('application/json')) {
      const {phrases = {}, ...result} = await response.json();
      remember(phrases);
      return {...result, denied: response.status === 403};
    }
    return {error: await response.text() || response.statusText};
  } catch {
    return {error: t('The console does not answer.')};
  }
}
