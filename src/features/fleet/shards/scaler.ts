/**
 * Connects the shards that have `instances` to a running fleet. Each gets a scaler: a system agent
 * whose messages carry every change of its instances. Its handler only runs the hooks. `Pool`
 * applies each message in the commit that completes it.
 */
import { errorMessage, sha256Hex } from '../../../core/kernel/index.ts';
import { type Contract, defineContract, isHaltScope, Type } from '../../../core/protocol/index.ts';
import { ActivityError } from '../../../runtime/embedded/index.ts';
import { agent, type Agent } from '../engine/index.ts';
import type { FleetServices } from '../types.ts';
import { INCIDENT_AGENT, incidentAgent } from './incidents.ts';
import type { InstanceOptions, ScaleRequest } from './instance-types.ts';
import { Pool } from './pool.ts';
import { Resources, type InvokeHandler, withInstance } from './resources.ts';
import type { ScalingRules } from './scaling.ts';
import type { Scaling, ShardAgent } from './types.ts';

const GROW_AFTER_MS = 2_000;
const RETIRE_AFTER_MS = 60_000;
const REASON_CHARS_MAX = 200;

type ScaledShard = ShardAgent & { readonly scaling: Scaling };

/** By node and shard. A node's partitions share the resources. */
const resourcesByNode = new WeakMap<object, Map<string, Resources>>();

export function defineScaling(
  { name, concurrency, inputs, offers = [] }: Agent['plan'],
  options: InstanceOptions,
): Scaling {
  const { min = 1, max, growAfterMs = GROW_AFTER_MS, retireAfterMs = RETIRE_AFTER_MS } = options;
  const hasRoles = new Set([...inputs, ...offers].map(({ type }) => type)).size > 1;
  const rules: ScalingRules = { min, max, concurrency, growAfterMs, retireAfterMs, hasRoles };
  return { rules, hooks: { ...options }, ...scalerAddress(name) };
}

/** Depends only on the shard's name, so that code with and without `instances` agrees on it. */
export function scalerAddress(shard: string): Pick<Scaling, 'scaler' | 'command' | 'notice'> {
  const hash = sha256Hex(shard).slice(0, 8);
  const command = Type.Object({
    do: Type.Enum(['spawn', 'retire']),
    reason: Type.String({ maxLength: REASON_CHARS_MAX }),
    all: Type.Optional(Type.Boolean()),
  });
  return {
    scaler: `skein-scale-${shard.slice(0, 40)}-${hash}`,
    command: defineContract(`skein.intent.scale-${hash}.v1`, command, { minor: 1 }),
    notice: defineContract(
      `skein.event.scale-${hash}.v1`,
      Type.Object({ do: Type.String() }, { additionalProperties: true }),
    ),
  };
}

/**
 * Returns the fleet's agents as one partition runs them. The scalers come last, so that a notice
 * starts in the same turn.
 */
export function attachInstances(
  fleet: string,
  agents: readonly Agent[],
  services: FleetServices,
): readonly Agent[] {
  const scaled = agents.filter(
    (one): one is ScaledShard => (one as Partial<ShardAgent>).scaling !== undefined,
  );
  const inactive = agents
    .filter(({ plan }) => plan.isShard === true && plan.profile?.instances === undefined)
    .map(inactiveScaler);
  const node = services.shards ?? services;
  if (!resourcesByNode.has(node)) {
    resourcesByNode.set(
      node,
      new Map(
        scaled.map(({ plan, scaling }) => [
          plan.name,
          new Resources(scaling.hooks, plan.timeoutMs),
        ]),
      ),
    );
  }
  const resources = ({ plan }: Agent): Resources => resourcesByNode.get(node)!.get(plan.name)!;
  const swat = scaled.filter(({ terms }) => terms.kind === 'swat');
  const notices = (incident: string, isOpen: boolean): [Contract, ScaleRequest][] =>
    swat
      .filter(({ terms }) => (terms.scope['incident'] ?? incident) === incident)
      .map(({ scaling }) => [
        scaling.notice,
        { do: 'incident', incident: sha256Hex(incident).slice(0, 16), isOpen },
      ]);
  const attached = agents.map((one) => {
    const shard = scaled.find((other) => other === one);
    if (shard !== undefined) return pooledShard(shard, resources(shard));
    const outputs = swat.map(({ scaling }) => scaling.notice);
    return one.plan.name === INCIDENT_AGENT && swat.length > 0
      ? incidentAgent(outputs, notices)
      : one;
  });
  return [
    ...attached,
    ...scaled.map((shard) => scalerAgent(fleet, shard, resources(shard))),
    ...inactive,
  ];
}

