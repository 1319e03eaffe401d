/**
 * The judge program for lint tasks. It runs the repository's linter on the task's files in the
 * candidate change, and reports as closed the findings of the base commit that are gone. It rejects
 * a change that adds a finding or touches a file outside the task.
 */
import { readFileSync } from 'node:fs';
import type { work } from '../../contracts/index.ts';
import { lintItemId, type LintJob } from './job.ts';
import { Linter } from './linter.ts';

const TIMEOUT_MS = 110_000;

const question = JSON.parse(
  readFileSync(process.env.SKEIN_JUDGE_FILE!, 'utf8'),
) as work.JudgeQuestion;
process.stdout.write(`${JSON.stringify(await judge(question))}\n`);

async function judge({ workspace, task, paths }: work.JudgeQuestion): Promise<work.JudgeAnswer> {
  const job = JSON.parse(task.input) as LintJob;
  const refused = paths
    .filter((path) => !job.files.includes(path))
    .map((path) => ({
      rule: 'outside-the-task',
      detail: `${path} is not one of the task's files`,
    }));
  const files = job.files;
  const after = await new Linter(workspace, job.directory, job.command).lint(files, TIMEOUT_MS);
  if (!after.ok) {
    return {
      closed: [],
      refused: [...refused, { rule: 'linter-failed', detail: `${job.command.tool}: ${after.why}` }],
    };
  }
  const closed: string[] = [];
  for (const path of files) {
    const baseCounts = job.before[path] ?? {};
    const currentCounts = after.counts.get(path) ?? new Map<string, number>();
    for (const [rule, count] of currentCounts) {
      if (count > (baseCounts[rule] ?? 0)) {
        refused.push({
          rule: 'new-finding',
          detail: `${path}:${after.lines.get(`${path} ${rule}`) ?? 1}: ${rule}`,
        });
      }
    }
    for (const [rule, count] of Object.entries(baseCounts)) {
      for (let n = (currentCounts.get(rule) ?? 0) + 1; n <= count; n += 1) {
        closed.push(lintItemId(path, rule, n));
      }
    }
  }
  return { closed, refused };
}
