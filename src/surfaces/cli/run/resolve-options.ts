/**
 * The conflict resolution options of `skein land`, `pr` and `approve`. Unless `--no-resolve` is given, a task's agent resolves its
 * conflicts within the daily budget.
 */
import type { ResolveOptions } from '../../../features/run/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { skeinFile, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { resolveSettings } from '../config/config.ts';

export async function conflictResolutionOptions(flags: Parsed, surface: Surface, repository: string): Promise<ResolveOptions> {
  if (flags.on('no-resolve')) return {};
  const onResolve = (message: string): void => surface.stderr.write(`skein: ${clean(message)}\n`);
  const file = await skeinFile(repository);
  const day = file.ok ? file.value.limits?.['cost-day'] : undefined;
  const settings = resolveSettings(flags, surface.env, day === undefined ? {} : { limits: { 'cost-day': day } });
  // If skein.yaml or the settings are invalid, the daily budget is unknown, so no agent may start. Work without conflicts can
  // still be delivered.
  return file.ok && settings.ok ? { resolve: true, costDayMax: settings.value.costDayMax.value, onResolve } : {};
}
