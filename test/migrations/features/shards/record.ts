/**
 * Records a state directory whose standalone shards were killed with open requests. Only releases
 * up to 0.7.0 have them.
 *
 * Usage: node record.ts VERSION ENTRY_POINT, where ENTRY_POINT is the module that `skein` resolves
 * to in that release.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { writeFixture } from '../stored-files.ts';
import { defineContracts } from './contracts.ts';

const [version, entryPoint, home] = process.argv.slice(2);
if (home === undefined) record();
else await runShards();

function record() {
  const directory = mkdtempSync(join(tmpdir(), 'skein-fixture-'));
  try {
    const { stdout } = spawnSync(
      process.execPath,
      [import.meta.filename, version, entryPoint, directory],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    writeFixture(
      new URL(`fixtures/${version}.json.br`, import.meta.url),
      directory,
      JSON.parse(stdout.toString()),
    );
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

async function until(isTrue) {
  while (!(await isTrue())) await sleep(50);
}

async function runShards() {
  const skein = await import(entryPoint);
  const { agent, fleet, offer, openHost, openShard } = skein;
  const { Plan, Translate, Reserve, Refund, Ticket } = defineContracts(skein);
  const facts = {};
  const open = (name, options) => openShard({ home, name, growth: { helpersMax: 0 }, ...options });

  // The monitor is the only one to get its last updates, and misses those of the others.
  const monitor = await open('monitor');
  const relay = await open('relay');
  let app = await open('app');
  await sleep(3000);
  await app.share(
    'api',
    { status: 'healthy', p95: 80 },
    { type: 'service', scope: { domain: 'application' } },
  );
  await app.share('gone', { status: 'healthy' }, 'service');
  await until(() => monitor.entity('api') !== null && monitor.entity('gone') !== null);
  await Promise.all([app.close(), relay.close()]);
  await monitor.share('api', { status: 'down' }, 'service');
  await monitor.share('queue', { status: 'healthy' }, 'service');
  // The relay comes back as a host that is no shard, so the monitor's updates for it become dead
  // letters.
  const plain = await openHost({ home, realm: 'fleet', name: 'relay', rooms: [] });
  await until(
    async () =>
      (await monitor.hostForErasure().ask('host', { kind: 'dead-letters', after: null })).total > 0,
  );
  await plain.close();
  await monitor.close();

  app = await open('app');
  await app.share('api', { status: 'degraded', p95: 850.5 }, 'service');
  await app.share('gone', null, 'service');
  await app.share('cache', { status: 7 }, 'service');
  await app.share('pump', { level: 7 });
  await app.reportHealth('checkout', 'healthy', { dependsOn: ['database'] });
  await app.reportHealth('database', 'down');

  const hang = () => sleep(600_000);
  await open('planner', {
    concurrency: 1,
    offers: [
      offer(Plan, ({ p95, target }, { idempotencyKey }) => {
        if (p95 === 1) return { workers: target };
        facts.runningKey = idempotencyKey;
        return hang();
      }),
    ],
  });
  const translate = ({ text }) =>
    text.startsWith('slow') ? ((facts.isTranslating = true), hang()) : text.toUpperCase();
  await open('translator', { offers: [offer(Translate, translate)] });

  // Embedded fleets called each other, and standalone shards, through shards of their own.
  const clerk = agent('clerk', { inputs: [Ticket] }, async ({ text }, ctx) => {
    await ctx.call(Reserve, { text });
    return ctx.call(Translate, { text });
  });
  const reserve = agent('reserve', { offers: [Reserve] }, ({ text }) => text.length);
  await fleet({ name: 'stock', agents: [reserve] }).open({ home });
  const desk = await fleet({ name: 'desk', agents: [clerk] }).open({ home });
  await desk.call(Ticket, { customer: 'ann', text: 'quince' });
  await desk.call(Ticket, { customer: 'bob', text: 'medlar' });
  await desk.send(Ticket, { customer: 'ann', text: 'slow quince' });
  await until(() => facts.isTranslating);

  await app.need(Plan, { p95: 1, target: 1 });
  void app.need(Plan, { p95: 850.5, target: 100 }, { entity: 'api' });
  await until(() => facts.runningKey);
  void app.need(Plan, { p95: 300, target: 100 });
  void app.need(Refund, { customer: 'cy', text: `loquat${' '.repeat(70_000)}` });
  void app.need('archive', { year: 2020 });
  await sleep(2000);

  writeSync(1, JSON.stringify(facts));
  process.kill(process.pid, 'SIGKILL');
}
