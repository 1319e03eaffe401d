/**
 * Both sides of `FleetClient.memory`: a client's calls run on the memory of the process that
 * answers it.
 */
import { ClosedError, copyJson } from '../../../core/kernel/index.ts';
import { connectedMemory, type MemoryConnection } from '../../memory/connected-memory.ts';
import { MemoryRefused, refuseUndefinedUser } from '../../memory/errors.ts';
import type { Memory } from '../../memory/index.ts';
import { callMemory, METHODS } from '../../memory/remote.ts';
import { runJob } from '../users/jobs.ts';
import type { FleetConnection } from './connection.ts';

const OTHER_METHODS = [
  'forget',
  'amend',
  'scopes',
  'conflicts',
  'resolve',
  'stats',
  'settled',
] as const;

/** A fleet's memory, as `FleetClient.memory` returns it. */
export type ClientMemory = MemoryConnection & Pick<Memory, (typeof OTHER_METHODS)[number]>;

/** A refusal travels as an answer, so that it keeps its class. */
type MemoryAnswer =
  | { readonly value: unknown }
  | { readonly refused: Pick<MemoryRefused, 'reason' | 'message'> };

export async function connectFleetMemory(connection: FleetConnection): Promise<ClientMemory> {
  let isClosed = false;
  const call = async (method: string, given: readonly unknown[]): Promise<unknown> => {
    if (isClosed) throw new ClosedError('the connection to the memory is closed');
    refuseUndefinedUser(method, ...given);
    // JSON would turn a trailing undefined into null.
    const passed = given.slice(0, given.findLastIndex((argument) => argument !== undefined) + 1);
    const args = copyJson(passed, `the arguments of ${method}`, Infinity) as readonly unknown[];
    const answer = await runJob<MemoryAnswer>((job) =>
      connection.request({ op: 'memory', method, args, ...job }),
    );
    if ('refused' in answer) throw new MemoryRefused(answer.refused.reason, answer.refused.message);
    return answer.value;
  };
  const bind = <Name extends (typeof METHODS)[number]>(
    names: readonly Name[],
  ): Pick<Memory, Name> =>
    Object.fromEntries(
      names.map((name) => [name, (...args: unknown[]) => call(name, args)]),
    ) as unknown as Pick<Memory, Name>;

  const agent = (await call('agent', [])) as string;
  const close = async (): Promise<void> => void (isClosed = true);
  return { ...connectedMemory({ ...bind(METHODS), close }, agent), ...bind(OTHER_METHODS) };
}

export async function answerMemoryCall(
  opened: Memory,
  method: string,
  args: readonly unknown[],
): Promise<MemoryAnswer> {
  if (method === 'agent') return { value: opened.agent };
  try {
    const answer = await callMemory(opened, method, args);
    // The client repeats a request that is answered with this error.
    if (answer === null) throw new ClosedError("the fleet's memory is closed");
    return answer;
  } catch (error) {
    if (!(error instanceof MemoryRefused)) throw error;
    return { refused: { reason: error.reason, message: error.message } };
  }
}
