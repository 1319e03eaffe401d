import { expect, it } from 'vitest';
import { scratchProject } from './examples.ts';

const SHOP = `import { agent, defineContract, fleet, Type } from 'skein/fleet';

const Order = defineContract('shop.event.order.v1', Type.Object({ item: Type.String() }));
const pack = agent('pack', { inputs: [Order] }, ({ item }) => console.log(\`packed \${item}\`));

const app = await fleet({
  name: 'shop',
  agents: [pack],
  retention: { maxAgeMs: 30 * 24 * 3_600_000 },
}).open({ home: '.skein' });
await app.send(Order, { item: 'tea' }, 'order-1');
await app.settled();
await app.close();
`;
const PRUNE =
  'skein prune --older-than 30d --dry-run; skein prune shop --older-than 30d; skein verify shop';

it('explains, backs up, prunes, verifies and restores a flow outside git', async () => {
  const project = scratchProject({ files: { 'shop.ts': SHOP } });
  const succeeds = async (example): Promise<string> => {
    const { code, stdout, stderr } = await project.run(example);
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  };
  expect(await succeeds('node shop.ts')).toBe('packed tea\n');
  expect(await succeeds(PRUNE)).toMatch(/"entries": 0[^]*"entries": 0[^]*"pruned": 0/);
  expect(await succeeds('skein explain order-1')).toContain('agent pack completed');
  const restore =
    'skein backup ../shop.backup --home .skein; skein restore ../shop.backup --home ../restored';
  expect(await succeeds(`${restore}; skein verify --all --home ../restored`)).toMatch(
    /"name": "host\/flow\/shop"/,
  );

  const pruned = JSON.parse(
    await succeeds('cd .. && skein prune --older-than 0s --home "$OLDPWD/.skein"'),
  );
  expect(pruned.hosts).toMatchObject([{ name: 'host/flow/shop', error: null }]);
  expect(JSON.parse(await succeeds('skein verify host/flow/shop'))).toMatchObject({
    sound: true,
    pruned: pruned.hosts[0].entries,
  });
  const gone = await project.run('skein explain order-1');
  expect(gone.code).toBe(4);
  expect(gone.stdout + gone.stderr).toEqual(expect.stringContaining('was pruned'));
  expect(await succeeds('skein explain order-1 --home ../restored')).toContain(
    'agent pack completed',
  );

  for (const [command, words] of [
    ['skein prune --older-than 30', 'takes a number with the unit'],
    ['skein prune shpo --older-than 1d', 'hosts: fleet/shop'],
    ['skein restore ../shop.backup --replace --home .', 'is not a state directory'],
  ]) {
    const { code, stdout, stderr } = await project.run(command);
    expect(code === 0).toBe(false);
    expect(stdout + stderr).toEqual(expect.stringContaining(words));
  }
}, 180_000);
