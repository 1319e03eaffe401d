import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { INTEROP, scaled } from '../../../seeds.ts';
import { outcome, project } from './changes.ts';

const has = (tool: string): boolean => spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0;
const SLOW = { timeout: 300_000 };

describe('a new JavaScript function', SLOW, () => {
  const LIB = 'exports.one = () => 1;\n';
  const FILES = {
    'package.json': '{"scripts":{"test":"node --test"}}',
    'lib.js': LIB,
    'old.test.js':
      "require('node:test')('old', () => require('node:assert').equal(require('./lib.js').one(), 1));",
  };
  const REAL = `${LIB}exports.slugify = (text) => text.toLowerCase().replaceAll(' ', '-');\n`;
  const testFile = (body: string) => ({
    'new.test.js': `const assert = require('node:assert');\nconst lib = require('./lib.js');\nrequire('node:test')('slugs', (t) => {\n${body}\n});\n`,
  });
  const ASSERTS = "assert.equal(lib.slugify('A b'), 'a-b');";

  it("is verified only by a test that fails when the function's body is emptied", async () => {
    const { change } = await project(FILES);
    const label = async (code: string, body: string) =>
      outcome(await change({ 'lib.js': code, ...testFile(body) }));
    const unverified = ['new test npm test: slugs'];
    expect(await label(REAL, ASSERTS)).toEqual(['verified npm test: slugs']);
    expect(await label(REAL, "lib.slugify('A b');")).toEqual(unverified);
    expect(await label(REAL, "assert.equal(typeof lib.slugify, 'function');")).toEqual(unverified);
    expect(await label(REAL, `t.mock.method(lib, 'slugify', () => 'a-b');\n${ASSERTS}`)).toEqual(
      unverified,
    );
    expect(
      await label(
        `${LIB}Object.assign(exports, { slugify: String });\n`,
        'assert.ok(Object.hasOwn(lib, "slugify"));',
      ),
    ).toEqual(unverified);
    expect(await label(`${LIB}exports.slugify = () => 'a-b';\n`, ASSERTS)).toEqual(unverified);
  });

  it('is not verified by an existing test that calls it', async () => {
    const { change } = await project(FILES);
    const code = 'exports.one = () => exports.slugify(3);\nexports.slugify = (n) => n - 2;\n';
    expect(
      outcome(await change({ 'lib.js': code, ...testFile('assert.ok(lib.slugify);') })),
    ).toEqual(['new test npm test: slugs']);
  });

  it("is not verified as a stub by its task's check, or by a test that merely could not load at the baseline", async () => {
    const imports = "import assert from 'node:assert';\nimport { slugify } from './slug.mjs';\n";
    const { change } = await project({
      ...FILES,
      'slug.test.mjs': `${imports}assert.ok(slugify('A') !== undefined);`,
    });
    const [stub, real] = ['() => ""', '(text) => text.toLowerCase()'].map((code) => ({
      'slug.mjs': `export const slugify = ${code};`,
    }));
    const own = { taskChecks: ['node slug.test.mjs'] };
    expect(outcome(await change(stub!, own))).toEqual([
      'new test npm test: slug.test.mjs',
      'new test task check: node slug.test.mjs',
    ]);
    expect(outcome(await change(real!, own))).toContain('verified task check: node slug.test.mjs');
  });
});

