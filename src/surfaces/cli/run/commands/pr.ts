/** `skein pr`: opens or updates the pull request of a run, or one for each of its tasks. */
import { tasksToPublish } from '../../../../features/runs/delivery/publish-tasks.ts';
import { pullRequestText } from '../../../../features/runs/delivery/pull-request-text.ts';
import type { PullRequest, TaskPullRequest } from '../../../../features/runs/index.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { type Reply, skeinFile, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { tasksToDeliver } from '../delivered-tasks.ts';
import { failOnExit } from '../continuing.ts';
import { conflictResolutionOptions } from '../resolve-options.ts';

/** The result that stands in for a pull request under `--print`, which publishes nothing. */
const PRINTED: PullRequest = { published: false, why: '--print', commands: [] };

export async function prCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const { run, ids: tasks } = await tasksToDeliver(runs, flags, surface);
  const { view } = unwrap(await runs.read(run));
  if (view.run.landed === 0) {
    throw new ProblemError({
      kind: 'refused',
      what: `run ${run} has no ready changes to put in a pull request`,
      next: `skein runs open ${run}`,
    });
  }
  const isPrinting = flags.on('print');
  const remote = flags.text('remote');
  const base = flags.text('base');
  if (tasks.length > 0 && flags.on('each')) {
    throw new ProblemError({
      kind: 'usage',
      what: '--each takes no tasks',
      next: `skein pr ${run} --each`,
    });
  }
  const { forge } = isPrinting ? {} : unwrap(await skeinFile(runs.repository));
  const options = {
    ...(remote === null ? {} : { remote }),
    ...(base === null ? {} : { base }),
    ...(forge === undefined ? {} : { forge }),
    ...(await conflictResolutionOptions(flags, surface, runs.repository)),
  };
  const exitAfterSuccess = async (): Promise<0 | 1> =>
    isPrinting ? 0 : failOnExit(unwrap(await runs.read(run)).view, flags, surface);
  const schema = 'skein.pull-request.v1';
  // One pull request for the whole run. The rest of the function opens one per task.
  if (tasks.length === 0 && !flags.on('each')) {
    const result = isPrinting ? PRINTED : unwrap(await runs.publish(run, null, options));
    const text = pullRequestText(unwrap(await runs.read(run)).view);
    return {
      document: { schema, run, ...text, ...result },
      exit: await exitAfterSuccess(),
      text: (style) =>
        result.published
          ? [
              result.updated === true ? `updated ${result.url}` : result.url,
              ...(result.notes ?? []).map(clean),
            ]
          : [
              style.paint('strong', text.title),
              '',
              text.body.trimEnd(),
              ...(isPrinting
                ? []
                : [
                    '',
                    style.paint('dim', `no pull request was opened: ${result.why}`),
                    ...result.commands,
                  ]),
            ],
    };
  }
  const pullRequests: readonly TaskPullRequest[] = isPrinting
    ? tasksToPublish(view, tasks).map((task) => ({
        task,
        ...pullRequestText(view, task),
        ...PRINTED,
      }))
    : unwrap(await runs.publishTasks(run, tasks, options));
  const problems = pullRequests.flatMap(({ problem }) => problem ?? []);
  // If every pull request failed, throw the first problem.
  if (problems.length === pullRequests.length) unwrap({ ok: false, problem: problems[0]! });
  return {
    document: { schema, run, ...pullRequests.at(-1), pullRequests },
    exit:
      problems.length === 0
        ? await exitAfterSuccess()
        : problems.some(({ kind }) => kind === 'policy')
          ? 3
          : 1,
    text: (style) =>
      pullRequests
        .flatMap((one) => {
          if (isPrinting) return [style.paint('strong', one.title), '', one.body];
          const name = style.paint('strong', clean(one.task));
          if (one.published) {
            return `${name}  ${one.updated === true ? 'updated ' : ''}${one.url}  ${one.branch} → ${one.base}`;
          }
          const more = [
            ...(one.problem?.details ?? []),
            ...one.commands.map((command) => `next:  ${command}`),
          ];
          return [
            `${name}  no pull request: ${clean(one.why)}`,
            ...more.map((line) => `  ${clean(line)}`),
          ];
        })
        .concat((pullRequests.at(-1)?.notes ?? []).map(clean)),
  };
}
