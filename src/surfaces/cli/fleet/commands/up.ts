/** `skein up`: runs a fleet file until a signal stops it. */
import { fleetProbes } from '../../../../features/fleet/health.ts';
import { messageOf } from '../../../../core/kernel/index.ts';
import { makeHome, type Outcome, type Problem, startTraceExport } from '../../../../platform/index.ts';
import type { ApiServer } from '../../../http/index.ts';
import { ACCESS, type Parsed, usage } from '../../../shared/flags.ts';
import { homeOf } from '../../../shared/home.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { nodeOptions } from '../../cluster/address.ts';
import { eventLog } from '../event-log.ts';
import { defaultFleetFile, loadFleet } from '../load.ts';
import { Supervisor } from '../supervisor.ts';

const DRAIN_SECONDS = '25'; // Kubernetes kills a pod 30 seconds after SIGTERM

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const refused = (problem: Problem): ExitCode => fail(surface, json, problem);
  const seconds = flags.text('drain-seconds') ?? DRAIN_SECONDS;
  if (!/^\d{1,6}(\.\d+)?$/.test(seconds))
    return refused(usage(`--drain-seconds takes a number of seconds, not "${seconds}"`, 'skein help up').problem);
  const address = listenAddress(flags.text('listen'));
  if (!address.ok) return refused(address.problem);
  const unused = Object.keys(ACCESS).find((flag) => address.value === null && flags.text(flag) !== null);
  if (unused !== undefined) return refused(usage(`--${unused} needs --listen`, 'skein help up').problem);
  const cluster = nodeOptions(flags, surface);
  if (!cluster.ok) return refused(cluster.problem);
  const file = flags.words[0] ?? defaultFleetFile(surface.cwd);
  const load = (): ReturnType<typeof loadFleet> => loadFleet(file, surface.cwd);
  const loaded = await load();
  if (!loaded.ok) return refused(loaded.problem);
  if (flags.on('check')) return (await import('./up-check.ts')).checkOpenMessages(loaded.value, flags, surface, json);
  const home = homeOf(flags, surface, { create: true });
  if (!home.ok) return refused(home.problem);

  const log = eventLog(surface, json);
  const resource = { 'service.name': loaded.value.name, 'service.instance.id': cluster.value?.node };
  const flushTraces = await startTraceExport(resource, (detail) => log({ kind: 'tracing', detail }));
  const supervisor = new Supervisor({
    home: home.value,
    cluster: cluster.value,
    drainMs: Math.round(Number(seconds) * 1000),
    load,
    log,
  });
  const served = address.value === null ? null : await serve({ ...address.value, home: home.value }, supervisor, flags, surface);
  if (served?.ok === false) return refused(served.problem);
  const stopListening = surface.onSignal((signal) => supervisor.stop(signal));
  // By default Node would end the process, and with it every agent, for one handler's missing `await`.
  const onRejection = (error: unknown): void =>
    log({ kind: 'unhandled-rejection', detail: messageOf(error), stack: error instanceof Error ? (error.stack ?? null) : null });
  process.on('unhandledRejection', onRejection);
  try {
    const started = await supervisor.start(loaded.value, { watch: flags.on('watch'), url: served?.value.origin ?? null });
    // The URL has a token, so it is only for a person at a terminal: JSON logs are collected.
    if (started.ok && served !== null && !json) surface.stdout.write(`  console  ${served.value.url}\n\n`);
    return started.ok ? await supervisor.ended : refused(started.problem);
  } finally {
    process.off('unhandledRejection', onRejection);
    await served?.value.close();
    await flushTraces();
    stopListening();
  }
}

interface Address {
  readonly host: string;
  readonly port: number;
}

function listenAddress(text: string | null): Outcome<Address | null> {
  if (text === null) return { ok: true, value: null };
  const [, bracketed, plain, port] = /^(?:(?:\[([^\]]+)\]|([^:]+)):)?(\d{1,5})$/.exec(text) ?? [];
  if (port === undefined || Number(port) > 65_535)
    return usage(`--listen takes a port or HOST:PORT, not "${text}"`, 'skein up --listen 9090');
  return { ok: true, value: { host: bracketed ?? plain ?? '127.0.0.1', port: Number(port) } };
}

async function serve(
  place: Address & { readonly home: string },
  supervisor: Supervisor,
  flags: Parsed,
  surface: Surface,
): Promise<Outcome<ApiServer>> {
  const { startApiServer } = await import('../../api-server.ts');
  makeHome(place.home);
  return startApiServer('up', flags, surface, { ...place, probes: fleetProbes(supervisor) });
}
