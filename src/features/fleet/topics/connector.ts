/**
 * What a source and a sink have in common: a name, a lag, and perhaps a failure. Reports them as a
 * status and as gauges.
 */
import type { ConnectorMonitor, ConnectorStatus } from '../monitoring/vitals.ts';
import { Measurement } from '../monitoring/measurement.ts';
import { connectorName, placeOf } from '../names.ts';
import type { ConnectionContext } from './connection-context.ts';
import type { Source } from './types.ts';

type Identity = Pick<ConnectorStatus, 'name' | 'role' | 'topic'>;

export interface Runner {
  run(connection: ConnectionContext): Promise<void>;
  /** The number of records that wait to be transferred, or null if that is unknown. */
  progress(): Promise<{ lag: number | null }>;
}

export function identify(fleet: string, role: Identity['role'], one: Source): Identity {
  return { name: connectorName(fleet, role, one), role, topic: placeOf(one) };
}

export class Connector {
  readonly identity: Identity;
  /** Describes it in messages. */
  readonly label: string;
  readonly runner: Runner;
  readonly lag: Measurement;
  /** Why it is failing, or null. */
  cause: string | null = null;
  #stalledSince = performance.now();

  constructor(identity: Identity, runner: Runner) {
    this.identity = identity;
    this.label = `the ${identity.role} ${identity.topic}`;
    this.runner = runner;
    this.lag = new Measurement(async () => {
      const { lag } = await runner.progress();
      if (lag === 0) this.markProgress();
      return lag;
    });
  }

  get problem(): string | null {
    return this.cause === null ? null : `${this.label} has failed, and is retried: ${this.cause}`;
  }

  /** Call when it has moved records, or has no reason to. */
  markProgress(): void {
    this.#stalledSince = performance.now();
  }

  status(lag: number | null): ConnectorStatus {
    const stalledSeconds =
      lag === null || lag === 0 ? 0 : Math.floor((performance.now() - this.#stalledSince) / 1000);
    return {
      ...this.identity,
      lag,
      failing: this.cause !== null,
      cause: this.cause,
      stalledSeconds,
    };
  }
}

/** `active` returns the connectors that this process runs at present. */
export function monitorConnectors(active: () => readonly Connector[]): ConnectorMonitor {
  return {
    read: () => Promise.all(active().map(async (one) => one.status(await one.lag.read()))),
    *gauges() {
      for (const one of active()) {
        const { role, topic, name, lag, failing, stalledSeconds } = one.status(one.lag.peek());
        const labels = `{role="${role}",topic="${topic.replaceAll(/["\\]/g, '\\$&')}",name="${name}"}`;
        yield [`skein_connector_failing${labels}`, Number(failing)];
        yield [`skein_connector_stalled_seconds${labels}`, stalledSeconds];
        if (lag !== null) yield [`skein_connector_lag${labels}`, lag];
      }
    },
  };
}
