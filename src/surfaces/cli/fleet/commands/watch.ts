/**
 * `skein watch`: runs one fleet for each repository, which turns the repository's tickets into pull
 * requests. A *forge* is the service that hosts the tickets and pull requests, such as GitHub. Its
 * access token must be kept from the coding agents.
 */
import { basename, resolve } from 'node:path';
import { concernsUser } from '../../../shared/summary-text.ts';
import { costNotes } from '../../../../features/runs/plan/cost-notes.ts';
import {
  buildRunRequest,
  resolveSettings,
  type SkeinFile,
  skeinFile,
} from '../../../../features/runs/config/index.ts';
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { FleetDefinition } from '../../../../features/fleet/index.ts';
import { BaseSettings } from '../../../../operations/watch/base-settings.ts';
import {
  fleetSettings,
  WATCH_DEFAULTS,
  type WatchSettings,
} from '../../../../operations/watch/settings.ts';
import {
  openWatchSources,
  readSteering,
  removeTokens,
  type WatchSources,
} from '../../../../operations/watch/sources.ts';
import { reportStartChanges } from '../../../../operations/watch/start-changes.ts';
import { watchFleet, withinRateLimits } from '../../../../operations/watch/watch-fleet.ts';
import type { Outcome } from '../../../../platform/index.ts';
import { ProblemError, refuse, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { type ExitCode, type Surface, wantsJson } from '../../../shared/surface.ts';
import { type EventLog, eventLog } from '../event-log.ts';
import { runFleets, type ServedFleet, serviceSettings } from '../service.ts';

/** Events that are not logged, because the ticket status lines are more informative. */
const UNLOGGED_EVENTS = new Set(['completed', 'waiting', 'cancelled', 'output']);

export async function watchCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const settings = unwrap(serviceSettings(flags, surface));
  const directories = flags.words.length === 0 ? ['.'] : flags.words;
  if (settings.address !== null && directories.length > 1) {
    throw new ProblemError({
      kind: 'usage',
      what: '--listen serves one repository',
      next: 'run skein console in each repository instead',
    });
  }
  const log = eventLog(surface, wantsJson(surface, flags.on('json')));
  const fleets: ServedFleet[] = [];
  for (const directory of directories) {
    const isClustered = settings.cluster.store !== undefined;
    const fleet = await createWatchFleet(
      resolve(surface.cwd, directory),
      directories.length,
      isClustered,
      log,
      flags,
      surface,
    );
    if (fleets.some(({ home }) => home === fleet.home)) {
      throw new ProblemError({
        kind: 'usage',
        what: `${directory} is named twice`,
        next: 'name it once',
      });
    }
    fleets.push(fleet);
  }
  for (const name of removeTokens(process.env)) {
    log({ kind: 'warning', detail: `agents do not get ${name}: it holds the token` });
  }
  return runFleets(fleets, settings, flags, surface);
}

/**
 * Builds the fleet for one repository. `repositoryCount` is the number of watched repositories,
 * which share the forge's rate limits. They also split the daily budget equally, except that a
 * budget from a repository's own `skein.yaml` is all its own.
 */
