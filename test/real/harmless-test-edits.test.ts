/** Renamed tests, and expected values that gain an item, with the real test runners. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { work } from '../../src/features/runs/contracts/index.ts';
import { project } from '../features/runs/checks/changes.ts';
import { matrix } from '../seeds.ts';

const has = (tool: string): boolean => spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0;
const SLOW = { timeout: 600_000 };
const title = 'Add the role to the fields';

const reasons = ({ violations, review = [] }: work.CheckResult): string[] => [
  ...new Set([...violations.map(({ rule }) => rule), ...review.map(({ kind }) => kind)]),
];

interface Runner {
  readonly name: string;
  readonly tool: string;
  readonly command: string;
  /** A project whose function returns the items `actual`, and whose test expects `expected`. */
  readonly files: (test: string, actual: string, expected: string) => Record<string, string>;
  /** Edits a file so that the runner no longer collects the test `Second`. */
  readonly hide: (text: string) => string;
}

const javascript = (name: string, command: string, imports: string): Runner => ({
  name,
  tool: 'node',
  command,
  files: (test, actual, expected) => ({
    'fields.mjs': `export const fields = () => [${actual}];\n`,
    'fields.test.mjs': `${imports}import assert from 'node:assert';\nimport { fields } from './fields.mjs';
it('loads', () => {});
describe('fields', () => {\n  it('exist', () => {});\n  it('${test}', () => assert.deepStrictEqual(fields(), [${expected}]));\n});\n`,
  }),
  hide: (text) => text.replace("it('Second'", "if (false) it('Second'"),
});
const python = (name: string, tool: string, command: string): Runner => ({
  name,
  tool,
  command,
  files: (test, actual, expected) => ({
    'fields.py': `def fields():\n    return [${actual}]\n`,
    'test_fields.py': `import unittest\nfrom fields import fields\n\nclass TestFields(unittest.TestCase):
    def test_loads(self):\n        pass\n\n    def test_${test}(self):\n        self.assertEqual(fields(), [${expected}])\n`,
  }),
  hide: (text) => text.replace('test_Second', 'check_Second'),
});

const RUNNERS: readonly Runner[] = [
  javascript('node:test', 'node --test', "import { describe, it } from 'node:test';\n"),
  javascript(
    'vitest',
    `node '${join(import.meta.dirname, '../../node_modules/vitest/vitest.mjs')}' run --globals`,
    '',
  ),
  python('pytest', 'pytest', 'pytest'),
  python('unittest', 'python3', 'python3 -m unittest'),
  {
    name: 'go',
    tool: 'go',
    // Without the sandbox's warm cache, building the standard library takes minutes.
    command: `GOCACHE='${spawnSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).stdout?.trim()}' go test -vet=off -v ./...`,
    files: (test, actual, expected) => ({
      'go.mod': 'module fields\n\ngo 1.19\n',
      'fields.go': `package fields\n\nfunc Fields() []string { return []string{${actual}} }\n`,
      'fields_test.go': `package fields\n\nimport "reflect"\nimport "testing"\n\nfunc TestLoads(t *testing.T) {}
func Test${test}(t *testing.T) {\n\tif !reflect.DeepEqual(Fields(), []string{${expected}}) {\n\t\tt.Fail()\n\t}\n}\n`,
    }),
    hide: (text) => text.replace('TestSecond', 'checkSecond'),
  },
  {
    name: 'cargo',
    tool: 'cargo',
    command: 'cargo test --lib',
    files: (test, actual, expected) => ({
      'Cargo.toml': '[package]\nname = "fields"\nversion = "0.1.0"\nedition = "2021"\n',
      'src/lib.rs': `pub fn fields() -> Vec<&'static str> { vec![${actual}] }\n\n#[cfg(test)]\nmod tests {
    #[test]\n    fn loads() {}\n\n    #[test]\n    fn ${test}() {\n        assert_eq!(super::fields(), vec![${expected}]);\n    }\n}\n`,
    }),
    hide: (text) => text.replace('#[test]\n    fn Second', 'fn Second'),
  },
];

