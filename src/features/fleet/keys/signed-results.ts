/**
 * Verifies the result of an external agent against the key registry, and stores its signature for
 * `skein proof`.
 */
import { copyJson, errorMessage, type Json } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { MeshAccounts } from '../mesh/accounts.ts';
import { handlerOperationId } from '../names.ts';
import type { KeyRegistry } from './registry.ts';
import type { ExternalResult } from './external-result.ts';
import { requireContext, SignatureError, textHash, verifyPresented } from './verify.ts';

/** How far the clock of the node that registers a rotation may be behind this one's. */
const CLOCK_SKEW_MS = 5_000;

/**
 * @throws NonRetryableError if the result is refused. Another attempt would repeat the program's
 *   side effects.
 */
export async function acceptResult(
  registry: KeyRegistry,
  accounts: MeshAccounts,
  node: string | undefined,
  { agent, partition, label, isPerNode, context, sentAt, signed }: ExternalResult,
): Promise<void> {
  const name = isPerNode && node !== undefined ? `${agent}@${node}` : agent;
  const refuse = (why: string): never => {
    throw new NonRetryableError(`the result of ${label} was refused: ${why}`);
  };
  const next = `if its key is lost, run skein mesh revoke ${name}`;
  if (signed === null) {
    if (registry.state.refuseName(name, null, Infinity) !== null) {
      refuse(`it is not signed, and ${name} has a key; ${next}`);
    }
    return;
  }
  let verified: ReturnType<typeof verifyPresented<'answers'>>;
  let value: Json;
  try {
    value = copyJson(signed.value, 'the result');
    verified = verifyPresented(signed.presented, 'answers');
    requireContext(verified.statement, context);
    if (
      JSON.stringify(verified.statement.answers) !==
      JSON.stringify([[0, agent, textHash(context.salt, signed.json)]])
    ) {
      throw new SignatureError(`"answers" must be [[0, "${agent}", the hash of the result]]`);
    }
  } catch (error) {
    return refuse(errorMessage(error));
  }
  // The fleet itself has called this program, so any key may replace a temporary one.
  const present = registry.state.names.get(name)?.key;
  const refused = await registry.register(
    verified,
    [name],
    Infinity,
    new Map(present === undefined ? [] : [[name, present]]),
  );
  if (refused.get(name) === 'key-revoked') {
    refuse(`its key ${verified.key} is revoked: delete it, so that it generates another`);
  }
  // A result that was signed just before a rotation may arrive after one that was signed with the
  // next key.
  const { next: successor, at = 0 } = registry.state.ended.get(verified.key) ?? {};
  const wasOvertaken =
    successor !== undefined &&
    successor === registry.state.names.get(name)?.key &&
    registry.state.revokedAt(successor) === null &&
    sentAt <= at + CLOCK_SKEW_MS;
  if (refused.has(name) && !wasOvertaken) {
    refuse(`it is signed with ${verified.key}, which is not the key of ${name}; ${next}`);
  }
  // The id names the message, so that the report is found, erased and pruned with it.
  const id = handlerOperationId({ agent, message: context.id, partition }, 'result');
  const replies = [[agent, value] as const];
  await accounts.store({
    id,
    type: context.contract,
    kind: 'answer',
    replies,
    statements: [verified.signed],
  });
}