describe('a new function is verified by a test of its result, and not by a call', SLOW, () => {
  /**
   * The outcomes of the same code with a test that asserts its result, and with one that only calls
   * it.
   */
  async function labels(
    files: Record<string, string>,
    edits: (body: string) => Record<string, string>,
    bodies: string[],
    checks?: string[],
  ) {
    const { change } = await project(files, checks);
    const found: string[] = [];
    for (const body of bodies) found.push(...outcome(await change(edits(body))));
    return found;
  }

  it.skipIf(!has('pytest'))('in Python, with pytest', async () => {
    const old = 'import calc\n\ndef test_old():\n    assert calc.ONE == 1\n';
    const edits = (body: string) => ({
      'calc.py': 'ONE = 1\n\ndef double(n):\n    """Twice n."""\n    return 2 * n\n',
      'test_calc.py': `${old}\ndef test_double():\n    ${body}\n`,
    });
    const files = { 'pytest.ini': '[pytest]\n', 'calc.py': 'ONE = 1\n', 'test_calc.py': old };
    expect(await labels(files, edits, ['assert calc.double(2) == 4', 'calc.double(2)'])).toEqual([
      'verified pytest: test_calc.py::test_double',
      'new test pytest: test_calc.py::test_double',
    ]);
  });

  if (INTEROP) {
    it.skipIf(!has('go'))('in Go, with go', async () => {
      const old = 'package calc\n\nimport "testing"\n\nfunc TestOld(t *testing.T) { t.Log() }\n';
      const edits = (body: string) => ({
        'calc.go':
          'package calc\n\nimport "strconv"\n\nfunc Parse(s string) (int, error) {\n\treturn strconv.Atoi(s)\n}\n',
        'calc_test.go': `${old}\nfunc TestParse(t *testing.T) {\n\t${body}\n}\n`,
      });
      const files = {
        'go.mod': 'module calc\n\ngo 1.20\n',
        'calc.go': 'package calc\n',
        'calc_test.go': old,
      };
      const bodies = ['if n, _ := Parse("2"); n != 2 {\n\t\tt.Fatal(n)\n\t}', 'Parse("2")'];
      // A checkout without a sandbox has an empty build cache, and would compile the standard
      // library in every run.
      const script = `GOCACHE='${spawnSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).stdout.trim()}' go test -v ./...`;
      expect(await labels({ ...files, 'test.sh': script }, edits, bodies, ['sh test.sh'])).toEqual([
        'verified sh test.sh: calc TestParse',
        'new test sh test.sh: calc TestParse',
      ]);
    });

    it.skipIf(!has('cargo'))('in Rust, with cargo', async () => {
      const old = '#![deny(warnings)]\n\n#[test]\nfn old() {}\n';
      const edits = (body: string) => ({
        'src/lib.rs': `${old}\npub fn double(n: u8) -> Result<u8, String> {\n    Ok(2 * n)\n}\n\n#[test]\nfn doubles() {\n    ${body}\n}\n`,
      });
      const files = {
        'Cargo.toml': '[package]\nname = "calc"\nversion = "0.1.0"\nedition = "2021"\n',
        'src/lib.rs': old,
      };
      expect(
        await labels(
          files,
          edits,
          ['assert_eq!(double(2), Ok(4));', 'double(2).unwrap();'],
          ['cargo test --lib'],
        ),
      ).toEqual(['verified cargo test --lib: doubles', 'new test cargo test --lib: doubles']);
    });

    it.skipIf(!has('cargo'))('in a new Rust module that holds its tests, with cargo', async () => {
      const old = '#[test]\nfn old() {}\n';
      const edits = (body: string) => ({
        'src/lib.rs': `pub mod more;\n${old}`,
        'src/more.rs': `pub fn double(n: u8) -> u8 {\n    2 * n\n}\n\n#[test]\nfn doubles() {\n    ${body}\n}\n`,
      });
      const files = {
        'Cargo.toml': '[package]\nname = "calc"\nversion = "0.1.0"\nedition = "2021"\n',
        'src/lib.rs': old,
      };
      expect(
        await labels(files, edits, ['assert_eq!(double(2), 4);'], ['cargo test --lib']),
      ).toEqual(['verified cargo test --lib: more::doubles']);
    });

    it.skipIf(!has('javac'))('in Java, with javac', async () => {
      const testFile = (body: string) =>
        `class CalcTest {\n  public static void main(String[] args) {\n    assert true;\n    ${body}\n  }\n}\n`;
      const edits = (body: string) => ({
        'Calc.java': 'class Calc {\n  static int twice(int n) {\n    return 2 * n;\n  }\n}\n',
        'CalcTest.java': testFile(body),
      });
      const files = {
        'Calc.java': 'class Calc {}\n',
        'CalcTest.java': testFile(''),
        'test.sh': 'javac -J-XX:TieredStopAtLevel=1 *.java && java -ea CalcTest',
      };
      const count = scaled(1, 2); // the JVM is slow to start
      const bodies = ['assert Calc.twice(2) == 4;', 'Calc.twice(2);'].slice(0, count);
      expect(await labels(files, edits, bodies, ['sh test.sh'])).toEqual(
        ['verified sh test.sh', 'new test sh test.sh'].slice(0, count),
      );
    });
  }
});
