/**
 * The judge program for codemod tasks, which evaluates a candidate change. It reports as `closed`
 * the matches that existed in the base commit and are now gone. It rejects (`refused`) a change
 * that adds matches or touches files outside the task.
 *
 * In its input, `workspace` is a checkout with the change, `base` is one without it, and `shared`
 * is the directory where the probe saved its copy of the rules, named `codemod-...`. `job.before`
 * has the match counts of the base commit.
 */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { loadAstGrep, ruleAppliesTo, matchingLines, readRules } from './ast-grep.ts';
import { type CodemodJob, codemodItemId } from './job.ts';
import { runJscodeshift } from './jscodeshift.ts';

const TIMEOUT_MS = 110_000;

const question = JSON.parse(
  readFileSync(process.env.SKEIN_JUDGE_FILE!, 'utf8'),
) as work.JudgeQuestion;
const job = JSON.parse(question.task.input) as CodemodJob;
const outside = question.paths
  .filter((path) => !job.files.includes(path))
  .map((path) => ({ rule: 'outside-the-task', detail: `${path} is not one of the task's files` }));
const answer = job.kind === 'ast-grep' ? await judgeAstGrep() : await judgeJscodeshift();
process.stdout.write(
  `${JSON.stringify({ closed: answer.closed, refused: [...outside, ...answer.refused] })}\n`,
);

async function judgeAstGrep(): Promise<work.JudgeAnswer> {
  const api = await loadAstGrep();
  const file =
    api === null
      ? null
      : await readRules(await readFile(join(question.shared, job.file), 'utf8'), null);
  if (api === null || file === null || !file.ok) {
    return {
      closed: [],
      refused: [{ rule: 'rule-failed', detail: 'the rule could not be loaded' }],
    };
  }
  const closed: string[] = [];
  const refused: { rule: string; detail: string }[] = [];
  for (const path of job.files) {
    const text = await readFile(join(question.workspace, path), 'utf8').catch(() => '');
    const baseCounts = job.before[path] ?? {};
    for (const rule of file.rules) {
      const [before, removable] = baseCounts[rule.id] ?? [0, 0];
      if (!ruleAppliesTo(rule, path)) continue;
      const now = matchingLines(api, rule, text);
      if (rule.id in baseCounts && now.length > before) {
        refused.push({ rule: 'new-match', detail: `${path}:${now.at(-1)}: ${rule.id}` });
      }
      const gone = Math.min(removable, before - now.length);
      for (let n = 1; n <= gone; n += 1) closed.push(codemodItemId(path, rule.id, n));
    }
  }
  return { closed, refused };
}

/** A file counts as done if running the transform again does not change it. */
async function judgeJscodeshift(): Promise<work.JudgeAnswer> {
  const read = (path: string): Promise<string> =>
    readFile(join(question.workspace, path), 'utf8').catch(() => '');
  const before = await Promise.all(job.files.map(read));
  const file = job.file.startsWith('codemod-')
    ? join(question.shared, job.file)
    : join(question.base, job.file);
  const failed = await runJscodeshift(question.workspace, file, job.files, TIMEOUT_MS);
  if (failed !== null) return { closed: [], refused: [{ rule: 'rule-failed', detail: failed }] };
  const after = await Promise.all(job.files.map(read));
  return {
    closed: job.files.flatMap((path, n) =>
      before[n] === after[n]
        ? Object.keys(job.before[path] ?? {}).map((rule) => codemodItemId(path, rule, 1))
        : [],
    ),
    refused: [],
  };
}
