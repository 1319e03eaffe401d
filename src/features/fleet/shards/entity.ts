/**
 * Implements `entity()`: state that a fleet's agents share, such as the health of each service. Every entity of a kind is an
 * ordering key of one agent, whose state has its fields and its lease. So deltas and leases apply in one order, also in a cluster.
 */
import { checkArgument, checkOptions, equalJson, is, type Json, parseDuration } from '../../../core/kernel/index.ts';
import { type Contract, defineContract, type StandardSchema, Type } from '../../../core/protocol/index.ts';
import { FLOW_ACTOR } from '../../flow/core/index.ts';
import { agent, NonRetryableError } from '../../flow/index.ts';
import { decodeValue } from '../../flow/storage/values.ts';
import type { Entity, EntityContext, EntityData, EntityLease, EntitySchema, EntitySnapshot } from './entity-types.ts';

type Fields = Readonly<Record<string, unknown>>;

interface EntityState {
  /** As published, so that a schema's transforms apply only once. Null until the first delta, and after a deletion. */
  readonly fields: Fields | null;
  readonly version: number;
  readonly lease: { readonly holder: string; readonly by: string | null; readonly until: number } | null;
}

interface Request {
  readonly entity: string;
  readonly changes?: Fields | null | undefined;
  /** Set if the sender acts under a lease, or asks for one. */
  readonly holder?: string | undefined;
  readonly action?: 'acquire' | 'renew' | 'release' | undefined;
  readonly ttlMs?: number | undefined;
}

const EMPTY: EntityState = { fields: null, version: 0, lease: null };
const DEFAULT_TTL_MS = 300_000;

const Id = Type.String({ minLength: 1 });
const Changes = Type.Optional(Type.Union([Type.Unsafe<Fields>({ type: 'object' }), Type.Null()]));
const LeaseRequest = Type.Object({
  entity: Id,
  changes: Changes,
  holder: Type.String(),
  action: Type.Enum(['acquire', 'renew', 'release']),
  ttlMs: Type.Integer({ minimum: 1 }),
});
const Change = Type.Object({
  entity: Id,
  changes: Changes,
  value: Type.Unknown(),
  version: Type.Integer(),
  by: Type.Union([Type.String(), Type.Null()]),
});

const toMs = (ttl: unknown): number => Math.ceil((typeof ttl === 'string' ? parseDuration(ttl) : (ttl as number)) ?? 0);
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
  const ordered = { orderingKey: 'entity' } as const;
  const Delta = defineContract(`entities.intent.${name}-delta.v1`, Type.Object({ entity: Id, changes: Changes }), ordered);
  const Lease = defineContract(`entities.intent.${name}-lease.v1`, LeaseRequest, ordered);
  const Changed = defineContract(`entities.event.${name}-changed.v1`, Change, ordered);

  const snapshot = (id: string, { fields, version, lease }: EntityState, now: number): EntitySnapshot => ({
    value: fields === null ? null : parse(fields, `the ${name} ${id}`),
    version,
    leasedBy: lease !== null && lease.until > now ? lease.by : null,
  });

  const keeper = agent(
    `entity-${name}`,
    { offers: [Delta, Lease], outputs: [Changed], state: EMPTY, breaker: false },
    (request: Request, ctx) => {
      const { entity: id, changes } = request;
      const by = senderName(ctx.message.source);
      const lease = nextLease(ctx.state, request, by, ctx.now);
      if (lease === 'held') return null;
      if (lease === 'lost') {
        throw new NonRetryableError(`the lease of the ${name} ${id} has expired, and another agent has taken it`);
      }

      const fields = changes === undefined ? ctx.state.fields : changes && { ...ctx.state.fields, ...changes };
      const hasChanged = !equalJson(fields, ctx.state.fields);
      const state = { fields, version: ctx.state.version + Number(hasChanged), lease };
      const result = withoutRetry(() => snapshot(id, state, ctx.now));

      if (hasChanged || lease !== ctx.state.lease) ctx.setState(fields === null && lease === null ? null : state);
      if (hasChanged) {
        ctx.emit(Changed, { entity: id, changes: changes ?? null, value: result.value, version: state.version, by });
      }
      return result;
    },
  );

  const call = (ctx: EntityContext, contract: Contract, request: Request): Promise<EntitySnapshot> =>
    ctx.call(contract, request) as Promise<EntitySnapshot>;
  return {
    ...keeper,
    Delta: Delta as Entity['Delta'],
    Changed: Changed as Entity['Changed'],
    fromStored: (id, stored, now) => snapshot(id, (decodeValue(stored as Json) as EntityState | null) ?? EMPTY, now),
    read: (ctx, id) => call(ctx, Delta, { entity: id }),
    publish: (ctx, id, changes) => call(ctx, Delta, { entity: id, changes }),
    async lease(ctx, id, work, options = {}) {
      checkArgument('lease', 'work', work, is.function);
      checkOptions('lease', options, { ttl: aTtl });
      const terms = { entity: id, holder: ctx.idempotencyKey, ttlMs: toMs(options.ttl ?? DEFAULT_TTL_MS) };
      const acquired: EntitySnapshot | null = await call(ctx, Lease, { ...terms, action: 'acquire' });
      if (acquired === null) return null;

      const lease: EntityLease = {
        ...acquired,
        renew: () => call(ctx, Lease, { ...terms, action: 'renew' }),
        publish: (changes) => call(ctx, Lease, { ...terms, action: 'renew', changes }),
      };
      // After a failure the lease stays, because the handler's retry continues under it.
      const result = await work(lease);
      await call(ctx, Lease, { ...terms, action: 'release' });
      return result;
    },
  };
}

/** Returns the lease after the request, `held` if the sender cannot have it, or `lost` if the sender no longer has it. */
function nextLease(
  { lease }: EntityState,
  { holder, action, ttlMs = 0 }: Request,
  by: string | null,
  now: number,
): EntityState['lease'] | 'held' | 'lost' {
  if (holder === undefined) return lease;

  const isOwn = lease?.holder === holder;
  if (action === 'release') return isOwn ? null : lease;
  if (action === 'renew' && !isOwn) return 'lost';
  return isOwn || lease === null || lease.until <= now ? { holder, by, until: now + ttlMs } : 'held';
}

/** The address of an agent ends with its actor and its name, after the address of its partition's host. */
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
