/**
 * Collects the names of the fields that a fleet's contracts list as `encrypted`. Embedded fleets
 * load this file too, so it imports no cluster code.
 */
import type { Agent } from '../../engine/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';

export function encryptedFields(fleet: {
  readonly agents: readonly Agent[];
  readonly inputs: readonly Contract[];
  readonly offers: readonly Contract[];
  readonly outputs: readonly Contract[];
}): string[] {
  const contracts = [
    ...fleet.inputs,
    ...fleet.offers,
    ...fleet.outputs,
    ...fleet.agents.flatMap(({ plan }) => [...plan.inputs, ...plan.outputs]),
  ];
  return [...new Set(contracts.flatMap(({ encrypted }) => encrypted ?? []))];
}
