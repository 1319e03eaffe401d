/** Reads the flags that select messages and dead letters. */
import type { LetterFilter } from '../../../operations/index.ts';
import { parseFilter } from '../../../operations/message-filter.ts';
import type { Parsed } from '../../shared/flags.ts';

const NAMES = [
  'search',
  'id',
  'key',
  'user',
  'error',
  'agent',
  'type',
  'since',
  'until',
  'state',
  'cause',
];

/** Returns a filter with only the fields whose flags are given. */
export function readMessageFilter(flags: Parsed): LetterFilter {
  const given = NAMES.filter((name) => flags.text(name) !== null);
  const texts = Object.fromEntries(
    given.map((name) => [name === 'search' ? 'q' : name, flags.text(name)]),
  );
  return parseFilter({ ...texts, attribute: flags.all('attribute') });
}
