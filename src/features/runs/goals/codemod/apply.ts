/**
 * The agent program of the `codemod` goal. It applies the task's ast-grep rules or jscodeshift
 * transform to the task's files only.
 */
import { readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { loadAstGrep, ruleAppliesTo, applyFix, readRules } from './ast-grep.ts';
import type { CodemodJob } from './job.ts';
import { runJscodeshift } from './jscodeshift.ts';

const TIMEOUT_MS = 300_000;

const { input, shared } = JSON.parse(readFileSync(process.env.SKEIN_TASK_FILE!, 'utf8')) as {
  readonly input: string;
  readonly shared: string;
};
const failed = await apply(JSON.parse(input) as CodemodJob);
if (failed !== null) {
  process.stderr.write(`${failed}\n`);
  process.exitCode = 1;
}

/** Returns an error message, or null on success. */
async function apply(job: CodemodJob): Promise<string | null> {
  // A name that starts with `codemod-` is a copy that the probe saved in the run's `shared`
  // directory.
  if (job.kind === 'jscodeshift') {
    return runJscodeshift(
      process.cwd(),
      job.file.startsWith('codemod-') ? join(shared, job.file) : join(process.cwd(), job.file),
      job.files,
      TIMEOUT_MS,
    );
  }
  const api = await loadAstGrep();
  if (api === null) return '@ast-grep/napi is not installed';
  const file = await readRules(await readFile(join(shared, job.file), 'utf8'), null);
  if (!file.ok) return file.why;
  for (const path of job.files) {
    let text = await readFile(path, 'utf8');
    for (const rule of file.rules) {
      if (ruleAppliesTo(rule, path) && job.before[path]?.[rule.id] !== undefined) {
        text = applyFix(api, rule, text);
      }
    }
    await writeFile(path, text);
  }
  return null;
}
