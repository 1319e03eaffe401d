/** The shards that respond to an incident. `application` owns the service, and `planner` grows by an instance for each incident. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { defineContract, fleet, type FleetDefinition, Type } from 'skein/fleet';
import { IncidentStatus, shard } from 'skein/shards';
import type { Screen } from './screen.ts';
import type { ServiceState } from './service.ts';

export const Repair = defineContract('repair', Type.Object({ service: Type.String() }), {
  result: Type.Object({ workers: Type.Integer(), recalled: Type.Union([Type.Integer(), Type.Null()]) }),
});
const AddCapacity = defineContract(
  'add-capacity',
  Type.Object({ incident: Type.String(), recalled: Type.Optional(Type.Integer()) }),
  { orderingKey: 'incident', result: Type.Integer() },
);

type OnWorker = (workers: number, planner: string, child: ChildProcess) => void;

export function incidentFleet(
  url: string,
  screen: Pick<Screen, 'say'>,
  isHealthy: () => Promise<boolean>,
  onWorker: OnWorker,
): FleetDefinition {
  const application = shard('application', { offers: [Repair], timeoutMs: Infinity }, async ({ service }, ctx) => {
    await ctx.step('report', () => screen.say('application', `owns ${service}, opens an incident and requests capacity`));
    await ctx.call(IncidentStatus, { incident: service, status: 'open' });
    const [latest] = (await ctx.recall({ tags: [service], limit: 100 })).toSorted((a, b) => b.at - a.at);
    const recalled = latest === undefined ? null : Number(/(\d+) workers/.exec(latest.text)?.[1]);
    let workers = await ctx.call(AddCapacity, { incident: service, ...(recalled !== null && { recalled }) });
    // The monitor decides whether it is repaired. Until then the planner measures again.
    while (!(await ctx.step('verify', isHealthy))) workers = await ctx.call(AddCapacity, { incident: service });
    await ctx.call(IncidentStatus, { incident: service, status: 'resolved' });
    ctx.learn({ text: `${service} was slow and recovered with ${workers} workers`, tags: [service] });
    return { workers, recalled };
  });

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
  const planner = shard(
    'planner',
    { offers: [AddCapacity], kind: 'swat', concurrency: 1, timeoutMs: Infinity, instances },
    async ({ recalled }, ctx) => {
      const plan = await ctx.step('plan', async () => {
        const { workers, customers } = await ask(ctx.instance.resource, '/state');
        const wanted = recalled ?? customers;
        const why = recalled === undefined ? `for ${customers} concurrent customers` : 'as last time';
        screen.say(ctx.instance.name, `plans ${wanted} workers ${why}; there are ${workers}`);
        return { workers, wanted };
      });
      for (let count = plan.workers + 1; count <= plan.wanted; count++) {
        await ctx.step(`start worker ${count}`, async () => {
          await ask(ctx.instance.resource, `/workers?count=${count}`);
          onWorker(count, ctx.instance.name, ctx.instance.resource);
        });
      }
      return Math.max(plan.workers, plan.wanted);
    },
  );
  return fleet({ name: 'incident', agents: [application, planner] });
}

/** Sends a request through a planner's process. Rejects if that process has ended, or ends first. */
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
