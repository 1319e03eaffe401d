/**
 * The console's client-side router. The current location is the URL's fragment, such as
 * `#/runs/7?tab=graph`.
 */
import { Store, useStore } from './store.ts';

export type Query = Readonly<Record<string, string | number | boolean | null | undefined>>;

export interface Place {
  readonly path: string;
  readonly query: Readonly<Record<string, string | undefined>>;
}

export const place = new Store<Place>(readPlace());

export function readPlace(): Place {
  const [, given = '', search = ''] = /^#?(\/[^?]*)?\??(.*)$/.exec(location.hash)!;
  return {
    path: given.replace(/\/+$/, ''),
    query: Object.fromEntries(new URLSearchParams(search)),
  };
}

/**
 * A template tag that percent-encodes its values, for API paths and links: path`/fleets/${name}`.
 */
export function path(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return parts.reduce((text, part, i) => text + encodeURIComponent(values[i - 1]!) + part);
}

/**
 * Appends query parameters to a path, leaving out those that are empty, null, undefined or false.
 */
export function withQuery(base: string, query: Query = {}): string {
  const given = Object.entries(query).filter(
    ([, value]) => value != null && value !== '' && value !== false,
  );
  const search = new URLSearchParams(
    given.map(([name, value]) => [name, String(value)]),
  ).toString();
  return search === '' ? base : `${base}${base.includes('?') ? '&' : '?'}${search}`;
}

/** The `href` of a view. */
export function link(to: string, query?: Query): string {
  return `#${withQuery(to, query)}`;
}

/** The `href` of the current view with some query parameters changed. */
export function linkHere(changes: Query): string {
  return link(place.value.path, { ...place.value.query, ...changes });
}

/** Goes to a view. With `replace`, the browser's history gains no entry. */
export function navigate(href: string, replace = false): void {
  if (href !== location.hash) history[replace ? 'replaceState' : 'pushState'](null, '', href);
  place.set(readPlace());
}

export function setQuery(changes: Query): void {
  navigate(linkHere(changes), true);
}

export function useQuery(): Place['query'] {
  return useStore(place).query;
}

/**
 * Matches a path against a pattern such as `/runs/:run`. Returns the decoded parameters, or null.
 */
export function match(pattern: string, actual: string): Record<string, string> | null {
  const wanted = pattern.split('/');
  const given = actual.split('/');
  if (
    wanted.length !== given.length ||
    wanted.some((part, i) => !part.startsWith(':') && part !== given[i])
  ) {
    return null;
  }
  try {
    return Object.fromEntries(
      wanted.flatMap((part, i) =>
        part.startsWith(':') ? [[part.slice(1), decodeURIComponent(given[i]!)]] : [],
      ),
    );
  } catch {
    return null; // malformed percent-encoding
  }
}
