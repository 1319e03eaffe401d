/** `skein shards spawn` and `retire` for the shards of a fleet: each adds or retires one instance. */
import { randomUUID } from 'node:crypto';
import { plural } from '../../../core/kernel/plural.ts';
import type { FleetConnection, ScaleOutcome } from '../../../features/fleet/index.ts';
import type { FleetShardReading } from '../../../operations/fleet-shards.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { withFleet } from '../fleet/running-fleet.ts';

const DECISION_MS = 60_000;

type Action = 'spawn' | 'retire';

/** Returns the shards that a name means: `SHARD` or `FLEET/SHARD`. */
export function matchFleetShards(all: readonly FleetShardReading[], word: string): FleetShardReading[] {
  return all.filter(({ fleet, name }) => word === name || word === `${fleet}/${name}`);
}

export function scaleShard(
  action: Action,
  [shard, other]: readonly FleetShardReading[],
  reason: string,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const { fleet, name, state, instances } = shard!;
  const refuse = (why: string, next = 'skein shards status'): Error =>
    new ProblemError({ kind: 'refused', what: `cannot ${action} an instance of ${fleet}/${name}: ${why}`, next });
  if (other !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `the fleets ${fleet} and ${other.fleet} both have a shard "${name}"`,
      next: 'add --fleet NAME',
    });
  }
  if (flags.words.length > 2 || flags.on('foreground') || flags.text('name') !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: `skein shards ${action} takes one shard of a fleet, and neither --name nor --foreground`,
      next: 'skein help shards',
    });
  }
  if (instances === undefined) {
    throw refuse(
      'it has no "instances" option',
      `add instances: { max: 4 } to it, or stop it with skein halt agent:${fleet}/${name}`,
    );
  }
  if (!['running', 'degraded', 'over budget'].includes(state)) throw refuse(`it is ${state}`, 'skein status');
  const decide = async (connection: FleetConnection): Promise<ScaleOutcome> => {
    const data = { do: action, reason };
    const { id } = await connection.request({ op: 'send', type: instances.command, data, token: randomUUID() });
    const deadline = AbortSignal.timeout(DECISION_MS);
    return (connection.request({ op: 'result', id }, deadline) as Promise<ScaleOutcome>).catch((error: unknown) => {
      throw error === deadline.reason
        ? refuse('the request is still queued, and may take effect later', `skein explain ${id}`)
        : error;
    });
  };
  const report = async (connection: FleetConnection, json: boolean): Promise<ExitCode> => {
    const outcome = await decide(connection);
    if ('refusal' in outcome) throw refuse(outcome.refusal);
    const change = action === 'spawn' ? 'was added' : 'takes no more work, and stops once its handlers have ended';
    emit(surface, json, { schema: 'skein.shards-scaled.v1', fleet, shard: name, action, ...outcome }, () => [
      clean(`${outcome.instance} ${change}; ${fleet}/${name} has ${plural(outcome.instances, 'instance')}`),
    ]);
    return 0;
  };
  return withFleet('shards', flags, surface, report, fleet);
}
