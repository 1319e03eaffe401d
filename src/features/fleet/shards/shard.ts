/**
 * Implements `shard()`, which defines an agent of a fleet that competes with other shards for
 * requests by bidding.
 * - `scope` is a set of labels that are compared with a request's fields.
 * - `goals` are the feature flags that the `bid` function reads.
 * - A shard of the kind `geographic` runs only on nodes of its scope's region.
 * - A shard of the kind `swat` bids only for requests that name an unresolved incident.
 */
import { checkArgument, checkOptions, InvalidOptionError, is } from '../../../core/kernel/index.ts';
import { aContract, schemaFieldNames } from '../../../core/protocol/index.ts';
import { aFlag } from '../engine/definition/flag.ts';
import { agent, type Agent, type AgentRelease, type Handler } from '../engine/index.ts';
import { brokerAgent, shardsByType } from './broker.ts';
import type { Entities } from './entity-types.ts';
import { incidentAgent, type IncidentStatus } from './incidents.ts';
import type { InstanceOptions } from './instance-types.ts';
import { checkResidency } from './regions.ts';
import { withInstance } from './resources.ts';
import { attachInstances, defineScaling, scalerAddress } from './scaler.ts';
import type { Contracts, FleetShardOptions, Goals, ShardAgent, ShardHandler } from './types.ts';

const TRUST_MIN = 1;
const TRUST_MAX = 10;
// Bids are ranked by at most eight labels, and one of them is reserved for `incident`.
const LABELS_MAX = 7;
const INSTANCES_MAX = 256;
const SCALED_SCOPES_MAX = 13; // the scaler has two halt scopes besides the shard's
const aPeriod = is.integer(1, 2 ** 31 - 1);

const RULES = {
  offers: is.required(is.listOf(aContract, 1)),
  kind: is.oneOf('domain', 'geographic', 'workload', 'swat', 'replica'),
  scope: is.recordOf(is.text),
  trust: is.integer(TRUST_MIN, TRUST_MAX),
  maxCostUsd: is.rule(
    'a positive number of US dollars',
    (usd) => Number.isFinite(usd) && (usd as number) > 0,
  ),
  goals: is.recordOf(aFlag),
  entities: is.recordOf(
    is.rule(
      'the result of entity()',
      (value) => is.object(value, '') === null && 'readCommitted' in (value as object),
    ),
  ),
  bid: is.function,
  instances: is.shape<InstanceOptions>({
    min: is.integer(0, INSTANCES_MAX),
    max: is.required(is.integer(1, INSTANCES_MAX)),
    growAfterMs: aPeriod,
    retireAfterMs: aPeriod,
    start: is.function,
    stop: is.function,
  }),
};

/**
 * Defines a shard for `fleet`: an agent that competes with other shards for the requests of the
 * contracts that it offers.
 *
 * @throws InvalidOptionError if an option is unknown or invalid.
 * @example
 * const eu = shard('eu', { offers: [Repair], kind: 'geographic', scope: { region: 'eu' }, maxCostUsd: 2 }, repair);
 */
export function shard<
  const F extends Contracts,
  const I extends Contracts = readonly [],
  M = null,
  const O extends Contracts = readonly [],
  G extends Goals = Goals,
  R = undefined,
  E extends Entities = Entities,
