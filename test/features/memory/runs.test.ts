import { describe, expect, it } from 'vitest';
import { rememberRuns, forgetRuns, openMemory } from '../../../src/entry/index.ts';
import { join } from 'node:path';
import { fleetOf, repository, request, runToEnd, shell } from '../run/repositories.ts';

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
    expect(found[0]!.text).toMatch(/^writer finished "write the slow one" without a rejection, in \d/);
    expect((await planned()).tasks[0]!.title, 'from memory, without the records of the run').toBe('write the slow one');

    await forgetRuns(top);
    expect((await planned()).makespanMs).toBe(first.makespanMs);
  });
});
