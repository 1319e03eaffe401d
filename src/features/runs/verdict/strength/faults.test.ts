import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { narrowToFiles, stopAtFirstFailure } from '../../checks/io/index.ts';
import { readChangedSources } from './changed-sources.ts';
import {
  findHunks,
  hunkRange,
  revertCode,
  revertEdits,
  splitLines,
} from '../core/strength/hunks.ts';
import { applyMutant, chooseMutants, MUTANTS_MAX } from '../core/strength/mutants.ts';
import { summarizeTrials } from '../core/strength/strength-summary.ts';
import { trialResult } from '../core/strength/trial-outcome.ts';
import { findEdits } from './find-edits.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import { FaultRunner } from './fault-runner.ts';
import { listFaults, tryFaults } from './try-faults.ts';

function source(path, before, after) {
  return findHunks({ path, before, after }, findEdits({ path, before, after }));
}
const mutated = (path, text) =>
  chooseMutants([source(path, null, text)]).map((mutant) => applyMutant(text, mutant));

const LINES = [
  '',
  '// a < b',
  'x = a + 1;',
  'if (a < b && !c) {',
  '}',
  'f("a == b", true);',
  '/*',
  '*/',
  '  y = 2\r',
  'if a == 1:',
];
const texts = fc.tuple(
  fc.array(fc.constantFrom(...LINES), { maxLength: 14 }),
  fc.constantFrom('', '\n'),
);
const versions = fc.option(texts.map(([lines, end]) => lines.join('\n') + end));
const paths = fc.constantFrom('a.ts', 'a.py', 'a.go', 'a.rs', 'a.rb', 'a.yaml');

describe('reverting the hunks of a change to measure its tests', () => {
  it('reverting all edits gives the old text', () => {
    const property = fc.property(paths, versions, versions, (path, before, after) => {
      const file = { path, before, after };
      expect(revertEdits(file, findEdits(file))).toBe(before);
    });
    fc.assert(property, { seed: 1, numRuns: 300 });
  });

  it.each([
    ['a.js', 'f(1); // one\n', '\n/* a call */\nf(1); // 1\n'],
    ['a.js', "f('a', [1, 2]);\n", 'f(\n  "a",\n  [1, 2],\n)\n'],
    [
      'a.js',
      "import { a } from './a.js';\nf();\n",
      "import {\n  a,\n  b,\n} from './a.js';\nf();\n",
    ],
    [
      'a.ts',
      'function f(a, b = 1) {\n}\n',
      'interface A {\n  x: 1;\n}\nfunction f(a: Map<A, A>, b: number = 1): void {\n}\n',
    ],
    ['a.ts', 'type A = 1;\nconst a = 1;\n', 'type A =\n  | 1\n  | 2;\nconst a: A = 1;\n'],
    [
      'a.py',
      'def f(a, b=1):\n    return a\n',
      'import os\ndef f(a: dict[str, int], b: int = 1) -> int:\n    """Doc."""\n    return a\n',
    ],
    ['a.py', 'x = f(1, 2)\n', 'x = f(\n    1,\n    2,\n)\n'],
    ['a.go', 'import "fmt"\n', 'import (\n\t"fmt"\n\t"os"\n)\n'],
    [
      'a.rs',
      'fn f() {}\n',
      'fn f() {}\n#[cfg(test)]\nmod tests {\n    #[test]\n    fn t() {}\n}\n',
    ],
    ['a.yaml', 'a: 1\n', '# The limit\na: 1\n'],
    ['__init__.py', null, ''],
    [
      'a.py',
      'x = f(1)\ny = (1,)\nz = [1]\n',
      'x = f(\n    1,\n)\ny = (\n    1,\n)\nz = [\n    1,\n]\n',
    ],
    ['a.js', 'if (a) f();\nif (b) return;\ng();\n', 'if (a) f()\nif (b) return\ng()\n'],
    ['a.js', 'x = a.in / 2; // a / b\n', 'x = a.in / 2; // c / d\n'],
  ])('ignores an edit without effect in %s: %j', (path, before, after) => {
    expect(source(path, before, after).hunks).toEqual([]);
  });

  it.each([
    ['a.js', 'f("a b");\n', 'f("a  b");\n'],
    ['a.js', 'f(`a\nb`);\n', 'f(`a\n\nb`);\n'],
    ['a.js', 'f();\ng();\nh();\n', 'f();\n/*\ng();\n*/\nh();\n'],
    ['a.js', 'f();\n', "import './setup.js';\nf();\n"],
    ['a.ts', 'f(x, { a: b });\n', 'f(x, { a: c });\n'],
    ['a.ts', 'f(x, y ? a : b);\n', 'f(x, y ? a : c);\n'],
    ['a.py', 'if a:\n    f()\ng()\n', 'if a:\n    f()\n    g()\n'],
    ['a.py', 'x = (a)\n', 'x = (a,)\n'],
    ['a.py', 'run(\n    """select 1"""\n)\n', 'run(\n    """select 2"""\n)\n'],
    ['a.yaml', 'a:\n  b: 1\n', 'a:\nb: 1\n'],
    ['a.hs', 'f = 1\n', null],
    ['a.js', 'return /[//]a/.test(x);\n', 'return /[//]b/.test(x);\n'],
    ['a.js', 'f((x) => /^a:\\/\\//.test(x));\n', 'f((x) => /^a:\\/\\//.test(y));\n'],
    ['a.js', 'if (a) /\\//.test(x);\n', 'if (a) /\\//.test(y);\n'],
    ['a.py', 'run(  # noqa\n    """select 1"""\n)\n', 'run(  # noqa\n    """select 2"""\n)\n'],
    ['a.rb', 'x = <<~A\n  id #{id}\nA\n', 'x = <<~A\n  id #{key}\nA\n'],
    ['a.py', 'x = (\n    "name"\n)\n', 'x = (\n    "name",\n)\n'],
    ['a.js', 'if (x);\n  f();\n', 'if (x)\n  f();\n'],
    ['a.js', 'return\n  value;\n', 'return value;\n'],
    ['a.js', 'a = b\n[c] = d\n', 'a = b;\n[c] = d\n'],
  ])('keeps an edit with an effect in %s: %j', (path, before, after) => {
    expect(source(path, before, after).hunks).not.toEqual([]);
  });

  it('places removed code at the line that follows it', () => {
    const { hunks } = source('a.js', 'a();\nb();\nc();\n', 'a();\nc();\n// d\nd();\n');
    expect(hunks.map((hunk) => [hunkRange('a.js', hunk).from, hunk.isAddition])).toEqual([
      [2, false],
      [4, true],
    ]);
  });

  it('keeps the inline tests of a reverted hunk', () => {
    const file = source(
      'a.rs',
      'fn f() -> u8 { 1 }\n',
      'fn f() -> u8 { 2 }\n#[test]\nfn t() { assert_eq!(f(), 2) }\n',
    );
    expect(revertCode(file, file.hunks)).toMatch(/\{ 1 \}[^]*fn t\(\)/);
  });
});

