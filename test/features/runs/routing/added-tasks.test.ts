/**
 * `skein task add` and `skein cancel` against a run in another process, whose only task holds the
 * single agent slot.
 */
import { describe, expect, it } from 'vitest';
import { documentOf, up } from '../../fleet/running-fleets.ts';
import { type Project, type Running, scratchProject } from '../../../manual/examples.ts';
import { fleetOf } from '../repositories.ts';

const CONFIG = 'agents:\n  sleeper: { command: "sleep 600", price: 0, capabilities: [sql] }\n';
const list = (count: number): string =>
  Array.from({ length: count }, (_, n) => `- [ ] Chore ${n} (id: s${n})\n`).join('');

async function liveRun(): Promise<{
  project: Project;
  run: Running;
  titles: () => Promise<string[]>;
}> {
  const project = scratchProject({ git: true, files: { 'skein.yaml': CONFIG } });
  const run = project.start('exec skein run -m first --agent sleeper --max-agents 1 --no-sandbox');
  await run.waitFor(/attempt-started/);
  const fleet = await fleetOf(project.directory);
  const titles = async (): Promise<string[]> => {
    const read = await fleet.read('1');
    return read.ok ? read.value.view.tasks.slice(1).map(({ spec }) => spec.title) : [];
  };
  return { project, run, titles };
}

describe('adding tasks to a live run', () => {
  it('keeps every task of concurrent callers, and adds nothing from a file with one invalid task', async () => {
    const { project, run, titles } = await liveRun();
    const fleet = await fleetOf(project.directory);
    // They derive the same id.
    const similar = Array.from({ length: 6 }, (_, n) => `one two three four five six ${n}`);
    const added = await Promise.all(
      similar.map((title) => fleet.addTask('1', { title, capabilities: ['SQL'] })),
    );
    expect(added.map((one) => one.ok && one.value.spec.title)).toEqual(similar);

    project.write({
      'checks.md': '- [ ] Fine\n- [ ] Not fine (checks: rm -r src)\n',
      'rust.md': '- [ ] Fine\n- [ ] Port it (capabilities: rust)\n',
      'long.md': list(995),
      'one.md': '- [ ] 修复解析器 (needs: first)\n',
      'two.md': '- [ ] 更新文档\n',
    });
    for (const [file, what] of [
      ['checks.md', 'task not-fine has checks, which a task of a live run cannot set'],
      ['rust.md', 'task port-it requires the capability rust'],
      ['long.md', '995 more would exceed the limit of 1000'],
    ] as const) {
      expect(await fleet.addTasks('1', `${project.directory}/${file}`)).toMatchObject({
        problem: { what: expect.stringContaining(what) as unknown },
      });
    }
    for (const file of ['one.md', 'two.md', 'two.md']) {
      expect((await fleet.addTasks('1', `${project.directory}/${file}`)).ok).toBe(true);
    }
    expect((await titles()).toSorted()).toEqual([...similar, '修复解析器', '更新文档']);
    await run.stop();
  });

  it('finishes adding a task file after a crash, without duplicating a task', async () => {
    const { project, run, titles } = await liveRun();
    project.write({ 'more.md': list(300) });
    const adding = project.run('skein task add --from more.md');
    await expect.poll(async () => (await titles()).length, { interval: 10 }).toBeGreaterThan(0);
    await run.stop('SIGKILL');
    const { code } = await adding;
    const kept = (await titles()).length;
    expect(code === 0).toBe(kept === 300);

    const resumed = project.start('exec skein resume 1');
    await resumed.waitFor(/attempt-started/);
    const again = await project.run('skein task add --from more.md');
    expect(again.code, again.stdout).toBe(0);
    expect((JSON.parse(again.stdout) as { skipped: string[] }).skipped).toHaveLength(kept);
    expect(await titles()).toEqual(Array.from({ length: 300 }, (_, n) => `Chore ${n}`));
    await resumed.stop();
  });
});

const FLEET = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
const Job = defineContract('job', Type.Object({}));
export default fleet({ name: 'app', agents: [agent('worker', { inputs: [Job] }, () => {})] });`;

it("skein cancel cancels a task of a live run, but prefers a fleet's unfinished message with the same id", async ({
  annotate,
}) => {
  await annotate('starts a run and a fleet');
  const { project, run } = await liveRun();
  const runs = await fleetOf(project.directory);
  for (const id of ['alone', 'twin', 'named']) {
    expect((await runs.addTask('1', { title: id, id })).ok).toBe(true);
  }
  const cancelled = (id) => ({
    schema: 'skein.task.v1',
    run: '1',
    task: { id, cancelledBy: expect.any(String) },
  });
  expect(await documentOf(project, 'skein cancel alone')).toMatchObject(cancelled('alone'));
  expect((await documentOf(project, 'skein cancel alone', 1)).what).toContain('already cancelled');

  project.write({ 'fleet.ts': FLEET });
  const fleet = await up(project);
  for (const id of ['twin', 'named']) {
    await documentOf(project, `skein send job --id ${id} --delay 1d`);
  }
  expect(await documentOf(project, 'skein cancel twin')).toEqual({
    schema: 'skein.cancelled.v1',
    fleet: 'app',
    id: 'twin',
  });
  expect((await documentOf(project, 'skein cancel twin --fleet app', 1)).what).toContain(
    'no open message twin',
  );
  expect(await documentOf(project, 'skein cancel twin')).toMatchObject(cancelled('twin'));
  expect(await documentOf(project, 'skein cancel named --run 1')).toMatchObject(cancelled('named'));
  expect(await documentOf(project, 'skein cancel named')).toMatchObject({
    schema: 'skein.cancelled.v1',
  });
  expect((await documentOf(project, 'skein cancel typo', 1)).details).toEqual([
    'no live run has a task typo',
  ]);
  await Promise.all([fleet.stop(), run.stop()]);
});
