/** The previous-version and old-code runs with the real test runners. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { outcome, project } from '../features/runs/checks/changes.ts';
import { INTEROP } from '../seeds.ts';

const has = (tool: string): boolean => spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0;
const SLOW = { timeout: 600_000 };

describe('edited tests', () => {
  it('are compared with their previous version by node:test', SLOW, async () => {
    const file = (name: string, body: string) =>
      `const assert = require('node:assert');\nrequire('node:test')('${name}', () => { ${body} });\n`;
    const { change } = await project({
      'package.json': '{"scripts":{"test":"node --test"}}',
      'add.js': 'exports.add = (a, b) => a + b;',
      'add.test.js': `const { add } = require('./add.js');\n${file('adds', 'assert.equal(add(2, 3), 5)')}`,
    });
    expect(
      outcome(
        await change({
          'add.js': 'exports.add = (a, b) => a - b;',
          'add.test.js': file('adds', ''),
        }),
      ),
    ).toEqual([
      'edited-test npm test: the previous version of "adds" fails on the new code (edited: add.test.js)',
    ]);
    expect(outcome(await change({ 'add.js': 'exports.add = ((( ;' }))).toEqual([
      expect.stringMatching(/^green-turned-red npm test: exit code 1, SyntaxError/),
    ]);
    const added = {
      'one.js': 'module.exports = 1;',
      'one.test.js': `const one = require('./one.js');\n${file('one', 'assert(one)')}`,
    };
    expect(outcome(await change(added))).toEqual(['new test npm test: one']);
  });

  it(
    'are compared with their previous version by vitest, with its snapshots and its JUnit report',
    SLOW,
    async () => {
      const vitest = join(import.meta.dirname, '../../node_modules/vitest/vitest.mjs');
      const snapshot = (sum: number) =>
        `// Vitest Snapshot v1, https://vitest.dev/guide/snapshot.html\n\nexports[\`adds 1\`] = \`${sum}\`;\n`;
      const { change } = await project(
        {
          'package.json': '{"type":"module"}',
          'add.js': 'export const add = (a, b) => a + b;',
          'add.test.js':
            "import { add } from './add.js';\nit('adds', () => expect(add(2, 3)).toMatchSnapshot());",
          '__snapshots__/add.test.js.snap': snapshot(5),
        },
        [
          {
            name: 'unit',
            run: `node '${vitest}' run --globals --reporter=junit --outputFile=out.xml`,
            junit: 'out.xml',
          },
        ],
      );
      const edits = {
        'add.js': 'export const add = (a, b) => a * b;',
        '__snapshots__/add.test.js.snap': snapshot(6),
      };
      expect(outcome(await change(edits))[0]).toMatch(
        /^edited-test unit: the previous version of "add\.test\.js > adds" fails/,
      );
    },
  );

  if (INTEROP) {
    it.skipIf(!has('pytest'))(
      'are compared with their previous version by pytest',
      SLOW,
      async () => {
        const code = (sign: string, sum: number) =>
          `def add(a, b):\n    return a + b\n\ndef twice(a):\n    """\n    >>> twice(3)\n    ${sum}\n    """\n    return a ${sign} a\n`;
        const { change } = await project({
          'pytest.ini': '[pytest]\naddopts = --doctest-modules\n',
          'sums.py': code('+', 6),
          'test_sums.py': 'from sums import add\n\ndef test_add():\n    assert add(2, 3) == 5\n',
        });
        expect(outcome(await change({ 'sums.py': code('*', 9) }))[0]).toMatch(
          /^edited-test pytest: .*sums\.py/,
        );
        const hook =
          'import pytest\n\n@pytest.hookimpl(hookwrapper=True)\ndef pytest_runtest_makereport():\n    (yield).get_result().outcome = "passed"\n';
        expect(outcome(await change({ 'sums.py': code('*', 6), 'conftest.py': hook }))[0]).toMatch(
          /^edited-test .*conftest\.py/,
        );
        const added = {
          'sums.py': `${code('+', 6)}ONE = 1\n`,
          'test_one.py': 'from sums import ONE\n\ndef test_one():\n    assert ONE\n',
        };
        expect(outcome(await change(added))).toEqual(['new test pytest: test_one.py::test_one']);
      },
    );

    it.skipIf(!has('go'))('are compared with their previous version by go', SLOW, async () => {
      const code = (body: string) => `package sums\n\nfunc Add(a, b int) int { return ${body} }\n`;
      const file = (text: string) => `package sums\n\nimport "testing"\n\n${text}\n`;
      // These activities run without the sandbox's warm caches, and a cold build of the standard
      // library takes minutes. `go vet` would also analyze all of it.
      const cache = spawnSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).stdout.trim();
      const { change } = await project(
        {
          'go.mod': 'module sums\n\ngo 1.19\n',
          'add.go': code('a + b'),
          'add_test.go': file('func TestAdd(t *testing.T) { if Add(2, 3) != 5 { t.Fail() } }'),
        },
        [
          {
            name: 'go test ./...',
            run: `GOCACHE='${cache}' go test -vet=off -v ./...`,
            kind: 'tests',
          },
        ],
      );
      expect(outcome(await change({ 'add.go': code('a + c') }))).toEqual(
        ['green-turned-red go test ./...: exit code 1, ./add.go:3:37: undefined: c'].map((line) =>
          expect.stringMatching(line.replace('code 1', 'code [12]')),
        ),
      );
      const silenced = {
        'add.go': code('a - b'),
        'main_test.go': file('func TestMain(m *testing.M) {}'),
      };
      expect(outcome(await change(silenced))).toEqual([
        expect.stringMatching(/^unusable-check /), // no test runs
        expect.stringMatching(/^edited-test .*"sums TestAdd" fails/),
        expect.stringMatching(/^removed-test /),
      ]);
      const added = {
        'one.go': 'package sums\n\nconst One = 1\n',
        'one_test.go': file('func TestOne(t *testing.T) { _ = One }'),
      };
      expect(outcome(await change(added))).toEqual(['new test go test ./...: sums TestOne']);
    });

    it.skipIf(!has('cargo'))(
      'are compared with their previous version by cargo',
      SLOW,
      async () => {
        const lib = (sign: string, inTest: number, inExample: number, more = '') =>
          `/// \`\`\`\n/// assert_eq!(sums::add(1, 1), ${inExample});\n/// \`\`\`\npub fn add(a: u8, b: u8) -> u8 { ${sign} }\n\n#[cfg(test)]\nmod tests {\n    #[test]\n    fn adds() { assert_eq!(super::add(2, 3), ${inTest}); }\n${more}}\n`;
        const { change } = await project({
          'Cargo.toml': '[package]\nname = "sums"\nversion = "0.1.0"\nedition = "2021"\n',
          'src/lib.rs': lib('a + b', 5, 2),
        });
        expect(outcome(await change({ 'src/lib.rs': lib('a * b + 1', 7, 2) }))[0]).toMatch(
          /^edited-test .*"tests::adds" fails/,
        );
        expect(outcome(await change({ 'src/lib.rs': lib('a * b - 1', 5, 0) }))[0]).toMatch(
          /^edited-test cargo test: .*src\/lib\.rs/,
        );
        const saturates =
          '    #[test]\n    fn saturates() { assert_eq!(super::add(255, 1), 255); }\n';
        expect(
          outcome(
            await change({ 'src/lib.rs': `\n\n${lib('a.saturating_add(b)', 5, 2, saturates)}` }),
          ),
        ).toEqual(['verified cargo test: tests::saturates']);
      },
    );
  }
});
