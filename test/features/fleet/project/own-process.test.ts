import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { scratchProject } from '../../../manual/examples.ts';
import { documentOf } from '../running-fleets.ts';

const HEAD = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
  import { shard } from 'skein/shards';
  const Repair = defineContract('repair', Type.String());`;

test(
  'a fleet of one shard, with its own process and key, serves a peer and is replaced while it is dead',
  { timeout: 180_000 },
  async () => {
    const project = scratchProject();
    const start = async (name, agents) => {
      writeFileSync(
        join(project.directory, `${name}.ts`),
        `${HEAD} export default fleet({ name: '${name}', agents: [${agents}] });`,
      );
      const running = project.start(
        `SKEIN_ENCRYPTION_KEY=${randomBytes(32).toString('base64')} exec skein up ${name}.ts`,
      );
      await running.waitFor(/"event":"started"/);
      return running;
    };
    const healer = (name, usd) =>
      start(
        name,
        `shard('healer', { offers: [Repair], bid: () => ${usd} }, (job, ctx) => ['${name}', job, ctx.message.source])`,
      );
    const cheap = await healer('cheap', 1);
    await healer('dear', 5);
    await start(
      'monitor',
      `agent('watch', { offers: [defineContract('alert', Type.String())] }, (job, ctx) => ctx.call(Repair, job))`,
    );
    const alert = async (job) =>
      (await documentOf(project, `skein send alert '"${job}"' --fleet monitor --wait`)).result;

    expect(await alert('disk')).toEqual(['cheap', 'disk', 'agent:monitor/watch']);
    // Their keys are not set here.
    expect((await documentOf(project, 'skein shards')).unreadable).toHaveLength(3);
    await cheap.stop('SIGKILL');
    expect(await alert('cpu')).toEqual(['dear', 'cpu', 'agent:monitor/watch']);
  },
);
