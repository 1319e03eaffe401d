/**
 * Turns the flags, the environment and `skein.yaml` into a prepared run, for `skein run` and
 * `skein plan`. It starts nothing.
 */
import { resolve } from 'node:path';
import type { Runs } from '../../../operations/repo/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import type { Prepared } from '../../../features/runs/index.ts';
import { withGoalModules } from '../../../features/runs/goals/engine/goal-modules.ts';
import { checkLimitTargets } from '../../../features/runs/config/limits.ts';
import { buildRunRequest, type Settings, resolveSettings } from '../config/config.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { SkeinFile } from '../../../features/runs/config/skein-file.ts';
import { wantsReproduction } from './reproduce-question.ts';
import { skeinFile, type Surface } from '../../shared/surface.ts';

export interface PreparedRun {
  /** The runs of the repository. */
  readonly fleet: Runs;
  readonly prepared: Prepared;
  readonly settings: Settings;
  readonly file: SkeinFile;
}

/**
 * Prepares the run. With `withoutAgents`, it ignores the requested agents, so that an estimate is
 * possible even if they are not installed. With `mayAsk`, it may ask a person whether to write
 * reproductions.
 */
export async function prepareRunFromFlags(
  flags: Parsed,
  surface: Surface,
  { withoutAgents = false, mayAsk = false } = {},
): Promise<Outcome<PreparedRun>> {
  const opened = await surface.openRuns(surface.cwd);
  if (!opened.ok) return opened;
  const runs = opened.value;
  const read = await skeinFile(runs.repository);
  if (!read.ok) return read;
  const file = read.value;
  const settings = resolveSettings(flags, surface.env, file);
  if (!settings.ok) return settings;
  const hasTasks = flags.words.length > 0 || flags.all('message').length > 0;
  // The built-in goals are loaded only if the run has to find work, or `--goal` is given.
  const packs = hasTasks && flags.all('goal').length === 0 ? [] : await surface.packs();
  const given = buildRunRequest(surface.cwd, flags, surface.env, file, settings.value, packs);
  if (!given.ok) return given;
  const configured =
    file.directory === undefined ? {} : { directory: resolve(runs.repository, file.directory) };
  const images = flags.all('attach');
  const request = await withGoalModules(
    { ...configured, ...given.value, images },
    { cwd: surface.cwd, repository: runs.repository },
  );
  if (!request.ok) return request;
  let prepared = await runs.prepare(
    withoutAgents ? { ...request.value, agents: [] } : request.value,
  );
  if (
    prepared.ok &&
    (await wantsReproduction(
      request.value,
      prepared.value,
      surface,
      mayAsk && prepared.value.refusal === undefined,
    ))
  ) {
    prepared = await runs.prepare({ ...request.value, reproduce: true });
  }
  if (!prepared.ok) return prepared;
  const { agents, agentsDefined } = request.value;
  const limitCheck = checkLimitTargets(flags, [
    ...new Set([...agents, ...prepared.value.spec.agents].map(({ name }) => name)),
    ...agentsDefined,
  ]);
  if (!limitCheck.ok) return limitCheck;
  return {
    ok: true,
    value: { fleet: runs, prepared: prepared.value, settings: settings.value, file },
  };
}
