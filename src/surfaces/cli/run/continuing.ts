/**
 * What the commands that continue a run share: the settings that they read again, and what they say
 * about the run's start.
 */
import type { RunView } from '../../../features/runs/index.ts';
import type { Settings } from '../../../features/runs/config/request.ts';
import type { Outcome } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { failOnOpenText } from '../../shared/summary.ts';
import { skeinFile, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { resolveSettings } from '../config/config.ts';

/**
 * Resolves the flags and variables. Of skein.yaml it takes the daily budget, which covers all runs,
 * and `failOnOpen` for a run that has stored no such setting. The file's other limits were stored
 * with the run.
 */
export async function continuedSettings(
  flags: Parsed,
  surface: Surface,
  repository: string,
): Promise<Outcome<Settings>> {
  const file = await skeinFile(repository);
  if (!file.ok) return file;
  const day = file.value.limits?.['cost-day'];
  const settings = resolveSettings(
    flags,
    surface.env,
    day === undefined ? {} : { limits: { 'cost-day': day } },
  );
  if (!settings.ok) return settings;
  const failOnOpen = (settings.value.failOn ?? file.value.policies?.['fail-on']) === 'open';
  return { ok: true, value: { ...settings.value, failOnOpen } };
}

/** Names the flags of the run's start that this session lacks. */
export function unrepeatedFlagNotes(
  { run: { spec } }: RunView,
  repeated: readonly string[] = [],
): string[] {
  const missing = (spec.sessionFlags ?? []).filter((flag) => !repeated.includes(flag));
  if (missing.length === 0) return [];
  const repeatable = missing.filter((flag) => flag !== '--record');
  const remedy =
    repeatable.length === 0 ? '' : `; skein resume accepts ${repeatable.join(' and ')} again`;
  return [
    `run ${spec.run} was started with ${missing.join(', ')}, which this session does not repeat${remedy}`,
  ];
}

/**
 * The exit code of a command that has done its own job: 1 if `fail-on: open` objects to the run,
 * with the reason on stderr. A run that is still working is not judged.
 */
export async function failOnExit(view: RunView, flags: Parsed, surface: Surface): Promise<0 | 1> {
  const { spec, endedAt } = view.run;
  if ((flags.text('fail-on') ?? spec.failOn) !== 'open' || endedAt === null) return 0;
  const { dismissedTasks } = await import('../../../features/runs/delivery/dismissals.ts');
  const dismissed = await dismissedTasks(spec.repository, view);
  const reason = failOnOpenText({
    ...view,
    tasks: view.tasks.filter((task) => !dismissed.has(task.spec.id)),
  });
  if (reason === null) return 0;
  surface.stderr.write(`skein: run ${spec.run}: ${clean(reason)}\n`);
  return 1;
}