>(
  name: string,
  options: FleetShardOptions<I, M, O, F, G, R, E>,
  handler: NoInfer<ShardHandler<I, M, O, F, R>>,
  release?: NoInfer<AgentRelease<ShardHandler<I, M, O, F, R>>>,
): Agent<NoInfer<I>, NoInfer<O>, readonly (NoInfer<F>[number] | typeof IncidentStatus)[]>;
export function shard(
  name: string,
  options: FleetShardOptions,
  handler: ShardHandler<Contracts, unknown, Contracts, Contracts, never>,
  release?: AgentRelease<typeof handler>,
): Agent {
  checkArgument('shard', 'name', name, is.text);
  const owner = `shard ${name}`;
  checkArgument(owner, 'options', options, is.object);
  const {
    kind = 'domain',
    scope = {},
    trust,
    maxCostUsd,
    goals = {},
    entities = {},
    bid = (): number => 0,
    instances,
    ...others
  } = options;
  checkOptions(
    owner,
    { offers: others.offers, kind, scope, trust, maxCostUsd, goals, entities, bid, instances },
    RULES,
  );
  const problem = findProblem(options);
  if (problem !== null) throw new InvalidOptionError(`${owner}: ${problem}`);
  const placed = kind === 'geographic' && {
    placement: { ...others.placement, region: scope['region']! },
  };
  // `withInstance` adds `ctx.instance` to the context of a plain agent.
  type Plain = Handler<Contracts, unknown, Contracts, Contracts>;
  const base = agent(
    name,
    { ...others, ...placed },
    handler as Plain,
    release as AgentRelease<Plain> | undefined,
  );
  const scaling = instances && defineScaling(base.plan, instances);
  const { scaler, command } = scalerAddress(name);
  const { min = 1, max = 1 } = instances ?? {};
  // `terms` holds the options for bidding. `shard` holds the functions that `fleet()` calls to set
  // up bidding, such as `broker`, which creates the agent that awards requests.
  const defined: ShardAgent = {
    ...base,
    plan: {
      ...base.plan,
      isShard: true,
      scaler,
      concurrency: base.plan.concurrency * max,
      profile: {
        kind,
        scope: { ...scope },
        ...(trust !== undefined && { trust }),
        command: command.type,
        ...(scaling && { instances: { min, max, command: command.type } }),
      },
      ...(maxCostUsd !== undefined && { maxCostUsd }),
    },
    run: withInstance(base.run, { name, resource: undefined, role: null }) as Agent['run'],
    ...(scaling && { scaling }),
    terms: { kind, scope: { ...scope }, goals: { ...goals }, entities: { ...entities }, bid },
    shard: {
      goals: Object.values(goals),
      commands: [command],
      attach: attachInstances,
      companions,
      broker: brokerAgent,
      checkResidency: (agents, regions) => checkResidency(shardsByType(agents), regions),
    },
  };
  return defined;
}

/**
 * Returns why the options are inconsistent, or null. A contract with the risk `gated` must pass the
 * policy gate as a message, which a call does not do.
 */
function findProblem({
  kind,
  scope = {},
  placement,
  offers,
  instances,
  perKey,
  scopes,
}: FleetShardOptions): string | null {
  const { region } = scope;
  if (instances !== undefined) {
    if ((instances.min ?? 1) > instances.max) {
      return '"instances.min" must not exceed "instances.max"';
    }
    if (perKey !== undefined) return '"instances" cannot be combined with "perKey": remove either';
    if ((scopes?.length ?? 0) > SCALED_SCOPES_MAX) {
      return `with "instances", it can have at most ${SCALED_SCOPES_MAX} "scopes"`;
    }
  }
  if (kind === 'geographic' && region === undefined) {
    return `a geographic shard needs a region, such as scope: { region: 'eu' }`;
  }
  if (kind === 'geographic' && (placement?.['region'] ?? region) !== region) {
    return '"placement" and "scope" name different regions';
  }
  for (const { type, risk, schema } of offers) {
    if (risk === 'gated') {
      return `${type} is gated, so it cannot be called: use a policy with @approval instead`;
    }
    const fields = schemaFieldNames(schema);
    if (kind === 'swat' && fields.length > 0 && !fields.includes('incident')) {
      return `a SWAT shard takes only requests that name an incident: give ${type} the field "incident"`;
    }
  }
  return null;
}

/**
 * Validates the fleet's shards as a group, and returns the built-in agents that they need: the
 * incident tracker, if there is a `swat` shard.
 */
function companions(name: string, agents: readonly Agent[]): Agent[] {
  const byType = shardsByType(agents);
  for (const [type, shards] of byType) {
    const other = agents.find(
      ({ plan, offers }) => plan.isShard !== true && offers.some((one) => one.type === type),
    );
    if (other !== undefined) {
      throw new InvalidOptionError(
        `fleet ${name}: shards offer ${type}, so define ${other.plan.name}, which also does, with shard()`,
      );
    }
    const missing = shards
      .flatMap(({ terms }) => Object.values(terms.entities))
      .find(({ plan }) => !agents.some((one) => one.plan === plan));
    if (missing !== undefined) {
      throw new InvalidOptionError(
        `fleet ${name}: a bid for ${type} reads ${missing.plan.name}, so add that entity to "agents"`,
      );
    }
    if (new Set(shards.flatMap(({ terms }) => Object.keys(terms.scope))).size > LABELS_MAX) {
      throw new InvalidOptionError(
        `fleet ${name}: the scopes of the shards for ${type} have more than ${LABELS_MAX} label names`,
      );
    }
  }
  const hasSwat = [...byType.values()].flat().some(({ terms }) => terms.kind === 'swat');
  return hasSwat ? [incidentAgent()] : [];
}
