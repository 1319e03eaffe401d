/**
 * Turns the failed checks of an attempt into a *lesson*: a memory for later tasks, which is stored
 * if a later attempt lands.
 *
 * A failed test or a compiler error is about one part of the code, so its lesson is found by its
 * words like any memory. A linter or script that rejects a change states a rule for every change in
 * the repository, which a task's text rarely mentions. The newest of those lessons therefore go to
 * every task.
 *
 * Only the output tells a compiler from a linter: both violate the same rules, and a check's `kind`
 * is `findings` for both, or `build` for any unknown script. Without the distinction, three
 * compiler errors would displace every rule from all prompts. A wrong guess changes only which
 * prompts get the lesson.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import type { work } from '../../contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { redactedNote } from '../../history/skills/redaction.ts';
import { hasCompileError, missingNames } from '../../verdict/load-errors.ts';

const RULES_MAX = 3; // lessons that every task gets
const DETAILS_MAX = 3;
const DETAIL_CHARS_MAX = 300;
const GENERAL_RULES: ReadonlySet<string> = new Set(['green-turned-red', 'finding-added']);
const SPECIFIC_RULES: ReadonlySet<string> = new Set([
  'test-failed',
  'affected-test-failed',
  'task-check-failed',
]);
/** A check that printed nothing, or never finished, teaches nothing. */
const WITHOUT_CAUSE = /: (?:exit code \w+|red|timed.out.*)$/;
/**
 * Type errors, uncaught exceptions and load failures, in the forms that `hasCompileError` does not
 * know.
 */
const BROKEN_CODE =
  /\b(?:TS|CS)\d{4,5}: |\.pyi?(?::\d+){0,2}(?::| -)? error: |\b(?:Type|Reference|Assertion)Error\b|^e: \S+\.kts?:|did not compile or load/m;

/**
 * Returns the lesson of an attempt with secrets masked, or null if no check rejected it with a
 * reason.
 */
export function findLesson(
  { outcome, violations, failure }: work.AttemptRecord,
  task: work.TaskSpec,
  repository: string,
  mask: (text: string) => string,
): { readonly text: string; readonly tags: readonly string[] } | null {
  const failed = violations.filter(
    ({ rule }) => GENERAL_RULES.has(rule) || SPECIFIC_RULES.has(rule),
  );
  const details = [...new Set(failed.map(({ detail }) => detail))].filter(
    (detail) => !WITHOUT_CAUSE.test(detail),
  );
  if (outcome !== 'refused' || details.length === 0) return null;
  // Mask first, because a secret that has been cut is no longer recognized.
  const quote = (text: string): string => truncate(redactedNote(mask(text)), DETAIL_CHARS_MAX, '');
  const more = details.length > DETAILS_MAX ? `; and ${details.length - DETAILS_MAX} more` : '';
  const reasons = `${details.slice(0, DETAILS_MAX).map(quote).join('; ')}${more}`;
  // A general lesson names no task, so that it is stored once however many tasks break the rule.
  const isGeneral =
    failed.every(({ rule }) => GENERAL_RULES.has(rule)) &&
    !isBrokenCode([...details, failure].join('\n'));
  const change = isGeneral ? 'An earlier change' : `A change for "${quote(task.title)}"`;
  const text = `${change} was rejected by a check until this was fixed: ${reasons}`.toWellFormed();
  return { text, tags: isGeneral ? [generalTag(repository)] : [] };
}

/** Returns the request for the lessons that every task in the repository gets. */
export function generalLessons(repository: string): memory.RecallRequest {
  return { scopes: ['universal'], tags: [generalTag(repository)], limit: RULES_MAX };
}

function isBrokenCode(output: string): boolean {
  return hasCompileError(output) || missingNames(output).length > 0 || BROKEN_CODE.test(output);
}

/** A fleet's memory can serve several repositories. */
function generalTag(repository: string): string {
  return `checks:${sha256Hex(repository).slice(0, 12)}`;
}
