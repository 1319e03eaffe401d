/**
 * Up to release 0.7.0, the hash of an operation's data covered the defaults that its contract had
 * filled in, and there was no hash of what the handler gave.
 */
import { isDeepStrictEqual } from 'node:util';
import { getField, isPlainObject, type Json, jsonPointer } from '../../../../core/kernel/index.ts';

/** How many combinations of defaults are tried as those that a contract has gained. */
const COMBINATIONS_MAX = 256;

/**
 * Whether such a hash can be that of `data`, which `parse` has made of `given`. A default that is
 * the time or a random id cannot be reproduced, so the hash then proves nothing.
 */
export function matchesHashWithDefaults(
  data: Json,
  { given, parse }: { readonly given: unknown; readonly parse: () => unknown },
  matches: (form: Json) => boolean,
): boolean {
  for (const form of formsWithFewerDefaults(data, given)) {
    if (matches(form)) return true;
  }
  return !isDeepStrictEqual(parse(), runAtAnotherTime(parse));
}

/**
 * What the contract may have parsed from the same input before it gained defaults. Smaller
 * combinations come first.
 */
function* formsWithFewerDefaults(data: Json, given: unknown): Generator<Json> {
  const found = new Set<string>();
  withoutDefaults(data, given, (path) => found.add(path).has(path));

  const defaults = [...found];
  const combinations: number[][] = [[]];
  for (const combination of combinations) {
    for (let next = (combination.at(-1) ?? -1) + 1; next < defaults.length; next++) {
      const gained = [...combination, next];
      if (combinations.push(gained) > COMBINATIONS_MAX) return;
      yield withoutDefaults(data, given, (path) => gained.includes(defaults.indexOf(path)));
    }
  }
}

/**
 * Copies `parsed` without the fields that `given` lacks and `isDropped` selects. The items of an
 * array share their path.
 */
function withoutDefaults(
  parsed: Json,
  given: unknown,
  isDropped: (path: string) => boolean,
  path = '',
): Json {
  if (Array.isArray(parsed) && Array.isArray(given) && parsed.length === given.length) {
    return parsed.map((item: Json, index) =>
      withoutDefaults(item, given[index], isDropped, `${path}/*`),
    );
  }
  if (!isPlainObject(parsed) || !isPlainObject(given)) return parsed;

  const fields: [string, Json][] = [];
  for (const [key, value] of Object.entries(parsed as Record<string, Json>)) {
    const fieldPath = path + jsonPointer([key]);
    const givenValue = getField(given, key);
    if (givenValue === undefined && isDropped(fieldPath)) continue;
    fields.push([key, withoutDefaults(value, givenValue, isDropped, fieldPath)]);
  }
  return Object.fromEntries(fields);
}

/**
 * Runs a synchronous function while `Date` shows 1970, so that even a default with today's date
 * changes.
 */
function runAtAnotherTime(run: () => unknown): unknown {
  // `default(Date.now)` keeps the real clock, which has to advance.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);

  const RealDate = Date;
  globalThis.Date = new Proxy(RealDate, {
    construct: (target, given: unknown[]): Date =>
      Reflect.construct(target, given.length === 0 ? [0] : given) as Date,
    get: (target, key): unknown => (key === 'now' ? (): number => 0 : Reflect.get(target, key)),
  });
  try {
    return run();
  } finally {
    globalThis.Date = RealDate;
  }
}
