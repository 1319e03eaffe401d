/** What old and damaged records do to reputations, through the commands that a user types. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

async function runCommand(top: string, ...args: string[]) {
  const { code, stdout, stderr } = await runInProcess(top, args);
  expect(stdout, stderr).not.toBe('');
  return { ...JSON.parse(stdout), code };
}

const run = (top: string, command: string, ...args: string[]) =>
  runCommand(
    top,
    'run',
    '-m',
    'Write',
    '--agent',
    `sh:${command}`,
    '--check',
    'true',
    '--no-sandbox',
    ...args,
  );

function editRecords(top: string, table: string, value: string): void {
  const database = new DatabaseSync(join(top, '.skein/runs/1/store.db'));
  expect(
    database.prepare(`UPDATE record SET value = ${value} WHERE "table" = ?`).run(table).changes,
  ).toBe(1);
  database.close();
}

describe('reputation', { timeout: 120_000 }, () => {
  it('from an old run without agent definitions exempts only the same shell command from --quarantine review', async () => {
    const top = repository('reputation-old', { readme: '' });
    await run(top, 'echo > a');
    editRecords(top, 'run', "json_remove(value, '$.spec.agents[0].definition')");
    expect((await run(top, 'echo > b', '--quarantine', '1')).tasks).toMatchObject([
      { state: 'held' },
    ]);
    expect((await run(top, 'echo > a', '--quarantine', '1')).tasks).toMatchObject([
      { state: 'landed' },
    ]);
  });

  it('falls for a change that a later task had to repair, and stays there when the run is dropped', async ({
    annotate,
  }) => {
    await annotate('runs three attempts');
    const agents = {
      author: { command: 'echo wrong > lib.txt' },
      user: {
        command: 'if test -e app.txt; then echo right > lib.txt; else echo app > app.txt; fi',
      },
    };
    const top = repository('reputation-repaired', {
      'skein.yaml': JSON.stringify({ checks: ['true'], agents }),
      'tasks.md':
        '- [ ] Library (id: lib, agent: author)\n- [ ] App (needs: lib, agent: user) (checks: grep right lib.txt)\n',
    });
    expect(
      await runCommand(
        top,
        'run',
        'tasks.md',
        '--agent',
        'author',
        '--agent',
        'user',
        '--no-sandbox',
      ),
    ).toMatchObject({
      landed: 2,
    });
    await runCommand(top, 'runs', 'drop', '1', '--force');
    const { reputation } = await runCommand(top, 'agents', 'show', 'author');
    expect(reputation).toMatchObject({
      landed: 1,
      repaired: 1,
      failures: 1,
      builtOn: 0,
      shares: 1,
    });
    expect(reputation.score).toBeLessThan(0.5);
  });

  it('falls for a repair in a later run, unless a user edited the file in between', async ({
    annotate,
  }) => {
    await annotate('makes three runs');
    const agents = {
      author: { command: 'echo wrong > lib.txt' },
      user: {
        command: 'if test -e app.txt; then echo right > lib.txt; else echo app > app.txt; fi',
      },
    };
    const top = repository('reputation-later', {
      'skein.yaml': JSON.stringify({ checks: ['true'], agents }),
      'author.md': '- [ ] Library\n',
      'user.md': '- [ ] App (checks: grep right lib.txt)\n',
    });
    const repairedAfter = async (name) => {
      expect(
        await runCommand(top, 'run', `${name}.md`, '--agent', name, '--no-sandbox', '--rerun'),
      ).toMatchObject({ landed: 1 });
      return (await runCommand(top, 'agents', 'show', 'author')).reputation.repaired;
    };
    await repairedAfter('author');
    git(top, 'merge', '--ff-only', 'skein/1');
    writeFileSync(join(top, 'lib.txt'), 'worse\n');
    git(top, 'commit', '-am', 'Edit the library');
    expect(await repairedAfter('user')).toBe(0);
    git(top, 'reset', '--hard', 'skein/1');
    expect(await repairedAfter('user')).toBe(1);
  });

  it('skips a corrupt run store and a corrupt reputation file, and a run still starts', async () => {
    const top = repository('reputation-damaged', { readme: '' });
    await run(top, 'echo > a');
    await run(top, 'echo > a');
    await runCommand(top, 'runs', 'drop', '2', '--force');
    const kept = join(top, '.skein/reputation/runs');
    const file = join(kept, readdirSync(kept)[0]!);
    writeFileSync(
      file,
      JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), baseBranch: 'a\0' }),
    );
    editRecords(top, 'task', "json_remove(value, '$.attempts[0].violations')");
    expect((await runCommand(top, 'agents')).unreadable).toEqual([
      expect.stringContaining('run 1: its records are damaged'),
      `${file}: it is damaged`,
    ]);
    expect(await run(top, 'echo > a')).toMatchObject({ code: 0, landed: 1 });
  });
});
