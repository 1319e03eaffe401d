/**
 * The console's bearer token. It arrives in the URL's fragment (`k=...`), which the browser never
 * sends to a server, and is kept for as long as the tab is open.
 */
import { link, navigate, readPlace } from './router.ts';
import { Store } from './store.ts';

/** Two consoles can share an origin under different path prefixes. */
const TOKEN = `skein-token${location.pathname === '/' ? '' : location.pathname}`;
/** The storage key of the view to return to. It is set only while a sign-in is in progress. */
const RETURN_TO = 'skein-return-to';
/**
 * Shares the token between tabs. A tab posts null to ask for a token, and the others reply with
 * theirs. The channel reaches only tabs of the same origin, which includes the port.
 */
const tabs = new BroadcastChannel(TOKEN);

/** Tokens that the server has rejected. A hidden tab may keep offering one that has expired. */
const refused = new Set<string>();

export const token = new Store(sessionStorage.getItem(TOKEN) ?? '');

export function setToken(value: string): void {
  sessionStorage.setItem(TOKEN, value);
  token.set(value);
}

/**
 * Keeps the router in step with the address bar. Moves a token from the URL into storage, and
 * returns to the view that a sign-in interrupted. `home` is the default view. Also starts
 * exchanging tokens with other tabs.
 */
export function followAddress(home: string): void {
  const read = (): void => {
    const { path, query } = readPlace();
    const { k, ...rest } = query;
    navigate(
      path === '' ? (sessionStorage.getItem(RETURN_TO) ?? link(home)) : link(path, rest),
      true,
    );
    sessionStorage.removeItem(RETURN_TO);
    if (k !== undefined) setToken(k);
  };
  read();
  addEventListener('hashchange', read);
  tabs.addEventListener('message', ({ data }: MessageEvent<string | null>) => {
    if (data === null && token.value !== '') tabs.postMessage(token.value);
    if (data !== null && !refused.has(data) && sessionStorage.getItem(RETURN_TO) !== null) {
      setToken(data);
    }
  });
}

/**
 * Remembers the current view, and asks the other tabs for their token, so that a link opened in a
 * new tab needs no sign-in.
 */
export function beginSignIn(): void {
  refused.add(token.value);
  setToken('');
  sessionStorage.setItem(RETURN_TO, location.hash);
  tabs.postMessage(null);
}

export function endSignIn(): void {
  sessionStorage.removeItem(RETURN_TO);
}