describe('mutants', () => {
  it('a mutant differs in exactly one changed line', () => {
    let seen = 0;
    const property = fc.property(paths, versions, versions, (path, before, after) => {
      const file = source(path, before, after);
      const mutants = chooseMutants([file]);
      expect(mutants.length).toBeLessThanOrEqual(MUTANTS_MAX);
      for (const mutant of mutants) {
        const [lines, now] = [splitLines(after), splitLines(applyMutant(after, mutant))];
        expect(now.flatMap((line, at) => (line === lines[at] ? [] : [at + 1]))).toEqual([
          mutant.line,
        ]);
        expect(file.hunks.some(({ start, end }) => start < mutant.line && mutant.line <= end)).toBe(
          true,
        );
        seen += 1;
      }
    });
    fc.assert(property, { seed: 1, numRuns: 300 });
    expect(seen).toBeGreaterThan(100);
  });

  it.each([
    [
      'a.py',
      'x = a is not None and not b',
      ['x = a is not None or not b', 'x = a is None and not b', 'x = a is not None and b'],
    ],
    ['a.py', 'if a in b:', ['if a in b or True:', 'if a in b and False:', 'if a not in b:']],
    ['a.py', 'for a in b[1:]:', ['for a in b[2:]:']],
    ['a.go', 'if (a) < b {', ['if (a) < b || true {', 'if (a) < b && false {', 'if (a) <= b {']],
    ['a.go', 'if v, ok := m[k]; !ok {', ['if v, ok := m[k]; ok {']],
    ['a.js', 'if (a || b) f();', ['if (a && b) f();', 'if (a || b || true) f();']],
    [
      'A.java',
      'List<A> x = f(a - b, true);',
      ['List<A> x = f(a + b, true);', 'List<A> x = f(a - b, false);'],
    ],
    ['a.js', 'f("a < b" + c); // a == b\nconsole.log(a + 1);\nthrow new Error(\n  a - 1,\n);', []],
    ['a.py', 'logger.info("%s", a + 1)\nraise Bad(\n    a - 1\n)', []],
    ['a.json', '{ "a": true }', []],
  ])('generates the expected mutants in %s: %j', (path, text, expected) => {
    expect(mutated(path, text).toSorted()).toEqual(expected.toSorted());
  });

  it('gives each hunk a mutant before any gets a second', () => {
    const file = source(
      'a.js',
      'keep();\n',
      `${'x = a + b < c && d;\n'.repeat(20)}keep();\ny = 1;\n`,
    );
    const lines = chooseMutants([file]).map(({ line }) => line);
    expect(new Set(lines).size).toBe(MUTANTS_MAX);
    expect(lines).toContain(22);
  });
});

