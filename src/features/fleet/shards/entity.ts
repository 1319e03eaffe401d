/**
 * Implements `entity()`: state that a fleet's agents share, such as the health of each service.
 * Every entity of a kind is an ordering key of one agent, whose state has its fields and its lease.
 * So deltas and leases apply in one order, also in a cluster.
 */
import {
  checkArgument,
  checkOptions,
  equalJson,
  is,
  type Json,
  parseDuration,
} from '../../../core/kernel/index.ts';
import {
  type Contract,
  defineContract,
  type StandardSchema,
  Type,
} from '../../../core/protocol/index.ts';
import { FLOW_ACTOR } from '../engine/core/index.ts';
import { agent, NonRetryableError } from '../engine/index.ts';
import { decodeValue } from '../engine/storage/values.ts';
import { fleetServices } from '../calls/handler-services.ts';
import type { ShardProbe } from '../types.ts';
import { checkHolder, leaseLost, withLease } from './entity-lease.ts';
import {
  type EntityRequest,
  type EntityState,
  type Fields,
  type Grant,
  isHeldBy,
  isInForce,
  type Lease,
} from './entity-state.ts';
import type {
  Entity,
  EntityContext,
  EntityData,
  EntitySchema,
  EntitySnapshot,
} from './entity-types.ts';

const EMPTY: EntityState = { fields: null, version: 0, lease: null, evicted: [] };
const DEFAULT_TTL_MS = 300_000;

const Id = Type.String({ minLength: 1 });
const Changes = Type.Optional(Type.Union([Type.Unsafe<Fields>({ type: 'object' }), Type.Null()]));
const LeaseRequest = Type.Object({
  entity: Id,
  changes: Changes,
  holder: Type.String(),
  action: Type.Enum(['acquire', 'renew', 'release']),
  ttlMs: Type.Integer({ minimum: 1 }),
  token: Type.Optional(Type.String()),
  sender: Type.Optional(
    Type.Object({ partition: Type.Integer({ minimum: 0 }), isAlone: Type.Boolean() }),
  ),
  erasedVersion: Type.Optional(Type.Integer()),
});
const Change = Type.Object({
  entity: Id,
  changes: Changes,
  value: Type.Unknown(),
  version: Type.Integer(),
  by: Type.Union([Type.String(), Type.Null()]),
});

const toMs = (ttl: unknown): number =>
  Math.ceil((typeof ttl === 'string' ? parseDuration(ttl) : (ttl as number)) ?? 0);
const aTtl = is.rule(
  "a positive number of milliseconds, or a duration such as '5m'",
  (ttl) => Number.isSafeInteger(toMs(ttl)) && toMs(ttl) > 0,
);

/**
 * Defines a kind of entity that a fleet's agents share. List it among the fleet's `agents`.
 *
 * @param schema - The schema of one entity, which must be an object.
 * @throws InvalidOptionError if the name or the schema is invalid.
 * @example
 * const Service = entity('service', Type.Object({ status: Type.String() }));
 * await Service.publish(ctx, 'api', { status: 'degraded' });
 */
