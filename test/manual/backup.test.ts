import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/backups.md');

it('restores a run in a clone, with the original keys only if asked', async () => {
  const project = scratchProject({ git: true, files: { 'README.md': '# Project\n' } });
  const ran = await project.run(
    `skein run -m greet --agent 'sh:echo hello > hello.txt' --check 'test -f README.md'`,
  );
  expect(ran.code, ran.stdout + ran.stderr).toBe(0);
  const key = '.skein/runs/1/host.key';

  const plain = await project.run(blockOf(page, { heading: 'Runs in a repository' }));
  expect(plain.code, plain.stdout + plain.stderr).toBe(0);
  expect((await project.run('git -C ../copy show skein/1:hello.txt')).stdout).toBe('hello\n');
  expect(() => project.read(`../copy/${key}`)).toThrow('ENOENT');

  const withKeys = await project.run(blockOf(page, { heading: 'Include the private keys' }));
  expect(withKeys.code, withKeys.stdout + withKeys.stderr).toBe(0);
  expect(project.read(`../replacement/${key}`)).toBe(project.read(key));
}, 180_000);
