/**
 * Moves the data of the standalone shards of 0.7.0 and earlier into a fleet that opens in their
 * state directory. It takes the entities of the kinds that it defines, and the open requests for
 * the contracts that it offers, as dead letters.
 *
 * Everything is sent as an ordinary input, and is marked in the shards' stores only after the fleet
 * has stored it. An input's idempotency key derives from the old data, so a migration that is
 * killed in between sends nothing twice. A fleet forgets a key after a day, so the key is also an
 * attribute, by which the dead letter is found.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  canonicalJson,
  errorMessage,
  type Json,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import { plural } from '../../../../core/kernel/plural.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import { namedUser } from '../../../../features/fleet/engine/core/users.ts';
import type { Flow, SendOptions } from '../../../../features/fleet/engine/index.ts';
import { partitionHost, shardName } from '../../../../features/fleet/names.ts';
import type { FleetDefinition, ShardProbe } from '../../../../features/fleet/types.ts';
import { hostId } from '../../../../platform/host-address.ts';
import { userOfCaller } from '../calls/shard-callers.ts';
import { MIGRATED_ATTRIBUTE } from '../engine/core/migrated-inputs.ts';
import { settleShardStores } from './leftovers.ts';
import {
  findOpenRequests,
  markMoved,
  type OpenRequest,
  storeLetter,
  withdrawRetry,
} from './open-requests.ts';
import { type MergedEntity, mergeEntities } from './replicated-entities.ts';
import {
  capabilityName,
  changeShardStore,
  DEFAULT_GROUP,
  loadShardValue,
  readShardStores,
  recordWrite,
  SHARD_ACTOR,
  type ShardStore,
  tableOf,
} from './shard-stores.ts';

/**
 * In a cluster, a send waits for a node of its partition. The fleet then opens, and the migration
 * continues.
 */
const OPENING_MS_MAX = 30_000;
const BUSY_POLLS = 15;
const POLL_MS = 200;
const NOTE_CHARS_MAX = 256;
const IDS_SHOWN = 3;
const KEY_ATTRIBUTE = 'skein.migration-key';

export interface OpeningFleet {
  readonly definition: FleetDefinition;
  readonly home: string;
  readonly flow: Pick<Flow, 'send' | 'find'>;
  readonly states: Pick<ShardProbe, 'readState'>;
  readonly warn: (detail: string) => void;
}

/** The shards of one realm, with the data that has not moved yet. */
interface Group {
  readonly name: string;
  readonly stores: readonly ShardStore[];
  /** Without the shards of embedded fleets, whose requests are those fleets' calls. */
  readonly standalone: readonly ShardStore[];
  readonly entities: readonly MergedEntity[];
  readonly requests: readonly OpenRequest[];
}

interface Migration extends OpeningFleet {
  readonly groups: readonly Group[];
  /** The contracts that each fleet of the directory offers, by its name. */
  readonly offered: ReadonlyMap<string, readonly string[]>;
}

/** Why some data stays where it is. Null if it is for another fleet to take. */
type Unclaimed = { readonly reason: string | null };

/**
 * Never rejects: what cannot move stays in the shards' stores, with a warning, and is tried again
 * at the next start.
 */
export async function migrateStandaloneShards(fleet: OpeningFleet): Promise<void> {
  const migration = migrate(fleet).catch((error: unknown) =>
    fleet.warn(
      `the data of standalone shards has not all moved, and the next start continues: ${errorMessage(error)}`,
    ),
  );
  await Promise.race([migration, sleep(OPENING_MS_MAX, undefined, { ref: false })]);
}

async function migrate(fleet: OpeningFleet): Promise<void> {
  const { definition, home, warn } = fleet;
  let stores = readStores(fleet);
  if (stores.length === 0) return;
  // Another fleet that starts now may have a store open for a moment.
  for (let polls = 0; polls < BUSY_POLLS && stores.some(({ pid }) => pid !== null); polls++) {
    await sleep(POLL_MS);
    stores = readStores(fleet);
  }

  const { embeddedOutlines } = await import('../../../../features/fleet/users/stopped.ts');
  const offered = new Map(
    embeddedOutlines(home).map(({ name, agents }) => [
      name,
      agents.flatMap(({ offers }) => offers ?? []),
    ]),
  );
  offered.set(
    definition.name,
    definition.offers.map(({ type }) => type),
  );
  const byRealm = Map.groupBy(stores, ({ group }) => group);
  const groups = Array.from(byRealm, ([name, members]) =>
    readGroup(name, members, [...offered.keys()]),
  );

  const migration = { ...fleet, groups, offered };
  for (const group of groups.filter(
    ({ entities, requests }) => entities.length + requests.length > 0,
  )) {
    const running = group.standalone.find(({ pid }) => pid !== null);
    if (running === undefined) {
      await moveEntities(migration, group);
      await moveRequests(migration, group);
    } else {
      warn(
        `the standalone shard ${running.name} still runs in process ${running.pid}: stop it and restart this fleet, to move its data`,
      );
    }
  }
  await settleShardStores(home, stores);
}

