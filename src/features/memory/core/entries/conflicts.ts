/**
 * Conflict kinds, the rules that resolve them, and functions that identify a conflict between
 * memories.
 *
 * Conflicts are derived from operations, not replicated. Replicas with the same operations find the
 * same conflicts with the same ids, so their notifications can be deduplicated. A resolution is an
 * operation that supersedes the writes that its replica has seen. A concurrent write that the
 * replica has not seen opens a new conflict.
 *
 * A fact is a memory with a subject, a relation and an object. An episode records events, and a
 * skill records a procedure. The kinds of conflict are:
 *
 *   value     one field of a memory was written concurrently
 *   belief    a fact's object was written concurrently, or two facts disagree on a single-valued relation of one subject
 *   episodic  an episode was rewritten concurrently (separate accounts by two authors do not conflict)
 *   skill     two versions refine the same skill
 */
import { memory } from '../../../../core/contracts/index.ts';
import { canonicalJson, hex, utf8 } from '../../../../core/kernel/index.ts';
import type { LiveAnswer, ConflictChoice } from './entry-derivation.ts';
import type { Scope } from '../scopes/scope.ts';

/**
 * How a kind of conflict is resolved. `fork` leaves the conflict open and shows all competing
 * values. `escalate` does the same, and also asks a person.
 */
export type ConflictRule = ConflictChoice | 'escalate';
export type ConflictRules = Readonly<Record<memory.ConflictKind, ConflictRule>>;

export const DEFAULT_RULES: ConflictRules = {
  value: 'fork',
  belief: 'fork',
  episodic: 'merge',
  skill: 'highest-confidence',
};

const SIDES_MAX = 16;

/** Returns why the rules are invalid, or null if they are valid. */
export function rulesProblem(rules: Readonly<Record<string, unknown>>): string | null {
  for (const [kind, rule] of Object.entries(rules)) {
    if (!(memory.CONFLICT_KINDS as readonly string[]).includes(kind)) {
      return `unknown conflict kind ${kind}`;
    }
    if (rule === 'local' || rule === 'remote') {
      return `${kind}: ${rule} cannot be a rule, because replicas would never converge; use it to resolve a single conflict, or use newest`;
    }
    const known = ['newest', 'highest-confidence', 'merge', 'fork', 'escalate'].includes(
      rule as string,
    );
    if (!known && typeof (rule as { custom?: unknown } | null)?.custom !== 'function') {
      return `${kind}: unknown rule ${String(rule)}`;
    }
  }
  return null;
}

/** A detected conflict. Each side is one competing value, with the id of its memory in `engram`. */
export interface FoundConflict {
  readonly id: string;
  readonly kind: memory.ConflictKind;
  readonly about: string;
  readonly sides: readonly (LiveAnswer & { readonly engram: string })[];
}

/** Returns the kind of a conflict between concurrent revisions of one memory. */
export function revisionConflictKind(type: memory.MemoryType, fact: boolean): memory.ConflictKind {
  if (type === 'episodic') return 'episodic';
  return fact && type !== 'procedural' ? 'belief' : 'value';
}

/**
 * Returns a key that groups facts by subject and relation, ignoring the subject's case, spacing and
 * Unicode form.
 */
export function factKey(subject: string, relation: string): string {
  // Convert to upper case first, so that ß equals ss.
  return `${subject.normalize('NFC').toUpperCase().toLowerCase().replaceAll(/\s+/g, ' ').trim()} ${relation}`;
}

/** Returns a key that is equal for facts with the same object and validity period. */
export function answerKey({ object, validFrom, validTo }: memory.EngramRecord): string {
  return `${validFrom ?? ''} ${validTo ?? ''} ${object ?? ''}`;
}

/**
 * Selects at most `limit` elements of `sorted` (newest first) and keeps their order. `getAnswer`
 * returns the value that an element asserts. Each distinct value gets a place before any duplicate
 * does, so that repeating one value cannot push another out of a conflict.
 */
export function representatives<T>(
  sorted: readonly T[],
  getAnswer: (each: T) => string,
  limit: number,
): readonly T[] {
  if (sorted.length <= limit) return sorted;
  const newest = new Map<string, T>();
  for (const each of sorted) {
    if (newest.size < limit && !newest.has(getAnswer(each))) newest.set(getAnswer(each), each);
  }
  const first = new Set(newest.values());
  let spare = limit - first.size;
  return sorted.filter((each) => first.has(each) || spare-- > 0);
}

/**
 * Builds a conflict with a deterministic id from sides sorted newest first. Returns null if there
 * are fewer than two.
 */
export function buildConflict(
  scope: Scope,
  kind: memory.ConflictKind,
  about: string,
  sides: FoundConflict['sides'],
): FoundConflict | null {
  if (sides.length < 2) return null;
  const dots = sides.map(({ dot }) => dot).toSorted();
  const id = hex(
    scope.options.crypto.hash(utf8(canonicalJson([hex(scope.hash), kind, dots]))).subarray(0, 16),
  );
  return { id, kind, about, sides: sides.slice(0, SIDES_MAX) };
}

/** Whether the validity periods of two facts overlap. */
export function periodsOverlap(
  a: { readonly validFrom: number | null; readonly validTo: number | null },
  b: { readonly validFrom: number | null; readonly validTo: number | null },
): boolean {
  return (
    (a.validFrom ?? 0) < (b.validTo ?? Infinity) && (b.validFrom ?? 0) < (a.validTo ?? Infinity)
  );
}

/**
 * Returns the side that a resolution (`verdict`) selects, or null if it selects no single existing
 * side. A side is `local` if it was signed with `ownKey`, this host's public key.
 */
export function selectedSide(
  conflict: FoundConflict,
  verdict: memory.Verdict,
  ownKey: Uint8Array,
): LiveAnswer | null {
  const { sides } = conflict;
  if ('side' in verdict) return sides[verdict.side] ?? null;
  if ('text' in verdict) return null;
  const isLocalSide = (each: LiveAnswer): boolean => hex(each.key) === hex(ownKey);
  switch (verdict.take) {
    case 'local':
      return sides.find(isLocalSide) ?? null;
    case 'remote':
      return sides.find((each) => !isLocalSide(each)) ?? null;
    case 'newest':
      return sides[0]!;
    case 'highest-confidence':
      return sides.toSorted((a, b) => b.confidence - a.confidence || b.at - a.at)[0]!;
    case 'merge':
    case 'both':
      return null;
  }
}
