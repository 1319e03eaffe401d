/**
 * Implements `ctx.call` for a contract that no agent of the fleet offers. The handler calls the system agent `skein-call`
 * instead, and is suspended like any other caller, while that agent forwards the request to a shard or another fleet.
 */
import { type Contract, type DataOf, defineContract, isContract, Type } from '../../../core/protocol/index.ts';
import { CALL_AGENT } from '../engine/core/plan.ts';
import { agent } from '../engine/definition/agent.ts';
import type { Agent, AgentContext } from '../engine/index.ts';
import { type Caller, callerFromContext } from '../memory/context-methods.ts';
import { parseGivenData } from '../engine/storage/data-hash.ts';
import { withWork } from '../engine/execution/work-ids.ts';

/** How long a shard may take to answer. */
export const REMOTE_CALL_MS: number = 24 * 3_600_000;

/**
 * The interface for calling shards outside the fleet. A call that fails is retried with the same idempotency key, unless the
 * error is a `NonRetryableError`.
 */
export interface RemoteCalls {
  /** Sends a request and resolves with the result. `by` is the shard that answered. */
  call(type: string, data: unknown, caller: Caller): Promise<{ readonly result: unknown; readonly by: string }>;
}

const RemoteCall: Contract<{ caller: string; type: string; data: unknown }> = defineContract(
  'skein.intent.call.v1',
  Type.Object({ caller: Type.String(), type: Type.String(), data: Type.Unknown() }),
);

/**
 * Wraps `ctx.call` and `ctx.callAll` so that a contract outside `offered` goes through `skein-call`. `address` identifies the
 * calling agent.
 */
export function callMethods(
  offered: ReadonlySet<string>,
  ctx: AgentContext,
  address: string,
): Pick<AgentContext, 'call' | 'callAll'> {
  const { call, callAll } = ctx;
  const isRemote = (contract: unknown): boolean => isContract(contract) && !offered.has(contract.type);
  const wrap = ({ type }: Contract, data: unknown): DataOf<typeof RemoteCall> => ({ caller: address, type, data });
  const accept = (contract: Contract, data: unknown): DataOf<typeof RemoteCall> =>
    wrap(contract, contract.parse(data, `the request for ${contract.type}`));
  const unwrap = ({ type, result }: Contract, value: unknown): never =>
    (result === null ? value : result.parse(value, `the result of ${type}`)) as never;
  return {
    call: async (contract, data, options) =>
      isRemote(contract)
        ? unwrap(
            contract,
            await call(
              withWork(RemoteCall, { carries: contract }),
              parseGivenData(wrap(contract, data), () => accept(contract, data)),
              options,
            ),
          )
        : call(contract, data, options),
    async callAll(contract, requests, options) {
      if (!isRemote(contract) || !Array.isArray(requests)) return callAll(contract, requests, options);
      const results = await callAll(
        withWork(RemoteCall, { carries: contract }),
        parseGivenData(
          requests.map((data) => wrap(contract, data)),
          () => requests.map((data) => accept(contract, data)),
        ),
        options,
      );
      return results.map((value) => unwrap(contract, value));
    },
  };
}

/** Defines the system agent `skein-call`. It records in the ledger which shard answered each call. */
export function callAgent(remote: RemoteCalls): Agent {
  // Allow many attempts, because each restart of the fleet during a call uses one.
  const options = { offers: [RemoteCall], concurrency: 64, timeoutMs: REMOTE_CALL_MS + 60_000, maxAttempts: 100 } as const;
  return agent(CALL_AGENT, options, async ({ caller, type, data }, ctx) => {
    const { result, by } = await remote.call(type, data, callerFromContext(ctx, caller));
    await ctx.step(`call ${type}`, () => ({ by }), { ledger: true });
    return result;
  });
}
