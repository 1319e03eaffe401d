import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { idle, PATIENT, SAFE, Switch } from '../features/fleet/mesh/meshes.ts';
import { opened, up } from '../features/fleet/running-fleets.ts';
import { scratchProject } from './examples.ts';

const PROGRAMS = {
  'fleet.ts': `
import { agent, defineContract, fleet, Type } from 'skein/fleet';

export const Switch = defineContract('edge.intent.switch.v1', Type.Object({ version: Type.Integer() }));

const gateway = agent('gateway', { actions: [Switch], instances: 2 }, {
  prepare: async ({ version }) => \`routes-\${version}\`, // the slow part, ahead of time
  commit: (_payload, routes, ctx) => console.error(\`\${ctx.member} now serves \${routes}\`),
  abort: (_payload, routes) => console.error(\`discarded \${routes}\`),
});

export default fleet({ name: 'edge', agents: [gateway] });
`,
  'cache.ts': `
import { joinMesh } from 'skein/mesh';
import { Switch } from './fleet.ts';

await joinMesh({
  fleet: 'edge',
  members: ['cache'],
  actions: [Switch],
  commit: ({ version }) => console.log(\`cleared for version \${version}\`),
});
console.log('joined');
`,
  'switch.ts': `
import { connectFleet } from 'skein/fleet';
import { Switch } from './fleet.ts';

const { mesh } = await connectFleet({ name: 'edge' });
const result = await mesh.act(Switch, { version: 2 }, { marginMs: 2000, idempotencyKey: 'version-2' });
console.log(\`\${result.decision}: \${result.counts.committed} of \${result.counts.invited}\`);
for (const { name, outcome } of result.members) console.log(name, outcome);
`,
};

test("a client makes a fleet's agents and an external member process commit a new configuration version", async ({
  annotate,
}) => {
  await annotate('starts three processes, and waits for the target time');
  const project = scratchProject();
  project.write(PROGRAMS);
  const running = await up(project, 'fleet.ts --watch');
  const cache = project.start('exec node cache.ts');
  await cache.waitFor(/joined/);
  const { stdout, stderr } = await project.run('node switch.ts');
  expect(stdout, stderr).toBe(
    'commit: 3 of 3\ncache committed\ngateway.1 committed\ngateway.2 committed\n',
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
