/** `ctx.recall` and `ctx.learn`, on top of any store of memories. */
import { memory } from '../../contracts/index.ts';
import { type Contract, defineContract, Type } from '../../protocol/index.ts';
import { type Agent, agent, type AgentContext } from '../flow/index.ts';
import { acceptPayload } from '../flow/payloads.ts';

/** On whose behalf a fleet uses its memory or another shard. */
export interface Caller {
  /** `agent:<fleet>/<agent>` */
  readonly agent: string;
  readonly correlation: string;
  /** The same for every attempt. */
  readonly idempotencyKey: string;
  readonly signal: AbortSignal;
}

/** A fleet's memory. An error is retried unless it is a `NonRetryableError`. */
export interface RecallStore {
  /** The ids of the best matches, best first. */
  search(request: memory.RecallRequest, caller: Caller): Promise<readonly string[]>;
  /** Null once it is erased. Synchronous, so that a handler that runs again reaches its next stored step without a pause. */
  read(id: string): memory.EngramRecord | null;
  /** Stores a memory once per idempotency key and returns its id. `since` is when the agent committed it. */
  learn(request: memory.LearnRequest, caller: Caller, since: number): Promise<string>;
}

/** What `ctx.learn` emits. The memory has a store of its own, so this message is the outbox between the two. */
export const Learn: Contract<{ author: string; request: memory.LearnRequest }> = defineContract(
  'skein.intent.learn.v1',
  Type.Object({ author: Type.String(), request: Type.Unsafe<memory.LearnRequest>({ type: 'object' }) }),
);

export function memoryMethods(store: RecallStore, ctx: AgentContext, address: string): Pick<AgentContext, 'recall' | 'learn'> {
  return {
    async recall(query) {
      const request = accepted(memory.RecallIntent, query, 'the query of recall()');
      const ids = await ctx.step('recall', () => store.search(request, callerOf(ctx, address)), { ledger: true });
      return ids.flatMap((id) => store.read(id) ?? []);
    },
    learn(fact) {
      ctx.emit(Learn, { author: address, request: accepted(memory.LearnIntent, fact, 'the argument of learn()') });
    },
  };
}

export function memoryAgent(store: RecallStore): Agent {
  return agent('skein-memory', { inputs: [Learn], concurrency: 64, maxAttempts: 20 }, async ({ author, request }, ctx) => {
    await ctx.step('learn', () => store.learn(request, callerOf(ctx, author), ctx.message.time), { ledger: true });
  });
}

export function callerOf(
  { message, idempotencyKey, signal }: Pick<AgentContext, 'message' | 'idempotencyKey' | 'signal'>,
  address: string,
): Caller {
  return { agent: address, correlation: message.correlation, idempotencyKey, signal };
}

function accepted<T>(contract: Contract<T>, value: unknown, what: string): T {
  return acceptPayload(typeof value === 'string' ? { text: value } : value, what, contract) as T;
}
