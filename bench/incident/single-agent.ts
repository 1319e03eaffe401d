/**
 * The baseline: one durable agent takes the same steps as the example's shards, with default
 * retries and one planner process.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { agent, fleet, type FleetDefinition } from 'skein/fleet';
import { Alert, ask, type incidentFleet } from '../../examples/incident/fleet.ts';

/** `signal` ends the planner's process. */
export function singleAgentFleet(
  signal: AbortSignal,
  ...[url, screen, isHealthy, onWorker]: Parameters<typeof incidentFleet>
): FleetDefinition {
  let planner: Promise<ChildProcess> | undefined;

  async function startPlanner(): Promise<ChildProcess> {
    const child = fork(new URL('../../examples/incident/planner.ts', import.meta.url), [url]);
    signal.addEventListener('abort', () => child.kill());
    child.once('exit', () => {
      if (!signal.aborted) planner = startPlanner();
    });
    await once(child, 'message');
    screen.say('responder', `is running as process ${child.pid}`);
    return child;
  }
  const runningPlanner = (): Promise<ChildProcess> => (planner ??= startPlanner());

  const responder = agent(
    'responder',
    { offers: [Alert], timeoutMs: Infinity },
    async ({ service }, ctx) => {
      await ctx.step('report', () => screen.say('responder', `repairs ${service}`));
      // Finds nothing in a new state directory, but the shards pay for it too.
      await ctx.recall({ tags: [service], limit: 100 });
      const { workers, customers } = await ctx.step('plan', async () =>
        ask(await runningPlanner(), '/state'),
      );
      for (let count = workers + 1; count <= customers; count++) {
        await ctx.step(`start worker ${count}`, async () => {
          const child = await runningPlanner();
          await ask(child, `/workers?count=${count}`);
          onWorker(count, 'responder', child);
        });
      }
      while (!(await ctx.step('verify', isHealthy)));
      ctx.learn({
        text: `${service} was slow and recovered with ${customers} workers`,
        tags: [service],
      });
    },
  );
  return fleet({ name: 'incident', agents: [responder] });
}
