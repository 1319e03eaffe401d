/**
 * Runs a fleet's sources, which read inputs from Kafka topics, NATS subjects or other fleets, and
 * its sinks, which publish outputs. It reconnects them after failures, and reports their outages.
 * In a cluster, only the node that owns the first partition (`isLeader`) runs them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { InvalidOptionError, errorMessage } from '../../../core/kernel/index.ts';
import { NatsClient } from '../../../runtime/nats/index.ts';
import { unlessAborted } from '../client/abort.ts';
import type { BackendContext, StartedFleet } from '../backend.ts';
import { describeActiveHalts } from '../monitoring/metrics.ts';
import { fleetHaltScopes } from '../names.ts';
import type { RunningFleet } from '../types.ts';
import { Connector, identify, monitorConnectors } from './connector.ts';
import { loadKafka } from './kafka.ts';
import { SinkRunner } from './sink.ts';
import { SourceRunner } from './source.ts';
import type { ConnectionContext } from './connection-context.ts';

const POLL_MS = 250;
const RETRY_MS_MAX = 5_000;

/**
 * Starts the sources and sinks, which run until the fleet stops. Returns a `readiness` method that
 * includes their problems.
 */
export async function startTopics(
  context: BackendContext,
  fleet: StartedFleet,
): Promise<Pick<RunningFleet, 'readiness'>> {
  const { name, sources, sinks } = context.definition;
  if ([...sources, ...sinks].some((one) => 'kafka' in one)) await loadKafka();
  if ([...sources, ...sinks].some((one) => 'nats' in one)) await NatsClient.checkInstalled();
  const connectors: Connector[] = [
    ...sources.map((one) => {
      const identity = identify(name, 'source', one);
      const skipped = `skein_source_skipped_records_total{source="${identity.name}"}`;
      return new Connector(
        identity,
        new SourceRunner(one, () => context.telemetry.measure(skipped, 1)),
      );
    }),
    ...sinks.map((one) => {
      const identity = identify(name, 'sink', one);
      return new Connector(identity, new SinkRunner(one, identity.name, fleet));
    }),
  ];
  const names = connectors.map(({ identity }) => identity.name);
  const duplicate = connectors.find(({ identity }, i) => names.indexOf(identity.name) < i);
  if (duplicate !== undefined) {
    throw new InvalidOptionError(
      `fleet ${name}: ${duplicate.label} has the name of another: give each its own "name"`,
    );
  }
  // On a node that is not the leader yet, the sink's first connection makes this check.
  const warn = (detail: string): void => report(context, 'warn', detail);
  for (const { runner, identity, label } of connectors) {
    if (runner instanceof SinkRunner && fleet.isLeader?.() !== false) {
      await runner.prepare({ name: identity.name, label, fleet, warn });
    }
  }
  for (const connector of connectors) void keepConnected(connector, context, fleet);
  const monitor = monitorConnectors(() =>
    fleet.isLeader?.() === false || context.stopping.signal.aborted ? [] : connectors,
  );
  fleet.monitorConnectors(monitor);
  return {
    async readiness() {
      const { status, reasons } = await fleet.methods.readiness();
      const problems = connectors.flatMap(({ problem }) => problem ?? []);
      return {
        status: status === 'ready' && problems.length > 0 ? 'degraded' : status,
        reasons: [...reasons, ...problems],
      };
    },
  };
}

async function keepConnected(
  connector: Connector,
  context: BackendContext,
  fleet: StartedFleet,
): Promise<void> {
  const { signal } = context.stopping;
  let retryMs = POLL_MS;
  const onHealthy = (): void => {
    if (connector.cause !== null) report(context, 'info', `${connector.label} has recovered`);
    connector.cause = null;
    retryMs = POLL_MS;
    connector.markProgress();
  };
  const onFailing = (error: unknown): void => {
    const before = connector.cause;
    connector.cause = describeError(error);
    if (connector.cause !== before) report(context, 'warn', connector.problem!);
  };
  while (!signal.aborted) {
    try {
      if (fleet.isLeader?.() === false) {
        connector.cause = null;
        connector.markProgress();
      } else {
        await runSession(connector, context, fleet, { onHealthy, onFailing });
      }
    } catch (error) {
      retryMs = Math.min(2 * retryMs, RETRY_MS_MAX);
      onFailing(error);
    }
    await sleep(retryMs, undefined, { signal }).catch(() => {});
  }
}

/**
 * Runs one connection until it fails, the fleet stops, or this node is no longer the leader.
 * `defer` registers cleanup for that moment.
 */
async function runSession(
  connector: Connector,
  context: BackendContext,
  fleet: StartedFleet,
  health: Pick<ConnectionContext, 'onHealthy' | 'onFailing'>,
): Promise<void> {
  const { definition, how, stopping } = context;
  const { name } = connector.identity;
  const { label, runner } = connector;
  const ended = new AbortController();
  const signal = AbortSignal.any([stopping.signal, ended.signal]);
  const watch = fleet.isLeader && setInterval(() => fleet.isLeader!() || ended.abort(), POLL_MS);
  const scopes = fleetHaltScopes(definition.name);
  const waitWhileHalted = async (): Promise<boolean> => {
    signal.throwIfAborted();
    let hasWaited = false;
    while (describeActiveHalts(how.home, scopes).length > 0) {
      hasWaited = true;
      connector.markProgress();
      await sleep(POLL_MS, undefined, { signal });
    }
    return hasWaited;
  };
  const defer: ConnectionContext['defer'] = (close) => {
    // The connection may be broken already.
    const closeIgnoringErrors = (): void => void close().catch(() => {});
    if (signal.aborted) closeIgnoringErrors();
    signal.throwIfAborted();
    signal.addEventListener('abort', closeIgnoringErrors, { once: true });
  };
  try {
    const { promise: failed, reject: fail } = Promise.withResolvers<never>();
    const warn = (detail: string): void => report(context, 'warn', detail);
    // Work that outlasts this connection says nothing about the next.
    const onHealthy = (): void => (signal.aborted ? undefined : health.onHealthy());
    const onFailing = (error: Error): void =>
      signal.aborted ? undefined : health.onFailing(error);
    const connection = {
      name,
      label,
      definition,
      how,
      fleet,
      signal,
      onHealthy,
      onFailing,
      fail,
      waitWhileHalted,
      defer,
      warn,
    };
    await unlessAborted(Promise.race([runner.run(connection), failed]), signal);
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    clearInterval(watch);
    ended.abort();
  }
}

function report(context: BackendContext, level: 'info' | 'warn', detail: string): void {
  if (context.report !== undefined) context.report({ kind: 'topic', level, detail });
  else if (level === 'warn') process.emitWarning(detail, 'SkeinWarning');
}

/**
 * Describes an error with its root cause. The Kafka client wraps that in a list of attempts, and in
 * errors that name only the broker.
 */
function describeError(error: unknown): string {
  if (error instanceof AggregateError && error.errors.length > 0) {
    return describeError(error.errors.at(-1));
  }
  const message = errorMessage(error);
  const cause =
    error instanceof Error && error.cause instanceof Error ? describeError(error.cause) : '';
  return message.includes(cause) ? message : `${message} (${cause})`;
}
