import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { idle, PATIENT, SAFE, Switch } from '../features/fleet/mesh/meshes.ts';
import { opened, up } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/mesh-actions.md');

test("the documented example makes a fleet's agents and an external member process commit a new configuration version", async ({
  annotate,
}) => {
  await annotate('starts three processes, and waits for the target time');
  const project = scratchProject();
  project.write(page);
  const running = await up(project, 'fleet.ts --watch');
  const cache = project.start(blockOf(page, { file: 'cache.ts' }));
  await cache.waitFor(/joined/);
  const { stdout, stderr } = await project.run(blockOf(page, { file: 'switch.ts' }));
  expect(stdout, stderr).toBe(
    blockOf(page, { heading: 'Act from a program', language: 'text' }).text,
  );
  await cache.waitFor(/cleared for version 2/);
  await running.waitFor(/gateway\.2 now serves routes-2/);

  project.write({ 'fleet.ts': project.read('fleet.ts').replace('instances: 2', 'instances: 1') });
  await running.waitFor(/"event":"reloaded"/);
  await cache.waitFor(/reconnecting/);
  await cache.stop();
  expect((await running.stop()).code).toBe(0);
});

test.skipIf(spawnSync('python3', ['--version']).status !== 0)(
  "the Python example (needs python3) joins a fleet's mesh and commits an action at the target time",
  async ({ annotate }) => {
    await annotate('waits for the target time');
    const app = await opened(fleet({ name: 'edge', agents: [idle] }));
    const script = fileURLToPath(new URL('../../examples/python/member.py', import.meta.url));
    const python = scratchProject().start('exec python3 "$1" "$2" snake', {
      args: [script, `${app.home}/members-edge.path`],
    });
    await expect.poll(() => app.mesh.members(), PATIENT).toHaveLength(2);
    const { members } = await app.mesh.act(Switch, { version: 3 }, SAFE);
    expect(members).toMatchObject([{ name: 'snake', outcome: 'committed' }]);
    expect(members[0].lateMs).toBeGreaterThan(-3);
    await python.waitFor(/now serving routes-3/);
    await app.close();
    expect((await python.ended).code).toBe(0);
  },
);
