/** The hooks through which the console's views read the HTTP API. A null path loads nothing. */
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { linkHere, navigate, useQuery, withQuery } from './router.ts';
import { type Loaded, LOADING, type Pace, type Page, Source } from './sources.ts';
import { Store, useStore } from './store.ts';
import type { Endpoint } from './routes.ts';

export interface Resource<T> extends Loaded<T> {
  readonly reload: () => void;
}

export interface Paged<T, P = Page<T>> extends Resource<P> {
  /** Go to the next and the previous page. They are null on the last and the first page. */
  readonly next: (() => void) | null;
  readonly previous: (() => void) | null;
  /**
   * False after a deep link into the middle of the list. `previous` then goes to the first page.
   */
  readonly knowsPrevious: boolean;
}

/**
 * The pace of a view that shows an end user's data and has no stream, so that erased data leaves
 * the screen.
 */
export const USER_DATA_POLL_MS = 5000;

const NOTHING = new Store<Loaded<unknown>>(LOADING);

/**
 * Reads an API path once, or at an interval if `pace` is a number of milliseconds. It is also read
 * again after each action of the user. Components that read the same path share one `Source`, which
 * does the loading.
 */
export function useData<T>(
  path: Endpoint<T> | null,
  pace: Pace = 'once',
  readsAllPages = false,
): Resource<T> {
  const source = useMemo(
    () => (path === null ? null : Source.of(path, pace, readsAllPages)),
    [path, pace, readsAllPages],
  );
  useLayoutEffect(() => source?.use(), [source]);
  return { ...(useStore(source ?? NOTHING) as Loaded<T>), reload: () => source?.reload() };
}

/** Reads every page of a list, for a view that has no pager, such as the choices of a menu. */
export function useAllPages<P extends Page<unknown>>(
  path: Endpoint<P>,
  pace: 'once' | number = 'once',
): Resource<P> {
  return useData(path, pace, true);
}

/** Streams the updates of a route that supports server-sent events. Any other route is polled. */
export function useLive<T>(path: Endpoint<T> | null): Resource<T> {
  return useData(path, 'live');
}

/**
 * Reads one page of a list. The page's cursor is kept in the URL's query parameter `param`. It is
 * prefixed with a hash of `path`, so that the cursor is ignored once the path changes, as with a
 * new filter.
 */
export function usePaged<T, P extends Page<T> = Page<T>>(
  path: Endpoint<P> | null,
  {
    pace = 'once',
    param = 'page',
    limit,
  }: { readonly pace?: Pace; readonly param?: string; readonly limit?: number } = {},
): Paged<P['items'][number], P> {
  const prefix = `${shortHash(path ?? '')}.`;
  const given = useQuery()[param] ?? '';
  const current = given.startsWith(prefix) ? given : '';
  // The API has only forward cursors, so remember for each visited page the page that led to it.
  const previousPages = useRef(new Map<string, string>()).current;
  const resource = useData<P>(
    path === null ? null : withQuery(path, { cursor: current.slice(prefix.length), limit }),
    pace,
  );
  const cursor = resource.data?.next ?? null;
  const next = (): void => {
    previousPages.set(prefix + cursor, current);
    navigate(linkHere({ [param]: prefix + cursor }));
  };
  const previous = (): void => navigate(linkHere({ [param]: previousPages.get(current) }));
  return {
    ...resource,
    next: cursor === null ? null : next,
    previous: current === '' ? null : previous,
    knowsPrevious: current === '' || previousPages.has(current),
  };
}

function shortHash(text: string): string {
  let hash = 0;
  for (let i = 0; i < text.length; i++) hash = (Math.imul(hash, 31) + text.charCodeAt(i)) >>> 0;
  return hash.toString(36);
}
