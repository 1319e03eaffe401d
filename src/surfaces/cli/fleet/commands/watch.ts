/**
 * `skein watch`: runs one fleet for each repository, which turns the repository's tickets into pull requests. A *forge* is the
 * service that hosts the tickets and pull requests, such as GitHub. Its access token must be kept from the coding agents.
 */
import { basename, resolve } from 'node:path';
import { concernsUser } from '../../../shared/summary-text.ts';
import { notionalPriceNotes } from '../../../../features/run/plan/notional-prices.ts';
import { buildRunRequest, resolveSettings, skeinFile } from '../../../../features/run/config/index.ts';
import { removeTokens, openWatchSources } from '../../../../operations/watch/sources.ts';
import { WATCH_DEFAULTS, watchFleet, withinRateLimits } from '../../../../operations/watch/watch-fleet.ts';
import { failure, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { type ExitCode, type Surface, wantsJson } from '../../../shared/surface.ts';
import { type EventLog, eventLog } from '../event-log.ts';
import { runFleets, type ServedFleet, serviceSettings } from '../service.ts';

/** Events that are not logged, because the ticket status lines are more informative. */
const UNLOGGED_EVENTS = new Set(['completed', 'waiting', 'cancelled', 'output']);

export async function watchCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const settings = unwrap(serviceSettings(flags, surface));
  const directories = flags.words.length === 0 ? ['.'] : flags.words;
  if (settings.address !== null && directories.length > 1)
    throw failure('usage', '--listen serves one repository', 'run skein console in each repository instead');
  const log = eventLog(surface, wantsJson(surface, flags.on('json')));
  const fleets: ServedFleet[] = [];
  for (const directory of directories) {
    const isClustered = settings.cluster.store !== undefined;
    const fleet = await createWatchFleet(resolve(surface.cwd, directory), directories.length, isClustered, log, flags, surface);
    if (fleets.some(({ home }) => home === fleet.home)) throw failure('usage', `${directory} is named twice`, 'name it once');
    fleets.push(fleet);
  }
  for (const name of removeTokens(process.env)) log({ kind: 'warning', detail: `agents do not get ${name}: it holds the token` });
  if (flags.on('no-sandbox')) log({ kind: 'warning', detail: "without a sandbox, agents can read the forge's token" });
  return runFleets(fleets, settings, flags, surface);
}

/**
 * Builds the fleet for one repository. `repositoryCount` is the number of watched repositories, which share the forge's rate
 * limits. They also split the daily budget equally, except that a budget from a repository's own `skein.yaml` is all its own.
 */
async function createWatchFleet(
  directory: string,
  repositoryCount: number,
  isClustered: boolean,
  log: EventLog,
  flags: Parsed,
  surface: Surface,
): Promise<ServedFleet> {
  // Despite its name, `openFleet` opens the runs of the repository.
  const runs = unwrap(await surface.openFleet(directory));
  const { repository, home } = runs;
  const file = unwrap(await skeinFile(repository));
  const limits = unwrap(resolveSettings(flags, surface.env, file));
  const configured = unwrap(buildRunRequest(surface.cwd, { ...flags, words: [] }, surface.env, file, limits));
  const { agents } = configured;
  if (agents.length === 0)
    throw failure('missing', 'Skein starts an agent only if you name it with --agent', flags.commandLine('--agent', 'claude'));
  // `costMax` and `costDayMax` are in millionths of a USD.
  const { costMax, costDayMax, agentsMax } = limits;
  const maxCostUsd = costMax.value === null ? WATCH_DEFAULTS.maxCostUsd : costMax.value / 1e6;
  const dailyUsd = costDayMax.value === null ? WATCH_DEFAULTS.dailyBudgetUsd : costDayMax.value / 1e6;
  const dailyBudgetUsd = costDayMax.from === 'skein.yaml' ? dailyUsd : dailyUsd / repositoryCount;
  // The request for each ticket's run. The daily budget and the concurrency limit are cleared, because they are given to the
  // fleet instead.
  const request = { ...configured, cwd: repository, costMax: Math.round(maxCostUsd * 1e6), costDayMax: null, agentsMax: null };
  const onNote = (note: string): void => log({ kind: 'warning', detail: `${basename(repository)}: ${note}` });
  const { readAs, columns, statuses } = configured;
  const taskFile = { readAs, columns, statuses, onNote };
  const { clients, name, origin, warnings, ...sources } = await openWatchSources(runs, file, surface.env, isClustered, taskFile);
  // Prepare a placeholder ticket, so that a problem that would fail every ticket is reported at startup.
  const { spec } = unwrap(await runs.prepare({ ...request, commitAsUser: true, tasks: [{ title: 'A ticket' }] }));
  if (clients.length > 0 && spec.sandbox !== 'full' && request.sandbox)
    throw failure(
      'policy',
      'without the full sandbox, agents could read the token',
      'skein doctor; or accept that with --no-sandbox',
    );

  const prefix = repositoryCount > 1 ? `${basename(repository)}: ` : '';
  for (const warning of [...warnings, ...notionalPriceNotes(spec)]) log({ kind: 'warning', detail: prefix + warning });

  const {
    merge = false,
    comments = 'addressed',
    rounds = WATCH_DEFAULTS.rounds,
    seconds = WATCH_DEFAULTS.intervalMs / 1000,
  } = file.watch ?? {};
  const definition = watchFleet({
    ...sources,
    ...(isClustered ? { name } : {}),
    ...(agentsMax.value === null ? {} : { concurrency: agentsMax.value }),
    repository,
    agent: agents.map((agent) => agent.spec),
    request,
    merge,
    comments,
    rounds,
    maxCostUsd,
    dailyBudgetUsd,
    intervalMs: withinRateLimits(Math.round(seconds * 1000), clients, repositoryCount),
    onWarning: (warning) => log({ kind: 'warning', detail: prefix + warning }),
    onStatus: (status) => log({ kind: 'ticket', repository: basename(repository), ...status }),
  });
  const watching = `watching ${origin} for ${repository}: ${maxCostUsd} USD per ticket, ${Number(dailyBudgetUsd.toFixed(2))} USD per day`;
  const filtered: EventLog = (event) => {
    if (event.kind === 'started') log({ kind: 'watching', detail: watching });
    else if (event.kind === 'alert' && !concernsUser(event.alert)) return;
    else if (!UNLOGGED_EVENTS.has(event.kind)) log(event);
  };
  return { definition, home, load: async () => ({ ok: true, value: definition }), log: filtered };
}
