/** The names under which a fleet's parts are stored and addressed. They are part of the stored format. */
import { join } from 'node:path';
import { InvalidOptionError, is, type OptionRule } from '../../core/kernel/index.ts';
import { locateHome } from '../../platform/home-location.ts';
import { hostId } from '../../platform/host-address.ts';

/** The realm of the host that stores an embedded fleet's coordinated actions. */
export const OPERATION_REALM = 'actions';
/** The folder, in a fleet's directory, for requests that are too large for its socket. */
export const REQUEST_FOLDER = 'requests';
/** The limit exists because the id of an input ends with its partition, as two hexadecimal digits. */
export const PARTITIONS_MAX = 256;

export const aFleetName: OptionRule = is.matching(
  /^[a-z][a-z0-9-]{0,47}$/,
  'at most 48 lower-case letters, digits and hyphens, starting with a letter',
);

/** The absolute path of the state directory, found as the CLI finds it. It need not exist. */
export function stateDirectory(owner: string, home: string | undefined): string {
  const found = locateHome({ cwd: process.cwd(), env: process.env, home, create: true });
  if (!found.ok) throw new InvalidOptionError(`${owner}: ${found.problem.what}`);
  return found.value;
}

/** The policy principal, memory author, budget account and halt scope of an agent. */
export function agentAddress(fleet: string, agent: string): string {
  return `agent:${fleet}/${agent}`;
}

/**
 * The name of the flow host that owns a partition. The name of a partition does not depend on their number, and no fleet's name
 * has a slash, so partitions can be added without renaming any. A fleet on one machine has only partition 0.
 */
export function partitionHost(fleet: string, partition: number): string {
  return partition === 0 ? fleet : `${fleet}/${partition}`;
}

/**
 * Counts a cluster's partitions: those that it was created with, and those that were added later, which are found by their
 * leases.
 */
export function partitionCount(
  fleet: { readonly name: string; readonly partitions: number },
  leases: readonly { readonly host: string }[],
): number {
  let count = fleet.partitions;
  while (count < leases.length && leases.some(({ host }) => host === partitionHost(fleet.name, count))) count += 1;
  return count;
}

export function partitionDirectory(home: string, fleet: string, partition: number): string {
  return join(home, 'hosts', hostId('flow', partitionHost(fleet, partition)));
}

/** The scopes whose halt stops the whole fleet. */
export function fleetHaltScopes(fleet: string): string[] {
  const id = hostId('flow', fleet);
  return ['global', `agent/${fleet}`, `host/${id}`, 'host/flow', `host/flow/${id}`, `host/flow/${fleet}`];
}

export function shardName(fleet: string): string {
  return `fleet-${fleet}`;
}

export function memoryHost(fleet: string): string {
  return `fleet-${fleet}`;
}

/** The handler that has started an operation of the mesh. */
export interface OperationCaller {
  readonly agent: string;
  readonly message: string;
  readonly partition: number;
}

/**
 * The id of a mesh operation that a handler starts. It names the caller, so that every node knows whose halts, policy and budget
 * apply.
 */
export function handlerOperationId({ agent, message, partition }: OperationCaller, call: string): string {
  return `skein-handler/${agent}/${message}/${partition}/${call}`;
}

/** Parses the caller from an operation's id. Returns null if no handler started the operation. */
export function operationCaller(id: string): OperationCaller | null {
  const [, agent, message, partition] = /^skein-handler\/([a-z\d-]+)\/([\da-f]{32})\/(\d+)\//.exec(id) ?? [];
  return agent === undefined ? null : { agent, message: message!, partition: Number(partition) };
}
