import { expect, test } from 'vitest';
import {
  documentOf,
  jsonLines,
  projectOfExample,
  up,
} from '../../test/features/fleet/running-fleets.ts';
import { blockOf, blocksOf, withWaitingApproval } from '../../test/manual/examples.ts';

const page = blocksOf('examples/support-desk/README.md');
const commands = (containing) => blockOf(page, { containing }).text.split('\n');

test('outside git, a large refund survives kill -9 and is approved and paid exactly once', async () => {
  const project = projectOfExample('support-desk');
  const [small, large] = commands('skein send');
  const [review, approve] = commands('skein approve');
  const first = await up(project);
  await documentOf(project, small);
  const { id } = await documentOf(project, large);
  await first.waitFor(/"event":"approval"/);
  await first.waitFor(/"event":"output"/);
  const killed = await first.stop('SIGKILL');
  expect(killed.stderr.match(/paying \S+ for \w+/g)).toEqual(['paying 19.99 for t1']);

  const second = await up(project);
  const waiting = (await project.run(review)).stdout;
  expect(new Set(waiting.match(/approval\/[0-9a-f]{16}/g)).size).toBe(1);
  expect(waiting).toContain('refunds above 50.00 need a person');
  await documentOf(project, withWaitingApproval(approve));
  await second.waitFor(/"event":"output"/);
  const paid = jsonLines((await project.run('skein subscribe accounting paid --no-follow')).stdout);
  expect(paid.map(({ data }) => data)).toEqual([
    { id: 't1', amount: 19.99 },
    { id: 't2', amount: 79.9 },
  ]);
  const explained = JSON.stringify(await documentOf(project, `skein explain ${id}`));
  expect(explained).toMatch(/recall.*shop\.intent\.quote\.v1.*approved.*transfer/);
  const stopped = await second.stop();
  expect(stopped.stderr.match(/paying \S+ for \w+/g)).toEqual(['paying 79.9 for t2']);
  expect(stopped.stdout).not.toContain('"event":"approval"');
  await documentOf(project, 'skein verify --all');
});
