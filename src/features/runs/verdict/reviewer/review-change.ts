/**
 * Implements the `work.review` activity, in which the reviewer agent examines a change in a
 * temporary clone. It returns the agent's verdict and new test files, which `try-tests.ts` runs
 * later, so that an interruption there repeats no paid review.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { ActivityFunction } from '../../../../runtime/embedded/index.ts';
import { withRunnableChecks } from '../../agents/io/runnable-checks.ts';
import type { WorkTable } from '../../activities.ts';
import { reviewPrompt } from './prompt.ts';

type ReviewerEnd = Pick<work.AgentResult, 'ended' | 'exitCode' | 'said' | 'tail' | 'touched'>;

const REASON_CHARS_MAX = 1500;
const VERDICT = /^[\s*_`#>]*VERDICT[\s*_`]*:[\s*_`]*(PASS|HOLD)\b[\s*_`:.,-]*(.*)$/i;
const OPINION = /^[ *_`#>\d.)-]*OPINION[*_`]*:[ *_`]*(.+)$/gm;

/** `table` has the run's other activities by name, of which this one is composed. */
export function reviewerActivity(
  table: WorkTable,
): ActivityFunction<work.ReviewerPayload, work.ReviewerResult> {
  return async (
    {
      base,
      change,
      patch,
      setup,
      installOnline = false,
      requirements = [],
      draft,
      accounted = [],
      ...payload
    },
    io,
  ) => {
    const { run, repository, task, fence, sandbox, agent } = payload;
    const attempt = { run, task: `${task.id} (review)`, fence };
    const clone = {
      ...attempt,
      repository,
      base,
      setup,
      sandbox,
      installOnline,
      ...(draft && { draft }),
    };
    const { path: workspace } = await table['work.workspace']({ ...clone, from: change }, io);
    try {
      const request = {
        ...payload,
        workspace,
        failures: [],
        session: null,
        role: 'reviewer' as const,
      };
      const { checks = [], task: runnable } = withRunnableChecks(request);
      const allChecks = [
        ...checks,
        ...runnable.checks.map((command) => ({ command, directory: '' })),
      ];
      const text = reviewPrompt(
        { ...clone, ...payload, checks: allChecks, requirements, accounted },
        await io.blobs.get(patch),
      );
      const result = await table['work.agent']({ ...request, task: { ...task, text } }, io);
      const reason = holdReason(result);
      const hold = reason === null ? null : truncate(reason, REASON_CHARS_MAX, '...');
      if (!hasVerdict(result)) return { ...result, hold };

      const take = {
        ...attempt,
        repository,
        base,
        workspace,
        spec: task,
        reproductionBy: agent.name,
        reviewed: change,
      };
      // The review is paid for, so its cost and verdict must be returned even if its tests are
      // lost.
      const tests = await table['work.take'](take, io).then(readTests, (error: Error) => ({
        hold: hold ?? 'it passed the change',
        testsLeftOut: `they could not be collected: ${error.message}`,
      }));
      return { ...result, hold, hasVerdict: true, ...readOpinion(result), ...tests };
    } finally {
      // Ignore failures. A leftover workspace is deleted with the run's other clones.
      await table['work.discard'](attempt, io).catch(() => null);
    }
  };
}

/**
 * Returns why the change must be held for a person, or null. A change passes only if the reviewer
 * exits normally with a passing verdict on its last line. `said` is the agent's final message,
 * `tail` is the end of its output, and `touched` lists the changes that were detected in the user's
 * repository.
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

function hasVerdict({ ended, exitCode, said, tail, touched, provider }: work.AgentResult): boolean {
  const endedCleanly =
    ended === 'exit' && exitCode === 0 && touched.length === 0 && provider === undefined;
  return endedCleanly && VERDICT.test((said ?? tail).trim().split('\n').at(-1)!);
}

/** For some programs, `said` is only the last line. */
function readOpinion({ said = '', tail }: ReviewerEnd): Pick<work.ReviewerResult, 'opinion'> {
  const opinions = [
    ...new Set(Array.from(`${tail}\n${said}`.matchAll(OPINION), ([, text]) => text!.trim())),
  ];
  return opinions.length === 0
    ? {}
    : { opinion: truncate(opinions.join(' '), REASON_CHARS_MAX, '...') };
}

function readTests(
  taken: work.TakeResult | null,
): Pick<work.ReviewerResult, 'tests' | 'testsLeftOut'> {
  if (taken === null || taken.filesTotal === 0) return {};
  // Without a valid manifest, the checks run the tests.
  const violation = taken.violations.find(({ rule }) => rule !== 'not-reproduced');
  if (violation !== undefined) return { testsLeftOut: `they were refused: ${violation.detail}` };
  const { author, files, paths, command } = taken.reproduction!;
  return paths.length === 0 ? {} : { tests: { author, files, paths, command, expect: null } };
}