/**
 * The scaler of a shard without `instances`, through which the shard retires. It also completes the
 * messages that code with `instances` has left or still sends, which would otherwise keep a
 * partition from loading, or block the transfers to it.
 */
function inactiveScaler({ plan }: Agent): Agent {
  const { scaler, command, notice } = scalerAddress(plan.name);
  const options = { inputs: [notice], offers: [command], order: 'all', breaker: false } as const;
  return agent(scaler, options, () => ({
    refusal: 'the code of its node has no "instances" option',
  }));
}

function pooledShard(shard: ScaledShard, resources: Resources): Agent {
  const { plan, scaling } = shard;
  const run: InvokeHandler = async (payload, io, flow) => {
    const { role = null } = payload;
    // A replay runs no steps, so it starts no resource.
    if (flow === undefined) {
      return withInstance(shard.run, {
        name: payload.instance ?? plan.name,
        resource: undefined,
        role,
      })(payload, io);
    }
    // During a rolling deployment, a node whose code has no `instances` may grant a permit without
    // one. That run gets a resource of its own.
    const name = payload.instance ?? `${plan.name}-${payload.message.id}`;
    const resource = await resources.open(name, flow.runtime).catch((error: unknown) => {
      throw new ActivityError(`the instance ${name} could not start: ${errorMessage(error)}`, {
        retryable: true,
        cause: error,
      });
    });
    try {
      io.signal.throwIfAborted();
      // A suspended handler does not stay in memory, because it would keep the resource of an
      // instance that may have retired.
      const services = {
        ...flow,
        keep: (): void => {},
        isRetiring: (): boolean => resources.retiring.has(name),
      };
      return await withInstance(shard.run, { name, resource, role })(payload, io, services);
    } finally {
      if (payload.instance === undefined) void resources.close(name);
    }
  };
  const instances: NonNullable<Agent['plan']['instances']> = {
    noticeType: scaling.notice.type,
    createPool: (host) => new Pool(plan.name, scaling.rules, host),
  };
  return { ...shard, plan: { ...plan, instances }, run: run as Agent['run'] };
}

function scalerAgent(
  fleet: string,
  { plan, scaling: { scaler, command, notice } }: ScaledShard,
  resources: Resources,
): Agent {
  const scopes = [`agent/${plan.name}`, `agent/${fleet}:${plan.name}`, ...plan.scopes].filter(
    (one) => isHaltScope(one),
  );
  const options = {
    inputs: [notice],
    offers: [command],
    order: 'all',
    scopes,
    maxAttempts: 20,
    breaker: false,
  } as const;
  const base = agent(scaler, options, async (data, { runtime }) => {
    const request = data as ScaleRequest;
    if (request.do === 'hand-off') {
      resources.retiring.add(request.instance);
    } else if (request.do === 'stop') {
      resources.retiring.delete(request.instance);
      await resources.close(request.instance);
    }
    // A slow start must not hold up the next decision. If it fails, the instance's first run tries
    // again.
    else if (request.do === 'start') {
      void resources.open(request.instance, runtime).catch((error: unknown) => {
        process.emitWarning(
          `the instance ${request.instance} could not start: ${errorMessage(error)}`,
          'SkeinWarning',
        );
      });
    }
    return null;
  });
  // Its messages follow the shard's placement, which with `order: 'all'` leads to the partition
  // that grants the shard's permits.
  const regions = Object.fromEntries(
    [command, notice].map(({ type }) => [type, [['', plan.name] as const]]),
  );
  return { ...base, plan: { ...base.plan, regions } };
}
