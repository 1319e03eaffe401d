import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/audit.md');

it('verifies, explains, replays, proves and forks the documented example run', async () => {
  const project = scratchProject({ git: true, files: { 'README.md': '# Project\n' } });
  const succeeds = async (heading: string): Promise<string> => {
    const { code, stdout, stderr } = await project.run(blockOf(page, { heading, language: 'sh' }));
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  };
  expect(await succeeds('Ledger, backups and retention')).toContain('attempt 1 committed as');
  const against = await project.run(
    'skein verify --all --checkpoint > ../saved.txt; skein verify --all --against ../saved.txt',
  );
  expect(JSON.parse(against.stdout)).toMatchObject({ sound: true });
  const continued = await project.run(
    'skein verify --all --since ../saved.txt --checkpoint > ../later.txt; skein verify --all --since ../later.txt',
  );
  expect(JSON.parse(continued.stdout)).toMatchObject({ sound: true, partial: true });

  expect((await project.run('skein verify 1 --proof 3 > ../proof.json')).code).toBe(0);
  project.write(page);
  const proven = await project.run('node check-proof.mjs ../proof.json .skein/runs/1/host.pub');
  expect(proven.stdout).toMatch(/^entry 3 is in the log/);

  expect((await project.run('skein backup ../first.backup --incremental')).code).toBe(0);
  await succeeds('Fork a run');
  expect((await project.run('git show skein/2:hello.txt')).stdout).toBe('hello\n');

  // Only the new run is verified again, and the chain restores both.
  const { ledgers } = JSON.parse(
    (await project.run('skein backup ../second.backup --since ../first.backup')).stdout,
  );
  expect(ledgers.map(({ name, sound, skipped }) => [name, sound, skipped > 0])).toEqual([
    ['run/1', true, true],
    ['run/2', true, false],
  ]);
  const restored = await project.run(
    'git init -q ../copy && cd ../copy && skein restore ../second.backup && git show skein/2:hello.txt',
  );
  expect(restored.code).toBe(0);
  expect(restored.stdout.endsWith('hello\n')).toBe(true);
}, 180_000);
