/** Formats the results of a recall, each with an explanation of why it was found. */
import { memory } from '../../../../core/contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { Result } from './selection.ts';

export const WHY_CHARS_MAX = 512;
const LISTED_MAX = 12;

/** A recall result with the reasons why it was found, such as `matches "postgres"`. */
export interface Explained extends Result {
  readonly why: readonly string[];
}

export interface Scored extends Explained {
  /** Higher is better. Scores are comparable only within one recall. */
  readonly score: number;
}

/**
 * Builds the result that the caller sees. `copies` is the memory together with its duplicates, and
 * `authors` is the number of agents that wrote them. A `contested` memory has conflicting `values`.
 */
export function formatResult(
  { engram: record, copies, confidence, authors, why }: Explained,
  now: number,
): memory.Remembered {
  const { id, scope, type, author, status, origin, at, contested, values } = record;
  // A memory with the status `reported` was shared by another agent. Its `author` is the recipient,
  // so the sharing agent is parsed from `origin`.
  const [, from, originAgent] =
    /^(agent:[^/]*\/([^#]*))/.exec(status === 'reported' ? (origin ?? '') : '') ?? [];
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
    // Other replicas can write any length.
    text: truncate(displayText(record), memory.TEXT_CHARS_MAX),
    author,
    ...(from === undefined || from.length > memory.WHO_CHARS_MAX ? {} : { from }),
    ...(record.user === undefined ? {} : { user: record.user }),
    status,
    confidence,
    at,
    contested,
    why: truncate([...why, ...details].join(' · '), WHY_CHARS_MAX),
  };
}

export function formatWordList(words: readonly string[]): string {
  const quoted = words.slice(0, LISTED_MAX).map((word) => `"${truncate(word, 64)}"`);
  if (words.length > LISTED_MAX) quoted.push(`${words.length - LISTED_MAX} more`);
  return quoted.length < 2
    ? quoted.join('')
    : `${quoted.slice(0, -1).join(', ')} and ${quoted.at(-1)}`;
}

/**
 * Returns the memory's text. If the memory also holds a fact "subject is object" that the text does
 * not mention, the fact is put in front. Facts with other relations are not added, because the
 * programs that store them describe them in the text.
 */
function displayText({ text, subject, relation, object }: memory.EngramRecord): string {
  if (relation !== 'is' || object === null || text.toLowerCase().includes(object.toLowerCase())) {
    return text;
  }
  return `${subject ?? 'it'} is ${object}: ${text}`;
}

function formatAge(ms: number): string {
  const minutes = Math.max(0, Math.round(ms / 60_000));
  if (minutes < 2) return 'just now';
  if (minutes < 120) return `${minutes} minutes ago`;
  return minutes < 2880
    ? `${Math.round(minutes / 60)} hours ago`
    : `${Math.round(minutes / 1440)} days ago`;
}
