/** What the English words of a task say about when it is done. A wrong guess costs a review at most: it never rejects a change. */
import type { work } from '../../../../core/contracts/index.ts';
import { baseName } from '../screening/file-roles.ts';
import { countsOf, isUnstable } from './landing-rule.ts';
import { titleOf } from './test-names.ts';

export type Wording = Pick<work.TaskSpec, 'title' | 'text'>;

const COMMENTS =
  /\b(?:comment(?:s|ed|ing)?|doc(?:string|block)s?|(?:js|ts|java|go|rust|php)docs?|typos?|misspell\w*|spell\w*)\b/i;
const PROSE =
  /\b(?:doc(?:s|ument\w*)?|grammar|(?:re)?word(?:s|ing)?|(?:re)?phras\w+|punctuation|capitali[sz]\w+|clarif\w+|explain\w*|explanations?|describe|descriptions?|annotat\w+|mention\w*|say (?:what|why|how)|notes?|examples?|readme|changelog|licen[sc]\w+|copyright|spdx|credits?|attributions?|deprecat\w+|(?:broken|dead|fix|update)\b.{0,40}\b(?:links?|urls?|references?|years?))\b/i;
/** Titles that ask for no particular behaviour. */
const UPKEEP =
  /^(?:chore|ci|style|lint|nit|minor|misc|tidy|polish|tweak|clean ?up|cosmetic|format|reformat|fmt|gofmt|prettier)\b|^update \S+\.\w+(?: \(#\d+\))?$|\b(?:whitespace|blank lines?|newlines?|formatting|lint(?:er|ing)?|clippy|directives?|pragmas?|pep ?8|flake8|mypy|sonar\w*|warnings?|todos?|fixmes?|(?:file|licen[sc]e) headers?)\b/i;

/** Whether editing comments may be all that the task wants. `addsTodo`: the change leaves a note that work is still open. */
export function asksOnlyForComments({ title, text }: Wording, addsTodo: boolean): boolean {
  if (addsTodo)
    return /\b(?:add|leave|put|write|insert|mark)\b.{0,40}\b(?:todo|fixme|xxx|comment|note)s?\b|^docs?\b|^document\b/i.test(
      title,
    );
  if ([COMMENTS, PROSE, UPKEEP].some((pattern) => pattern.test(title))) return true;
  return COMMENTS.test(text) || /^\s*(?:document|explain|describe|clarify)\b/i.test(text);
}

/** A sentence that names a test in order to leave it out of the task. */
const EXCUSES =
  /\b(?:ignore|unrelated|out of scope|known (?:failure|to fail)|(?:may|can|will) (?:still|keep|stay) fail\w*|leave\b.{0,200}\b(?:alone|failing|as is)|(?:do not|don't|no need to) (?:fix|worry))\b/i;
const REPAIRS_TESTS =
  /\b(?:fix|repair)\b.{0,30}\b(?:failing|broken|red) (?:\w+ )?tests?\b|^(?:fix|repair) (?:the |all )*tests?$|\b(?:make|get)\b.{0,60}(?:\b|_)tests?\b.{0,30}\b(?:pass|passing|green)\b/i;
const TESTS_NAMED = 5;

/** Reasons to hold a change that leaves failing what its task names: a test, a test file, or "the failing tests" and none is repaired. */
export function stillFailing(
  task: Wording,
  checks: readonly { readonly before: Failing; readonly after: Failing }[],
  unstable: readonly string[],
): work.ReviewReason[] {
  const shaky = new Set(unstable);
  const sentences = `${task.title}\n${task.text}`.split(/\n|(?<=[.;!?])\s+/).filter((sentence) => !EXCUSES.test(sentence));
  const words = sentences.join('\n');
  const failuresOf = (verdict: Failing): string[] =>
    [...Object.keys(verdict.tests ?? {}).filter((test) => verdict.tests![test] === 'fail'), ...(verdict.failing ?? [])].filter(
      (test) => !isUnstable(verdict.check, test, shaky),
    );
  const red = checks.filter(({ before }) => before.status === 'red');
  const details = red.flatMap(({ after }) => {
    const tests = failuresOf(after).filter((test) => namesTest(words, titleOf(test)));
    const more =
      tests.length > TESTS_NAMED
        ? [`${after.check}: ${tests.length - TESTS_NAMED} more tests that the task names still fail`]
        : [];
    return [
      ...tests.slice(0, TESTS_NAMED).map((test) => `${after.check}: "${test}" still fails, and the task names it`),
      ...more,
    ];
  });
  const isRepaired = ({ before, after }: (typeof checks)[number]): boolean =>
    after.status === 'green' ||
    (countsOf(after)?.failed ?? 0) < (countsOf(before)?.failed ?? 0) ||
    after.findings.length < before.findings.length;
  if (details.length === 0 && !red.some(isRepaired))
    for (const { after } of red) {
      const files = [...failuresOf(after), ...after.findings].flatMap((name) => /^\S+?\.\w+(?=::|: | |$)/.exec(name)?.[0] ?? []);
      const file = files.find((path) =>
        sentences.some((sentence) => /fail|pass|fix/i.test(sentence) && hasWords(sentence, baseName(path))),
      );
      if (file !== undefined) details.push(`${after.check}: the tests in ${file} still fail, and the task names that file`);
      else if (REPAIRS_TESTS.test(task.title)) details.push(`${after.check} still fails, and no failing test was repaired`);
    }
  return details.map((detail) => ({ kind: 'incomplete', detail }));
}

type Failing = work.CheckVerdict & { readonly failing?: readonly string[] };

/** A title that is one ordinary word, such as `add`, counts only in quotes or beside the word "test". */
function namesTest(words: string, title: string): boolean {
  // Go names a subtest `TestParse/empty`.
  const [parent = ''] = /^Test\w+(?=\/)/.exec(title) ?? [];
  if (/\S[ _]\S|^[Tt]est[A-Z\d]/.test(title)) return hasWords(words, title) || (parent !== '' && hasWords(words, parent));
  const forms = [
    `"${title}"`,
    `'${title}'`,
    `test \`${title}\``,
    `\`${title}\` test`,
    `test ${title}`,
    `${title} test`,
    `${title} fails`,
  ];
  return title !== '' && forms.some((form) => hasWords(words, form));
}

function hasWords(text: string, part: string): boolean {
  const [lower, wanted] = [text.toLowerCase(), part.toLowerCase()];
  for (let at = lower.indexOf(wanted); at >= 0; at = lower.indexOf(wanted, at + 1))
    if (!/\w/.test(lower[at - 1] ?? '') && !/^\/?\w/.test(lower.slice(at + wanted.length, at + wanted.length + 2))) return true;
  return false;
}
