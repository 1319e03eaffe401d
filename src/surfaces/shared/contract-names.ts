/** Resolves the short names by which users refer to contracts (message types). */
import type { Outcome } from '../../platform/index.ts';
import { hint } from './nearest.ts';

/**
 * Resolves `word` to one of `types`. It may be a full type or its short name, such as `ticket` for
 * `shop.event.ticket.v1`. `role` describes the types in the error message, as in "an input of the
 * fleet shop".
 */
export function typeNamed(word: string, types: readonly string[], role: string): Outcome<string> {
  const matches = types.includes(word)
    ? [word]
    : types.filter((type) => contractShortName(type) === word);
  if (matches.length === 1) return { ok: true, value: matches[0]! };
  const what =
    matches.length === 0
      ? `"${word}" is not ${role}${hint(word, [...types, ...types.map(contractShortName)])}`
      : `"${word}" is ambiguous`;
  const details = matches.length === 0 ? types : matches;
  return {
    ok: false,
    problem: {
      kind: 'usage',
      what,
      details,
      next: details.length > 0 ? 'name one of these contracts' : '',
    },
  };
}

export function contractShortName(type: string): string {
  return type.split('.')[2]!;
}
