/**
 * Checks a person's answer against the contract, in the fleet's process, and delivers it to the
 * handler that waits for it.
 */
import { SkeinError } from '../../../../core/kernel/index.ts';
import { ANSWER_PREFIX } from '../../engine/core/index.ts';
import type { Agent } from '../../engine/index.ts';
import type { MessageAccess } from '../../engine/client/message-access.ts';
import { acceptPayload } from '../../engine/storage/payloads.ts';
import { encodeValue } from '../../engine/storage/values.ts';
import type { PersonReply } from './person.ts';

/**
 * Answers the message `id` at the person `member`. The sender has checked that `reply.by` may do
 * so.
 */
export interface AnswerRequest {
  readonly op: 'answer';
  readonly member: string;
  readonly id: string;
  readonly type: string;
  readonly reply: PersonReply;
  readonly token: string;
}

/**
 * Resolves with false if the question is no longer open. Of several answers only the first is
 * taken, because the signal reaches only a wait that has begun, and ends it.
 *
 * @throws InvalidDataError if the answer violates the contract's `result`. The question then stays
 *   open.
 */
export async function deliverAnswer(
  agents: readonly Agent[],
  access: MessageAccess,
  { member, id, type, reply, token }: AnswerRequest,
): Promise<boolean> {
  const person = agents.find(({ plan }) => plan.name === member && plan.person !== undefined);
  const contract = person?.offers.find((one) => one.type === type);
  if (contract === undefined) {
    throw new SkeinError('not-found', `the fleet has no person ${member} who offers ${type}`);
  }
  if ('value' in reply) acceptPayload(reply.value, 'the answer', contract.result);
  const part = (await access.parts(id)).find(({ agent }) => agent === member);
  if (part === undefined) return false;
  const address = { id, agent: member, partition: part.partition };
  return access.deliver(
    address,
    `${ANSWER_PREFIX}${member}.${id}`,
    encodeValue(reply, 'the answer'),
    token,
    reply.by,
  );
}
