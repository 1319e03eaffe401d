/**
 * Implements `ctx.call` for a contract that no agent of the fleet offers. The handler calls the
 * system agent `skein-call` instead, and is suspended like any other caller, while that agent
 * forwards the request to another fleet.
 */
import {
  type Contract,
  type DataOf,
  defineContract,
  isContract,
  Type,
} from '../../../core/protocol/index.ts';
import { CALL_AGENT } from '../engine/core/plan.ts';
import { agent } from '../engine/definition/agent.ts';
import type { Agent, AgentContext } from '../engine/index.ts';
import { parseGivenData } from '../engine/storage/data-hash.ts';
import { withWork } from '../engine/execution/work-ids.ts';

/**
 * The interface for calling other fleets. A call that fails is retried with the same idempotency
 * key, unless the error is a `NonRetryableError`.
 */
export interface RemoteCalls {
  /** Sends a request and resolves with the result. */
  call(type: string, data: unknown, caller: RemoteCaller): Promise<Answered>;
  /** Whether bids choose the callee of a call that is made now. Default: false. */
  holdsBids?(): boolean;
}

export interface Answered {
  readonly result: unknown;
  /** Who answered, for the ledger. */
  readonly by: string;
}

export interface RemoteCaller {
  /** `agent:<fleet>/<agent>` */
  readonly agent: string;
  readonly holdsBids: boolean;
  /** The context of `skein-call`. */
  readonly ctx: Pick<
    AgentContext,
    'message' | 'idempotencyKey' | 'signal' | 'step' | 'onAbort' | 'busy'
  >;
}

const RemoteCall: Contract<{ caller: string; type: string; data: unknown; holdsBids?: boolean }> =
  defineContract(
    'skein.intent.call.v1',
    Type.Object({
      caller: Type.String(),
      type: Type.String(),
      data: Type.Unknown(),
      holdsBids: Type.Optional(Type.Boolean()),
    }),
  );

/**
 * Wraps `ctx.call` and `ctx.callAll` so that a contract outside `offered` goes through
 * `skein-call`. `address` identifies the calling agent.
 */
export function callMethods(
  remote: RemoteCalls,
  offered: ReadonlySet<string>,
  ctx: AgentContext,
  address: string,
): Pick<AgentContext, 'call' | 'callAll'> {
  const { call, callAll } = ctx;
  const isRemote = (contract: unknown): boolean =>
    isContract(contract) && !offered.has(contract.type);
  const wrap = ({ type }: Contract, data: unknown): DataOf<typeof RemoteCall> => ({
    caller: address,
    type,
    data,
  });
  // Like a default, `holdsBids` is not part of what the handler gave, so a replay may have another
  // value.
  const accept = (contract: Contract, data: unknown): DataOf<typeof RemoteCall> => ({
    ...wrap(contract, contract.parse(data, `the request for ${contract.type}`)),
    ...(remote.holdsBids?.() === true && { holdsBids: true }),
  });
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
      if (!isRemote(contract) || !Array.isArray(requests)) {
        return callAll(contract, requests, options);
      }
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

/**
 * Defines the system agent `skein-call`. It records in the ledger which fleet answered each call.
 */
export function callAgent(remote: RemoteCalls): Agent {
  // Allow many attempts, because each restart of the fleet during a call uses one.
  const options = {
    offers: [RemoteCall],
    concurrency: 64,
    timeoutMs: Infinity,
    maxAttempts: 100,
  } as const;
  return agent(CALL_AGENT, options, async ({ caller, type, data, holdsBids = false }, ctx) => {
    const { result, by } = await remote.call(type, data, { agent: caller, holdsBids, ctx });
    await ctx.step(`call ${type}`, () => ({ by }), { ledger: true });
    return result;
  });
}
