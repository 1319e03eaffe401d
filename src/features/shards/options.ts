/** Validates the options of `openShard` and of a shard's methods, and copies them into the settings that the shard keeps. */
import { fleet } from '../../core/contracts/index.ts';
import {
  checkOptions,
  InvalidOptionError,
  is,
  nearest,
  type OptionRule,
  type OptionRules,
  TIMER_MS_MAX,
} from '../../core/kernel/index.ts';
import { hostAddress, hostId } from '../../platform/host-address.ts';
import { aContract, isStoredHaltScope, isToken, formatSubject, withAncestors } from '../../core/protocol/index.ts';
import { retentionRule } from '../../runtime/embedded/store/pruning/retention.ts';
import type { FleetActorOptions } from './core/index.ts';
import { TRUST_MAX, TRUST_MIN, type AccessRequirement } from './core/access.ts';
import { capabilityOf } from './offer.ts';
import type { EntityFilter, HealthOptions, NeedOptions, ShardOptions, ShareOptions, WorkHandler } from './types.ts';
import { refuseRemovedOptions } from '../../platform/removed-options.ts';

const LEASE_MS_MAX = 60_000; // the longest allowed time to live of a heartbeat, which is set to the lease period

/** Returns the rule for a string that can go into a message: 1 to `max` characters, without control characters. */
function labelRule(max: number): OptionRule {
  const test = (value: unknown): boolean =>
    typeof value === 'string' && value !== '' && value.length <= max && value.isWellFormed() && !/\p{Cc}/u.test(value);
  return is.rule(`1 to ${max} characters, without control characters`, test);
}

export const anId: OptionRule = labelRule(128);
export const anEntityType: OptionRule = labelRule(200);
export const aCapability: OptionRule = is.matching(fleet.CAPABILITY, 'a contract, or a name of lower-case letters, digits and _');
const aScope = is.recordOf(labelRule(128));
const aTrustLevel = is.integer(TRUST_MIN, TRUST_MAX);
const aConcurrency = is.rule('an integer of at least 1', (n) => n === Infinity || (Number.isInteger(n) && Number(n) >= 1));
const aDurationMs = is.integer(0);

const SHARD_RULES: OptionRules<ShardOptions> = {
  home: is.required(is.path),
  nats: is.anything,
  name: is.required(anId),
  fleet: is.rule('1 to 64 letters, digits, _ or -', (value) => typeof value === 'string' && isToken(value)),
  kind: is.oneOf(...fleet.SHARD_KINDS),
  scope: aScope,
  work: is.recordOf(is.function),
  offers: is.listOf(is.shape({ contract: is.required(aContract), handler: is.required(is.function) })),
  concurrency: aConcurrency,
  timing: is.shape({
    beatMs: is.integer(1, TIMER_MS_MAX),
    leaseMs: is.integer(3, LEASE_MS_MAX),
    offerMs: aDurationMs,
    drainMs: aDurationMs,
  }),
  growth: is.shape({ fullMs: is.number(0), idleMs: is.number(0), coolMs: is.number(0), helpersMax: is.integer(0, 1024) }),
  start: is.function,
  origin: labelRule(256),
  role: anId,
  peers: is.recordOf(is.shape({ trust: aTrustLevel, authorities: is.listOf(anId) })),
  requires: is.recordOf(is.shape({ trust: aTrustLevel, authority: anId })),
  haltScopes: is.listOf(is.rule('a halt scope, such as client/acme', (one) => typeof one === 'string' && isStoredHaltScope(one))),
  retention: retentionRule,
  onActive: is.function,
  onChange: is.function,
  onAlert: is.function,
  onError: is.function,
};

export const NEED_RULES: OptionRules<NeedOptions> = {
  urgency: is.oneOf('low', 'medium', 'high', 'critical'),
  entity: anId,
  scope: aScope,
  withinMs: is.integer(0, 2 ** 47),
  key: is.text,
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
  correlation: anId,
  caller: labelRule(256),
};
export const SHARE_RULES: OptionRules<ShareOptions> = { type: anEntityType, scope: aScope };
export const FILTER_RULES: OptionRules<EntityFilter> = SHARE_RULES;
export const HEALTH_RULES: OptionRules<HealthOptions> = { dependsOn: is.listOf(anId, 0, 256), scope: aScope };

