/** `skein task add` against a run in another process, whose only task holds the single agent slot. */
import { describe, expect, it } from 'vitest';
import { type Project, type Running, scratchProject } from '../../../manual/examples.ts';
import { fleetOf } from '../repositories.ts';

const CONFIG = 'agents:\n  sleeper: { command: "sleep 600", price: 0, capabilities: [sql] }\n';
const list = (count: number): string => Array.from({ length: count }, (_, n) => `- [ ] Step ${n} (id: s${n})\n`).join('');

async function liveRun(): Promise<{ project: Project; run: Running; titles: () => Promise<string[]> }> {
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
  it('keeps every task of concurrent callers, and refuses a file as a whole', async () => {
    const { project, run, titles } = await liveRun();
    const fleet = await fleetOf(project.directory);
    const similar = Array.from({ length: 6 }, (_, n) => `one two three four five six ${n}`); // they derive the same id
    const added = await Promise.all(similar.map((title) => fleet.addTask('1', { title, capabilities: ['SQL'] })));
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
    ] as const)
      expect(await fleet.addTasks('1', `${project.directory}/${file}`)).toMatchObject({
        problem: { what: expect.stringContaining(what) as unknown },
      });
    for (const file of ['one.md', 'two.md', 'two.md'])
      expect((await fleet.addTasks('1', `${project.directory}/${file}`)).ok).toBe(true);
    expect((await titles()).toSorted()).toEqual([...similar, '修复解析器', '更新文档']);
    await run.stop();
  });

  it('completes a file after a crash of the run, without doubling a task', async () => {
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
    expect(await titles()).toEqual(Array.from({ length: 300 }, (_, n) => `Step ${n}`));
    await resumed.stop();
  });
});
