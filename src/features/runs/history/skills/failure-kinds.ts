/**
 * Classifies the failures of a rejected attempt by kind. The kind is the failure's message without
 * the paths, names and numbers that differ between tasks. When a kind recurs, Skein proposes a
 * skill (an instruction file for agents) on how to avoid it.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { inferSubject } from '../../../../migrations/features/runs/history/violation-subjects.ts';

export interface Failure {
  /** The normalized message, which is equal for failures of the same kind. */
  readonly kind: string;
  /** The message as it was reported. */
  readonly message: string;
}

const KINDS_MAX = 5; // per attempt; further ones usually follow from these
const MESSAGE_MAX = 300;
/** Rules that reveal nothing about the repository, or whose message must not be repeated. */
const IGNORED: ReadonlySet<work.Violation['rule']> = new Set([
  'empty-change',
  'secret',
  'check-could-not-run',
]);
/** Rules that state only that a check failed, so that the cause must be read from its output. */
const UNSPECIFIC: ReadonlySet<work.Violation['rule']> = new Set([
  'green-turned-red',
  'task-check-failed',
]);
const OUTPUT = /^Output of `.*` \([^)]*\):\n(`{3,})\n([^]*?)\n\1$/gm;
const WRAPPER_LINE =
  /^(?:\s*$|> |\$ |npm (?:ERR!|error|warn)|\s*ELIFECYCLE|error Command failed|make(?:\[\d+\])?: |\s+at |\[.*\]$)/;
const ERROR_LINE =
  /(?:error|exception)\b(?!\()|\bfail|\bnot ok\b|\bpanic|\bmissing\b|\bmust\b|\bcannot\b/i;

/**
 * Returns the distinct kinds of failure of an attempt. It uses the messages of the violated rules
 * if any is specific, and otherwise reads the cause from the checks' output, which the attempt's
 * `failure` text quotes.
 */
export function classifyFailures({
  outcome,
  violations,
  failure,
}: work.AttemptRecord): readonly Failure[] {
  if (outcome !== 'refused' || violations.some(({ rule }) => rule === 'secret')) return [];
  const relevant = violations.filter(({ rule }) => !IGNORED.has(rule));
  const specific = relevant.filter(
    (violation) =>
      !UNSPECIFIC.has(violation.rule) &&
      (violation.subject ?? inferSubject(violation)) !== 'test-count',
  );
  const messages =
    specific.length > 0 || relevant.length === 0
      ? specific.map(({ rule, detail }) =>
          rule === 'finding-added' ? detail : `${rule}: ${detail}`,
        )
      : [...failure.matchAll(OUTPUT)].flatMap(([, , output]) => causeIn(output!) ?? []);
  const kinds = new Map<string, Failure>();
  for (const whole of messages) {
    const message = whole.replaceAll(/\s+/g, ' ').trim();
    const kind = truncate(
      normalizeFailureMessage(truncate(message, 2 * MESSAGE_MAX, '')),
      MESSAGE_MAX,
      '',
    );
    if (/\p{L}{2}/u.test(kind.replaceAll(/<\w+>/g, '')) && !kinds.has(kind)) {
      kinds.set(kind, { kind, message });
    }
  }
  return [...kinds.values()].slice(0, KINDS_MAX);
}

/**
 * Replaces names, paths and numbers with placeholders. Codes such as `TS2322` and `E501`, and rule
 * names in parentheses or brackets, are kept.
 */
export function normalizeFailureMessage(message: string): string {
  return message
    .replaceAll(/(?<![\p{L}\p{N}])(?:'[^']*'|"[^"]*"|`[^`]*`|‘[^’]*’|“[^”]*”)/gu, '<name>')
    .replaceAll(
      /(?<![\p{L}\p{N}_@./\\+~-])(?:file:\/\/)?[\p{L}\p{N}_@./\\+~-]*\.[A-Za-z][A-Za-z0-9]{0,7}(?![\p{L}\p{N}_/-])(?::\d+){0,2}(?:\(\d+,\d+\))?/gu,
      '<file>',
    )
    .replaceAll(/(?<=^|\s)\/[^\s:]+/g, '<file>')
    .replaceAll(/\b(?:0x[0-9a-f]+|(?=[a-f]*\d)[0-9a-f]{7,})\b/g, '<n>')
    .replaceAll(/(?<![\p{L}\p{N}])\d+(?:\.\d+)*(?:m?s\b)?/gu, '<n>');
}

/**
 * Returns the first line that looks like an error, or else the last line that the check itself
 * printed.
 */
function causeIn(output: string): string | undefined {
  const lines = output.split('\n').filter((line) => !WRAPPER_LINE.test(line));
  return lines.find((line) => ERROR_LINE.test(line)) ?? lines.at(-1);
}