export function entity<S extends EntitySchema>(name: string, schema: S): Entity<EntityData<S>>;
export function entity(name: string, schema: EntitySchema): Entity {
  checkArgument(
    'entity',
    'name',
    name,
    is.matching(/^[a-z][a-z0-9-]{0,47}$/, 'at most 48 lower-case letters, digits and hyphens'),
  );
  const { parse } = defineContract(`entities.state.${name}.v1`, schema as StandardSchema);
  const ordered = { orderingKey: 'entity', statePerUser: false } as const;
  const Delta = defineContract(
    `entities.intent.${name}-delta.v1`,
    Type.Object({ entity: Id, changes: Changes }),
    ordered,
  );
  const LeaseIntent = defineContract(`entities.intent.${name}-lease.v1`, LeaseRequest, {
    ...ordered,
    minor: 1,
  });
  const Changed = defineContract(`entities.event.${name}-changed.v1`, Change, ordered);

  const snapshot = (
    id: string,
    { fields, version }: EntityState,
    lease: Lease | null,
  ): EntitySnapshot => ({
    value: fields === null ? null : parse(fields, `the ${name} ${id}`),
    version,
    leasedBy: lease?.by ?? null,
  });

  const keeper = agent(
    `entity-${name}`,
    { offers: [Delta, LeaseIntent], outputs: [Changed], state: EMPTY, breaker: false },
    async (request: EntityRequest, ctx): Promise<Grant | null> => {
      const { entity: id, changes, holder, action, ttlMs = 0, sender, erasedVersion } = request;
      const { state: before, message, now } = ctx;
      if (erasedVersion !== undefined) {
        if (before.fields === null) {
          ctx.emit(Changed, {
            entity: id,
            changes: null,
            value: null,
            version: erasedVersion + 1,
            by: null,
          });
        }
        return null;
      }

      const by = senderName(message.source);
      const { lease: current } = before;
      const isOwn = action !== 'acquire' && isHeldBy(current, request);
      const isHeld =
        isOwn ||
        (current !== null &&
          (await checkHolder(ctx, () => isInForce(fleetServices(ctx)?.shards, current, now))));
      const isFromSameMessage = current?.message === message.causation && current.by === by;
      // An earlier run of the message has left it, or a call whose work has failed.
      const isLeftOver = isFromSameMessage && sender?.isAlone === true;
      if (action === 'acquire' && isHeld && !isLeftOver) return null;
      if (action === 'renew' && !isOwn) throw leaseLost(name, id);

      let { lease, evicted } = before;
      if (action === 'release' && isOwn) lease = null;
      if (action === 'renew') lease = { ...current!, until: now + ttlMs };
      if (action === 'acquire') {
        const call = sender && { token: message.id, partition: sender.partition };
        lease = {
          holder: holder!,
          message: message.causation!,
          by,
          until: now + ttlMs,
          ...(call && { call }),
        };
        if (current !== null && current.call === undefined) evicted = [...evicted, current.holder];
        evicted = evicted.filter((each) => each !== holder);
      }

      const fields =
        changes === undefined ? before.fields : changes && { ...before.fields, ...changes };
      const hasChanged = !equalJson(fields, before.fields);
      const state = { fields, version: before.version + Number(hasChanged), lease, evicted };
      const result = withoutRetry(() =>
        snapshot(id, state, isHeld || lease !== before.lease ? lease : null),
      );

      const isEmpty = fields === null && lease === null && evicted.length === 0;
      if (hasChanged || lease !== before.lease) ctx.setState(isEmpty ? null : state);
      if (hasChanged) {
        ctx.emit(Changed, {
          entity: id,
          changes: changes ?? null,
          value: result.value,
          version: state.version,
          by,
        });
      }
      if (action !== 'acquire') return result;
      const replaced =
        current === null || isFromSameMessage
          ? null
          : { replaced: current.message, replacedLease: current };
      return { ...result, ...(sender && { token: message.id }), ...replaced };
    },
  );

  const readState = async (probe: ShardProbe | undefined, id: string): Promise<EntityState> =>
    (decodeValue(
      ((await probe?.readState(keeper.plan, id)) ?? null) as Json,
    ) as EntityState | null) ?? EMPTY;
  const call = (
    ctx: EntityContext,
    contract: Contract,
    request: EntityRequest,
  ): Promise<EntitySnapshot> => ctx.call(contract, request) as Promise<EntitySnapshot>;

  return {
    ...keeper,
    Delta: Delta as Entity['Delta'],
    Changed: Changed as Entity['Changed'],
    read: (ctx, id) => call(ctx, Delta, { entity: id }),
    publish: (ctx, id, changes) => call(ctx, Delta, { entity: id, changes }),

    async readCommitted(probe, id, now) {
      const state = await readState(probe, id);
      const isHeld = state.lease !== null && (await isInForce(probe, state.lease, now));
      return () => snapshot(id, structuredClone(state), isHeld ? state.lease : null);
    },

    async lease(ctx, id, work, options = {}) {
      checkArgument('lease', 'work', work, is.function);
      checkOptions('lease', options, { ttl: aTtl });
      const leased = {
        name,
        id,
        contract: LeaseIntent,
        readState: (probe?: ShardProbe) => readState(probe, id),
      };
      return await withLease(ctx, leased, toMs(options.ttl ?? DEFAULT_TTL_MS), work);
    },
  };
}

/**
 * The address of an agent ends with its actor and its name, after the address of its partition's
 * host.
 */
function senderName(source: string): string | null {
  const [actor, name = null] = source.split('/').slice(2);
  return actor === FLOW_ACTOR ? name : null;
}

/** A delta that the schema rejects would be rejected again. */
function withoutRetry<T>(validate: () => T): T {
  try {
    return validate();
  } catch (error) {
    throw new NonRetryableError((error as Error).message, { cause: error });
  }
}
