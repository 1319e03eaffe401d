/**
 * Wraps the user's functions for resolving memory conflicts: `onConflict`, and the custom rules in
 * `config.conflicts`. A conflict is a set of contradicting values, called its *sides*. A *verdict*
 * here resolves it, by choosing a side or giving a new text. If a user's function fails, the
 * conflict stays open and a process warning is emitted.
 */
import { runInNewContext } from 'node:vm';
import { memory } from '../../core/contracts/index.ts';
import { describeValue, InvalidOptionError, errorMessage } from '../../core/kernel/index.ts';
import { warn } from '../../platform/callbacks.ts';
import { DEFAULTS } from './core/config.ts';
import { isMergedFact } from './core/entries/conflict-resolution.ts';
import { rulesProblem, type ConflictRules } from './core/entries/conflicts.ts';

const RULE_MS = 2000; // the timeout of a custom rule, which blocks the memory while it runs

/**
 * A verdict, the merged text, a merged fact, `{ ask }` to put a question to a person, or nothing to
 * leave the conflict open.
 */
export type MergeResult =
  | memory.Verdict
  | string
  | memory.MergedFact
  | { readonly ask: string }
  | null
  | undefined
  | void;
/** The type of the option `onConflict`. */
export type MergeFunction = (
  conflict: memory.ConflictToMerge,
) => MergeResult | Promise<MergeResult>;

type CustomRule = Extract<ConflictRules['value'], object>['custom'];

const guardedRules = new WeakSet<CustomRule>();

/**
 * Wraps `onConflict`, so that an exception or an invalid result becomes a warning and the result
 * null.
 */
export function guardedMerge(merge: MergeFunction): MergeFunction {
  return async (conflict) => {
    const { id } = conflict;
    try {
      const result = (await merge(conflict)) ?? null;
      if (result === null) return null;
      const verdict: unknown = JSON.parse(
        JSON.stringify(typeof result === 'string' ? { text: result } : result) ?? 'null',
      );
      const problem = verdictProblem(verdict, conflict);
      if (problem === null) return verdict as MergeResult;
      warn(`onConflict returned ${describeValue(result)}, ${problem}; conflict ${id} stays open`);
    } catch (error) {
      warn(`onConflict failed: ${errorMessage(error)}; conflict ${id} stays open`);
    }
    return null;
  };
}

/**
 * Validates the given conflict rules, guards the custom ones, and adds the defaults.
 * @throws InvalidOptionError
 */
export function checkedRules(owner: string, given: Partial<ConflictRules>): ConflictRules {
  const rules = Object.entries(given).filter(([, rule]) => (rule ?? null) !== null);
  const problem = rulesProblem(Object.fromEntries(rules));
  if (problem !== null) throw new InvalidOptionError(`${owner}: "config.conflicts": ${problem}`);
  const guarded = rules.map(([kind, rule]) => [
    kind,
    typeof rule === 'object' ? { custom: guardedRule(kind, rule.custom) } : rule,
  ]);
  return { ...DEFAULTS.conflicts, ...(Object.fromEntries(guarded) as Partial<ConflictRules>) };
}

/**
 * Returns why a result of `onConflict` is invalid, as the end of a sentence, or null if it is
 * valid.
 */
function verdictProblem(verdict: unknown, { id, sides }: memory.ConflictToMerge): string | null {
  const { ask, side, take, text } = (verdict ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof ask === 'string') return null;
  if (!memory.ResolveIntent.check({ conflict: id, verdict }) && !isMergedFact(verdict)) {
    return `which is not a text of 1 to ${memory.TEXT_CHARS_MAX} characters, { text, object }, { side }, { take } or { ask }`;
  }
  if (typeof text === 'string' && text.trim() === '') return 'whose text is blank';
  if (typeof side === 'number' && side >= sides.length) {
    return `but the sides are numbered 0 to ${sides.length - 1}`;
  }
  const isMissing =
    (take === 'local' || take === 'remote') &&
    !sides.some(({ local }) => local === (take === 'local'));
  return isMissing ? `but no side is ${take}` : null;
}

/**
 * Wraps a custom rule with a timeout and a check of its result. If the rule fails, the wrapper
 * returns an empty string, and does not call the rule again for the same revisions.
 */
function guardedRule(kind: string, custom: CustomRule): CustomRule {
  if (guardedRules.has(custom)) return custom;
  const failed = new Set<string>();
  const rule: CustomRule = (revisions) => {
    const key = revisions.map(({ dot }) => dot).join();
    if (failed.has(key)) return '';
    let problem: string;
    try {
      // The `vm` call only serves to put a timeout on synchronous code.
      const text: unknown = runInNewContext(
        'run()',
        { run: () => custom(revisions) },
        { timeout: RULE_MS },
      );
      if (typeof text === 'string' && text.trim() !== '' && text.length <= memory.TEXT_CHARS_MAX) {
        return text;
      }
      if (text instanceof Promise) text.catch(() => {});
      problem = `it returned ${describeValue(text)} instead of a text of 1 to ${memory.TEXT_CHARS_MAX} characters`;
    } catch (error) {
      problem = errorMessage(error);
    }
    failed.add(key);
    warn(`the custom rule for ${kind} conflicts failed: ${problem}; the conflict stays open`);
    return '';
  };
  guardedRules.add(rule);
  return rule;
}
