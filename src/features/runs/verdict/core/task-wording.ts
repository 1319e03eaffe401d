/**
 * Heuristics that infer from a task's English title and text whether a change completes it. A wrong
 * guess can hold a change for review, but never rejects it.
 */
import type { work } from '../../contracts/index.ts';
import { baseName } from './screening/file-roles.ts';
import { testCounts, isUnstable } from './landing-rule.ts';
import { testTitle } from './test-names.ts';

export type Wording = Pick<work.TaskSpec, 'title' | 'text'>;

const COMMENTS =
  /\b(?:comment(?:s|ed|ing)?|doc(?:string|block)s?|(?:js|ts|java|go|rust|php)docs?|typos?|misspell\w*|spell\w*)\b/i;
/** Matches titles that ask for documentation or wording changes. */
const PROSE =
  /\b(?:doc(?:s|ument\w*)?|grammar|(?:re)?word(?:s|ing)?|(?:re)?phras\w+|punctuation|capitali[sz]\w+|clarif\w+|explain\w*|explanations?|describe|descriptions?|annotat\w+|mention\w*|say (?:what|why|how)|notes?|examples?|readme|changelog|licen[sc]\w+|copyright|spdx|credits?|attributions?|deprecat\w+|(?:broken|dead|fix|update)\b.{0,40}\b(?:links?|urls?|references?|years?))\b/i;
