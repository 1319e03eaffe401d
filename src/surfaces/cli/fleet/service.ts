/** Runs fleets as a service until a signal stops them, for `skein up` and `skein watch`. */
import { fleetProbes } from '../../../features/fleet/monitoring/health.ts';
import type { ClusterOptions, FleetDefinition } from '../../../features/fleet/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import { createStateDirectory, type Outcome, startTraceExport } from '../../../platform/index.ts';
import { untilSpace } from '../../../platform/disk-space.ts';
import type { ApiServer } from '../../http/index.ts';
import type { Address } from '../../shared/flag-types.ts';
import type { Parsed } from '../../shared/flags.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { nodeOptions } from '../cluster/address.ts';
import type { EventLog } from './event-log.ts';
import { Supervisor } from './supervisor.ts';

const DRAIN_SECONDS = 25; // Kubernetes kills a pod 30 seconds after SIGTERM

export interface ServedFleet {
  readonly definition: FleetDefinition;
  readonly home: string;
  readonly load: () => Promise<Outcome<FleetDefinition>>;
  readonly log: EventLog;
  /** Gets a function that replaces the running fleet with the result of `load`. */
  readonly onStart?: (reload: () => void) => void;
}

export interface ServiceSettings {
  readonly drainMs: number;
  readonly address: Address | null;
  readonly cluster: ClusterOptions;
}

export function serviceSettings(flags: Parsed, surface: Surface): Outcome<ServiceSettings> {
  const seconds = flags.number('drain-seconds') ?? DRAIN_SECONDS;
  const address = flags.value<Address>('listen');
  const cluster = nodeOptions(flags, surface);
  return cluster.ok
    ? { ok: true, value: { drainMs: Math.round(seconds * 1000), address, cluster: cluster.value } }
    : cluster;
}

/**
 * Runs the fleets until a signal stops them, and returns the exit code. The HTTP server of
 * `--listen` is for the first fleet only. If one fleet fails, the others are stopped too.
 */
export async function runFleets(
  fleets: readonly ServedFleet[],
  { drainMs, address, cluster }: ServiceSettings,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const { definition, home, log } = fleets[0]!;
  const resource = { 'service.name': definition.name, 'service.instance.id': cluster.node };
  const flushTraces = await startTraceExport(resource, (detail) =>
    log({ kind: 'tracing', detail }),
  );
  const supervisors = fleets.map((fleet) => new Supervisor({ ...fleet, cluster, drainMs }));
  const wait = {
    owner: `the fleet ${definition.name}`,
    home,
    onWait: (detail: string) => log({ kind: 'disk-full', detail }),
  };
  const served =
    address &&
    (await untilSpace(() => serve({ ...address, home }, supervisors[0]!, flags, surface), wait));
  if (served?.ok === false) return fail(surface, json, served.problem);
  if (served !== null) {
    process.env['SKEIN_PUBLIC_URL'] ||= served.value.url.replace(/\/(?:#.*)?$/, '');
  } // callback URLs are built from it
  const running = new Set(supervisors);
  let isStopping = false;
  const stop = (why: string): void => {
    isStopping = true;
    for (const supervisor of running) supervisor.stop(why);
  };
  const stopListening = surface.onSignal(stop);
  // Without this listener, a missing `await` in one handler would make Node end the process, and
  // with it every agent.
  const onRejection = (error: unknown): void =>
    log({
      kind: 'unhandled-rejection',
      detail: errorMessage(error),
      stack: error instanceof Error ? (error.stack ?? null) : null,
    });
  process.on('unhandledRejection', onRejection);
  const run = async (supervisor: Supervisor, i: number): Promise<ExitCode> => {
    const started = await supervisor.start(fleets[i]!.definition, {
      watch: flags.on('watch'),
      url: served?.value.origin ?? null,
    });
    // Only a terminal gets the token in the URL's fragment, because logs are often collected and
    // stored.
    if (started.ok && served !== null && !json) {
      surface.stdout.write(
        `  console  ${surface.stdout.isTTY ? served.value.url : served.value.url.split('#')[0]}\n\n`,
      );
    }
    const code = started.ok ? await supervisor.ended : fail(surface, json, started.problem);
    running.delete(supervisor);
    if (!isStopping) stop('another fleet has failed');
    return code;
  };
  try {
    return (await Promise.all(supervisors.map(run))).find((code) => code !== 0) ?? 0;
  } finally {
    process.off('unhandledRejection', onRejection);
    await served?.value.close();
    await flushTraces();
    stopListening();
  }
}

async function serve(
  place: Address & { readonly home: string },
  supervisor: Supervisor,
  flags: Parsed,
  surface: Surface,
): Promise<Outcome<ApiServer>> {
  const { startApiServer } = await import('../api-server.ts');
  createStateDirectory(place.home);
  return startApiServer('up', flags, surface, { ...place, probes: fleetProbes(supervisor) });
}
