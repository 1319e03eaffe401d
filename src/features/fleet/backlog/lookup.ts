/**
 * Wraps the methods that address a message by id (`result`, `signal`, `cancel`, ...) so that they
 * also find a message that is still in the backlog, the durable queue for messages sent while the
 * fleet was down.
 *
 * `Intake` moves messages from the backlog into the fleet. One that the fleet has refused is found
 * as its `RefusedMessage`.
 */
import { type MessageMetadata, pickMetadata } from '../../../core/structures/message-metadata.ts';
import { ambiguousId } from '../engine/client/chosen-ids.ts';
import type { Flow, OnBehalf, ResultOptions } from '../engine/index.ts';
import type { MessageAccess, MessagePart } from '../engine/client/message-access.ts';
import { type DescribesForUser, messageMethods } from '../engine/client/message-methods.ts';
import { resultWithin } from '../engine/client/real-time.ts';
import type { FleetDefinition } from '../types.ts';
import { encodeError } from '../client/wire.ts';
import type { Intake } from './intake.ts';
import { refusalId } from './refused-message.ts';
import type { BacklogRow } from './table.ts';

/** The partition number that is reported for a message that is still in the backlog. */
const BACKLOG_PARTITION = -1;

export interface MessageLookupMethods extends Pick<Flow, 'result' | 'settled'> {
  signal(id: string, signal: never, data: unknown, key?: string, by?: OnBehalf): Promise<boolean>;
  cancel(id: string, by?: OnBehalf): Promise<boolean>;
}

export type BacklogAwareMethods = Pick<
  Flow,
  'result' | 'settled' | 'signal' | 'cancel' | 'describe' | 'stream'
>;

/**
 * Returns the wrapped methods, and a `MessageAccess` that includes the backlog. `MessageAccess` is
 * the read interface behind `describe` and `stream`. Its `parts` returns a message's state at each
 * agent that handles it. `acceptedAccess` sees only the messages that the fleet has accepted.
 */
export function includingBacklog(
  flow: MessageLookupMethods,
  acceptedAccess: MessageAccess,
  intake: Intake,
  definition: FleetDefinition,
): { readonly methods: BacklogAwareMethods; readonly access: MessageAccess } {
  const { backlog } = intake;
  const refusalParts = async (id: string, user?: string): Promise<MessagePart[]> => {
    const parts = await acceptedAccess.parts(refusalId(id), user).catch((error: unknown) => {
      throw encodeError(error).code === 'ambiguous' ? ambiguousId(id) : error;
    });
    // A completed one has delivered the message.
    return parts.flatMap((part) => (part.state === 'completed' ? [] : [{ ...part, name: id }]));
  };
  const access: MessageAccess = {
    ...acceptedAccess,
    async parts(id, user) {
      const parts = await acceptedAccess.parts(id, user);
      if (parts.length > 0 || !backlog.exists) return parts;
      // A row does not always name its user, so let the fleet accept it first.
      if (user !== undefined) await intake.waitUntilTaken(id);
      const [row, other] = user === undefined ? await backlog.findAny(id) : [];
      if (other !== undefined) throw ambiguousId(id);
      if (row !== undefined) return backlogMessageParts(row, definition);
      const refused = await refusalParts(id, user);
      // The fleet may have accepted the message since the first lookup.
      const accepted = await acceptedAccess.parts(id, user);
      return accepted.length > 0 ? accepted : refused;
    },
    // A message in the backlog has no stream yet. Wait until it leaves the backlog, and then return
    // an empty page of events. Return null if the reader stops first.
    read: (cursor, stop) =>
      cursor.partition === BACKLOG_PARTITION
        ? Promise.race([
            intake.waitUntilTaken(cursor.id).then(() => []),
            stop.wait(new Set()).then(() => null),
          ])
        : acceptedAccess.read(cursor, stop),
  };

  // A signal or cancellation first waits until its message has left the backlog. Otherwise the
  // fleet would answer "not found", and store that answer under the signal's idempotency key. The
  // waits for one id are chained, so that signals keep their order.
  const lookups = new Map<string, Promise<void>>();
  const afterIntake = (id: string, use: () => Promise<boolean>): Promise<boolean> => {
    if (typeof id !== 'string' || !backlog.exists) return use();
    const lookUp = (): Promise<void> => intake.waitUntilTaken(id);
    const lookup = lookups.get(id)?.then(lookUp, lookUp) ?? lookUp();
    lookups.set(id, lookup);
    return lookup.finally(() => lookups.get(id) === lookup && lookups.delete(id)).then(use);
  };
  const resultAfterIntake = async (id: string, signal?: AbortSignal): Promise<unknown> => {
    const options = signal === undefined ? {} : { signal };
    await intake.waitUntilTaken(id, signal);
    return flow.result(id, options).catch(async (error: unknown) => {
      if (encodeError(error).code !== 'not-found') throw error;
      const [refused] = await refusalParts(id);
      // This rejects, unless a retry delivers the message.
      if (refused !== undefined) await flow.result(refused.id, options);
      return flow.result(id, options);
    });
  };
  // Only `describe` and `stream` are used from these methods, so the key that signs approvals is
  // never needed.
  const readMethods = messageMethods(access, () => Promise.reject(new Error('it signs nothing')));
  const methods: Record<keyof BacklogAwareMethods, unknown> = {
    describe: ((id, limit) =>
      readMethods.describe(id, limit)) satisfies DescribesForUser['describe'],
    stream: ((id, options) => readMethods.stream(id, options)) satisfies Flow['stream'],
    settled: () => (backlog.exists ? intake.takeAll().then(() => flow.settled()) : flow.settled()),
    result: (id: string, options?: ResultOptions) =>
      flow.result(id, options).catch((error: unknown) => {
        if (encodeError(error).code !== 'not-found' || !backlog.exists) throw error;
        return resultWithin({ result: resultAfterIntake }, id, options);
      }),
    signal: (id: string, signal: never, data: unknown, key?: string, by?: OnBehalf) =>
      afterIntake(id, () => flow.signal(id, signal, data, key, by)),
    cancel: (id: string, by?: OnBehalf) => afterIntake(id, () => flow.cancel(id, by)),
  };
  return { methods: methods as BacklogAwareMethods, access };
}

/**
 * Describes a backlog row as the fleet would describe a message, with one part for each agent that
 * handles its contract (`plan.takes`). `isOffered` is true if the agent also returns a result for
 * that contract.
 */
async function backlogMessageParts(
  row: BacklogRow,
  { agents }: FleetDefinition,
): Promise<MessagePart[]> {
  const message = await row.message();
  const { id, type, user } = message;
  const includesType = (
    contracts: readonly { readonly type: string; readonly name: string }[] = [],
  ): boolean => contracts.some((one) => one.type === type || one.name === type);
  const common = {
    id,
    name: id,
    user,
    type,
    ...pickMetadata(message as MessageMetadata),
    waitsFor: [],
    partition: BACKLOG_PARTITION,
    state: 'queued' as const,
    isComplete: false,
  };
  const parts = agents
    .filter(({ plan }) => includesType(plan.inputs))
    .map(({ plan }) => ({ ...common, agent: plan.name, isOffered: includesType(plan.offers) }));
  return parts.length > 0 ? parts : [{ ...common, agent: '', isOffered: true }];
}
