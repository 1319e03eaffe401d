/** The bearer token. It arrives in the URL's fragment, which is never sent, and lives as long as the tab. */
import { link, navigate, readPlace } from './router.ts';
import { Store } from './store.ts';

const TOKEN = 'skein-token';
const RETURN_TO = 'skein-return-to';
/** Reaches only tabs of the same origin, which includes the port. */
const tabs = new BroadcastChannel(TOKEN);

/** A hidden tab may keep offering a token that has expired. */
const refused = new Set<string>();

export const token = new Store(sessionStorage.getItem(TOKEN) ?? '');

export function setToken(value: string): void {
  sessionStorage.setItem(TOKEN, value);
  token.set(value);
}

/** Follows the address bar. Removes a token from it, and returns to the view that a sign-in interrupted. */
export function followAddress(home: string): void {
  const read = (): void => {
    const { path, query } = readPlace();
    const { k, ...rest } = query;
    navigate(path === '' ? (sessionStorage.getItem(RETURN_TO) ?? link(home)) : link(path, rest), true);
    sessionStorage.removeItem(RETURN_TO);
    if (k !== undefined) setToken(k);
  };
  read();
  addEventListener('hashchange', read);
  tabs.addEventListener('message', ({ data }: MessageEvent<string | null>) => {
    if (data === null && token.value !== '') tabs.postMessage(token.value);
    if (data !== null && !refused.has(data) && sessionStorage.getItem(RETURN_TO) !== null) setToken(data);
  });
}

/** Remembers the view, and asks the other tabs for their token, so that a link opens in a new tab. */
export function beginSignIn(): void {
  refused.add(token.value);
  setToken('');
  sessionStorage.setItem(RETURN_TO, location.hash);
  tabs.postMessage(null);
}

export function endSignIn(): void {
  sessionStorage.removeItem(RETURN_TO);
}
