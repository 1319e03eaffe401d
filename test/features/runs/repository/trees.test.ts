/** Trees made in memory against those that git makes of the same edits. */
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { direct } from '../../../../src/runtime/embedded/index.ts';
import {
  buildCommit,
  writeCommit,
} from '../../../../src/features/runs/workspace/io/repository/commits.ts';
import {
  editTree,
  listTreeFiles,
  mergeDisjoint,
} from '../../../../src/features/runs/workspace/io/repository/trees.ts';
import { makeRepository, sh } from './support.ts';

// Names that sort differently as files and as folders, and in UTF-8 and UTF-16.
const PATHS = [
  'a',
  'a.b',
  'a0',
  'd/x',
  'd/y',
  'd.x',
  'd/e/z',
  'd-/x',
  'n/e/w',
  'ü',
  '\u{1F600}',
  '\uFF5E',
  'a/inner',
];

it("in-process tree edits and merges match git's result or fall back to git", async () => {
  const top = makeRepository({ a: '1', 'd/x': '2', 'd/y': '3', 'd/e/z': '4', ü: '5' });
  const io = { exec: direct };
  const options = { cwd: top, gitDir: join(top, '.git'), objects: join(top, '.git', 'objects') };
  const [head, base] = [sh(top, 'rev-parse', 'HEAD'), sh(top, 'rev-parse', 'HEAD^{tree}')];
  const blobs = [...(await listTreeFiles(io, options, base)).values()];
  const entry = fc.option(
    fc.record({ mode: fc.constantFrom('100644', '100755'), sha: fc.constantFrom(...blobs) }),
    { freq: 3 },
  );
  const edits = fc.uniqueArray(fc.tuple(fc.constantFrom(...PATHS), entry), {
    selector: ([path]) => path,
    minLength: 1,
    maxLength: 4,
  });
  let merges = 0;
  for (const sides of fc.sample(fc.tuple(edits, edits), { seed: 1, numRuns: 25 })) {
    const commits: string[] = [];
    const trees: string[] = [];
    for (const side of sides) {
      const tree = await editTree(io, options, base, new Map(side));
      if (tree === null) continue;
      const input = side
        .map(([path, to]) => `${to?.mode ?? 0} ${to?.sha ?? base}\t${path}\n`)
        .join('');
      const script = 'git read-tree HEAD && git update-index --index-info && git write-tree';
      expect(tree).toBe(
        execFileSync('sh', ['-c', script], { cwd: top, input, encoding: 'utf8' }).trim(),
      );
      trees.push(tree);
      commits.push(
        await writeCommit(
          options.objects,
          buildCommit({ tree, parent: head, message: 'm\n', author: 'a', time: 0 }),
        ),
      );
    }
    const merged =
      trees.length === 2 ? await mergeDisjoint(io, options, base, trees[0]!, trees[1]!) : null;
    if (merged === null) continue;
    merges++;
    expect(
      spawnSync('git', ['merge-tree', '--write-tree', ...commits], { cwd: top, encoding: 'utf8' })
        .stdout,
    ).toBe(`${merged}\n`);
    expect([...(await listTreeFiles(io, options, merged)).keys()].join('\0')).toBe(
      sh(top, 'ls-tree', '-rz', '--name-only', merged).slice(0, -1),
    );
  }
  expect(merges).toBeGreaterThan(5);
  expect(sh(top, 'fsck', '--strict', '--no-dangling')).toBe('');
});
