/**
 * Wraps the methods that address a message by id (`result`, `signal`, `cancel`, ...) so that they also find a message that is
 * still in the backlog, the durable queue for messages sent while the fleet was down.
 *
 * `Intake` moves messages from the backlog into the fleet. Its `waitUntilTaken` resolves with null once the fleet has accepted a
 * message, or with the message's row if the fleet rejected it.
 */
import { type MessageMetadata, pickMetadata } from '../../../core/structures/message-metadata.ts';
import { ambiguousId } from '../engine/client/chosen-ids.ts';
import type { Flow, OnBehalf, ResultOptions } from '../engine/index.ts';
import type { MessageAccess, MessagePart } from '../engine/client/message-access.ts';
import { type DescribesForUser, messageMethods } from '../engine/client/message-methods.ts';
import { resultWithin } from '../engine/client/real-time.ts';
import type { FleetDefinition } from '../types.ts';
import { encodeError } from '../client/wire.ts';
import { type Intake, setAsideError } from './intake.ts';
import type { BacklogRow } from './table.ts';

/** The partition number that is reported for a message that is still in the backlog. */
const BACKLOG_PARTITION = -1;

export interface MessageLookupMethods extends Pick<Flow, 'result' | 'settled'> {
  signal(id: string, signal: never, data: unknown, key?: string, by?: OnBehalf): Promise<boolean>;
  cancel(id: string, by?: OnBehalf): Promise<boolean>;
}

export type BacklogAwareMethods = Pick<Flow, 'result' | 'settled' | 'signal' | 'cancel' | 'describe' | 'stream'>;

/**
 * Returns the wrapped methods, and a `MessageAccess` that includes the backlog. `MessageAccess` is the read interface behind
 * `describe` and `stream`. Its `parts` returns a message's state at each agent that handles it. `acceptedAccess` sees only the
 * messages that the fleet has accepted.
 */
export function includingBacklog(
  flow: MessageLookupMethods,
  acceptedAccess: MessageAccess,
  intake: Intake,
  definition: FleetDefinition,
): { readonly methods: BacklogAwareMethods; readonly access: MessageAccess } {
  const { backlog } = intake;
  const access: MessageAccess = {
    ...acceptedAccess,
    async parts(id, user) {
      const parts = await acceptedAccess.parts(id, user);
      if (parts.length > 0 || !backlog.exists) return parts;
      // A row does not always name its user, so let the fleet accept it first.
      if (user !== undefined) await intake.waitUntilTaken(id);
      const [row = null, other] = user === undefined ? await backlog.findAny(id) : [await backlog.findExact(id, user)];
      if (other !== undefined) throw ambiguousId(id);
      // The fleet may have accepted the message between the two lookups.
      if (row === null || (user !== undefined && row.state === 'pending')) return acceptedAccess.parts(id, user);
      return backlogMessageParts(row, definition);
    },
    // A message in the backlog has no stream yet. Wait until it leaves the backlog, and then return an empty page of events.
    // Return null if the reader stops first.
    read: (cursor, stop) =>
      cursor.partition === BACKLOG_PARTITION
        ? Promise.race([intake.waitUntilTaken(cursor.id).then(() => []), stop.wait(new Set()).then(() => null)])
        : acceptedAccess.read(cursor, stop),
  };

  // A signal or cancellation first waits until its message has left the backlog. Otherwise the fleet would answer "not found",
  // and store that answer under the signal's idempotency key. The waits for one id are chained, so that signals keep their order.
  const lookups = new Map<string, Promise<BacklogRow | null>>();
  const afterIntake = (id: string, use: (rejectedRow: BacklogRow | null) => Promise<boolean>): Promise<boolean> => {
    if (typeof id !== 'string' || !backlog.exists) return use(null);
    const lookUp = (): Promise<BacklogRow | null> => intake.waitUntilTaken(id);
    const lookup = lookups.get(id)?.then(lookUp, lookUp) ?? lookUp();
    lookups.set(id, lookup);
    return lookup.finally(() => lookups.get(id) === lookup && lookups.delete(id)).then(use);
  };
  const resultAfterIntake = async (id: string, signal?: AbortSignal): Promise<unknown> => {
    const rejectedRow = await intake.waitUntilTaken(id, signal);
    if (rejectedRow !== null) throw (await backlog.findAny(id)).length > 1 ? ambiguousId(id) : await setAsideError(rejectedRow);
    return flow.result(id, signal === undefined ? {} : { signal });
  };
  // Only `describe` and `stream` are used from these methods, so the key that signs approvals is never needed.
  const readMethods = messageMethods(access, () => Promise.reject(new Error('it signs nothing')));
  const methods: Record<keyof BacklogAwareMethods, unknown> = {
    describe: ((id, limit) => readMethods.describe(id, limit)) satisfies DescribesForUser['describe'],
    stream: ((id, options) => readMethods.stream(id, options)) satisfies Flow['stream'],
    settled: () => (backlog.exists ? intake.takeAll().then(() => flow.settled()) : flow.settled()),
    result: (id: string, options?: ResultOptions) =>
      flow.result(id, options).catch((error: unknown) => {
        if (encodeError(error).code !== 'not-found' || !backlog.exists) throw error;
        return resultWithin({ result: resultAfterIntake }, id, options);
      }),
    signal: (id: string, signal: never, data: unknown, key?: string, by?: OnBehalf) =>
      afterIntake(id, () => flow.signal(id, signal, data, key, by)),
    cancel: (id: string, by?: OnBehalf) =>
      afterIntake(id, async (rejectedRow) => {
        // Throws if several users have the id. A message that the fleet has accepted may be another user's than the row.
        const [part] = rejectedRow === null ? [] : await access.parts(id);
        if (part?.user !== undefined && part.user !== ((await rejectedRow!.message()).user ?? part.user)) throw ambiguousId(id);
        if (rejectedRow !== null) await backlog.remove([rejectedRow]);
        return (await flow.cancel(id, by)) || rejectedRow !== null;
      }),
  };
  return { methods: methods as BacklogAwareMethods, access };
}

/**
 * Describes a backlog row as the fleet would describe a message, with one part for each agent that handles its contract
 * (`plan.takes`). `isOffered` is true if the agent also returns a result for that contract.
 */
async function backlogMessageParts(row: BacklogRow, { agents }: FleetDefinition): Promise<MessagePart[]> {
  const message = await row.message();
  const { id, type, user } = message;
  const includesType = (contracts: readonly { readonly type: string; readonly name: string }[] = []): boolean =>
    contracts.some((one) => one.type === type || one.name === type);
  const common = {
    id,
    name: id,
    user,
    type,
    ...pickMetadata(message as MessageMetadata),
    waitsFor: [],
    partition: BACKLOG_PARTITION,
    ...(row.state === 'pending'
      ? ({ state: 'queued', isComplete: false } as const)
      : ({ state: 'failed', isComplete: true, error: { kind: 'failed', message: await row.error() } } as const)),
  };
  const parts = agents
    .filter(({ plan }) => includesType(plan.inputs))
    .map(({ plan }) => ({ ...common, agent: plan.name, isOffered: includesType(plan.offers) }));
  return parts.length > 0 ? parts : [{ ...common, agent: '', isOffered: true }];
}
