import { describe, expect, it } from 'vitest';
import { openMemory } from '../../../src/entry/index.ts';
import { rememberRuns, forgetRuns } from '../../../src/features/runs/history/run-memory.ts';
import { join } from 'node:path';
import { fleetOf, git, repository, request, runToEnd, shell } from '../runs/repositories.ts';

const MESSAGES = ['write one', 'write two', 'write the slow one'];
const WRITER = shell(
  'writer',
  'case "$SKEIN_TASK" in *slow*) sleep 1.2;; esac; echo done > "$(echo "$SKEIN_TASK" | tr -dc a-z).txt"',
);

describe('a second run of the same kind of work', () => {
  it("is planned from the first run's memories until they are forgotten", async ({ annotate }) => {
    await annotate('a whole run, and the plan of the next one');
    const top = repository('remembers', { 'readme.md': 'x\n' });
    const asked = request(top, { messages: MESSAGES, agents: [WRITER] });
    const fleet = await fleetOf(top);
    const planned = async () => {
      const prepared = await fleet.prepare(asked);
      if (!prepared.ok) throw new Error(prepared.problem.what);
      return prepared.value.plan;
    };
    const first = await planned();
    const { view } = await runToEnd(top, asked);
    expect(view.run.landed).toBe(3);

    const second = await planned();
    expect(first.makespanMs, 'a guess of five minutes a task').toBeGreaterThan(60_000);
    expect(second.makespanMs).toBeLessThan(first.makespanMs / 2);
    expect(first.tasks[0]!.title).toBe('write one');
    expect(second.tasks[0]!.title, 'the longest goes first').toBe('write the slow one');

    expect(await rememberRuns(top)).toBe(1);
    expect(await rememberRuns(top), 'once').toBe(0);
    const memory = await openMemory({ home: join(top, '.skein') });
    const { found } = await memory.recall({ text: 'slow', scopes: ['agent/skein'] });
    await memory.close();
    expect(found[0]!.text).toMatch(
      /^writer finished "write the slow one" without a rejection, in \d/,
    );
    expect((await planned()).tasks[0]!.title, 'from memory, without the records of the run').toBe(
      'write the slow one',
    );

    await forgetRuns(top);
    expect((await planned()).makespanMs).toBe(first.makespanMs);
  });

  it("tells the agent why the first was rejected, and commits only the task's own text", async () => {
    const top = repository('rejected-before', { 'readme.md': 'x\n' });
    const message =
      'Write a note\n\nAn earlier attempt was rejected: it was too long.\n\nKeep it short.';
    const run = (script) =>
      runToEnd(top, request(top, { messages: [message], agents: [shell('writer', script)] }));
    expect((await run('exit 7')).view.run.landed).toBe(0);

    expect((await run('echo "$SKEIN_PROMPT" > prompt.txt')).view.run.landed).toBe(1);
    expect(git(top, 'show', 'skein/2:prompt.txt')).toMatch(
      /Keep it short\.\n\nAn earlier attempt was rejected: .*7/,
    );
    expect(git(top, 'log', '-1', '--format=%B', 'skein/2').split('\n\nSkein-Run')[0]).toBe(message);
  });
});