/** Matches titles of maintenance tasks, which ask for no change in behaviour. */
const MAINTENANCE =
  /^(?:chore|ci|style|lint|nit|minor|misc|tidy|polish|tweak|clean ?up|cosmetic|format|reformat|fmt|gofmt|prettier)\b|^update \S+\.\w+(?: \(#\d+\))?$|\b(?:whitespace|blank lines?|newlines?|formatting|lint(?:er|ing)?|clippy|directives?|pragmas?|pep ?8|flake8|mypy|sonar\w*|warnings?|todos?|fixmes?|(?:file|licen[sc]e) headers?)\b/i;

/**
 * Whether a change to comments alone could complete the task. `addsTodo` is true if the change adds
 * a note that work remains.
 */
export function asksOnlyForComments({ title, text }: Wording, addsTodo: boolean): boolean {
  if (addsTodo) {
    return /\b(?:add|leave|put|write|insert|mark)\b.{0,40}\b(?:todo|fixme|xxx|comment|note)s?\b|^docs?\b|^document\b/i.test(
      title,
    );
  }
  if ([COMMENTS, PROSE, MAINTENANCE].some((pattern) => pattern.test(title))) return true;
  return COMMENTS.test(text) || /^\s*(?:document|explain|describe|clarify)\b/i.test(text);
}

const COMMON_WORD =
  /^(?:.|an|the|and|or|not|no|if|in|is|it|of|on|to|be|as|at|by|for|with|from|that|this|add|new|test|true|false)$/;
const NEGATION = /\b(?:not|no|never|without|nor|remove|drop|hide|omit|exclude)\b|n't\b/;

/**
 * Whether the task asks for a key or item of this name. `batch_size`, `batchSize` and "batch size"
 * are the same name.
 */
export function namesItem({ title, text }: Wording, name: string): boolean {
  const toWords = (phrase: string): string =>
    phrase.replaceAll(/(?<=[a-z\d])(?=[A-Z])/g, ' ').toLowerCase();
  const words =
    toWords(name)
      .match(/[\p{L}\p{N}]+/gu)
      ?.join('[ _.:/-]{1,2}') ?? '';
  if (words === '') return false;
  const quote = COMMON_WORD.test(words) ? '["\'`]' : '';
  const mention = new RegExp(
    `(?<![\\p{L}\\p{N}_])${quote}${words}${quote}(?![\\p{L}\\p{N}_])`,
    'u',
  );
  return toWords(`${title}\n${text}`)
    .split(/\n|[.;:!?]\s/)
    .some((sentence) => {
      const at = sentence.search(mention);
      return at >= 0 && !NEGATION.test(sentence.slice(0, at));
    });
}

/** Matches a sentence that names a test only to exclude it from the task. */
const EXCLUDES_TEST =
  /\b(?:ignore|unrelated|out of scope|known (?:failure|to fail)|(?:may|can|will) (?:still|keep|stay) fail\w*|leave\b.{0,200}\b(?:alone|failing|as is)|(?:do not|don't|no need to) (?:fix|worry))\b/i;
const REPAIRS_TESTS =
  /\b(?:fix|repair)\b.{0,30}\b(?:failing|broken|red) (?:\w+ )?tests?\b|^(?:fix|repair) (?:the |all )*tests?$|\b(?:make|get)\b.{0,60}(?:\b|_)tests?\b.{0,30}\b(?:pass|passing|green)\b/i;
/** The most tests of one check that get their own review reason. */
const TESTS_NAMED = 5;

/**
 * Returns review reasons if the task was meant to repair tests that still fail after the change:
 * - The task names a test that still fails.
 * - Nothing improved, and the task names a failing test file or asks to "fix the failing tests".
 *
 * `checks` has each check's verdict before and after the change. Tests in `unstable` are flaky and
 * are ignored.
 */
export function stillFailing(
  task: Wording,
  checks: readonly { readonly before: VerdictWithFailures; readonly after: VerdictWithFailures }[],
  unstable: readonly string[],
): work.ReviewReason[] {
  const flaky = new Set(unstable);
  const sentences = `${task.title}\n${task.text}`
    .split(/\n|(?<=[.;!?])\s+/)
    .filter((sentence) => !EXCLUDES_TEST.test(sentence));
  const taskText = sentences.join('\n');
  const failingTests = (verdict: VerdictWithFailures): string[] =>
    (verdict.tests === null
      ? (verdict.failing ?? [])
      : Object.keys(verdict.tests).filter((test) => verdict.tests![test] === 'fail')
    ).filter((test) => !isUnstable(verdict.check, test, flaky));

  const failingChecks = checks.filter(({ before }) => before.status === 'red');
  const details = failingChecks.flatMap(({ after }) => {
    const tests = failingTests(after).filter((test) => namesTest(taskText, testTitle(test)));
    const more =
      tests.length > TESTS_NAMED
        ? [
            `${after.check}: ${tests.length - TESTS_NAMED} more tests that the task names still fail`,
          ]
        : [];
    return [
      ...tests
        .slice(0, TESTS_NAMED)
        .map((test) => `${after.check}: "${test}" still fails, and the task names it`),
      ...more,
    ];
  });

  const isRepaired = ({ before, after }: (typeof checks)[number]): boolean =>
    after.status === 'green' ||
    (testCounts(after)?.failed ?? 0) < (testCounts(before)?.failed ?? 0) ||
    after.findings.length < before.findings.length;
  // No named test fails, but nothing improved either. Check whether the task names a failing test
  // file, or asks to fix tests in general.
  if (details.length === 0 && !failingChecks.some(isRepaired)) {
    for (const { after } of failingChecks) {
      const files = [...failingTests(after), ...after.findings].flatMap(
        (name) => /^\S+?\.\w+(?=::|: | |$)/.exec(name)?.[0] ?? [],
      );
      const file = files.find((path) =>
        sentences.some(
          (sentence) => /fail|pass|fix/i.test(sentence) && hasWords(sentence, baseName(path)),
        ),
      );
      if (file !== undefined) {
        details.push(
          `${after.check}: the tests in ${file} still fail, and the task names that file`,
        );
      } else if (REPAIRS_TESTS.test(task.title)) {
        details.push(`${after.check} still fails, and no failing test was repaired`);
      }
    }
  }

  return details.map((detail) => ({ kind: 'incomplete', detail }));
}

/**
 * A verdict with `failing`, the names of the failing tests. It is for runners that print no names
 * of passing tests.
 */
type VerdictWithFailures = work.CheckVerdict & { readonly failing?: readonly string[] };

/**
 * Whether the task's text mentions the test with this title. A one-word title such as `add` counts
 * only in quotes, next to "test" or before "fails".
 */
function namesTest(taskText: string, title: string): boolean {
  // Go names a subtest `TestParse/empty`, so a mention of the parent test counts too.
  const [parent = ''] = /^Test\w+(?=\/)/.exec(title) ?? [];
  if (/\S[ _]\S|^[Tt]est[A-Z\d]/.test(title)) {
    return hasWords(taskText, title) || (parent !== '' && hasWords(taskText, parent));
  }
  const forms = [
    `"${title}"`,
    `'${title}'`,
    `test \`${title}\``,
    `\`${title}\` test`,
    `test ${title}`,
    `${title} test`,
    `${title} fails`,
  ];
  return title !== '' && forms.some((form) => hasWords(taskText, form));
}

/** Whether `part` occurs in `text` as whole words, ignoring case. */
function hasWords(text: string, part: string): boolean {
  const lower = text.toLowerCase();
  const wanted = part.toLowerCase();
  for (let at = lower.indexOf(wanted); at >= 0; at = lower.indexOf(wanted, at + 1)) {
    if (
      !/\w/.test(lower[at - 1] ?? '') &&
      !/^\/?\w/.test(lower.slice(at + wanted.length, at + wanted.length + 2))
    ) {
      return true;
    }
  }
  return false;
}
