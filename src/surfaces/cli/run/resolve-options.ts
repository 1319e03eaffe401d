/**
 * The conflict resolution options of `skein land`, `pr` and `approve`. Unless `--no-resolve` is
 * given, a task's agent resolves its conflicts within the daily budget.
 */
import type { ResolveOptions } from '../../../features/runs/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { resolveSettings } from '../config/config.ts';
import { dailyBudgetOptions } from '../../../features/runs/config/request.ts';
import { unwrap } from '../../../platform/problem.ts';
import { continuedSettings } from './continuing.ts';

export async function conflictResolutionOptions(
  flags: Parsed,
  surface: Surface,
  repository: string,
): Promise<ResolveOptions> {
  if (flags.on('no-resolve')) return {};
  const onResolve = (message: string): void => surface.stderr.write(`skein: ${clean(message)}\n`);
  unwrap(resolveSettings(flags, {}, {})); // an invalid flag is an error
  const settings = await continuedSettings(flags, surface, repository);
  // If skein.yaml or the settings are invalid, the daily budget is unknown, so no agent may start.
  // Work without conflicts can still be delivered.
  return settings.ok ? { resolve: true, ...dailyBudgetOptions(settings.value), onResolve } : {};
}
