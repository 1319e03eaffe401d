/**
 * A thread is what a chat stores under one ordering key: its state, and the views and streams of
 * its users' messages. Those views do not expire with their results. Two indexes in the attribute
 * table find them:
 *
 *   thread/<owner>/<time>/<order>/<id>/<agent>                   the messages of a thread, oldest first
 *   threads/<agent>/<user>/<owner>/<inverted time>/<id>/<agent>  the threads of a user, each with its newest message first
 *
 * `<owner>` and `<user>` are hashes, and each value is a `ThreadPlace`.
 */
import { canonicalJson, getField, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import type { FlowMessage } from './handlers/run-payload.ts';
import { stateOwner } from './state.ts';
import { hashStateOwner } from './retention/user-index.ts';
import { anonymousUser } from './users.ts';

/**
 * The field of a message that has the sender's name for the thread, if its ordering key is a
 * `privateKey`.
 */
export const THREAD_NAME = 'skeinThread';

const TIME_MAX = 2 ** 48;

/**
 * Marks a contract whose ordering keys are threads. With `private`, a message with a user goes to
 * their own thread.
 */
export interface Threaded {
  readonly threads?: 'private' | 'group';
  /** The fields that write a thread's earlier turns, which an end user may not set. */
  readonly historyFields?: readonly string[];
}

/** Where a message stands in its thread. `user` is a hash. */
export type ThreadPlace = Readonly<{
  key: string;
  name: string;
  user: string;
  at: number;
  order: number;
}>;

export function threadMode(contract: Contract | undefined): Threaded['threads'] {
  return (contract as Threaded | undefined)?.threads;
}

export function findHistoryField(contract: Contract, data: unknown): string | undefined {
  return (contract as Threaded).historyFields?.find((field) => getField(data, field) !== undefined);
}

export function hasThreads(agent: { readonly offers?: readonly Contract[] } | undefined): boolean {
  return agent?.offers?.some((contract) => threadMode(contract) !== undefined) === true;
}

/** The ordering key of a user's own thread with this name. */
export function privateKey(type: string, user: string, name: string): string {
  return sha256Hex(JSON.stringify([type, user, name])).slice(0, 40);
}

/** Moves a new message to the own thread of the user that its data names, or else of its sender. */
export function inPrivateThread<
  M extends Pick<FlowMessage, 'data' | 'type' | 'correlation'> & {
    readonly user?: string | undefined;
  },
>(message: M, contract: Contract | undefined): M {
  const { data, type, user: sender, correlation } = message;
  if (threadMode(contract) !== 'private') return message;
  const user = (getField(data, contract!.user!) as string | undefined) || sender;
  if (user === undefined || user === anonymousUser(correlation)) return message;
  const field = contract!.orderingKey!;
  const key = getField(data, field) as string;
  const name = getField(data, THREAD_NAME);
  if (typeof name === 'string' && key === privateKey(type, user, name)) return message;
  return {
    ...message,
    data: {
      ...(data as Record<string, Json>),
      [field]: privateKey(type, user, key),
      [THREAD_NAME]: key,
    },
  };
}

export function threadOwner(agent: string, key: string): string {
  return stateOwner(agent, canonicalJson(key)).owner;
}

export function threadPrefix(ownerHash: string): string {
  return `thread/${ownerHash}/`;
}

export function userThreadsPrefix(agent: string, user: string): string {
  return `threads/${agent}/${userHash(user)}/`;
}

export function threadIndexKeys(itemKey: string, { key, user, at, order }: ThreadPlace): string[] {
  const [agent, id] = itemKey.split('/');
  const owner = hashStateOwner(threadOwner(agent!, key));
  const hex = (value: number): string => value.toString(16).padStart(14, '0');
  return [
    `${threadPrefix(owner)}${hex(at)}/${hex(order)}/${id}/${agent}`,
    `threads/${agent}/${user}/${owner}/${hex(TIME_MAX - at)}/${id}/${agent}`,
  ];
}
