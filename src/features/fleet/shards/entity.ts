/**
 * Implements `entity()`: state that a fleet's agents share, such as the health of each service. Every entity of a kind is an
 * ordering key of one agent, whose state has its fields and its lease. So deltas and leases apply in one order, also in a cluster.
 */
import { awaitOwnIo } from '../engine/execution/context-services.ts';
import { checkArgument, checkOptions, equalJson, is, type Json, parseDuration } from '../../../core/kernel/index.ts';
import { type Contract, defineContract, type StandardSchema, Type } from '../../../core/protocol/index.ts';
import { FLOW_ACTOR } from '../engine/core/index.ts';
import { agent, NonRetryableError } from '../engine/index.ts';
import { decodeValue } from '../engine/storage/values.ts';
import { fleetServices } from '../calls/handler-services.ts';
import type { ShardProbe } from '../types.ts';
import type { Entity, EntityContext, EntityData, EntitySchema, EntitySnapshot } from './entity-types.ts';

type Fields = Readonly<Record<string, unknown>>;

/** It lasts as long as the message `message` is open, and at least until `until`. */
interface Lease {
  /** The idempotency key of the handler, or of its item of `ctx.map`. */
  readonly holder: string;
  readonly message: string;
  readonly by: string | null;
  readonly until: number;
}

/** `replaced` is the message whose lease the new one has replaced. */
type Grant = EntitySnapshot & { readonly replaced?: string };

interface EntityState {
  /** As published, so that a schema's transforms apply only once. Null until the first delta, and after a deletion. */
  readonly fields: Fields | null;
  readonly version: number;
  readonly lease: Lease | null;
  /** The holders that lost the lease after they had failed. A retry of their message must not continue the work. */
  readonly evicted: readonly string[];
}

interface Request {
  readonly entity: string;
  readonly changes?: Fields | null | undefined;
  /** Set if the sender acts under a lease, or asks for one. */
  readonly holder?: string | undefined;
  readonly action?: 'acquire' | 'renew' | 'release' | undefined;
  readonly ttlMs?: number | undefined;
}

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
  const ordered = { orderingKey: 'entity', statePerUser: false } as const;
  const Delta = defineContract(`entities.intent.${name}-delta.v1`, Type.Object({ entity: Id, changes: Changes }), ordered);
  const LeaseIntent = defineContract(`entities.intent.${name}-lease.v1`, LeaseRequest, ordered);
  const Changed = defineContract(`entities.event.${name}-changed.v1`, Change, ordered);

  const snapshot = (id: string, { fields, version }: EntityState, lease: Lease | null): EntitySnapshot => ({
    value: fields === null ? null : parse(fields, `the ${name} ${id}`),
    version,
    leasedBy: lease?.by ?? null,
  });
  const leaseLost = (id: string): Error =>
    new NonRetryableError(`another message took the lease of the ${name} ${id} after this one had failed`);

  const keeper = agent(
    `entity-${name}`,
    { offers: [Delta, LeaseIntent], outputs: [Changed], state: EMPTY, breaker: false },
    async (request: Request, ctx): Promise<Grant | null> => {
      const { entity: id, changes, holder, action, ttlMs = 0 } = request;
      const { state: before, message, now } = ctx;
      const by = senderName(message.source);
      const isOwn = before.lease !== null && before.lease.holder === holder;
      const isHeld = isOwn || (await isInForce(before.lease, now, (other) => isStillOpen(ctx, other)));
      if (action === 'acquire' && isHeld && !isOwn) return null;
      if (action === 'renew' && !isOwn) throw leaseLost(id);

      let { lease, evicted } = before;
      const replaced = action === 'acquire' && !isOwn ? lease : null;
      if (action === 'release' && isOwn) lease = null;
      if (action === 'acquire' || action === 'renew') {
        lease = { holder: holder!, message: message.causation!, by, until: now + ttlMs };
        evicted = [...evicted.filter((each) => each !== holder), ...(replaced === null ? [] : [replaced.holder])];
      }

      const fields = changes === undefined ? before.fields : changes && { ...before.fields, ...changes };
      const hasChanged = !equalJson(fields, before.fields);
      const state = { fields, version: before.version + Number(hasChanged), lease, evicted };
      const result = withoutRetry(() => snapshot(id, state, isHeld || lease !== before.lease ? lease : null));

      const isEmpty = fields === null && lease === null && evicted.length === 0;
      if (hasChanged || lease !== before.lease) ctx.setState(isEmpty ? null : state);
      if (hasChanged) {
        ctx.emit(Changed, { entity: id, changes: changes ?? null, value: result.value, version: state.version, by });
      }
      return replaced === null ? result : { ...result, replaced: replaced.message };
    },
  );

  const readState = async (probe: ShardProbe | undefined, id: string): Promise<EntityState> =>
    (decodeValue(((await probe?.readState(keeper.plan, id)) ?? null) as Json) as EntityState | null) ?? EMPTY;
  const call = (ctx: EntityContext, contract: Contract, request: Request): Promise<EntitySnapshot> =>
    ctx.call(contract, request) as Promise<EntitySnapshot>;

  return {
    ...keeper,
    Delta: Delta as Entity['Delta'],
    Changed: Changed as Entity['Changed'],
    read: (ctx, id) => call(ctx, Delta, { entity: id }),
    publish: (ctx, id, changes) => call(ctx, Delta, { entity: id, changes }),

    async readCommitted(probe, id, now) {
      const state = await readState(probe, id);
      const isHeld = await isInForce(state.lease, now, async (other) => (await probe?.isOpen(other)) ?? false);
      return () => snapshot(id, structuredClone(state), isHeld ? state.lease : null);
    },

    async lease(ctx, id, work, options = {}) {
      checkArgument('lease', 'work', work, is.function);
      checkOptions('lease', options, { ttl: aTtl });
      const terms = { entity: id, holder: ctx.idempotencyKey, ttlMs: toMs(options.ttl ?? DEFAULT_TTL_MS) };
      const send = (action: Request['action'], changes?: Request['changes']): Promise<EntitySnapshot> =>
        call(ctx, LeaseIntent, { ...terms, action, ...(changes !== undefined && { changes }) });
      const grant: Grant | null = await send('acquire');
      if (grant === null) return null;

      // A failed message may be retried while its lease is taken. Each side looks at the other after its own change is stored,
      // so at least one of them stops.
      const { replaced, ...acquired } = grant;
      if (replaced !== undefined && (await isStillOpen(ctx, replaced))) return send('release').then(() => null);
      // This is no step, because a retry has to read it again.
      const { evicted } = await awaitOwnIo(ctx, readState(fleetServices(ctx)?.shards, id));
      if (evicted.includes(terms.holder) && !ctx.signal.aborted) throw leaseLost(id);

      // After a failure the lease stays, because the handler's retry continues under it.
      const result = await work({ ...acquired, renew: () => send('renew'), publish: (changes) => send('renew', changes) });
      await send('release');
      return result;
    },
  };
}

async function isInForce(lease: Lease | null, now: number, isOpen: (message: string) => Promise<boolean>): Promise<boolean> {
  return lease !== null && (lease.until > now || (await isOpen(lease.message)));
}

function isStillOpen(ctx: EntityContext, message: string): Promise<boolean> {
  // Waiting for the budget of one caller would block the entity for all others.
  const options: Parameters<EntityContext['step']>[2] & { readonly isOptional: true } = { isOptional: true };
  return ctx.step('lease holder', async () => (await fleetServices(ctx)?.shards?.isOpen(message)) ?? false, options);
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
