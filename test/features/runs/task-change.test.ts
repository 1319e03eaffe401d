// The change of several rounds, over real commits.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readTaskChange } from '../../../src/features/runs/history/task-change.ts';
import { git, repository } from './repositories.ts';

/**
 * The versions of one file are alternately the task's and another task's. Each letter is a line,
 * and null deletes the file.
 */
async function ownLines([original, ...versions]) {
  const top = repository('rounds', { other: '' });
  const commit = (letters) => {
    if (letters === null) rmSync(join(top, 'a fïle'), { force: true });
    else writeFileSync(join(top, 'a fïle'), letters.replaceAll(/./g, '$&\n'));
    git(top, 'add', '-A');
    git(top, 'commit', '-q', '--allow-empty', '-m', 'Edit');
    return { commit: git(top, 'rev-parse', 'HEAD').trim(), tests: [] };
  };
  commit(original);
  const parts = versions.map(commit).filter((_, at) => at % 2 === 0);
  const change = await readTaskChange(top, '1', parts);
  expect(change.problem).toBeUndefined();
  return change.value.files.flatMap(({ diff }) => diff.patch.match(/^[+-].$/gm)).join('');
}

it.each([
  ['appends between its lines', ['a', 'ab', 'abX', 'abXc', 'abXcY', 'abXcYd'], '+b+c+d'],
  ['prepends between its lines', ['a', 'ba', 'Xba', 'cXba'], '+c+b'],
  ['edits the neighbouring line', ['abc', 'dbc', 'dXc', 'eXc'], '-a+e'],
  ['removes a line', ['abc', 'abcd', 'acd', 'acde'], '+d+e'],
  ['replaces its line', ['az', 'bz', 'Xz', 'Xzc'], '-a+b+c'],
  ['adds a line that it then replaces', ['az', 'baz', 'bazX', 'bazc'], '+b-X+c'],
  ['adds to its new file', [null, 'a', 'aX', 'aXb'], '+a+b'],
  ['adds to a file that it then deletes', ['a', 'ab', 'abX', null], '-a-X'],
  ['works beside a line that it takes back', ['a', 'ab', 'abX', 'aX'], ''],
  ['leaves alone a file that it adds and deletes', [null, 'a', 'a', null], ''],
])("a task's diff has only its own lines when another task %s", async (_, versions, expected) => {
  expect(await ownLines(versions)).toBe(expected);
});

it("reading a task's diff reports an error if one of its commits is missing", async () => {
  const change = await readTaskChange(repository('rounds', { other: '' }), '1', [
    { commit: '1'.repeat(40), tests: [] },
  ]);
  expect(change.problem.what).toContain('cannot be read');
});
