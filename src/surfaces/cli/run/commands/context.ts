/**
 * `skein context [run] [task]`: prints the verified results of ready tasks, or the prompt prefix
 * that model agents share. It changes nothing.
 */
import {
  sharedPromptPrefixes,
  resultLines,
  readyResults,
} from '../../../../features/runs/agents/context/run-context.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { openState } from '../../../shared/home.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { earlierRunNote, selectRunAndTask } from './logs.ts';
import { withChosenRun } from '../chosen-task.ts';

export async function contextCommand(given: Parsed, surface: Surface): Promise<Reply> {
  const flags = await withChosenRun(given, surface);
  const runs = unwrap(await openState(flags, surface));
  const selected = unwrap(await selectRunAndTask(runs, flags.words));
  const { reading, task } = selected;
  const { view } = reading;
  const { run, base } = view.run.spec;
  if (flags.on('prefix')) {
    if (task !== null) {
      throw new ProblemError({
        kind: 'usage',
        what: '--prefix takes no task: all tasks share it',
        next: `skein context ${run} --prefix`,
      });
    }
    const prefixes = await sharedPromptPrefixes(runs.repository, view);
    if (prefixes === null) {
      const what = `the base commit ${base} of run ${run} is no longer in this repository`;
      throw new ProblemError({ kind: 'missing', what, next: `git fetch origin ${base}` });
    }
    return {
      document: { schema: 'skein.context-prefix.v1', run, base, prefixes },
      text: (style) =>
        prefixes.length === 0
          ? [`Run ${run} has no model agent that shares a prefix.`]
          : prefixes.flatMap(({ agents, text }) => [
              style.paint(
                'strong',
                `${clean(agents.join(', '))}: ${text.length} characters from ${base.slice(0, 12)}`,
              ),
              ...text.split('\n').map(clean),
            ]),
    };
  }
  const results = readyResults(view, view.tasks.find(({ spec }) => spec.id === task)?.spec);
  return {
    document: { schema: 'skein.context.v1', run, task, results },
    text: (style) => {
      if (results.length === 0) {
        return [
          task === null
            ? `No task of run ${run} is finished.`
            : `Neither ${clean(task)} nor a task that it needs is finished.`,
        ];
      }
      return results.flatMap((result, i) => {
        const [heading, ...lines] = resultLines(result).map(clean);
        return [
          ...(i === 0 ? earlierRunNote(selected) : ['']),
          style.paint('strong', heading!),
          ...lines,
        ];
      });
    },
  };
}