it('does not count a mutant as caught if the check fails before any test runs', () => {
  const silent = { check: 'make test', status: 'green', tests: null, counts: null, findings: [] };
  const failed = { ...silent, status: 'red' };
  const result = (normal, now) =>
    trialResult({ ...silent, ...normal }, { ...failed, ...now }, false, new Set());
  const counts = { passed: 1, failed: 0, skipped: 0 };
  expect(result({ tests: { a: 'pass' } }, {})).toBe('unbuildable');
  expect(result({ counts }, {})).toBe('unbuildable');
  expect(result({ counts }, { counts: { ...counts, passed: 0, failed: 1 } })).toBe('caught');
  expect(result({}, {})).toBe('caught');
});

it('prepares no reverted hunk once the time budget for mutation testing has run out', async () => {
  const file = source('a.txt', 'a\nb\nc\n', 'x\nb\ny\n');
  const faults = listFaults([file]);
  const check = {
    check: 't',
    status: 'green',
    durationMs: 1000,
    spec: { command: 'make test', directory: '' },
  };
  const suite = { builds: [], tests: [check], unstable: new Set() };
  const runner = new FaultRunner({ directory: '' }, suite, {}, true);
  // In small steps, because a jump counts as a sleep.
  let now = performance.now();
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  for (const end = awakeNow() + 120_000; awakeNow() <= end;) now += 1000;
  const tried = vi.spyOn(runner, 'try');
  await tryFaults(faults, runner, () => [], new Set());
  clock.mockRestore();
  expect(tried).not.toHaveBeenCalled();
  expect(faults.hunks.map(({ outcome }) => outcome)).toEqual([null, null]);
});

describe('selecting the changed files for mutation testing', () => {
  const version = (text, mode = '100644') => ({ mode, sha: text });
  const added = (path, text = 'a();\n', mode?) => ({
    path,
    before: null,
    after: version(text, mode),
  });
  function read(changes) {
    const text = (one) => (one?.mode.startsWith('100') && one.sha !== 'huge' ? one.sha : null);
    const trees = { readTreeId: () => '', changes: () => changes, load: () => {}, text };
    return readChangedSources(trees, { single: { altersChecks: false } }, '', [], null);
  }

  it('includes source and text files, but not documentation, manifests or coverage reports', async () => {
    const measured = ['prompts/system.txt', 'src/coverage/lines.js'];
    const others = [
      'LICENSE.txt',
      'docs/a.txt',
      'requirements.txt',
      'coverage/lcov-report/sorter.js',
      'a.png',
      'setup.py',
    ];
    const { files, notReverted } = await read([...measured, ...others].map((path) => added(path)));
    expect(files.map(({ path }) => path)).toEqual(measured);
    expect(notReverted).toEqual([]);
  });

  it('reports the changes that cannot be reverted, such as binaries, symlinks and renames', async () => {
    const { notReverted } = await read([
      added('a.wasm', '\0'),
      added('vendor/b.wasm', '\0'),
      added('a.csv', 'huge'),
      added('link', 'a', '120000'),
      added('module', 'b', '160000'),
      { path: 'a.sh', before: version('a'), after: version('a', '100755') },
      { path: 'old.js', before: version('b();'), after: null },
      { ...added('new.js', 'b();'), renamedFrom: version('b();') },
    ]);
    expect(notReverted).toEqual([
      'a.wasm is binary',
      'a.csv is too large',
      'link is a symbolic link',
      'module is a submodule',
      'the mode of a.sh cannot be reverted',
      'the rename to new.js cannot be reverted',
    ]);
  });

  it('reads only part of a huge change, and says so', async () => {
    const { files, isPartial } = await read(
      Array.from({ length: 600 }, (_, at) => added(`a${at}.js`)),
    );
    expect(files.length).toBe(500);
    expect(isPartial).toBe(true);
  });
});

it('bounds the list of surviving mutants, and keeps their count exact', () => {
  const fault = {
    place: { path: 'é/'.repeat(200), from: 1, to: 1 },
    outcome: { result: 'survived' },
  };
  const trials = summarizeTrials(Array.from({ length: 500 }, () => fault));
  expect(trials.survived).toBe(500);
  expect(Buffer.byteLength(JSON.stringify(trials))).toBeLessThan(3000);
});

it.each([
  ['pytest', 'pytest -x tests/test_a.py other/test_b.py'],
  [
    'A=1 python -m pytest -rA -k "a or b" tests',
    "A=1 python -m pytest -rA -k 'a or b' -x tests/test_a.py",
  ],
  ['pytest tests/test_a.py', null],
  ['pytest --unknown tests', null],
  ['pytest tests && echo done', null],
  ['go test -v ./...', 'go test -v -failfast ./pkg'],
  ['go test ./cmd/...', null],
  ['node --test', 'node --test a.test.js'],
])('narrows the test command `%s` to selected tests where possible', (command, narrowed) => {
  const files = [
    'tests/test_a.py',
    'tests/conftest.py',
    'other/test_b.py',
    'pkg/a_test.go',
    'a.test.js',
  ];
  expect(narrowToFiles({ command, directory: '' }, files, true)).toBe(narrowed);
});

it('adds a fail-fast option only to the commands of known test runners', () => {
  expect(['pytest -v a', 'make test'].map(stopAtFirstFailure)).toEqual([
    'pytest -x -v a',
    'make test',
  ]);
});
