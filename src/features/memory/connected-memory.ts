/** The methods that a program gets for a memory that another process may have open. */
import { randomUUID } from 'node:crypto';
import type { memory } from '../../core/contracts/index.ts';
import type { Memory } from './client/client.ts';
import { checkCaller, type MemoryCaller } from './client/requests.ts';
import { createUserMemory } from './users/user-memory.ts';

type RemoteMethods = Pick<
  Memory,
  'callForUser' | 'learn' | 'revise' | 'recall' | 'buildContext' | 'erase' | 'close'
>;

/**
 * A memory that is shared with other processes, returned by `connectMemory`. The methods are those
 * of `Memory`.
 */
export interface MemoryConnection {
  /** The author of what is learned, and the owner of the scope `agent`. */
  readonly agent: string;
  /** Returns the memories of one end user. */
  forUser: Memory['forUser'];
  /** Stores a memory exactly once and returns its id. */
  learn(content: memory.LearnRequest, caller?: MemoryCaller): Promise<string>;
  /** Replaces the given fields of a memory. */
  revise: Memory['revise'];
  /** Searches the scopes that `agent` may read. */
  recall(request: memory.RecallRequest, caller?: MemoryCaller): Promise<memory.Recalled>;
  /** Builds prompt text from the memories that best match `text`. */
  buildContext(
    request: { readonly tokens: number; readonly text?: string },
    caller?: MemoryCaller,
  ): Promise<memory.BuiltContext>;
  /** Erases a memory with the rights of the host's operator, as `skein memory forget` does. */
  erase: Memory['erase'];
  /** Ends the connection. Later calls reject with `ClosedError`. */
  close(): Promise<void>;
}

export function connectedMemory(access: RemoteMethods, agent: string): MemoryConnection {
  // `facts.map(memory.learn)` passes an index in place of the caller.
  const asAgent = (method: string, passed: MemoryCaller | number = {}): MemoryCaller => {
    const caller = typeof passed === 'number' ? {} : passed;
    checkCaller(method, caller);
    return { ...caller, agent: caller.agent ?? agent };
  };
  // The key makes a write that is repeated on a new holder take effect once.
  const asWriter = (method: string, passed?: MemoryCaller): MemoryCaller => {
    const caller = asAgent(method, passed);
    return { ...caller, idempotencyKey: caller.idempotencyKey ?? randomUUID() };
  };
  return {
    agent,
    forUser: (user) =>
      createUserMemory(user, (method, args) => access.callForUser({ agent, user }, method, args)),
    learn: async (content, caller) => access.learn(content, asWriter('learn', caller)),
    async revise(id, content, caller) {
      await access.revise(id, content, asWriter('revise', caller));
    },
    recall: async (query, caller) => access.recall(query, asAgent('recall', caller)),
    buildContext: async (query, caller) =>
      access.buildContext(query, asAgent('buildContext', caller)),
    erase: access.erase,
    close: access.close,
  };
}
