/** Putting a change on a commit without an agent, with real git. */
import { execFileSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { applyChange } from '../../../src/features/runs/delivery/conflicts/apply-change.ts';
import { direct } from '../../../src/runtime/embedded/index.ts';
import {
  readCommit,
  writeTemporaryCommit,
} from '../../../src/features/runs/workspace/io/repository/commits.ts';
import {
  looseObject,
  writeObject,
} from '../../../src/features/runs/workspace/io/repository/loose-object.ts';
import { objectStoreOptions } from '../../../src/features/runs/workspace/io/repository/merge-commits.ts';
import { editTree } from '../../../src/features/runs/workspace/io/repository/trees.ts';
import { scaled, tiered } from '../../seeds.ts';
import { git, repository } from './repositories.ts';

const io = { exec: direct };
const top = repository('apply-change', {
  '.gitattributes': '*.list merge=union\n*.lock -merge\n*.own merge=custom\n',
});
const root = git(top, 'rev-parse', 'HEAD');
const options = await objectStoreOptions(io, top);

async function commit(parent, files) {
  const edits = new Map();
  for (const [path, text] of Object.entries(files)) {
    const blob = looseObject('blob', Buffer.from(text ?? '', 'latin1'), root);
    await writeObject(options.objects, blob, false);
    edits.set(path, text === null ? null : { mode: '100644', sha: blob.sha });
  }
  const { tree } = await readCommit(io, parent, options);
  return writeTemporaryCommit(options.objects, await editTree(io, options, tree, edits), parent);
}

const read = (tree, path) =>
  execFileSync('git', ['show', `${tree}:${path}`], { cwd: top, encoding: 'latin1' });
const apply = (base, onto, change, more = {}) =>
  applyChange(io, options, { base, onto, change, attributes: root, combines: 'all', ...more });

/** Two changes of one file from the same base. */
async function mergeChanges(path, [before, ours, theirs], more) {
  const base = await commit(root, { [path]: before });
  const applied = await apply(
    base,
    await commit(base, { [path]: ours }),
    await commit(base, { [path]: theirs }),
    more,
  );
  return { ...applied, text: read(applied.tree, path).replaceAll(/ [0-9a-f]{40}/g, '') };
}

describe('insertions by two changes at the same place in a file', () => {
  it.each([
    [
      'functions that end alike',
      'a.js',
      ['x\n', 'x\nf {\n}\n', 'x\ng {\n}\n'],
      'x\nf {\n}\ng {\n}\n',
    ],
    ['a file without a final newline', 'a.md', ['x', 'x\n- a', 'x\n- b'], 'x\n- a\n- b'],
    [
      'CRLF and Latin-1',
      'a.md',
      ['\xe9\r\n', '\xe9\r\n\xe4\r\n', '\xe9\r\nb\r\n'],
      '\xe9\r\n\xe4\r\nb\r\n',
    ],
    [
      'one new heading',
      'a.md',
      ['# C\n\n## 1\n', '# C\n\n## N\n\n- a\n\n## 1\n', '# C\n\n## N\n\n- b\n\n## 1\n'],
      '# C\n\n## N\n\n- a\n- b\n\n## 1\n',
    ],
    [
      'one underlined heading',
      'a.rst',
      ['1\n---\n', 'N\n---\n\n- a\n\n1\n---\n', 'N\n---\n\n- b\n\n1\n---\n'],
      'N\n---\n\n- a\n- b\n\n1\n---\n',
    ],
    [
      'paragraphs under one new heading',
      'a.md',
      ['x\n', 'x\n\n## N\n\na\n', 'x\n\n## N\n\nb\n'],
      'x\n\n## N\n\na\n\nb\n',
    ],
    [
      'code blocks',
      'a.md',
      ['x\n', 'x\n```\n# run\na\n```\n', 'x\n```\n# run\nb\n```\n'],
      'x\n```\n# run\na\n```\n```\n# run\nb\n```\n',
    ],
    [
      'an entry that both have',
      'a.md',
      ['x\n', 'x\n- a\n- b\n', 'x\n- b\n- c\n'],
      'x\n- a\n- b\n- c\n',
    ],
    [
      'a changelog that both create',
      'ü b.md',
      [null, '# C\n- a\n', '# C\n- b\n'],
      '# C\n- a\n- b\n',
    ],
  ])('are both kept: %s', async (_, path, versions, text) => {
    expect(await mergeChanges(path, versions)).toMatchObject({
      text,
      conflicts: [],
      combined: [path],
    });
  });

  it('get conflict markers around both if code may not be combined', async () => {
    const { text } = await mergeChanges('a.js', ['x\n', 'x\nf {\n}\n', 'x\ng {\n}\n'], {
      combines: 'prose',
    });
    expect(text).toBe('x\n<<<<<<<\nf {\n}\n|||||||\n=======\ng {\n}\n>>>>>>>\n');
  });

  it('become two files if both sides create one test file', async () => {
    const { tree, text } = await mergeChanges('a.test.js', [null, "test('a');\n", "test('b');\n"]);
    expect(text).toBe("test('a');\n");
    expect(read(tree, 'a-2.test.js')).toBe("test('b');\n");
  });
});

it.each([
  ['an edited line', 'a.md', ['x\n', 'y\n', 'z\n']],
  ['an insertion beside an edited line', 'a.md', ['x\n', 'y\n', 'x\nz\n']],
  ['an insertion into a deleted file', 'a.md', ['x\n', null, 'x\nz\n']],
  ['two versions of one paragraph', 'a.md', ['x\n', 'x\na a\nb b\nc c\n', 'x\na a\nB B\nc c\n']],
  ['a binary file', 'a.md', ['\0\n', '\0\na\n', '\0\nb\n']],
  [
    'distant edits of a file that must not be merged',
    'a.lock',
    ['1\n2\n3\n', 'a\n2\n3\n', '1\n2\nb\n'],
  ],
  ['two insertions in JSON', 'a.json', ['{\n}\n', '{\n"a": 1\n}\n', '{\n"a": 2\n}\n']],
  ['two insertions in a fixture', 'test/fixtures/a.js', ['x\n', 'x\na\n', 'x\nb\n']],
  ['two new source files of one name', 'a.js', [null, 'a\n', 'b\n']],
  ['a file with a custom driver', 'a.own', ['x\n', 'y\n', 'z\n']],
])('reports a conflict for %s', async (_, path, versions) => {
  expect((await mergeChanges(path, versions)).conflicts).toEqual([path]);
});

it('shows the base between the markers', async () => {
  const { text } = await mergeChanges('a.js', ['x\n', 'y\n', 'z\n']);
  expect(text).toBe('<<<<<<<\ny\n|||||||\nx\n=======\nz\n>>>>>>>\n');
});

it("uses git's union merge driver if the base configures it, but not if a change adds it", async () => {
  expect(await mergeChanges('dir/a.list', ['x\n', 'y\n', 'z\n'])).toMatchObject({
    text: 'y\nz\n',
    conflicts: [],
    combined: [],
  });
  const base = await commit(root, { a: 'x\n', '.gitattributes': 'a merge=union\n' });
  expect(
    (await apply(base, await commit(base, { a: 'y\n' }), await commit(base, { a: 'z\n' })))
      .conflicts,
  ).toEqual(['a']);
});

it.for(['a.md', 'a.list', 'a.js'])(
  'applies any subset of stacked insertions in %s, in any order',
  { timeout: 600_000 },
  async (path, { annotate }) => {
    await annotate('each step is a merge by real git');
    const block = (id) => (path === 'a.js' ? `// doc\nf${id} {\n}\n\n` : `- ${id}\n`);
    for (let seed = 0; seed < scaled(tiered(1, 4), 150); seed += 1) {
      const random = seededRandom(`${path} ${seed}`);
      const ids = ['y', 'z'];
      const commits = [await commit(root, { [path]: ids.map(block).join('') })];
      for (let id = 1; id <= 4; id += 1) {
        ids.splice(Math.floor(random.unit() * (ids.length + 1)), 0, id);
        commits.push(await commit(commits.at(-1), { [path]: ids.map(block).join('') }));
      }

      const chosen = ids.filter((id) => typeof id === 'number' && random.chance(0.7));
      const isInOrder = random.chance(0.5);
      let onto = commits[0];
      for (const id of isInOrder ? chosen.toSorted((a, b) => a - b) : chosen) {
        const { tree, conflicts } = await apply(commits[id - 1], onto, commits[id]);
        expect(conflicts, `seed ${seed}`).toEqual([]);
        onto = await writeTemporaryCommit(options.objects, tree, onto);
      }
      // Out of order, a line diff may misplace code between blocks that look alike. The checks
      // judge that.
      const pieces = (text) =>
        text.split(path === 'a.js' && isInOrder ? /(?<=\n\n)/ : /(?<=\n)/).toSorted();
      expect(pieces(read(onto, path)), `seed ${seed}`).toEqual(
        pieces([...chosen, 'y', 'z'].map(block).join('')),
      );
    }
  },
);
