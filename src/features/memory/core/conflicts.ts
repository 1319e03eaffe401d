/**
 * Conflicts are found, not recorded: each replica that holds the same operations finds the same ones under the same ids, so that
 * notices of them are one notice. A resolution is an operation that supersedes what it saw; what it did not see is a new conflict.
 *
 *   value     one field of one memory was written concurrently
 *   belief    the same for the object of a fact, or two facts of one subject and a relation that has one answer at a time
 *   episodic  an account of an episode was rewritten concurrently; two authors who tell it differently are no conflict
 *   skill     two versions improve the same one
 */
import { memory } from '../../../core/contracts/index.ts';
import { canonicalJson, hex, utf8 } from '../../../core/kernel/index.ts';
import type { Answered, Choice } from './engram.ts';
import type { Scope } from './scope.ts';

/** What is done without asking, or who is asked. `escalate` asks a person and shows both until the answer. */
export type ConflictRule = Choice | 'escalate';
export type ConflictRules = Readonly<Record<memory.ConflictKind, ConflictRule>>;

export const DEFAULT_RULES: ConflictRules = {
  value: 'fork',
  belief: 'fork',
  episodic: 'merge',
  skill: 'highest-confidence',
};

const SIDES_MAX = 16;

/** Why these rules cannot be used, or null. */
export function rulesProblem(rules: Readonly<Record<string, unknown>>): string | null {
  for (const [kind, rule] of Object.entries(rules)) {
    if (!(memory.CONFLICT_KINDS as readonly string[]).includes(kind)) return `unknown conflict kind ${kind}`;
    if (rule === 'local' || rule === 'remote') {
      return `${kind}: ${rule} cannot be a rule, because replicas would never converge; use it to resolve a single conflict, or use newest`;
    }
    const known = ['newest', 'highest-confidence', 'merge', 'fork', 'escalate'].includes(rule as string);
    if (!known && typeof (rule as { custom?: unknown } | null)?.custom !== 'function')
      return `${kind}: unknown rule ${String(rule)}`;
  }
  return null;
}

export interface FoundConflict {
  readonly id: string;
  readonly kind: memory.ConflictKind;
  readonly about: string;
  readonly sides: readonly (Answered & { readonly engram: string })[];
}

/** The kind of a conflict between concurrent revisions of one memory. */
export function kindOf(type: memory.MemoryType, fact: boolean): memory.ConflictKind {
  if (type === 'episodic') return 'episodic';
  return fact && type !== 'procedural' ? 'belief' : 'value';
}

/** The same for facts about one subject and relation, whatever the case, spacing and Unicode form of the subject. */
export function factKey(subject: string, relation: string): string {
  // Upper case first, so that ß equals ss.
  return `${subject.normalize('NFC').toUpperCase().toLowerCase().replaceAll(/\s+/g, ' ').trim()} ${relation}`;
}

/** The same for facts that give one answer for one period. */
export function answerKey({ object, validFrom, validTo }: memory.EngramRecord): string {
  return `${validFrom ?? ''} ${validTo ?? ''} ${object ?? ''}`;
}

/**
 * Selects at most `limit` of `sorted` (newest first) and keeps their order. The newest of each answer is selected before any
 * repetition, so that repeating one side cannot push the other out of a conflict.
 */
export function representatives<T>(sorted: readonly T[], answerOf: (each: T) => string, limit: number): readonly T[] {
  if (sorted.length <= limit) return sorted;
  const newest = new Map<string, T>();
  for (const each of sorted) if (newest.size < limit && !newest.has(answerOf(each))) newest.set(answerOf(each), each);
  const first = new Set(newest.values());
  let spare = limit - first.size;
  return sorted.filter((each) => first.has(each) || spare-- > 0);
}

/** Of sides that are newest first; null where there are not two. */
export function conflictOf(
  scope: Scope,
  kind: memory.ConflictKind,
  about: string,
  sides: FoundConflict['sides'],
): FoundConflict | null {
  if (sides.length < 2) return null;
  const dots = sides.map(({ dot }) => dot).toSorted();
  const id = hex(scope.options.crypto.hash(utf8(canonicalJson([hex(scope.hash), kind, dots]))).subarray(0, 16));
  return { id, kind, about, sides: sides.slice(0, SIDES_MAX) };
}

/** Whether two facts speak of a common time. */
export function overlap(
  a: { readonly validFrom: number | null; readonly validTo: number | null },
  b: { readonly validFrom: number | null; readonly validTo: number | null },
): boolean {
  return (a.validFrom ?? 0) < (b.validTo ?? Infinity) && (b.validFrom ?? 0) < (a.validTo ?? Infinity);
}

/** The side that a verdict takes, or null where all stay. `own`: the key of who is asked. */
export function takenSide(conflict: FoundConflict, verdict: memory.Verdict, own: Uint8Array): Answered | null {
  const { sides } = conflict;
  if ('side' in verdict) return sides[verdict.side] ?? null;
  if ('text' in verdict) return null;
  const mine = (each: Answered): boolean => hex(each.key) === hex(own);
  switch (verdict.take) {
    case 'local':
      return sides.find(mine) ?? null;
    case 'remote':
      return sides.find((each) => !mine(each)) ?? null;
    case 'newest':
      return sides[0]!;
    case 'highest-confidence':
      return sides.toSorted((a, b) => b.confidence - a.confidence || b.at - a.at)[0]!;
    case 'merge':
    case 'both':
      return null;
  }
}
