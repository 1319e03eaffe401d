/**
 * `skein cancel`: cancels a task of a live run, one message of a running fleet, or all messages
 * that match.
 */
import { runNumber } from '../../../../operations/run-names.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { MESSAGE_ONLY_FLAGS, type Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Reply, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { hasFleet } from '../../mesh/members.ts';
import { cancelLiveTask, cancelTask } from '../cancel-task.ts';
import { readMessageFilter } from '../filter-flags.ts';
import { addressedId } from '../message-output.ts';
import { messageId, messageNotOpenProblem, withFleet } from '../running-fleet.ts';

export async function cancelCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const filter = readMessageFilter(flags);
  const hasFilter = Object.keys(filter).some((name) => name !== 'user') || flags.on('dry-run');
  if (flags.on('all') ? flags.words.length > 0 : hasFilter || flags.words.length === 0) {
    throw new ProblemError({
      kind: 'usage',
      what: 'pass either the id of a task or message, or --all with any filters and --dry-run',
      next: 'skein help cancel',
    });
  }
  if (flags.on('all')) return (await import('../cancel-all.ts')).cancelAll(filter, flags, surface);
  const id = unwrap(messageId(flags.words[0], 'cancel'));
  if (flags.text('run') !== null) return cancelTask(id, flags.text('run'), flags, surface);
  let mayBeTask = MESSAGE_ONLY_FLAGS.every(
    (name) => flags.text(name) === null && flags.all(name).length === 0,
  );
  // A sender may choose any id for a message, so a running fleet is asked first. `withFleet` would
  // wait for one to start.
  const reply =
    mayBeTask && !(await hasFleet(flags, surface))
      ? await cancelLiveTask(id, flags, surface)
      : null;
  if (reply !== null) return reply;
  try {
    return await withFleet('cancel', flags, surface, async (connection, json) => {
      const fleet = connection.fleet.name;
      const isCancelled = await connection
        .request({ op: 'cancel', id: await addressedId(connection, id, flags) })
        .catch((error: unknown) => {
          mayBeTask = false; // the fleet may have the message
          throw error;
        });
      if (!isCancelled) throw new ProblemError(messageNotOpenProblem(id, fleet));
      emit(surface, json, { schema: 'skein.cancelled.v1', fleet, id }, () => [
        `cancelled ${clean(id)}`,
      ]);
      return 0;
    });
  } catch (error) {
    if (!(error instanceof ProblemError) || !mayBeTask) throw error;
    return (
      (await cancelLiveTask(id, flags, surface)) ??
      Promise.reject(await withRunAdvice(error, id, surface))
    );
  }
}

/** In a repository with runs, the user may have meant a task that has ended, or a whole run. */
async function withRunAdvice(
  error: ProblemError,
  id: string,
  surface: Surface,
): Promise<ProblemError> {
  const runs = await surface.openRuns(surface.cwd);
  const rows = runs.ok ? await runs.value.list() : [];
  if (rows.length === 0) return error;
  const { kind, what, details, next } = error.problem;
  const number = runNumber(id);
  if (!number.ok || !rows.some(({ run }) => run === number.value)) {
    return new ProblemError({
      kind,
      what,
      next: kind === 'missing' ? 'skein status' : next,
      details: [...details, `no live run has a task ${id}`],
    });
  }
  const advice = `skein halt run/${number.value} stops the run; skein cancel TASK --run ${number.value} cancels one of its tasks`;
  return new ProblemError({
    kind,
    what,
    next: advice,
    details: [...details, `skein cancel is for tasks and messages, and ${id} is a run`],
  });
}
