/** The contracts through which other programs talk to a fleet, with their JSON Schemas. */
import type { Contract } from '../../../core/protocol/index.ts';
import type { FleetDefinition } from '../types.ts';

/**
 * The fleet receives an `input`, answers an `offer` with a result, performs an `action` through the
 * mesh, and emits an `output`.
 */
export const CONTRACT_ROLES = ['input', 'offer', 'action', 'output'] as const;

export interface ListedContract {
  readonly type: string;
  readonly name: string;
  readonly roles: readonly (typeof CONTRACT_ROLES)[number][];
  readonly schema: unknown;
  /** The schema of its result, or null if it declares none. */
  readonly resultSchema: unknown;
}

export function listContracts({
  agents,
  inputs,
  offers,
  outputs,
}: FleetDefinition): ListedContract[] {
  const actions: readonly Contract[] = agents.flatMap(({ plan }) => plan.actions ?? []);
  const lists = { input: inputs, offer: offers, action: actions, output: outputs };
  const all = new Map(
    Object.values(lists).flatMap((list) => list.map((one) => [one.type, one] as const)),
  );
  return [...all.values()].map(({ type, name, schema, result }) => ({
    type,
    name,
    roles: CONTRACT_ROLES.filter((role) => lists[role].some((one) => one.type === type)),
    schema,
    resultSchema: result?.schema ?? null,
  }));
}
