/**
 * 128-bit ids, written as 32 lower-case hexadecimal digits: a 48-bit host id, a 32-bit incarnation
 * and a 48-bit counter. They are unique without coordination, because a host never reuses an
 * incarnation, and they sort in creation order within one incarnation.
 */
import { assert } from './assert.ts';

export type Id = string & { readonly __id: unique symbol };

const COUNTER_MAX = 2 ** 48 - 1;
const BLOCK = 2 ** 8;
/**
 * More than a host can use. Starts repeat after four years, which keeps them in the lower half of
 * the counter's range.
 */
const IDS_PER_MS = 2 ** 10;
const START_PERIOD_MS = 2 ** 37;
const TWO_DIGITS = Array.from({ length: 256 }, (_, i) => i.toString(16).padStart(2, '0'));

export interface IdSource {
  next(): Id;
}

/**
 * `host` is 12 hexadecimal digits, `incarnation` a 32-bit unsigned integer. A restored host repeats
 * the incarnations that it has lost. With the time `startedAt`, in milliseconds, its counter starts
 * beyond theirs.
 */
export function idSource(host: string, incarnation: number, startedAt = 0): IdSource {
  assert(/^[0-9a-f]{12}$/.test(host), `a host id must be 12 hexadecimal digits, got "${host}"`);
  assert(
    Number.isInteger(incarnation) && incarnation >= 0 && incarnation < 2 ** 32,
    `incarnation ${incarnation} is not a 32-bit integer`,
  );
  const prefix = host + incarnation.toString(16).padStart(8, '0');
  let counter = (Math.floor(startedAt) % START_PERIOD_MS) * IDS_PER_MS;
  // Caches all but the last two digits.
  let block = prefix + (counter / BLOCK).toString(16).padStart(10, '0');
  return {
    next(): Id {
      if (counter >= COUNTER_MAX) {
        assert(false, `host ${host} used up the ids of incarnation ${incarnation}`);
      }
      counter += 1;
      const low = counter % BLOCK;
      if (low === 0) block = prefix + (counter / BLOCK).toString(16).padStart(10, '0');
      return (block + TWO_DIGITS[low]!) as Id;
    },
  };
}

const NO_DIGIT = /[^0-9a-f]/; // twice as fast as a counted pattern, and checked for every message

export function isId(text: string): text is Id {
  return text.length === 32 && !NO_DIGIT.test(text);
}
