/**
 * The example of docs/reference/shards.md and the starter of shards, as a reader runs them.
 */
import { expect, it } from 'vitest';
import { until } from '../support/poll.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/shards.md#entities');

it('entities.ts prints what the page shows', async ({ annotate }) => {
  await annotate('runs a fleet in a new process');
  const { stdout, stderr } = await scratchProject().run(blockOf(page, { file: 'entities.ts' }));
  expect(stdout, stderr).toBe(blockOf(page, { language: 'text' }).text);
});

it('the starter runs as generated, and responds to a full disk', async ({ annotate }) => {
  await annotate('runs a fleet in a new process');
  // No disk has that much space.
  const project = scratchProject({ env: { FREE_PERCENT_MIN: '101' } });
  const run = async (command) => {
    const { code, stdout, stderr } = await project.run(command);
    expect(code, stdout + stderr).toBe(0);
    return JSON.parse(stdout);
  };
  await run('skein init --shards');
  const running = project.start('skein up');
  await running.waitFor(/is up/);

  expect(JSON.stringify(await run("skein send probe '{}' --wait"))).toContain('degraded');
  await running.waitFor(/free \d+ bytes/);
  const { fleetShards, health } = await until(async () => {
    const status = await run('skein shards');
    return status.fleetShards.every(({ completed }) => completed > 0) && status;
  });
  expect(fleetShards.map(({ name, failed }) => [name, failed])).toEqual([
    ['application', 0],
    ['infrastructure', 0],
    ['preventive', 0],
  ]);
  expect(health).toMatchObject([
    { id: 'app', status: 'degraded', causes: ['disk'] },
    { id: 'disk' },
  ]);

  const denied = await project.run(
    `skein send heal '{"domain":"infrastructure","bytesToFree":1}' --wait`,
  );
  expect(denied.stdout + denied.stderr).toMatch(/infrastructure failed.*polic/);
}, 180_000);
