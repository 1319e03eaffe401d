/** Measures real changes with real test runners, through the check activity. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { project } from './changes.ts';

const has = (program) => spawnSync('sh', ['-c', `command -v ${program}`]).status === 0;
const NONE = { total: 0, caught: 0, survived: 0, unbuildable: 0, survivors: [] };
const PACKAGE = '{"type":"module","scripts":{"test":"node --test"}}';
const nodeTest = (body) =>
  `import assert from 'node:assert';\nimport test from 'node:test';\nimport * as m from './m.js';\ntest('m', () => {\n${body}\n});\n`;
const fn = (name, body) => `export function ${name}(n) {\n  ${body}\n}\n`;
const nodeProject = (code, body, more = {}) =>
  project({ 'package.json': PACKAGE, 'm.js': code, 'm.test.js': nodeTest(body), ...more });

describe('the strength of the tests', { timeout: 600_000 }, () => {
  it('Node: reports untested lines, hunks and mutants', async ({ annotate }) => {
    await annotate('runs real tests once for each fault');
    const { change } = await nodeProject(
      fn('big', 'return n;') + fn('unused', 'return n;'),
      'assert.ok(m.big(9));',
    );
    const { measured } = await change(
      {
        'm.js':
          fn('big', 'return n > limit;') + fn('unused', 'return n - n;') + 'const limit = 10;\n',
        'm.test.js': nodeTest('assert.ok(m.big(90));\nassert.ok(!m.big(1));'),
      },
      { depth: 'full' },
    );
    expect(measured).toMatchObject({
      lines: { notRun: [{ path: 'm.js', from: 5, to: 5 }] },
      hunks: { total: 3, caught: 2, survived: 1, survivors: [{ path: 'm.js', from: 5, to: 5 }] },
      mutants: { total: 2, survived: 2 },
      notMeasured: [],
    });
    expect(measured.mutants.survivors).toContainEqual({
      path: 'm.js',
      line: 2,
      change: '> were >=',
    });
  });

  it('is measured by coverage alone by default, and not at all for comment-only changes or with --evidence off', async ({
    annotate,
  }) => {
    await annotate('runs real tests once for each fault');
    const { change, started } = await nodeProject(fn('f', 'return n;'), 'assert.ok(m.f);');
    const testRuns = () => started.filter((line) => line.includes('--test')).length;
    const comment = await change(
      { 'm.js': `// Returns n.\n${fn('f', 'return n;')}` },
      { depth: 'full', altersChecks: false },
    );
    expect(comment.measured).toEqual({
      lines: { total: 0, ran: 0, notRun: [] },
      hunks: NONE,
      mutants: NONE,
      notMeasured: [],
    });
    expect(testRuns()).toBe(1);
    const off = await change(
      { 'm.js': fn('f', 'return n - n;') },
      { depth: 'off', altersChecks: false },
    );
    expect(off.measured.notMeasured.map(({ why }) => why)).toEqual(
      Array(3).fill('it is switched off'),
    );
    expect(testRuns()).toBe(1);
    const quick = await change(
      { 'm.js': fn('f', 'return n + n;') },
      { depth: 'quick', altersChecks: false },
    );
    expect(quick.measured).toMatchObject({
      lines: { total: 1, ran: 0 },
      mutants: { total: 1, survived: 0 },
    });
    expect(testRuns()).toBe(1);
  });

  it.for([
    { sandbox: 'none', depth: 'quick', runs: false },
    { sandbox: 'full', depth: 'quick', runs: false },
    { sandbox: 'none', depth: 'full', runs: true },
  ])(
    'is measured with the sandbox "$sandbox" and --evidence $depth by reverted hunks and mutants: $runs',
    async ({ sandbox, depth, runs }) => {
      const seen = join(temporaryDirectory('mutants'), 'seen');
      const files = {
        'package.json': JSON.stringify({ scripts: { test: `cat m.c >> ${seen}` } }),
        'm.c': 'int f(int n) {\n  return n;\n}\n',
      };
      const { change } = await project(files, undefined, sandbox);
      const { measured } = await change(
        { 'm.c': 'int f(int n) {\n  return n > m;\n}\n' },
        { depth },
      );
      expect(readFileSync(seen, 'utf8').includes('n >= m')).toBe(runs);
      expect(measured.hunks).toMatchObject({ total: 1, survived: runs ? 1 : 0 });
      expect(
        measured.notMeasured.filter(({ what }) => what === 'mutants').map(({ why }) => why),
      ).toEqual(runs ? [] : ['they are tried with --evidence full']);
    },
  );

  it('counts a mutant that hangs the tests as caught, and also reverts hunks in data files', async ({
    annotate,
  }) => {
    await annotate('runs real tests once for each fault');
    const { change } = await nodeProject(fn('f', 'return n;'), 'assert.ok(m.f(true));', {
      'limits.json': '[1]',
    });
    const { measured } = await change(
      { 'm.js': fn('f', 'while (!n);\n  return n;'), 'limits.json': '[2]' },
      { depth: 'full' },
    );
    expect(measured).toMatchObject({
      hunks: { total: 2, survived: 2 },
      mutants: { total: 1, survived: 0 },
    });
    // On a machine whose speed varies widely, a hang cannot be told from a slow run.
    expect(
      measured.mutants.caught +
        measured.notMeasured.filter(({ why }) => why.includes('varies')).length,
    ).toBe(1);
  });

  it('is reported as not measured if the tests fail whenever they run again in the same checkout', async ({
    annotate,
  }) => {
    await annotate('runs real tests once for each fault');
    const body = "process.getBuiltinModule('fs').mkdirSync('scratch');\nassert.ok(m.f(1));";
    const { change } = await nodeProject(fn('f', 'return n;'), body);
    const { measured, violations } = await change(
      { 'm.js': fn('f', 'return n * n;') },
      { depth: 'full' },
    );
    expect(violations).toEqual([]);
    expect(measured.hunks).toEqual({ ...NONE, total: 1 });
    expect(measured.notMeasured).toEqual([
      { what: 'hunks', why: 'the tests do not pass when they are run again' },
    ]);
  });

  it('does not count a reverted hunk as caught if tests fail on files that an earlier test run left behind', async ({
    annotate,
  }) => {
    await annotate('runs real tests once for each fault');
    const body =
      "const fs = process.getBuiltinModule('fs');\nfs.mkdirSync('lock');\nassert.ok(m.b(1));\nfs.rmdirSync('lock');";
    const code = (a, b, c) =>
      fn('a', `return ${a};`) + fn('b', `return ${b};`) + fn('c', `return ${c};`);
    const { change } = await nodeProject(code('n', 'null', 'n'), '');
    const { measured } = await change(
      { 'm.js': code('[n]', 'n', '[n]'), 'm.test.js': nodeTest(body) },
      { depth: 'full' },
    );
    expect(measured.hunks).toMatchObject({ total: 3, caught: 0, survived: 1 });
    expect(measured.notMeasured).toEqual([
      { what: 'hunks', why: 'the tests do not pass when they are run again' },
    ]);
  });

  it('mutates a script that a test evaluates as text', async ({ annotate }) => {
    await annotate('runs real tests once for each fault');
    const body =
      "const text = process.getBuiltinModule('fs').readFileSync('page.js', 'utf8');\nassert.equal(new Function(`${text}; return sum`)()(2, 3), 5);";
    const { change } = await nodeProject('', '');
    const script = 'function sum(a, b) {\n  return a + b;\n}\n';
    const { measured } = await change(
      { 'page.js': script, 'unused.js': script, 'm.test.js': nodeTest(body) },
      { depth: 'full' },
    );
    expect(measured).toMatchObject({
      hunks: { caught: 1, survivors: [{ path: 'unused.js' }] },
      mutants: { caught: 1, survivors: [{ path: 'unused.js' }] },
      notMeasured: [
        { what: 'lines', why: 'the tests use the file in a way that coverage does not show' },
      ],
    });
    expect(new Set(measured.lines.notRun.map(({ path }) => path))).toEqual(new Set(['unused.js']));
  });

  it('is measured without repeating the setup command under --evidence quick', async ({
    annotate,
  }) => {
    await annotate('runs real checks');
    const { change, started } = await project({ 'm.js': 'f(1);\n' }, ['true']);
    const { measured } = await change(
      { 'm.js': 'f(2);\n' },
      { depth: 'quick', altersChecks: false, setup: 'echo prepare' },
    );
    expect(measured.notMeasured).toContainEqual({
      what: 'hunks',
      why: expect.stringContaining('--evidence full'),
    });
    expect(started.filter((line) => line.includes('echo prepare'))).toHaveLength(1);
  });

  it('reverts hunks in a language that has no coverage tool and no mutants', async ({
    annotate,
  }) => {
    await annotate('runs real tests once for each fault');
    const { change } = await project({
      'package.json': '{"scripts":{"test":"sh test.sh"}}',
      'lib.sh': 'A=1\n',
      'test.sh': 'true\n',
    });
    const { measured } = await change({ 'lib.sh': 'A=2\n' }, { depth: 'full' });
    expect(measured).toEqual({
      hunks: { ...NONE, total: 1, survived: 1, survivors: [{ path: 'lib.sh', from: 1, to: 1 }] },
      mutants: NONE,
      notMeasured: [
        {
          what: 'lines',
          why: expect.stringContaining(
            'no coverage report for .sh files; have one write lcov.info',
          ),
        },
        { what: 'mutants', why: '.sh files cannot be mutated' },
      ],
    });
  });

  it.skipIf(!has('pytest'))(
    'Python: a removed import does not count as a tested hunk',
    async ({ annotate }) => {
      await annotate('runs real tests once for each fault');
      const { change } = await project({
        'pytest.ini': '[pytest]\n',
        'm.py':
          'import math\n\n\ndef root(n):\n    return math.sqrt(n)\n\n\ndef small(n):\n    return None\n',
        'test_root.py': 'from m import root\ndef test_root():\n    assert root(4) == 2\n',
      });
      const { measured } = await change(
        {
          'm.py': '\n\ndef root(n):\n    return n**0.5\n\n\ndef small(n):\n    return n < 5\n',
          'test_small.py':
            'from m import small\ndef test_small():\n    assert small(4) and not small(5)\n',
        },
        { depth: 'full' },
      );
      expect(measured).toMatchObject({
        lines: { total: 2, ran: 2 },
        hunks: { total: 2, caught: 1, survivors: [{ path: 'm.py', from: 4, to: 4 }] },
        mutants: { total: 2, caught: 2 },
        notMeasured: [],
      });
    },
  );

  it.skipIf(!has('go'))(
    'Go: an unused import does not hide an untested hunk',
    async ({ annotate }) => {
      await annotate('runs real tests once for each fault');
      const code = (imports, value) =>
        `package m\n${imports}\nfunc Name(s string) string {\n\treturn ${value}\n}\n`;
      // A fresh build cache would compile the standard library for each checkout.
      const cache = spawnSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).stdout.trim();
      const files = {
        'go.mod': 'module m\n\ngo 1.20\n',
        'm.go': code('', 's'),
        'm_test.go':
          'package m\n\nimport "testing"\n\nfunc TestName(t *testing.T) {\n\tif Name("a") != "a" {\n\t\tt.Fail()\n\t}\n}\n',
      };
      const { change } = await project(files, [`GOCACHE='${cache}' go test -v ./...`]);
      const { measured } = await change(
        { 'm.go': code('import "strings"\n', 'strings.TrimSpace(s)') },
        { depth: 'full' },
      );
      expect(measured.hunks).toEqual({
        ...NONE,
        total: 1,
        survived: 1,
        survivors: [{ path: 'm.go', from: 5, to: 5 }],
      });
    },
  );
});