/**
 * Throws if a store that cannot be read may be a shard's, because it may have the latest update of
 * an entity.
 */
function readStores({ home, definition }: OpeningFleet): ShardStore[] {
  const errors: unknown[] = [];
  const stores = readShardStores(home, (error) => errors.push(error), [
    hostId('flow', partitionHost(definition.name, 0)),
  ]);
  if (stores.length > 0 && errors.length > 0) throw errors[0];
  return stores;
}

function readGroup(name: string, stores: readonly ShardStore[], fleets: readonly string[]): Group {
  const standalone = stores.filter(
    (store) => name !== DEFAULT_GROUP || !fleets.map(shardName).includes(store.name),
  );
  const moved = new Set(stores.flatMap((store) => [...tableOf(store, 'migrated').keys()]));
  const entities =
    standalone.length === 0 ? [] : mergeEntities(stores).filter(({ id }) => !moved.has(id));
  return {
    name,
    stores,
    standalone,
    entities,
    requests: standalone.flatMap((store) => findOpenRequests(store, stores)),
  };
}

/**
 * Returns the contract through which this fleet takes some data of a group. A group that is named
 * like a fleet is that fleet's only one. Otherwise the data must match one contract of one fleet,
 * and no other group may have such data.
 */
function claim(
  { definition, groups, offered }: Migration,
  group: Group,
  data: { isFor(type: string): boolean; isIn(other: Group): boolean; readonly remedy: string },
): Contract | Unclaimed {
  const isNamed = offered.has(group.name);
  const hasOwnGroup = (fleet: string): boolean => groups.some(({ name }) => name === fleet);
  const candidates = [...offered].filter(([name]) =>
    isNamed ? name === group.name : !hasOwnGroup(name),
  );
  const takers = candidates
    .filter(([, types]) => types.some((type) => data.isFor(type)))
    .map(([name]) => name);
  if (takers.length === 0) {
    return { reason: `${data.remedy} in ${isNamed ? `the fleet ${group.name}` : 'a fleet'}` };
  }
  if (!takers.includes(definition.name)) return { reason: null };
  if (takers.length > 1) {
    return {
      reason: `the fleets ${takers.join(' and ')} both match: take it out of all but one, and restart them`,
    };
  }

  const rival = isNamed
    ? undefined
    : groups.find((other) => other !== group && !offered.has(other.name) && data.isIn(other));
  if (rival !== undefined) {
    return {
      reason: `the groups of shards ${group.name} and ${rival.name} both match, so name a fleet after one of them`,
    };
  }
  const [contract, another] = definition.offers.filter(({ type }) => data.isFor(type));
  return another === undefined
    ? contract!
    : { reason: `${contract!.type} and ${another.type} both match, so start once with one` };
}

async function moveEntities(migration: Migration, group: Group): Promise<void> {
  const { definition, home, warn } = migration;
  const moved: string[] = [];
  for (const entities of Map.groupBy(group.entities, ({ kinds }) => kinds.join()).values()) {
    const { kinds } = entities[0]!;
    const contract = claim(migration, group, {
      isFor: (type) => kinds.some((kind) => type === `entities.intent.${kind}-delta.v1`),
      isIn: (other) => other.entities.some((one) => one.kinds.some((kind) => kinds.includes(kind))),
      remedy: `list ${kinds[0] === 'health-node' ? 'Health' : `entity('${kinds[0]}', schema)`} among the agents`,
    });
    const ids = entities.map(({ id }) => id);
    if ('type' in contract) {
      await Promise.all(entities.map((entity) => sendEntity(migration, contract, entity)));
      moved.push(...ids);
    } else if (contract.reason !== null) {
      const shown =
        ids.slice(0, IDS_SHOWN).join(', ') +
        (ids.length > IDS_SHOWN ? ` and ${ids.length - IDS_SHOWN} more` : '');
      warn(
        `standalone shards still have entities of the kind ${kinds.join(' or ')} (${shown}): ${contract.reason}`,
      );
    }
  }
  if (moved.length === 0) return;

  const marks = moved.map((id) =>
    recordWrite(SHARD_ACTOR, 'migrated', id, { fleet: definition.name }),
  );
  const entry = {
    kind: 'decision',
    body: { entities: moved.length, moved_to: definition.name },
  } as const;
  for (const store of group.standalone) {
    await changeShardStore(home, store, ({ commit }) => commit(marks, [entry]));
  }
  const count = moved.length === 1 ? '1 entity' : `${moved.length} entities`;
  warn(
    `it took ${count} from standalone shards. "skein dlq" lists any values that it could not apply`,
  );
}

