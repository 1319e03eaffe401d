/**
 * Implements the `work.review` activity, in which the run's reviewer agent compares a diff with its task. The reviewer works in a
 * temporary clone that has the change applied.
 */
import type { work } from '../../../core/contracts/index.ts';
import type { ActivityFunction } from '../../../runtime/embedded/index.ts';
import type { WorkTable } from '../activities.ts';

type ReviewerEnd = Pick<work.AgentResult, 'ended' | 'exitCode' | 'said' | 'tail' | 'touched'>;

const DIFF_BYTES_MAX = 48 * 1024; // the diff and the task must fit in one command line argument
const VERDICT = /^[\s*_`#>]*VERDICT[\s*_`]*:[\s*_`]*(PASS|HOLD)\b[\s*_`:.,-]*(.*)$/i;

/** `table` has the run's other activities by name, of which this one is composed. */
export function reviewerActivity(table: WorkTable): ActivityFunction<work.ReviewerPayload, work.ReviewerResult> {
  return async ({ base, change, patch, setup, ...payload }, io) => {
    const { run, repository, task, fence, sandbox } = payload;
    const attempt = { run, task: `${task.id} (review)`, fence };
    const workspace = await table['work.workspace']({ ...attempt, repository, base, from: change, setup, sandbox }, io);
    try {
      const text = reviewPrompt(task, await io.blobs.get(patch));
      const result = await table['work.agent'](
        { ...payload, task: { ...task, text }, workspace: workspace.path, failures: [], session: null, role: 'reviewer' },
        io,
      );
      return { ...result, hold: holdReason(result) };
    } finally {
      // Ignore failures. A leftover workspace is deleted with the run's other clones.
      await table['work.discard'](attempt, io).catch(() => null);
    }
  };
}

export function reviewPrompt({ title, text }: Pick<work.TaskSpec, 'title' | 'text'>, patch: Buffer): string {
  const diff =
    patch.length <= DIFF_BYTES_MAX
      ? `The change:\n\n${patch.toString('utf8').replaceAll('\0', '')}`
      : 'The change is too long to include here. Read it with `git status` and `git diff`.';
  return [
    'Review a change that another agent made. It is applied, uncommitted, in the current directory. Do not edit any file.',
    `The task:\n\n${text.includes(title) ? text : `${title}\n${text}`.trim()}`,
    diff,
    'Does the change do what the task asks, completely, and nothing harmful besides? End your answer with one line: ' +
      '"VERDICT: PASS" if it does, or "VERDICT: HOLD" followed by the reason if a person should look at it.',
  ].join('\n\n');
}

/**
 * Returns the reason if the reviewer completed its review and held the change. Returns null if it passed the change or gave no
 * verdict.
 */
export function reviewerObjection(result: work.ReviewerResult): string | null {
  const { ended, exitCode, said, tail, touched, provider, hold } = result;
  const isVerdict = VERDICT.test((said ?? tail).trim().split('\n').at(-1)!);
  const endedCleanly = ended === 'exit' && exitCode === 0 && touched.length === 0 && provider === undefined;
  return isVerdict && endedCleanly ? hold : null;
}

/**
 * Returns why the change must be held for a person, or null. A change passes only if the reviewer exits normally with a passing
 * verdict on its last line. `said` is the agent's final message, `tail` is the end of its output, and `touched` lists the changes
 * that were detected in the user's repository.
 */
export function holdReason({ ended, exitCode, said, tail, touched }: ReviewerEnd): string | null {
  if (touched.length > 0) return `it changed the repository: ${touched.join(', ')}`;
  const message = (said ?? tail).trim();
  const last = message.slice(message.lastIndexOf('\n') + 1);
  if (ended !== 'exit' || exitCode !== 0) {
    return `it did not finish (${ended === 'exit' ? `exit code ${exitCode}` : ended}): ${last}`;
  }
  const [, verdict, reason = ''] = VERDICT.exec(last) ?? [];
  if (verdict === undefined) return `it gave no verdict: ${last}`;
  return verdict.toUpperCase() === 'PASS' ? null : reason.trim() || message.slice(-400);
}
