/** Formats the results of a recall, each with an explanation of why it was found. */
import { memory } from '../../../../core/contracts/index.ts';
import type { Result } from './selection.ts';

export const WHY_CHARS_MAX = 512;
const LISTED_MAX = 12;

export interface Explained extends Result {
  readonly why: readonly string[];
}

export function formatResult({ engram: record, copies, confidence, authors, why }: Explained, now: number): memory.Remembered {
  const { id, scope, type, author, status, origin, at, contested, values } = record;
  // An accepted copy has its recipient as the author, so take the original agent from its origin.
  const [, from, originAgent] = /^(agent:[^/]*\/([^#]*))/.exec(status === 'reported' ? (origin ?? '') : '') ?? [];
  const details = [
    ...(authors > 1 ? [`${authors} agents agree`] : []),
    ...(copies.length > authors ? ['has duplicates'] : []),
    originAgent === undefined ? status : `reported by ${originAgent}`,
    ...(contested ? [`contested: ${values.length} answers`] : []),
    formatAge(now - at),
  ];
  return {
    id,
    scope,
    type,
    text: truncateText(displayText(record), memory.TEXT_CHARS_MAX), // other replicas can write any length
    author,
    ...(from === undefined || from.length > memory.WHO_CHARS_MAX ? {} : { from }),
    status,
    confidence,
    at,
    contested,
    why: truncateText([...why, ...details].join(' · '), WHY_CHARS_MAX),
  };
}

export function formatWordList(words: readonly string[]): string {
  const quoted = words.slice(0, LISTED_MAX).map((word) => `"${truncateText(word, 64)}"`);
  if (words.length > LISTED_MAX) quoted.push(`${words.length - LISTED_MAX} more`);
  return quoted.length < 2 ? quoted.join('') : `${quoted.slice(0, -1).join(', ')} and ${quoted.at(-1)}`;
}

export function truncateText(text: string, charsMax: number): string {
  return text.length <= charsMax ? text : `${text.slice(0, charsMax - 1).replace(/[\ud800-\udbff]$/, '')}…`;
}

/**
 * Returns the text, prefixed with its `is` fact if the text does not state it. Other relations come from programs, which write
 * their own text.
 */
function displayText({ text, subject, relation, object }: memory.EngramRecord): string {
  if (relation !== 'is' || object === null || text.toLowerCase().includes(object.toLowerCase())) return text;
  return `${subject ?? 'it'} is ${object}: ${text}`;
}

function formatAge(ms: number): string {
  const minutes = Math.max(0, Math.round(ms / 60_000));
  if (minutes < 2) return 'just now';
  if (minutes < 120) return `${minutes} minutes ago`;
  return minutes < 2880 ? `${Math.round(minutes / 60)} hours ago` : `${Math.round(minutes / 1440)} days ago`;
}
