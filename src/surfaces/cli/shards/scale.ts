/**
 * `skein shards spawn` and `retire` for the shards of a fleet: each adds or retires one instance,
 * or a whole shard.
 */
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
export function matchFleetShards(
  all: readonly FleetShardReading[],
  word: string,
): FleetShardReading[] {
  return all.filter(({ fleet, name }) => word === name || word === `${fleet}/${name}`);
}

export function scaleShard(
  action: Action,
  [shard, other]: readonly FleetShardReading[],
  reason: string,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const { fleet, name, state, instances, isRetired, earlierNode } = shard!;
  const isWhole = instances === undefined || (action === 'spawn' ? isRetired : flags.on('all'));
  const refuse = (why: string, next = 'skein shards status'): Error =>
    new ProblemError({
      kind: 'refused',
      what: `cannot ${action} ${isWhole ? '' : 'an instance of '}${fleet}/${name}: ${why}`,
      next,
    });
  if (other !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `the fleets ${fleet} and ${other.fleet} both have a shard "${name}"`,
      next: 'add --fleet NAME',
    });
  }
  const command = shard!.command ?? instances?.command;
  if (command === undefined) {
    throw refuse('its fleet has not been started with this version of Skein', 'skein up');
  }
  if (!['running', 'degraded', 'over budget', 'retiring', 'retired'].includes(state)) {
    throw refuse(`it is ${state}`, 'skein status');
  }
  if (isWhole && action === 'spawn' && !isRetired) {
    throw refuse(
      'it is in service, and has no "instances" option',
      'add instances: { max: 4 } to it',
    );
  }
  if (isWhole && earlierNode !== undefined) {
    throw refuse(
      `the node ${earlierNode} would ignore that, so upgrade Skein on every node first`,
      'skein status',
    );
  }
  const decide = async (connection: FleetConnection): Promise<ScaleOutcome> => {
    const data = { do: action, reason, ...(isWhole && { all: true }) };
    const { id } = await connection.request({
      op: 'send',
      type: command,
      data,
      token: randomUUID(),
    });
    const deadline = AbortSignal.timeout(DECISION_MS);
    return (connection.request({ op: 'result', id }, deadline) as Promise<ScaleOutcome>).catch(
      (error: unknown) => {
        throw error === deadline.reason
          ? refuse('the request is still queued, and may take effect later', `skein explain ${id}`)
          : error;
      },
    );
  };
  const report = async (connection: FleetConnection, json: boolean): Promise<ExitCode> => {
    const outcome = await decide(connection);
    if ('refusal' in outcome) throw refuse(outcome.refusal);
    if (isWhole && !('retired' in outcome)) throw refuse('its node changed only one instance');
    emit(
      surface,
      json,
      { schema: 'skein.shards-scaled.v1', fleet, shard: name, action, ...outcome },
      () => [clean(formatOutcome(action, `${fleet}/${name}`, outcome))],
    );
    return 0;
  };
  return withFleet('shards', flags, surface, report, fleet);
}

function formatOutcome(
  action: Action,
  shard: string,
  outcome: Exclude<ScaleOutcome, { refusal: string }>,
): string {
  if ('retired' in outcome) {
    return outcome.retired
      ? `${shard} takes no more requests, hands off those that it has not started, and finishes the others`
      : `${shard} is back in service`;
  }
  const change =
    action === 'spawn'
      ? 'was added'
      : 'takes no more work, and stops once it has handed off its handlers';
  return `${outcome.instance} ${change}; ${shard} has ${plural(outcome.instances, 'instance')}`;
}
