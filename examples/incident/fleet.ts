/**
 * The shards that respond to an incident, in the seven steps of the scenario in *Multi-Agent Shard
 * System*. They share the entity `service`, and each change of it triggers the next step.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { agent, defineContract, fleet, type FleetDefinition, Type } from 'skein/fleet';
import { type BidContext, entity, IncidentStatus, shard, type ShardInstance } from 'skein/shards';
import type { Screen } from './screen.ts';
import type { ServiceState } from './service.ts';

export const Service = entity(
  'service',
  Type.Object({
    status: Type.Enum(['degraded', 'scaled', 'healthy']),
    queued: Type.Integer(),
    workers: Type.Optional(Type.Integer()),
  }),
);
/** The monitor's finding: how many requests wait for a worker. */
export const Alert = defineContract(
  'alert',
  Type.Object({ service: Type.String(), queued: Type.Integer() }),
);
/** Asks how many workers the service will need once its traffic has grown by this factor. */
export const Forecast = defineContract('forecast', Type.Object({ growth: Type.Number() }));
const AddCapacity = defineContract(
  'add-capacity',
  Type.Object({
    service: Type.String(),
    incident: Type.String(),
    recalled: Type.Optional(Type.Integer()),
  }),
  { orderingKey: 'incident' },
);

const WORKER_USD = 0.1;
const CALL_OUT_USD = 5;
const OBSERVATION_MS = 300;

type OnWorker = (workers: number, planner: string, child: ChildProcess) => void;
type Bidding = BidContext<Record<string, never>, { service: typeof Service }>;

export function incidentFleet(
  url: string,
  screen: Pick<Screen, 'say'>,
  isHealthy: () => Promise<boolean>,
  onWorker: OnWorker,
): FleetDefinition {
  /** Watches the service for a moment. It blocks its instance meanwhile, so forecasts queue up. */
  async function forecast(growth: number, { name, role }: ShardInstance): Promise<number> {
    await sleep(OBSERVATION_MS);
    const { customers } = (await (await fetch(`${url}/state`)).json()) as ServiceState;
    const workers = Math.ceil(customers * growth);
    const rebalanced = role === Forecast.type ? ', in its rebalanced role' : '';
    screen.say(name, `forecasts ${workers} workers for ${growth} times the traffic${rebalanced}`);
    return workers;
  }

  const watching = {
    offers: [Alert, Forecast],
    concurrency: 1,
    instances: { max: 2, growAfterMs: 100 },
  } as const;
  const detection = shard('infrastructure', watching, async (request, ctx) => {
    if ('growth' in request) {
      return ctx.step('forecast', () => forecast(request.growth, ctx.instance));
    }

    const { service, queued } = request;
    await ctx.step('report', () =>
      screen.say('infrastructure', `1 detection: publishes that ${service} is degraded`),
    );
    await ctx.call(IncidentStatus, { incident: service, status: 'open' });
    return Service.publish(ctx, service, { status: 'degraded', queued });
  });

  const application = agent(
    'application',
    { inputs: [Service.Changed], state: '', timeoutMs: Infinity },
    async ({ entity: service, value }, ctx) => {
      if (value?.status === 'healthy') {
        await ctx.step('report', () =>
          screen.say('application', '7 learning: records the outcome in the shared memory'),
        );
        ctx.learn({
          text: `${service} was slow and recovered with ${value.workers} workers`,
          tags: [service],
        });
      }
      if (value?.status !== 'degraded') return;

      await ctx.step('report', () =>
        screen.say('application', `2 coordination: owns ${service}, and needs capacity`),
      );
      const [latest] = (await ctx.recall({ tags: [service], limit: 100 })).toSorted(
        (a, b) => b.at - a.at,
      );
      // A remembered size that has just been tried was too small.
      const recalled = Number(/(\d+) workers/.exec(latest?.text ?? '')?.[1]);
      const isUntried = recalled > 0 && ctx.state !== ctx.message.correlation;
      ctx.setState(ctx.message.correlation);
      await ctx.call(AddCapacity, { service, incident: service, ...(isUntried && { recalled }) });
    },
  );

  /** A real bid has no effects. This one narrates. */
  const offer = (name: string, usd: number): number => (
    screen.say(name, `3 offer: bids $${usd.toFixed(2)}`),
    usd
  );
  const bidding = { offers: [AddCapacity], kind: 'swat', entities: { service: Service } } as const;

  const onCall = shard(
    'on-call',
    { ...bidding, bid: () => offer('on-call', CALL_OUT_USD) },
    ({ service }, ctx) =>
      ctx.step('page', () =>
        screen.say('on-call', `4 delegation: pages a person about ${service}`, 'alarm'),
      ),
  );

  const instances = {
    max: 2,
    async start({ name, lost }: { name: string; lost: () => void }): Promise<ChildProcess> {
      const child = fork(new URL('planner.ts', import.meta.url), [url]).once('exit', lost);
      await once(child, 'message');
      screen.say(name, `is running as process ${child.pid}`);
      return child;
    },
    stop: (child: ChildProcess): boolean => child.kill(),
  };
  const bid = (_: unknown, { entities }: Bidding): number =>
    offer('planner', WORKER_USD * (entities.service?.value?.queued ?? 1));
  const planner = shard(
    'planner',
    { ...bidding, bid, concurrency: 1, timeoutMs: Infinity, instances },
    ({ service, recalled }, ctx) =>
      Service.lease(ctx, service, async (lease) => {
        const plan = await ctx.step('plan', async () => {
          const { workers, customers } = await ask(ctx.instance.resource, '/state');
          const wanted = recalled ?? customers;
          const why =
            recalled === undefined ? `for ${customers} concurrent customers` : 'as last time';
          screen.say(ctx.instance.name, `4 delegation: has won, and holds the lease of ${service}`);
          screen.say(
            ctx.instance.name,
            `5 execution: plans ${wanted} workers ${why}; there are ${workers}`,
          );
          return { workers, wanted };
        });
        for (let count = plan.workers + 1; count <= plan.wanted; count++) {
          await ctx.step(`start worker ${count}`, async () => {
            await ask(ctx.instance.resource, `/workers?count=${count}`);
            onWorker(count, ctx.instance.name, ctx.instance.resource);
          });
        }
        await lease.publish({ status: 'scaled', workers: Math.max(plan.workers, plan.wanted) });
      }),
  );

  const verification = agent(
    'verification',
    { inputs: [Service.Changed] },
    async ({ entity: service, value }, ctx) => {
      if (value?.status !== 'scaled') return;
      if (!(await ctx.step('measure', isHealthy))) {
        return void (await Service.publish(ctx, service, { status: 'degraded' }));
      }

      await ctx.step('report', () =>
        screen.say(
          'infrastructure',
          `6 verification: ${service} is healthy, so the incident is resolved`,
        ),
      );
      await ctx.call(IncidentStatus, { incident: service, status: 'resolved' });
      await Service.publish(ctx, service, { status: 'healthy', queued: 0 });
    },
  );

  return fleet({
    name: 'incident',
    agents: [Service, detection, application, planner, onCall, verification],
  });
}

/**
 * Sends a request through a planner's process. Rejects if that process has ended, or ends first.
 */
export function ask(child: ChildProcess, path: string): Promise<ServiceState> {
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new Error('the process of the planner has ended'));
    child.once('exit', fail).once('message', (text: string) => {
      child.off('exit', fail);
      resolve(JSON.parse(text) as ServiceState);
    });
    child.send(path, (error) => {
      if (error !== null) fail();
    });
  });
}
