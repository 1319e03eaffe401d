import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { outcome, project } from './changes.ts';
import { INTEROP } from '../../../seeds.ts';

const has = (command: string) => spawnSync('sh', ['-c', command]).status === 0;
const OXLINT = join(import.meta.dirname, '../../../../node_modules/.bin/oxlint');

describe('a check that runs a linter before its tests', { timeout: 120_000 }, () => {
  const tests = (body: string) =>
    `const { test } = require('node:test');\nconst assert = require('node:assert');\nconst calc = require('./calc.js');\ntest('old', () => {});\n${body}`;
  async function addDouble(linter: string, body: string) {
    const files = { 'calc.js': 'exports.one = 1;\n', 'calc.test.js': tests('') };
    const { change } = await project(files, [
      { name: 't', kind: 'tests', run: `${linter} && node --test` },
    ]);
    return change({
      'calc.js': 'exports.one = 1;\nexports.double = function (n) {\n  return 2 * n;\n};\n',
      'calc.test.js': tests(`test('doubles', () => ${body});\n`),
    });
  }

  it('verifies a new JavaScript function if a test asserts its result, but not if a test only calls it', async () => {
    const linter = `${OXLINT} -D curly calc.js`;
    expect(outcome(await addDouble(linter, 'assert.equal(calc.double(2), 4)'))).toEqual([
      'verified t: doubles',
    ]);
    const called = await addDouble(linter, 'void calc.double(2)');
    expect(outcome(called)).toEqual(['new test t: doubles']);
    expect(called.verdicts[0]!.cause).toBe('');
  });

  it('reports when the linter rejects every way of emptying a new function to see whether tests notice', async () => {
    const result = await addDouble("! grep 'if (' calc.js", 'assert.equal(calc.double(2), 4)');
    expect(outcome(result)).toEqual(['new test t: doubles']);
    expect(result.verdicts).toMatchObject([
      {
        status: 'green',
        cause: expect.stringMatching(/^with the new functions emptied, t failed/),
      },
    ]);
  });

  if (INTEROP) {
    it.skipIf(!has('command -v gofmt'))('verifies a function behind gofmt and go vet', async () => {
      const [code, old] = [
        'package a\n',
        'package a\n\nimport "testing"\n\nfunc TestOld(t *testing.T) {}\n',
      ];
      // A checkout without a sandbox has an empty build cache, and would compile the standard
      // library in every run.
      const cache = spawnSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).stdout.trim();
      const run = `export GOCACHE='${cache}'; test -z "$(gofmt -l .)" && go vet . && go test -v .`;
      const { change } = await project({ 'go.mod': 'module a\n', 'a.go': code, 'a_test.go': old }, [
        { name: 't', kind: 'tests', run },
      ]);
      const result = await change({
        'a.go': `${code}\nfunc Double(n int) int {\n\treturn 2 * n\n}\n`,
        'a_test.go': `${old}\nfunc TestDouble(t *testing.T) {\n\tif Double(2) != 4 {\n\t\tt.Fail()\n\t}\n}\n`,
      });
      expect(outcome(result)).toEqual([expect.stringMatching(/^verified t: .*TestDouble$/)]);
    });

    it.skipIf(!has('cargo clippy -V && cargo fmt --version'))(
      'verifies a function behind rustfmt and clippy',
      async () => {
        const [code, old] = ['#![deny(warnings, clippy::pedantic)]\n', '#[test]\nfn old() {}\n'];
        const manifest = '[package]\nname = "a"\nversion = "0.1.0"\nedition = "2021"\n';
        const run = 'cargo fmt --check && cargo clippy && cargo test';
        const { change } = await project(
          { 'Cargo.toml': manifest, 'src/lib.rs': code, 'tests/a.rs': old },
          [{ name: 't', kind: 'tests', run }],
        );
        const result = await change({
          'src/lib.rs': `${code}#[must_use]\npub fn twice(n: u8) -> String {\n    (2 * n).to_string()\n}\n`,
          'tests/a.rs': `${old}#[test]\nfn doubles() {\n    assert_eq!(a::twice(2), "4");\n}\n`,
        });
        expect(outcome(result)).toEqual([expect.stringMatching(/^verified t: .*doubles$/)]);
      },
    );
  }
});