/** A value that the schema rejects becomes a dead letter, like any such delta. */
async function sendEntity(
  migration: Migration,
  Delta: Contract,
  { id, values, rivals }: MergedEntity,
): Promise<void> {
  const { definition, flow, states } = migration;
  const publish = (changes: Json, note: string | null): Promise<unknown> => {
    const data = { entity: id, changes };
    const key = `standalone/${sha256Hex(canonicalJson([Delta.type, data]))}`;
    return sendOnce(flow, Delta, data, { key }, note);
  };
  const keeper = definition.agents.find(({ offers }) =>
    offers.some(({ type }) => type === Delta.type),
  )!;
  const exists = (await states.readState(keeper.plan, id)) !== null;
  if (values !== null) {
    await publish(
      values,
      exists
        ? 'standalone shards had these values, and the fleet has its own: a retry replaces them'
        : null,
    );
  }
  for (const { field, value } of rivals) {
    const note =
      'a standalone shard wrote this value concurrently with the current one: retry it to use it, or drop it';
    await publish({ [field]: value }, note);
  }
}

async function moveRequests(migration: Migration, group: Group): Promise<void> {
  const { definition, home, warn } = migration;
  let moved = 0;
  for (const store of group.standalone) {
    const changes: Parameters<typeof changeShardStore<void>>[2][] = [];
    for (const request of group.requests.filter((one) => one.store === store)) {
      const outcome = await sendRequest(migration, group, request);
      if ('user' in outcome) {
        changes.push((closed) => markMoved(closed, request, definition.name, outcome.user));
        moved += 1;
      } else if (outcome.reason !== null && request.letter === undefined) {
        const detail = `a request of the standalone shard ${store.name} for ${request.record.asked.need_type} is in no fleet: ${outcome.reason}`;
        changes.push((closed) => storeLetter(closed, request, detail));
        warn(`${detail}. "skein dlq" lists it`);
      }
    }
    if (changes.length === 0) continue;
    await changeShardStore(home, store, async (closed) => {
      for (const change of changes) await change(closed);
    });
  }
  if (moved > 0) {
    warn(
      `it took ${plural(moved, 'open request')} from standalone shards. Retry or drop them: skein dlq`,
    );
  }
}

/** Returns the hash of the request's user, or why it was not sent. */
async function sendRequest(
  migration: Migration,
  group: Group,
  { id, store, record, letter }: OpenRequest,
): Promise<{ readonly user: string | undefined } | Unclaimed> {
  const { need_type: capability, input, caller = null } = record.asked;
  // The contract of a capability that had none, as `capabilityContract` defined it.
  const untyped = `shards.intent.${capability.replaceAll('_', '-')}.v1`;
  const contract = claim(migration, group, {
    isFor: (type) => type === untyped || capabilityName(type) === capability,
    isIn: (other) => other.requests.some((one) => one.record.asked.need_type === capability),
    remedy: `offer ${/_v\d+$/.test(capability) ? 'its contract' : `the contract ${untyped}`}`,
  });
  if (!('type' in contract)) return contract;

  const progress =
    record.fence === 0
      ? 'no shard had taken it'
      : `a shard may have run it, with the idempotency key ${id}`;
  const note = `it was an open request of the standalone shard ${store.name}, and ${progress}`;
  try {
    const data = loadShardValue(migration.home, input);
    const user = userOfCaller(caller);
    // A fleet that served this request has stored it under the same key, and so does not get it
    // twice.
    const options = {
      key: `shard/${id}`,
      onConflict: 'first',
      ...(user !== undefined && { user }),
    } as const;
    const isRetried = letter?.retry === true;
    // If the migration is killed after the send, the next one must not run the request again.
    if (isRetried) {
      await changeShardStore(migration.home, store, (closed) => withdrawRetry(closed, letter));
    }
    await sendOnce(migration.flow, contract, data, options, isRetried ? null : note);
    const owner = namedUser(contract, data) ?? user;
    return { user: owner === undefined ? undefined : userHash(owner) };
  } catch (error) {
    return {
      reason: `the fleet ${migration.definition.name} tries again at its next start, after ${errorMessage(error)}`,
    };
  }
}

/**
 * With a `note`, the message has already expired. It then becomes a dead letter before any handler
 * starts, also on a node of the previous release.
 */
async function sendOnce(
  flow: OpeningFleet['flow'],
  contract: Contract,
  data: unknown,
  options: SendOptions & { readonly key: string },
  note: string | null,
): Promise<void> {
  const identity = { [KEY_ATTRIBUTE]: options.key };
  const { messages } = await flow.find({ attributes: identity });
  if (messages.length > 0) return;

  if (note === null) {
    await flow.send(contract, data, { ...options, attributes: identity });
  } else {
    const attributes = { ...identity, [MIGRATED_ATTRIBUTE]: note.slice(0, NOTE_CHARS_MAX) };
    await flow.send(contract, data, { ...options, expiresAt: 0, attributes });
  }
}
