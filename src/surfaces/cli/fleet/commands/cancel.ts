/** `skein cancel`: cancels one message of a running fleet, or all that match. */
import { runNumber } from '../../../../operations/run-names.ts';
import type { Problem } from '../../../../platform/index.ts';
import { failure, ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { readMessageFilter } from '../filter-flags.ts';
import { addressedId } from '../message-output.ts';
import { messageId, messageNotOpenProblem, withFleet } from '../running-fleet.ts';

export async function cancelCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const filter = readMessageFilter(flags);
  if (flags.on('all') ? flags.words.length > 0 : Object.keys(filter).some((name) => name !== 'user') || flags.on('dry-run'))
    throw failure('usage', 'pass either a message id, or --all with any filters and --dry-run', 'skein help cancel');
  if (flags.on('all')) return (await import('../cancel-all.ts')).cancelAll(filter, flags, surface);
  const id = unwrap(messageId(flags.words[0], 'cancel'));
  // A sender may choose a number as a message's id, so the fleet is asked first.
  const run = await runNamed(id, surface);
  const withRunAdvice = (problem: Problem): Problem =>
    run === null
      ? problem
      : {
          ...problem,
          details: [...problem.details, `skein cancel is for the messages of a fleet, and ${id} is also a run`],
          next: `skein halt run/${run} stops the run; skein task cancel TASK --run ${run} cancels one of its tasks`,
        };
  return withFleet('cancel', flags, surface, async (connection, json) => {
    const fleet = connection.fleet.name;
    if ((await connection.request({ op: 'cancel', id: await addressedId(connection, id, flags) })) !== true)
      return withRunAdvice(messageNotOpenProblem(id, fleet));
    emit(surface, json, { schema: 'skein.cancelled.v1', fleet, id }, () => [`cancelled ${clean(id)}`]);
    return 0;
  }).catch((error: unknown) => {
    throw error instanceof ProblemError && error.problem.kind === 'missing'
      ? new ProblemError(withRunAdvice(error.problem))
      : error;
  });
}

/** The number of the run of this repository that `word` names, or null. */
async function runNamed(word: string, surface: Surface): Promise<string | null> {
  const number = runNumber(word);
  if (!number.ok) return null;
  const runs = await surface.openFleet(surface.cwd);
  return runs.ok && (await runs.value.list()).some(({ run }) => run === number.value) ? number.value : null;
}