export interface ShardSettings {
  readonly realm: string;
  /** The name of its host. */
  readonly hostName: string;
  /** The options of the shard's actor. */
  readonly room: FleetActorOptions;
  readonly handlers: ReadonlyMap<string, WorkHandler>;
  /** The halt scopes that cover the shard besides `global`. Automatic halts use the first. */
  readonly haltScopes: readonly string[];
}

/** Validates the options and derives the shard's settings. Throws `InvalidOptionError`. */
export function resolveShardSettings(options: ShardOptions): ShardSettings {
  refuseRemovedOptions('openShard', 'shard', options);
  checkOptions<ShardOptions>('openShard', options, SHARD_RULES);
  const { name, kind = 'domain', origin, role, fleet: realm = 'fleet' } = options;
  const { concurrency: atOnce } = options;
  const handlers = collectHandlers(options);
  // A helper is a shard that autoscaling starts for another shard, its `origin`. Helper names are reused, possibly on machines
  // with different signing keys, so a helper's host name includes the end of the origin's address.
  const hostName = origin === undefined ? name : `${name}-${origin.slice(-12)}`;
  const grants = Object.entries(options.peers ?? {}).map(
    ([peer, grant]) => [hostAddress(realm, peer), withoutUndefined(grant)] as const,
  );
  const room: FleetActorOptions = {
    me: hostAddress(realm, hostName),
    name,
    kind,
    scope: { ...options.scope },
    capabilities: [...handlers.keys()],
    group: formatSubject(realm, 'group', 'shards'),
    timing: withoutUndefined(options.timing ?? {}),
    growth: withoutUndefined(options.growth ?? {}),
    access: { grants: new Map(grants), requirements: collectRequirements(options, handlers) },
    ...(atOnce === undefined ? {} : { atOnce }),
    ...(origin === undefined ? {} : { origin }),
    ...(role === undefined ? {} : { role }),
  };
  const namedScopes = [`host/${realm}/${hostName}`, `agent/${name}`, ...(role === undefined ? [] : [`agent/${role}`])];
  const scopes = withAncestors([`host/${hostId(realm, hostName)}`, ...namedScopes, ...(options.haltScopes ?? [])]);
  return { realm, hostName, room, handlers, haltScopes: [...new Set(scopes)] };
}

function collectHandlers({ name, work = {}, offers = [] }: ShardOptions): ReadonlyMap<string, WorkHandler> {
  const handlers = new Map(Object.entries(work));
  for (const capability of handlers.keys()) {
    if (!fleet.CAPABILITY.test(capability)) {
      throw new InvalidOptionError(`"${capability}" is not a valid capability name: use lower-case letters, digits and _`);
    }
  }
  for (const { contract, handler } of offers) {
    if (handlers.has(capabilityOf(contract))) throw new InvalidOptionError(`shard ${name} has two handlers for ${contract.type}`);
    handlers.set(capabilityOf(contract), handler);
  }
  if (handlers.size <= fleet.CAPABILITIES_MAX) return handlers;
  throw new InvalidOptionError(
    `shard ${name} has ${handlers.size} handlers, and the limit is ${fleet.CAPABILITIES_MAX}: divide them among several shards`,
  );
}

/**
 * Returns the access requirements by capability. A requirement that matches no handler is rejected, because a typo would leave
 * the capability unguarded.
 */
function collectRequirements(
  { name, offers = [], requires = {} }: ShardOptions,
  handlers: ShardSettings['handlers'],
): ReadonlyMap<string, AccessRequirement> {
  const requirements = new Map<string, AccessRequirement>();
  const types = offers.map(({ contract }) => contract.type);
  for (const [key, required] of Object.entries(requires)) {
    const capability = types.includes(key) ? capabilityOf({ type: key }) : key;
    if (!handlers.has(capability)) {
      const suggestion = nearest(key, [...handlers.keys(), ...types]);
      const advice = suggestion === null ? '' : `; did you mean "${suggestion}"?`;
      throw new InvalidOptionError(`shard ${name}: "requires" names "${key}", for which it has no handler${advice}`);
    }
    requirements.set(capability, withoutUndefined(required));
  }
  return requirements;
}

/** Returns a deep copy without the properties that are `undefined`, which would override defaults. */
function withoutUndefined<T extends object>(value: T): T {
  return JSON.parse(JSON.stringify(value)) as T;
}
