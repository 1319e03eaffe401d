/**
 * Finds the contracts that leave open whether their users share a state. Neither answer can be the
 * default: sharing shows one user's data to another, and separating would empty the stored states
 * and split a counter that is meant to be shared.
 */
import type { Contract } from '../../../../core/protocol/index.ts';
import { type FlowAgent, isSystemAgent } from '../core/index.ts';

/** By contract type, why the agent cannot have state for its messages. */
export function findUnstatedSharing(
  agentName: string,
  inputs: readonly Contract[],
): ReadonlyMap<string, string> {
  const problems = new Map<string, string>();
  for (const { type, user, orderingKey, statePerUser } of inputs) {
    if (
      user === undefined ||
      orderingKey === null ||
      orderingKey === user ||
      statePerUser !== undefined
    ) {
      continue;
    }
    problems.set(
      type,
      `agent ${agentName} has state, and ${type} names its user in "${user}" but is ordered by "${orderingKey}", so users with the same ` +
        `"${orderingKey}" would read each other's state: ${describeRemedy(type)}`,
    );
  }
  return problems;
}

/**
 * By contract type, why a user's message cannot have a state that another user has written. A
 * message inherits its user if its contract names none, or that field is empty. Most keys, such as
 * an order's id, are one user's anyway, so it is refused only once two users have the same key.
 */
export function findPossibleSharing({
  name,
  inputs,
  order,
}: FlowAgent): ReadonlyMap<string, string> {
  const problems = new Map<string, string>();
  if (order === 'all' || isSystemAgent(name)) return problems;

  for (const { type, orderingKey, statePerUser } of inputs) {
    if (orderingKey === null || statePerUser !== undefined) continue;
    problems.set(
      type,
      `another user has written the state of agent ${name} for this "${orderingKey}": ${describeRemedy(type)}. Then run skein dlq retry`,
    );
  }
  return problems;
}

function describeRemedy(type: string): string {
  return (
    `in the options of defineContract for ${type}, write statePerUser: true for a state per user, which starts empty, or ` +
    'statePerUser: false to share it and keep what is stored'
  );
}