async function createWatchFleet(
  directory: string,
  repositoryCount: number,
  isClustered: boolean,
  log: EventLog,
  flags: Parsed,
  surface: Surface,
): Promise<ServedFleet> {
  const runs = unwrap(await surface.openRuns(directory));
  const { repository, home } = runs;
  const accepted = unwrap(await skeinFile(repository));
  // The tokens are removed from the environment, and are needed again if the label changes.
  const env = { ...surface.env };
  const configure = (file: SkeinFile): WatchSettings =>
    resolveWatchSettings(file, repository, repositoryCount, flags, surface);
  const local = configure(accepted);
  const prefix = repositoryCount > 1 ? `${basename(repository)}: ` : '';
  const onWarning = (warning: string): void => log({ kind: 'warning', detail: prefix + warning });
  const onNote = (note: string): void =>
    log({ kind: 'warning', detail: `${basename(repository)}: ${note}` });
  const { readAs, columns, statuses } = local.run.request;
  const taskFile = { readAs, columns, statuses, onNote };
  const openSources = (label: string): Promise<WatchSources> =>
    openWatchSources(
      runs,
      { ...accepted, watch: { ...accepted.watch, label } },
      env,
      isClustered,
      taskFile,
    );
  const first = await openSources(local.fleet.label);
  // A start that fails prints only its problem, so lines about the settings wait for the fleet.
  const started = Promise.withResolvers<void>();
  const logSettings = (level: 'info' | 'warn', detail: string): void =>
    void started.promise.then(() => log({ kind: 'settings', level, detail: prefix + detail }));
  const settings = await BaseSettings.open({
    repository,
    sources: first,
    accepted,
    dailyDefaultUsd: WATCH_DEFAULTS.dailyBudgetUsd / repositoryCount,
    log: logSettings,
    resolve: async (file, base) => {
      const resolved = configure(file);
      const { request } = resolved.run;
      // Prepare a placeholder ticket, so that a problem that would fail every ticket is reported
      // once.
      const { spec, refusal } = unwrap(
        await runs.prepare({ ...request, ...(base && { base }), tasks: [{ title: 'A ticket' }] }),
      );
      if (refusal !== undefined) throw new ProblemError(refusal);
      if (base === undefined) costNotes(spec).forEach(onWarning);
      return resolved;
    },
  });
  first.warnings.forEach(onWarning);
  if (local.run.request.sandbox === false) {
    onWarning("without a sandbox, agents can read the forge's token");
  }
  void started.promise.then(() =>
    reportStartChanges(home, accepted, settings.current, logSettings),
  );

  let reload: () => void;
  let isReloading = false;
  let watching = '';
  const define = async (): Promise<FleetDefinition> => {
    const { fleet, turn, run } = settings.current;
    const { label, ...limits } = fleet;
    const {
      clients,
      name,
      origin,
      warnings: _warnings,
      ...sources
    } = label === local.fleet.label ? first : await openSources(label);
    watching = `watching ${origin} for ${repository}: ${turn.maxCostUsd} USD per ticket, ${Number(limits.dailyBudgetUsd.toFixed(2))} USD per day`;
    return watchFleet({
      ...sources,
      ...limits,
      ...(isClustered ? { name } : {}),
      repository,
      agent: run.request.agents.map((agent) => agent.spec),
      settings: fleetSettings(settings, fleet, () => {
        if (!isReloading) reload();
        isReloading = true;
      }),
      intervalMs: () => withinRateLimits(settings.current.intervalMs, clients, repositoryCount)(),
      onWarning,
      onStatus: (status) => log({ kind: 'ticket', repository: basename(repository), ...status }),
    });
  };
  const filtered: EventLog = (event) => {
    if (event.kind === 'started') started.resolve();
    if (event.kind === 'reloaded' || event.kind === 'reload-failed') isReloading = false;
    if (event.kind === 'started' || event.kind === 'reloaded') {
      log({ kind: 'watching', detail: watching });
    } else if (event.kind === 'alert' && !concernsUser(event.alert)) {
      return;
    } else if (!UNLOGGED_EVENTS.has(event.kind)) {
      log(event);
    }
  };
  const load = (): Promise<Outcome<FleetDefinition>> =>
    define().then(
      (value) => ({ ok: true, value }),
      (error: unknown) => refuse({ kind: 'refused', what: errorMessage(error), next: '' }),
    );
  return {
    definition: await define(),
    home,
    load,
    log: filtered,
    onStart: (given) => (reload = given),
  };
}

/** Lays the flags and the environment over a `skein.yaml`. */
function resolveWatchSettings(
  file: SkeinFile,
  repository: string,
  repositoryCount: number,
  flags: Parsed,
  { cwd, env }: Surface,
): WatchSettings {
  const limits = unwrap(resolveSettings(flags, env, file));
  const configured = unwrap(buildRunRequest(cwd, { ...flags, words: [] }, env, file, limits));
  if (configured.agents.length === 0) {
    throw new ProblemError({
      kind: 'missing',
      what: 'Skein starts an agent only if you name it with --agent',
      next: flags.commandLine('--agent', 'claude'),
    });
  }
  // `costMax` and `costDayMax` are in millionths of a USD.
  const { costDayMax, agentsMax } = limits;
  const costMax = limits.costMax.value ?? WATCH_DEFAULTS.maxCostUsd * 1e6;
  const dailyUsd =
    costDayMax.value === null ? WATCH_DEFAULTS.dailyBudgetUsd : costDayMax.value / 1e6;
  const dailyBudgetUsd = costDayMax.from === 'skein.yaml' ? dailyUsd : dailyUsd / repositoryCount;
  const directory =
    file.directory === undefined ? {} : { directory: resolve(repository, file.directory) };
  const { label, people } = readSteering(
    file,
    repositoryCount > 1 ? `${basename(repository)}/skein.yaml` : 'skein.yaml',
  );
  const {
    merge = false,
    comments = 'addressed',
    rounds = WATCH_DEFAULTS.rounds,
    seconds,
  } = file.watch ?? {};
  // The daily budget and the concurrency limit are given to the fleet instead of each run.
  const request = {
    ...directory,
    ...configured,
    cwd: repository,
    commitAsUser: true,
    costMax,
    costDayMax: null,
    agentsMax: null,
  };
  return {
    people,
    intervalMs: seconds === undefined ? WATCH_DEFAULTS.intervalMs : Math.round(seconds * 1000),
    turn: { merge, comments, rounds, maxCostUsd: costMax / 1e6 },
    run: { request },
    fleet: { dailyBudgetUsd, concurrency: agentsMax.value ?? WATCH_DEFAULTS.concurrency, label },
  };
}