for (const { name, tool, command, files, hide } of matrix(RUNNERS)) {
  describe(`edited tests under ${name}`, () => {
    const start = () =>
      project(files('First', '"name"', '"name"'), [{ name: 'unit', run: command, kind: 'tests' }]);

    it.skipIf(!has(tool))(
      `may be renamed while they run with the same body (needs ${tool})`,
      SLOW,
      async () => {
        const { change } = await start();
        const renamed = files('Second', '"name"', '"name"');
        const edited = (edit: (text: string) => string) =>
          Object.fromEntries(Object.entries(renamed).map(([path, text]) => [path, edit(text)]));
        expect(reasons(await change(renamed))).toEqual([]);
        expect(reasons(await change(edited(hide)))).toEqual(['removed-test']);
        expect(reasons(await change(files('Second', '"name"', '"n\\x61me"')))).toEqual([
          'removed-test',
        ]);
      },
    );

    it.skipIf(!has(tool))(
      `may expect an item that the task names (needs ${tool})`,
      SLOW,
      async () => {
        const { change } = await start();
        const expecting = async (items: string) =>
          reasons(await change(files('First', items, items), { title }));
        expect(await expecting('"name", "role"')).toEqual([]);
        expect(await expecting('"name", "secret"')).toEqual(['edited-test']);
        expect(await expecting('"role"')).toEqual(['edited-test']);
      },
    );
  });
}

describe('an expected value that gains an item', () => {
  const code = (user: string) => `exports.user = ${user};\n`;
  const testFile = (body: string) =>
    `const assert = require('node:assert');\nconst { user } = require('./user.js');\nrequire('node:test')('user', () => {\n${body}\n});\n`;
  const exact = (user: string) => testFile(`assert.deepStrictEqual(user, ${user});`);
  const start = (body: string) =>
    project({ 'user.js': code('{ age: 1 }'), 'user.test.js': body }, [
      { name: 'unit', run: 'node --test', kind: 'tests' },
    ]);

  it('still judges later changes if the task also weakens the test', SLOW, async () => {
    const { change, land } = await start(exact('{ age: 1 }'));
    const weak = (user: string) => ({
      'user.js': code(user),
      'user.test.js': testFile(`assert.ok(user, ${user});`),
    });
    expect(reasons(await change(weak('{ age: 1, role: 2 }'), { title }))).toEqual([]);
    land();
    expect(
      reasons(await change({ 'user.js': code('{ age: 1 }') }, { altersChecks: false })),
    ).toEqual(['edited-test']);
    expect(reasons(await change(weak('{ age: 1, role: 2, team: 3 }'), { title }))).toEqual([
      'edited-test',
    ]);
    expect(
      reasons(await change(weak('{ age: 1, role: 2, team: 3 }'), { title: 'Add the team' })),
    ).toEqual([]);
    land();
    expect(reasons(await change({ 'other.js': '' }, { altersChecks: false }))).toEqual([]);
    expect(
      reasons(await change({ 'user.js': code('{ age: 1, role: 2 }') }, { altersChecks: false })),
    ).toEqual(['edited-test']);
  });

  it('does not excuse another assertion that the change breaks', SLOW, async () => {
    const keys = (list: string) => `assert.deepStrictEqual(Object.keys(user), [${list}]);`;
    const { change } = await start(testFile(`${keys("'age'")}\nassert.equal(user.age, 1);`));
    const edits = {
      'user.js': code('{ age: 9, role: 2 }'),
      'user.test.js': testFile(keys("'age', 'role'")),
    };
    expect(reasons(await change(edits, { title }))).toEqual(['edited-test']);
  });

  it('is held if the item is only tolerated', SLOW, async () => {
    const allowing = (list: string) =>
      testFile(`assert(Object.keys(user).every((key) => key in { ${list} }));`);
    const listed = (list: string) =>
      testFile(`const allowed = { ${list} };\nfor (const key in user) assert(key in allowed);`);
    for (const file of [allowing, listed]) {
      const { change } = await start(file('age: 1'));
      const edits = {
        'user.js': code('{ age: 1, role: 2 }'),
        'user.test.js': file('age: 1, role: 1'),
      };
      expect(reasons(await change(edits, { title }))).toEqual(['edited-test']);
    }
  });

  it("passes the task's own check", SLOW, async () => {
    const { change } = await project(
      { 'user.js': code('{ age: 1 }'), 'user.test.js': exact('{ age: 1 }') },
      [{ name: 'none', run: 'true' }],
    );
    const edits = {
      'user.js': code('{ age: 1, role: 2 }'),
      'user.test.js': exact('{ age: 1, role: 2 }'),
    };
    expect(reasons(await change(edits, { title, taskChecks: ['node --test'] }))).toEqual([]);
    expect(reasons(await change(edits, { title: 'Tidy up', taskChecks: ['node --test'] }))).toEqual(
      ['edited-test'],
    );
  });
});
