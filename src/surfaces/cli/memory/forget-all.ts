/**
 * `skein memory forget --all`: deletes every memory of the state directory, or the one that
 * `--host` names.
 */
import { basename, dirname } from 'node:path';
import { forgetMemory } from '../../../features/memory/index.ts';
import { runsThatUsed } from '../../../features/runs/agents/context/pending-memories.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { quotingRunWarning } from './forget.ts';
import type { PrintResult } from './output.ts';
import { openError, type Target } from './targets.ts';

/**
 * Deletes the memory stores `targets`, or nothing if a process has one of them open. The default
 * store learns lessons from the repository's runs; with `includesRuns`, earlier runs are marked so
 * that their lessons are not learned again.
 */
export async function forgetAll(
  home: string,
  targets: readonly Target[],
  includesRuns: boolean,
  print: PrintResult,
): Promise<ExitCode> {
  const open = targets.find(({ stored }) => stored !== null && stored.pid !== null);
  if (open !== undefined) throw openError(open, 'forget --all');
  for (const { options } of targets) forgetMemory(options);
  if (includesRuns && basename(home) === '.skein') {
    await (await import('../../../features/runs/index.ts')).forgetRuns(dirname(home));
  }
  const hosts = targets.flatMap(({ options }) => options.host ?? []);
  const names = [
    ...(hosts.length < targets.length ? ['this memory'] : []),
    ...hosts.map((host) => `the memory "${host}"`),
  ];
  // If the unnamed default store was deleted, warn about the runs that used it, because their
  // transcripts may quote it.
  const runs = hosts.length < targets.length ? runsThatUsed(home, null) : [];
  const runsField = runs.length === 0 ? {} : { runs };
  return print(
    {
      schema: 'skein.memory-forgotten.v1',
      home,
      forgotten: targets.length > 0,
      hosts,
      ...runsField,
    },
    () => [
      targets.length > 0
        ? clean(`deleted ${names.join(', ')}; other replicas keep their data`)
        : 'there is no memory to delete',
      ...runs.map(quotingRunWarning),
    ],
  );
}
