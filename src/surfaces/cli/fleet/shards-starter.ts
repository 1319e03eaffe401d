/**
 * The fleet that `skein init --shards` writes: the three default shards of *Multi-Agent Shard
 * System*.
 */

export const SHARDS_STARTER: string = `// Three shards that watch this machine's disk. Replace the probe and the handlers with your own.
import { statfs } from 'node:fs/promises';
import { defineContract, fleet, Type } from 'skein/fleet';
import { Health, shard } from 'skein/shards';

const FREE_PERCENT_MIN = Number(process.env['FREE_PERCENT_MIN'] ?? 10);

// A capability is a contract. The shards that offer it bid for each request, and a matching scope wins.
const Probe = defineContract('probe', Type.Object({}), { result: Type.String() });
const Heal = defineContract('heal', Type.Object({ domain: Type.String(), bytesToFree: Type.Number() }));
const PlanCapacity = defineContract('plan-capacity', Type.Object({ workload: Type.Optional(Type.String()) }), {
  result: Type.Object({ bytesToFree: Type.Number() }),
});
const Ingest = defineContract('ingest', Type.Object({ text: Type.String() }));

async function measureDisk() {
  const { bavail, blocks, bsize } = await statfs('.');
  return { bytesToFree: Math.max(0, Math.ceil((blocks * FREE_PERCENT_MIN) / 100 - bavail)) * bsize };
}

const infrastructure = shard(
  'infrastructure',
  {
    offers: [Probe, Heal, PlanCapacity],
    scope: { domain: 'infrastructure' },
    instances: { max: 3 }, // under load, a new instance takes on the busiest of the three contracts
  },
  async (request, ctx) => {
    if (ctx.message.type === PlanCapacity.type) return ctx.step('plan', measureDisk);
    if ('bytesToFree' in request) {
      // Put your repair here. The lease keeps a second repair from running at the same time.
      await Health.lease(ctx, 'disk', () => ctx.step('repair', () => console.log(\`free \${request.bytesToFree} bytes\`)));
    }
    const { bytesToFree } = await ctx.step('measure', measureDisk);
    await Health.publish(ctx, 'disk', { status: bytesToFree > 0 ? 'degraded' : 'healthy' });
    await Health.publish(ctx, 'app', { status: 'healthy', dependsOn: ['disk'] });
    return (await Health.check(ctx, 'app')).status;
  },
);

const application = shard(
  'application',
  { offers: [Heal, Ingest], inputs: [Health.Changed], scope: { domain: 'application' } },
  async (message, ctx) => {
    if ('text' in message) return { characters: message.text.length };
    if ('bytesToFree' in message) return ctx.step('repair', () => console.log('clear the caches of the application'));
    if (message.entity !== 'disk' || message.value?.status !== 'degraded') return null;

    // A higher priority starts before queued work.
    const { bytesToFree } = await ctx.call(PlanCapacity, { workload: 'preventive' }, { priority: 10 });
    return ctx.call(Heal, { domain: 'infrastructure', bytesToFree }, { priority: 10 });
  },
);

const preventive = shard('preventive', { offers: [PlanCapacity], kind: 'workload', scope: { workload: 'preventive' } }, (_, ctx) =>
  ctx.step('plan', measureDisk),
);

export default fleet({
  name: 'ops',
  agents: [Health, infrastructure, application, preventive],
  schedules: [{ cron: '* * * * *', contract: Probe, data: () => ({}) }],
  // Only the application shard has the authority to order a repair of the infrastructure.
  policy: \`forbid (principal, action == Action::"\${Heal.type}", resource == Resource::"agent:ops/infrastructure")
    unless { principal == Agent::"agent:ops/application" };\`,
  retention: { maxAgeMs: 30 * 24 * 3_600_000 }, // deletes the history after 30 days; entities stay
});
`;
