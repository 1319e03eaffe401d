/**
 * The judge program of the types goals, which evaluates a candidate change. It reports which
 * compiler errors are gone from the whole program, and which new types or linter complaints are
 * reasons to reject the change. It reads its input from SKEIN_JUDGE_FILE and prints one JSON
 * object.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readPackageScope, type TaskInput } from './annotation-agent.ts';
import { queryCompiler } from './client.ts';
import { newLintMessages } from './linter.ts';

/**
 * `workspace` is the checkout with the change, `base` is the one without it, and `shared` is the
 * directory with the probe's files.
 */
interface JudgeQuestion {
  readonly workspace: string;
  readonly base: string;
  readonly task: { readonly input: string };
  readonly shared: string;
}

const REFUSED_MAX = 50;

const question = JSON.parse(
  readFileSync(process.env['SKEIN_JUDGE_FILE']!, 'utf8'),
) as JudgeQuestion;
const input = JSON.parse(question.task.input) as TaskInput;
const recording = input.recording === null ? null : join(question.shared, input.recording);
const scope = readPackageScope(input, question.workspace, question.shared);
const { closed, refused, changed } = await queryCompiler({
  op: 'judge',
  scope,
  base: question.base,
  recording,
});
const all = [...refused];
if (all.length === 0) {
  for (const path of changed) {
    const before = join(question.base, path);
    const baseText = existsSync(before) ? readFileSync(before, 'utf8') : '';
    const candidateText = readFileSync(join(question.workspace, path), 'utf8');
    for (const complaint of newLintMessages(
      question.workspace,
      input.package,
      path,
      baseText,
      candidateText,
    )) {
      all.push({ rule: 'noise', detail: `${path}: ${complaint}` });
    }
  }
}
console.log(JSON.stringify({ closed, refused: all.slice(0, REFUSED_MAX) }));
