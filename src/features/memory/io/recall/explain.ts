/** Formats the results of a recall, each with an explanation of why it was found. */
import { memory } from '../../../../core/contracts/index.ts';
import type { Result } from './selection.ts';

export const WHY_CHARS_MAX = 512;
const LISTED_MAX = 12;

export interface Explained extends Result {
  readonly why: readonly string[];
}

export function remembered({ engram, copies, confidence, authors, why }: Explained, now: number): memory.Remembered {
  const { id, scope, type, author, status, origin, at, contested, values } = engram;
  // An accepted copy has its recipient as the author, so take the original agent from its origin.
  const [, from, whose] = /^(agent:[^/]*\/([^#]*))/.exec(status === 'reported' ? (origin ?? '') : '') ?? [];
  const more = [
    ...(authors > 1 ? [`${authors} agents agree`] : []),
    ...(copies.length > authors ? ['has duplicates'] : []),
    whose === undefined ? status : `reported by ${whose}`,
    ...(contested ? [`contested: ${values.length} answers`] : []),
    ago(now - at),
  ];
  return {
    id,
    scope,
    type,
    text: clipped(told(engram), memory.TEXT_CHARS_MAX), // other replicas can write any length
    author,
    ...(from === undefined || from.length > memory.WHO_CHARS_MAX ? {} : { from }),
    status,
    confidence,
    at,
    contested,
    why: clipped([...why, ...more].join(' · '), WHY_CHARS_MAX),
  };
}

export function listed(words: readonly string[]): string {
  const quoted = words.slice(0, LISTED_MAX).map((word) => `"${clipped(word, 64)}"`);
  if (words.length > LISTED_MAX) quoted.push(`${words.length - LISTED_MAX} more`);
  return quoted.length < 2 ? quoted.join('') : `${quoted.slice(0, -1).join(', ')} and ${quoted.at(-1)}`;
}

export function clipped(text: string, charsMax: number): string {
  return text.length <= charsMax ? text : `${text.slice(0, charsMax - 1).replace(/[\ud800-\udbff]$/, '')}…`;
}

/**
 * Returns the text, prefixed with its `is` fact if the text does not state it. Other relations come from programs, which write
 * their own text.
 */
function told({ text, subject, relation, object }: memory.EngramRecord): string {
  if (relation !== 'is' || object === null || text.toLowerCase().includes(object.toLowerCase())) return text;
  return `${subject ?? 'it'} is ${object}: ${text}`;
}

function ago(ms: number): string {
  const minutes = Math.max(0, Math.round(ms / 60_000));
  if (minutes < 2) return 'just now';
  if (minutes < 120) return `${minutes} minutes ago`;
  return minutes < 2880 ? `${Math.round(minutes / 60)} hours ago` : `${Math.round(minutes / 1440)} days ago`;
}
