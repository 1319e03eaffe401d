import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject, withWaitingApproval } from './examples.ts';

const page = blocksOf('docs/reference/policy.md#approvals');
const program = blockOf(page, { file: 'refunds.ts' });

it('the documented example holds a large refund until skein approve is run, outside a git repository', async () => {
  const project = scratchProject();
  const running = project.start(program);
  await running.waitFor(/approval\/[0-9a-f]{16} waits: refunds above 50.00 need a person/);
  await running.waitFor(/paid 19.99/);
  const decided = await project.run(
    withWaitingApproval(blockOf(page, { heading: 'Approvals', language: 'sh' }).text),
  );
  expect(decided.code, decided.stdout + decided.stderr).toBe(0);
  expect(await running.ended).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/paid 120.5\n$/),
  });
}, 120_000);

it('the documented example requests approval once despite a kill, and accepts a decision while the fleet is down', async () => {
  const project = scratchProject();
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
