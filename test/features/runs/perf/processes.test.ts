import { expect, it } from 'vitest';
import type { Exec } from '../../../../src/runtime/embedded/index.ts';
import { bench, FILES, makeRepository, write } from '../repository/support.ts';

it('an attempt on a known base starts five git processes: one for its workspace and four to commit its change and name ignored files', async () => {
  // Trees are cached by id for the whole process, so no other test may have this `src`.
  const known = await bench(makeRepository({ ...FILES, 'src/processes.js': '' }));
  const started: string[] = [];
  const exec: Exec = (argv, options) => {
    started.push(argv.find((word, i) => i > 0 && word !== '-c' && argv[i - 1] !== '-c')!);
    return known.io.exec(argv, options);
  };
  const b = await bench(known.top, { ...known, io: { ...known.io, exec } });
  await b.attempt('first', { 'a.txt': 'first\n' }); // finds the repository and reads the base
  started.length = 0;

  const { path } = await b.workspace('second');
  expect(started.splice(0)).toEqual(['read-tree']);
  write(path, { 'src/b.js': 'export const b = 2;\n' });
  const change = await b.take(path, 'second');
  expect(started.splice(0).toSorted()).toEqual(['diff-tree', 'ls-files', 'ls-files', 'ls-tree']);
  expect(await b.compose(change, 'second')).toMatchObject({ ok: true });
  expect(started).toEqual([]);
});
