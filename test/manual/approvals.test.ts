import { expect, it } from 'vitest';
import { scratchProject, withWaitingApproval } from './examples.ts';

const files = {
  'refunds.ts': `import { agent, defineContract, fleet, Type } from 'skein/fleet';

const Refund = defineContract('shop.intent.refund.v1', Type.Object({ order: Type.String(), amount: Type.Number() }));
const pay = agent('pay', { inputs: [Refund] }, (refund) => console.log(\`paid \${refund.amount}\`));

const app = await fleet({
  name: 'shop',
  agents: [pay],
  policy: \`
    @approval("refunds above 50.00 need a person")
    forbid (principal, action == Action::"shop.intent.refund.v1", resource)
    when { context.input.amount.greaterThan(decimal("50.00")) };\`,
  onApproval: ({ id, reason }) => console.log(\`\${id} waits: \${reason}\`),
}).open({ home: '.skein' });

await app.send(Refund, { order: 'a', amount: 19.99 }, 'a');
await app.send(Refund, { order: 'b', amount: 120.5 }, 'b');
await app.settled();
await app.close();
`,
};
const program = 'exec node refunds.ts';

it('a fleet in a program holds a large refund until skein approve is run, outside a git repository', async () => {
  const project = scratchProject({ files });
  const running = project.start(program);
  await running.waitFor(/approval\/[0-9a-f]{16} waits: refunds above 50.00 need a person/);
  await running.waitFor(/paid 19.99/);
  const decided = await project.run(
    withWaitingApproval("skein approve approval/ID -m 'Checked with the customer'"),
  );
  expect(decided.code, decided.stdout + decided.stderr).toBe(0);
  expect(await running.ended).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/paid 120.5\n$/),
  });
}, 120_000);

it('a fleet in a program requests approval once despite a kill, and accepts a decision while the fleet is down', async () => {
  const project = scratchProject({ files });
  const first = project.start(program);
  const [id] = await first.waitFor(/approval\/[0-9a-f]{16}/);
  await first.stop('SIGKILL');
  const skein = async (words: string) => {
    const { code, stdout } = await project.run(
      `skein ${words} --home '${project.directory}/.skein'`,
      { cwd: '..' },
    );
    return { code, ...JSON.parse(stdout) };
  };
  expect(await skein('review')).toMatchObject({
    run: null,
    approvals: [
      {
        id,
        fleet: 'shop',
        agents: ['pay'],
        data: { order: 'b', amount: 120.5 },
        reason: 'refunds above 50.00 need a person',
      },
    ],
  });
  expect((await skein('review')).approvals[0].summary).toMatch(
    /^shop wants to send refund to pay: .*amount 120\.5/,
  );
  expect(await skein('approve')).toMatchObject({
    code: 2,
    what: '1 message to review: name the ids, or add --all',
  });
  expect(await skein('approve --all')).toMatchObject({
    code: 2,
    details: expect.arrayContaining([expect.stringContaining('"amount": 120.5')]),
    next: expect.stringContaining(`skein approve ${id} --home`),
  });
  expect(await skein(`reject ${id}`)).toMatchObject({
    code: 2,
    what: expect.stringContaining('needs a reason'),
  });
  expect(await skein(`approve ${id}`)).toMatchObject({
    code: 0,
    approvals: [{ id, applied: 'on-next-start' }],
  });
  expect(await skein(`reject ${id} -m no`)).toMatchObject({
    code: 1,
    what: expect.stringContaining('was already approved by'),
  });
  const second = await project.run(program);
  expect(second.stdout).toContain('paid 120.5');
  expect(second.stdout).not.toContain('waits');
  expect(await skein('verify --all')).toMatchObject({ code: 0 });
}, 120_000);
