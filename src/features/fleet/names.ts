/**
 * The names under which a fleet's parts are stored and addressed. They are part of the stored
 * format.
 */
import { join } from 'node:path';
import { InvalidOptionError, is, type OptionRule, sha256Hex } from '../../core/kernel/index.ts';
import { locateHome } from '../../platform/home-location.ts';
import { hostId } from '../../platform/host-address.ts';
import type { Source } from './topics/types.ts';

/** The realm of the host that stores an embedded fleet's coordinated actions. */
export const OPERATION_REALM = 'actions';
/** The folder, in a fleet's directory, for requests that are too large for its socket. */
export const REQUEST_FOLDER = 'requests';
/**
 * A message's id ends with its partition's number as two hexadecimal digits, so there can be no
 * more than 256 partitions.
 */
export const PARTITIONS_MAX = 256;

/**
 * A host's id is a name too. It selects that host's store, whatever name the id was derived from.
 */
export const aFleetName: OptionRule = is.matching(
  /^(?:[a-z][a-z0-9-]{0,47}|[0-9a-f]{12})$/,
  'at most 48 lower-case letters, digits and hyphens, starting with a letter',
);

/** The absolute path of the state directory, found as the CLI finds it. It need not exist. */
export function stateDirectory(owner: string, home: string | undefined): string {
  const found = locateHome({ cwd: process.cwd(), env: process.env, home, create: true });
  if (!found.ok) throw new InvalidOptionError(`${owner}: ${found.problem.what}`);
  return found.value;
}

/**
 * The address of an agent. It identifies the agent in policies, in budgets, in halts, and as the
 * author of memories.
 */
export function agentAddress(fleet: string, agent: string): string {
  return `agent:${fleet}/${agent}`;
}

/**
 * The name of the flow host for a partition. It does not depend on how many partitions there are,
 * and no fleet's name has a slash, so partitions can be added without renaming any. A fleet on one
 * machine has only partition 0.
 */
export function partitionHost(fleet: string, partition: number): string {
  return partition === 0 ? fleet : `${fleet}/${partition}`;
}

/**
 * Counts a cluster's partitions. `fleet.partitions` is the number at creation. A partition that was
 * added later is recognised by the lease that records which node owns it.
 */
export function partitionCount(
  fleet: { readonly name: string; readonly partitions: number },
  leases: readonly { readonly host: string }[],
): number {
  let count = fleet.partitions;
  while (
    count < leases.length &&
    leases.some(({ host }) => host === partitionHost(fleet.name, count))
  ) {
    count += 1;
  }
  return count;
}

export function partitionDirectory(home: string, fleet: string, partition: number): string {
  return join(home, 'hosts', hostId('flow', partitionHost(fleet, partition)));
}

/** The scopes whose halt stops the whole fleet. */
export function fleetHaltScopes(fleet: string): string[] {
  const id = hostId('flow', fleet);
  return [
    'global',
    `agent/${fleet}`,
    `host/${id}`,
    'host/flow',
    `host/flow/${id}`,
    `host/flow/${fleet}`,
  ];
}

export function shardName(fleet: string): string {
  return `fleet-${fleet}`;
}

export function memoryHost(fleet: string): string {
  return `fleet-${fleet}`;
}

/** Precedes the idempotency key in the id under which a delegated task is stored. */
export const TASK_PREFIX = 'skein-task/';

/** The handler that has started an operation of the mesh. */
export interface OperationCaller {
  readonly agent: string;
  readonly message: string;
  readonly partition: number;
}

/**
 * The id of a mesh operation that a handler starts. It names the caller, so that every node knows
 * whose halts, policy and budget apply.
 */
export function handlerOperationId(
  { agent, message, partition }: OperationCaller,
  call: string,
): string {
  return `skein-handler/${agent}/${message}/${partition}/${call}`;
}

/** Parses the caller from an operation's id. Returns null if no handler started the operation. */
export function operationCaller(id: string): OperationCaller | null {
  const [, agent, message, partition] =
    /^skein-handler\/([a-z\d-]+)\/([\da-f]{32})\/(\d+)\//.exec(id) ?? [];
  return agent === undefined ? null : { agent, message: message!, partition: Number(partition) };
}

/** Where a source reads from or a sink publishes to, such as `kafka:orders`. */
export function placeOf(source: Source): string {
  return 'kafka' in source
    ? `kafka:${source.topic}`
    : 'nats' in source
      ? `nats:${source.subject}`
      : `fleet:${source.fleet}`;
}

/** The name under which the position of a source or sink is stored. */
export function connectorName(fleet: string, role: 'source' | 'sink', one: Source): string {
  const hash = sha256Hex(
    `${role} ${placeOf(one)} ${one.contract.type.replace(/\.v\d+$/, '')}`,
  ).slice(0, 12);
  return one.name ?? `skein-${fleet}-${hash}`;
}
