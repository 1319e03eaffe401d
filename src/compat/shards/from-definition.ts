/**
 * Runs a definition that was written for the standalone `openShard` as a shard of a fleet. Such a definition has handlers for
 * contracts (`offers`) and for named capabilities (`work`). Its handlers request work from other shards with `need`, which
 * becomes `ctx.call` here.
 */
import { checkArgument, InvalidOptionError, is, MessageFailedError } from '../../core/kernel/index.ts';
import { type Contract, defineContract, Type } from '../../core/protocol/index.ts';
import { type Agent, type AgentContext, NonRetryableError } from '../../features/fleet/engine/index.ts';
import {
  capabilityOf,
  checkShardOptions,
  type NeedAnswer,
  type Shard,
  type ShardDefinition,
  type ShardWork,
} from '../../features/shards/index.ts';
import { shard } from '../../features/fleet/shards/shard.ts';

const TIMEOUT_MS = 600_000; // the default deadline of `need`
/** Options that are rejected, because ignoring one would change what the shard does or allows. */
const UNSUPPORTED = ['role', 'peers', 'requires', 'start', 'onActive', 'onChange', 'onAlert', 'onError', 'retention'] as const;

/** The contract by which a fleet calls a capability in the `work` of a definition. Its data and its result are any JSON. */
export function capabilityContract(capability: string): Contract {
  checkArgument(
    'capabilityContract',
    'capability',
    capability,
    is.matching(/^[a-z][a-z0-9_]*$/, 'lower-case letters, digits and _'),
  );
  return defineContract(`shards.intent.${capability.replaceAll('_', '-')}.v1`, Type.Unknown());
}

/**
 * Converts a definition for `openShard` into a shard of a fleet, which serves the definition's `offers` and `work`. Its `kind`
 * and `scope` then affect which requests it wins.
 *
 * @throws InvalidOptionError if an option is invalid or works only with `openShard`.
 * @example
 * export default fleet({ name: 'ops', agents: definitions.map(shardFromDefinition) });
 */
export function shardFromDefinition(definition: ShardDefinition): Agent {
  checkArgument('shardFromDefinition', 'definition', definition, is.object);
  // Validate as `openShard` does. `home` is only a placeholder, and `room.atOnce` is the definition's concurrency.
  const { handlers, room } = checkShardOptions({ ...definition, home: '.' });
  const { name, kind = 'domain', scope = {}, offers = [], work = {}, haltScopes: scopes = [] } = definition;
  const option = UNSUPPORTED.find((key) => definition[key] !== undefined);
  if (option !== undefined) {
    throw new InvalidOptionError(
      `shard ${name}: "${option}" works only with openShard(); the shards guide lists what replaces it in a fleet`,
    );
  }
  const served = [
    ...offers.map(({ contract }) => ({ contract, capability: capabilityOf(contract) })),
    ...Object.keys(work).map((capability) => ({ contract: capabilityContract(capability), capability })),
  ];
  const options = {
    offers: served.map(({ contract }): Contract => contract),
    kind,
    scope,
    scopes,
    concurrency: room.atOnce ?? 4,
    timeoutMs: TIMEOUT_MS,
  };
  return shard(name, options, async (input, ctx) => {
    const { capability } = served.find(({ contract }) => contract.type === ctx.message.type)!;
    try {
      // `ctx.busy` keeps the handler from being suspended while it waits. The handler has no durable steps, so resuming it would
      // repeat its effects.
      return await ctx.busy(Promise.resolve(handlers.get(capability)!(toShardWork(capability, input, ctx))));
    } catch (cause) {
      throw cause instanceof MessageFailedError ? new NonRetryableError(cause.message, { cause }) : cause;
    }
  });
}

/** Builds the argument that an `openShard` handler expects. Members that a fleet cannot provide throw when they are used. */
function toShardWork(
  capability: string,
  input: unknown,
  ctx: Pick<AgentContext, 'runtime' | 'message' | 'signal' | 'idempotencyKey' | 'call'>,
): ShardWork {
  const { runtime, message, signal, idempotencyKey } = ctx;
  const refuse = (what: string): never => {
    throw new NonRetryableError(`${what} works only with openShard(): define ${runtime.name} with shard() and use its context`);
  };
  const need = async (wanted: Contract | string, data: unknown = null, options: object = {}): Promise<NeedAnswer> => {
    for (const option of Object.keys(options)) refuse(`the option "${option}" of need`);
    try {
      return {
        ok: true,
        result: await ctx.call(typeof wanted === 'string' ? capabilityContract(wanted) : wanted, data),
        by: 'fleet',
      };
    } catch (error) {
      if (error instanceof MessageFailedError) return { ok: false, code: 'failed', detail: error.message };
      throw error;
    }
  };
  const shardFacade = new Proxy({ name: runtime.name, active: true, need } as Shard, {
    get: (known, key) => (typeof key === 'symbol' || key in known ? Reflect.get(known, key) : refuse(`shard.${key}`)),
  });
  return {
    capability,
    input,
    signal,
    idempotencyKey,
    from: message.source,
    correlation: message.correlation,
    caller: null,
    entity: null,
    roleFence: null,
    shard: shardFacade,
    get fence() {
      return refuse('fence');
    },
  };
}
