import { expect, it } from 'vitest';
import { scratchProject } from './examples.ts';

const RESTORE = `skein backup ../project.backup
git clone --quiet . ../copy
cd ../copy
skein restore ../project.backup
skein verify --all
`;
const RESTORE_WITH_KEYS = `export SKEIN_BACKUP_KEY='a long passphrase'
skein backup --keys ../with-keys.backup
git clone --quiet . ../replacement
cd ../replacement
skein restore --keys ../with-keys.backup
`;

it('restores a run in a clone, with the original keys only if asked', async () => {
  const project = scratchProject({ git: true, files: { 'README.md': '# Project\n' } });
  const ran = await project.run(
    `skein run -m greet --agent 'sh:echo hello > hello.txt' --check 'test -f README.md'`,
  );
  expect(ran.code, ran.stdout + ran.stderr).toBe(0);
  const key = '.skein/runs/1/host.key';

  const plain = await project.run(RESTORE);
  expect(plain.code, plain.stdout + plain.stderr).toBe(0);
  expect((await project.run('git -C ../copy show skein/1:hello.txt')).stdout).toBe('hello\n');
  expect(() => project.read(`../copy/${key}`)).toThrow('ENOENT');

  const withKeys = await project.run(RESTORE_WITH_KEYS);
  expect(withKeys.code, withKeys.stdout + withKeys.stderr).toBe(0);
  expect(project.read(`../replacement/${key}`)).toBe(project.read(key));
}, 180_000);
