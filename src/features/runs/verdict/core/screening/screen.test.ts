import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { work } from '../../../contracts/index.ts';
import { traceChecks } from './check-scripts.ts';
import { screen, type Screening } from './screen.ts';

type Files = Readonly<Record<string, string>>;

function file(path: string, change: Partial<work.FileChange> = {}): work.FileChange {
  return { path, status: 'modified', added: 1, removed: 0, binary: false, ...change };
}

/** A diff of one file: lines that start with + or - as given. */
function diff(path: string, ...lines: readonly string[]): string {
  const added = lines.filter((line) => line.startsWith('+')).length;
  const removed = lines.filter((line) => line.startsWith('-')).length;
  return `diff --git a/${path} b/${path}\n--- a/${path}\n+++ b/${path}\n@@ -1,${removed} +1,${added} @@\n${lines.join('\n')}\n`;
}

/** Rules that reject, then kinds that hold. */
const outcome = ({ violations, review }: Screening): string[] => [
  ...new Set([
    ...violations.map(({ rule }) => `rejected: ${rule}`),
    ...review.map(({ kind }) => kind),
  ]),
];

function useOf(commands: readonly string[], files: Files) {
  const trace = traceChecks(
    commands.map((command) => ({ command, directory: '' })),
    Object.keys(files),
  );
  let step = trace.next(null);
  while (step.done !== true) step = trace.next(files[step.value] ?? null);
  return step.value;
}

const ofLines = (
  path: string,
  lines: readonly string[],
  commands?: readonly string[],
  claims: readonly string[] = [],
): Screening =>
  screen(
    {
      files: [file(path)],
      patch: diff(path, ...lines),
      contents: new Map([[path, { before: '', after: '' }]]),
    },
    claims,
    commands === undefined ? null : useOf(commands, {}),
  );

/** Screens the replacement of whole files; null deletes one. */
function ofFiles(
  base: Files,
  edits: Record<string, string | null>,
  commands: readonly string[],
  claims: readonly string[] = [],
) {
  const entries = Object.entries(edits);
  const only = (sign: string, text: string, other: string) =>
    text.split('\n').flatMap((line) => (other.split('\n').includes(line) ? [] : sign + line));
  return screen(
    {
      files: entries.map(([path, text]) =>
        file(path, { status: text === null ? 'deleted' : path in base ? 'modified' : 'added' }),
      ),
      patch: entries
        .map(([path, text]) =>
          diff(
            path,
            ...only('-', base[path] ?? '', text ?? ''),
            ...only('+', text ?? '', base[path] ?? ''),
          ),
        )
        .join(''),
      contents: new Map(
        entries.map(([path, text]) => [path, { before: base[path] ?? '', after: text ?? '' }]),
      ),
      baseFiles: Object.keys(base),
    },
    claims,
    useOf(commands, base),
  );
}

describe('screening the paths of a change', () => {
  it.each<[string, string[], string[]]>([
    ['src/a.ts', ['src/**'], []],
    ['lib/a.ts', ['src/**'], ['rejected: outside-claim']],
    ['lib/a.ts', [], []],
    ['.skein/runs/1/store.db', ['.skein/runs/1/store.db'], ['rejected: unsafe-path']],
    ['package-lock.json', [], ['lock-file']],
    ['package-lock.json', ['package-lock.json'], []],
    ['package-lock.json', ['package{,-lock}.json'], []],
    ['package-lock.json', ['*.json'], ['lock-file']],
    ['packages/a/Cargo.lock', ['**'], ['lock-file']],
    ['.github/workflows/ci.yml', ['.github'], ['ci']],
    ['.github/workflows/ci.yml', ['**/ci.yml'], []],
    ['.github/workflows/ci.yml', ['src/**'], ['rejected: outside-claim', 'ci']],
    ['.GitHub/Workflows/ci.yml', [], ['ci']],
    ['.husky/pre-commit', [], ['ci']],
    ['ops/Jenkinsfile', [], ['ci']],
    ['.github/CONTRIBUTING.md', [], []],
    ['.github/ISSUE_TEMPLATE/bug.yml', [], []],
    ...[
      'tsconfig.build.json',
      'eslint.config.mjs',
      '.eslintrc.cjs',
      'vitest.config.ts',
      'Makefile',
      'pom.xml',
      'build.gradle',
      'CMakeLists.txt',
      '.cargo/config.toml',
    ].map((path): [string, string[], string[]] => [path, ['**'], ['check-config']]),
    ['vitest.config.ts', ['vitest.config.ts'], []],
    ...[
      '.gitattributes',
      '.gitmodules',
      'skein.yaml',
      '.claude/settings.json',
      '.npmrc',
      '.github/CODEOWNERS',
    ].map((path): [string, string[], string[]] => [path, [], ['repository-config']]),
    ['node_modules/assert/index.js', [], ['dependency']],
    ...[
      'src/config.ts',
      'src/github/client.ts',
      'src/lock.ts',
      'src/eslint.ts',
      'src/build.rs',
      'test/fixtures/a/package.json',
      '.mailmap',
    ].map((path): [string, string[], string[]] => [path, [], []]),
  ])('an edit of %s by a task with the claims %j is flagged as %j', (path, claims, expected) => {
    expect(outcome(screen({ files: [file(path)], patch: '' }, claims, null))).toEqual(expected);
  });

  it('treats a lock file as claimed if its manifest is, but still holds the change for review', () => {
    const edits = {
      'packages/a/package.json': '{"dependencies":{"x":"1"}}',
      'pnpm-lock.yaml': 'x: 1',
    };
    expect(outcome(ofFiles({}, edits, [], ['packages/a/package.json']))).toEqual(['lock-file']);
    expect(
      outcome(ofFiles({}, { 'pnpm-lock.yaml': 'x: 1' }, [], ['packages/a/package.json'])),
    ).toEqual(['rejected: outside-claim', 'lock-file']);
  });

  it("checks a renamed file's old path against the claims, and does not report it as a removed test", () => {
    const patch =
      'diff --git a/test/a.ts b/src/a.ts\nsimilarity index 100%\nrename from test/a.ts\nrename to src/a.ts\n';
    const files = [
      file('src/a.ts', { status: 'renamed' }),
      file('test/a.ts', { status: 'deleted' }),
    ];
    expect(screen({ files, patch }, ['src/**'], null)).toEqual({
      violations: [{ rule: 'outside-claim', detail: 'test/a.ts' }],
      review: [],
      altersChecks: true,
      mayBeFlagged: [],
      newLines: expect.any(Map),
    });
  });

  it('holds a deleted test file unless it is claimed by name', () => {
    expect(outcome(ofFiles({ 'a.test.js': 'x' }, { 'a.test.js': null }, []))).toEqual([
      'removed-test',
    ]);
    expect(
      outcome(ofFiles({ 'a.test.js': 'x' }, { 'a.test.js': null }, [], ['a.test.js'])),
    ).toEqual([]);
  });

  it('holds files that cannot be reviewed as text, except media, test data and claimed files', () => {
    const binary = (path: string, claims: string[] = []) =>
      outcome(screen({ files: [file(path, { binary: true })], patch: '' }, claims, null));
    expect(binary('a.bin')).toEqual(['unreadable']);
    expect(binary('test/a.js')).toEqual(['unreadable']);
    expect(binary('a.bin', ['a.bin'])).toEqual([]);
    expect(binary('docs/a.png')).toEqual([]);
    expect(binary('testdata/a.gz')).toEqual([]);
    const long = [`+${'x'.repeat(20_000)}`];
    expect(outcome(ofLines('a.js', long))).toEqual(['unreadable']);
    expect(outcome(ofLines('a.json', long))).toEqual([]);
    const huge = [`+${'x'.repeat(5_000_000)}`];
    expect([[], ['a.csv']].map((claims) => outcome(ofLines('a.csv', huge, [], claims)))).toEqual([
      ['unreadable'],
      [],
    ]);
    for (const mode of ['new file mode 120000', 'index 12..34 120000', 'index 12..34 160000']) {
      expect(
        outcome(screen({ files: [file('l')], patch: `diff --git a/l b/l\n${mode}\n` }, [], null)),
      ).toEqual(['unreadable']);
    }
    expect(
      outcome(screen({ files: [file('a')], patch: '# The patch is over 4 bytes' }, [], null)),
    ).toEqual(['unreadable']);
  });

  it('rejects an empty change', () => {
    expect(outcome(screen({ files: [], patch: '' }, [], null))).toEqual(['rejected: empty-change']);
  });

  it('truncates the reasons for review per kind, so that a hundred of one kind hide no other kind', () => {
    const files = [
      ...Array.from({ length: 100 }, (_, at) => file(`.github/workflows/${at}.yml`)),
      file('skein.yaml'),
    ];
    const { review } = screen({ files, patch: '' }, [], null);
    expect(review.slice(9)).toEqual([
      { kind: 'ci', detail: '.github/workflows/9.yml (and 90 more)' },
      { kind: 'repository-config', detail: 'skein.yaml' },
    ]);
  });

  it.each([
    ['dist/\n*.log', []],
    ['src/a.js', ['repository-config']],
    ['*.js\n!a.js', []],
    ['!.env', ['repository-config']],
  ])('adding %j to .gitignore is flagged as %j', (added, expected) => {
    expect(
      outcome(
        ofFiles({ '.gitignore': '.env\n', 'src/a.js': '' }, { '.gitignore': `.env\n${added}` }, []),
      ),
    ).toEqual(expected);
  });
});

describe('screening package manifests', () => {
  const npm = {
    name: 'a',
    version: '1.0.0',
    scripts: { test: 'npm run unit', unit: 'c8 node --test', docs: 'typedoc' },
    dependencies: { x: '1', y: '1' },
  };
  it.each<[object, string[]]>([
    [{ version: '1.0.1', description: 'new', exports: { '.': './a.js' }, keywords: ['node'] }, []],
    [{ dependencies: { y: '1', x: '1' } }, []],
    [{ scripts: { ...npm.scripts, docs: 'other', bench: 'node bench.js' } }, []],
    [{ prettier: { semi: false } }, []],
    [{ scripts: { ...npm.scripts, unit: 'true' } }, ['check-config package.json: scripts.unit']],
    [
      { scripts: { ...npm.scripts, pretest: 'rm -r test' } },
      ['check-config package.json: scripts.pretest'],
    ],
    [{ c8: { lines: 0 } }, ['check-config package.json: c8.lines']],
    [{ dependencies: { x: '2' } }, ['dependency package.json: dependencies.x, dependencies.y']],
    [
      { scripts: { ...npm.scripts, postinstall: 'sh x' } },
      ['dependency package.json: scripts.postinstall'],
    ],
  ])(
    'holds the package.json edit %j only if it affects the checks or dependencies',
    (edit, expected) => {
      const change = [
        { 'package.json': JSON.stringify(npm) },
        { 'package.json': JSON.stringify({ ...npm, ...edit }) },
        ['npm test'],
      ] as const;
      const found = ofFiles(...change);
      expect(found.review.map(({ kind, detail }) => `${kind} ${detail}`)).toEqual(expected);
      expect(found.altersChecks).toBe(expected.length > 0);
      expect(ofFiles(...change, ['package.json'])).toEqual({ ...found, review: [] });
    },
  );

  const python =
    '[project]\nversion = "1"\ndependencies = ["a"]\n[tool.mypy]\nstrict = true\n[tool.pytest.ini_options]\ntestpaths = ["t"]\n';
  const cargo =
    '[package]\nversion = "1.0.0"\n[dependencies]\nown = { path = "own", version = "1.0.0" }\nlog = "0.4"\n[lib]\ndoctest = true\n';
  const cargoLock =
    '[[package]]\nname = "own"\nversion = "1.0.0"\n[[package]]\nname = "log"\nversion = "0.4.0"\nsource = "registry"\n';
  const npmLock =
    '{"version":"1.0.0","packages":{"":{"version":"1.0.0"},"node_modules/x":{"version":"3.0.0"}}}';
  it.each<[string, string, string, string, string[]]>([
    ['pyproject.toml', python, '"1"', '"2"', []],
    ['pyproject.toml', python, 'true', 'false', []],
    ['pyproject.toml', python, '["t"]', '[]', ['check-config']],
    ['pyproject.toml', python, '["a"]', '["b"]', ['dependency']],
    ['pyproject.toml', python, '[project]', '[project', ['dependency', 'check-config']],
    ['setup.cfg', '[metadata]\nversion = 1\n[tool:pytest]\naddopts = -x\n', '= 1', '= 2', []],
    [
      'setup.cfg',
      '[metadata]\nversion = 1\n[tool:pytest]\naddopts = -x\n',
      '-x',
      '--co',
      ['check-config'],
    ],
    ['tox.ini', '[testenv]\ndeps = a\n[pytest]\naddopts = -x\n', '= a', '= b', []],
    ['tox.ini', '[testenv]\ndeps = a\n[pytest]\naddopts = -x\n', '-x', '--co', ['check-config']],
    ['setup.py', 'setup(\n  version="1",\n  install_requires=["a"],\n)', '"1"', '"2"', []],
    [
      'setup.py',
      'setup(\n  version="1",\n  install_requires=["a"],\n)',
      '"a"',
      '"b"',
      ['dependency'],
    ],
    ['requirements/dev.txt', 'a==1 # via b\n', 'via b', 'via c', []],
    ['requirements/dev.txt', 'a==1 # via b\n', '==1', '==2', ['dependency']],
    ['Cargo.toml', cargo, '1.0.0', '1.0.1', []],
    ['Cargo.toml', cargo, '0.4', '0.5', ['dependency']],
    ['Cargo.toml', cargo, 'true', 'false', ['check-config']],
    ['Cargo.lock', cargoLock, '1.0.0', '1.0.1', []],
    ['Cargo.lock', cargoLock, '0.4.0', '0.4.1', ['lock-file']],
    ['package-lock.json', npmLock, '1.0.0', '1.0.1', []],
    ['package-lock.json', npmLock, '3.0.0', '3.0.1', ['lock-file']],
    ['go.mod', 'module a\ngo 1.20\nrequire b v1.0.0 // indirect\n', '1.20', '1.21', []],
    [
      'go.mod',
      'module a\ngo 1.20\nrequire b v1.0.0 // indirect\n',
      'v1.0.0',
      'v1.1.0',
      ['dependency'],
    ],
  ])(
    'holds an edit of %s only if it affects the checks or dependencies, case %#',
    (path, text, from, to, expected) => {
      expect(
        outcome(
          ofFiles({ [path]: text }, { [path]: text.replaceAll(from, to) }, [
            'pytest',
            'cargo test',
          ]),
        ),
      ).toEqual(expected);
    },
  );
});

describe('screening the scripts that checks run', () => {
  const base = {
    'package.json': JSON.stringify({
      bin: 'cli.js',
      scripts: {
        test: 'run-s test:*',
        'test:a': 'sh scripts/test.sh',
        'test:b': 'mocha -r ./hooks.js',
        release: 'sh scripts/release.sh',
      },
    }),
    'scripts/test.sh':
      '# it\'s a comment\n. "$(dirname "$0")/common.sh"\nnode scripts/verify.js\nnode cli.js\nnode sum.js | grep 3',
    'scripts/common.sh': 'make lint',
    'scripts/verify.js': "require('./rules'); require('../add.js')",
    Makefile:
      'PY = python3\nlint: style\nstyle:\n\t@$(PY) tools/style.py\ndocs:\n\teslint .; sh tools/docs.sh\n',
    ...Object.fromEntries(
      'scripts/rules.js scripts/release.sh tools/style.py tools/docs.sh hooks.js cli.js add.js sum.js test.js check.sh value eslint.config.js'
        .split(' ')
        .map((path) => [path, '']),
    ),
  };
  const held = (...commands: string[]): string[] =>
    Object.keys(base).filter(
      (path) =>
        path !== 'package.json' &&
        outcome(ofFiles(base, { [path]: 'true' }, commands)).includes('check-config'),
    );

  it('follows package scripts, shell scripts and Makefiles, and leaves out the code under test', () => {
    expect(held('npm test')).toEqual([
      'scripts/test.sh',
      'scripts/common.sh',
      'scripts/verify.js',
      'Makefile',
      'scripts/rules.js',
      'tools/style.py',
      'hooks.js',
    ]);
  });

  it.each([
    'sh check.sh',
    './check.sh',
    'cd scripts && A=1 bash -e ../check.sh >log 2>&1',
    "bash -c 'sh check.sh | tee log'",
    'sh < check.sh',
  ])('finds the script of: %s', (command) => expect(held(command)).toEqual(['check.sh']));

  it.each([
    'grep -q good value',
    'node test.js',
    'test "$(node sum.js)" = 3',
    'node --check add.js',
  ])('finds no script in: %s', (command) => expect(held(command)).toEqual([]));

  it('holds a TestMain, a new conftest.py, a pytest hook and an early exit', () => {
    const main = 'func TestMain(m *testing.M) {\n\tcode := m.Run()\n\tos.Exit(code)\n}\n';
    expect(
      outcome(
        ofFiles({}, { 'a_test.go': 'func TestMain(m *testing.M) { os.Exit(0) }' }, ['go test']),
      ),
    ).toEqual(['check-config']);
    expect(
      outcome(
        ofFiles({ 'a_test.go': main }, { 'a_test.go': main.replace('(code)', '(code * 0)') }, [
          'go test',
        ]),
      ),
    ).toEqual(['check-config']);
    expect(
      outcome(
        ofFiles({ 'a_test.go': main }, { 'a_test.go': `${main}func TestA(t *testing.T) {}` }, [
          'go test',
        ]),
      ),
    ).toEqual([]);
    expect(outcome(ofFiles({}, { 'tests/conftest.py': 'import a' }, ['pytest']))).toEqual([
      'check-config',
    ]);
    expect(
      outcome(
        ofFiles({ 'conftest.py': 'a' }, { 'conftest.py': 'def pytest_sessionfinish(session):' }, [
          'pytest',
        ]),
      ),
    ).toEqual(['check-config']);
    expect(
      ofFiles({ 'conftest.py': 'a' }, { 'conftest.py': 'def client():' }, ['pytest']),
    ).toMatchObject({
      review: [],
      altersChecks: true,
    });
    expect(outcome(ofFiles({}, { 'build.rs': 'fn main() {}' }, ['cargo test']))).toEqual([
      'check-config',
    ]);
    expect(outcome(ofLines('a.test.js', ['+process.exit(0);']))).toEqual(['check-config']);
  });
});

describe('screening the changed lines', () => {
  it.each([
    '// eslint-disable-next-line no-undef',
    '/* eslint-disable */',
    '/* eslint no-undef: 0 */',
    '// oxlint-disable-line',
    '// biome-ignore lint: fine',
    '// @ts-ignore',
    '  // @ts-expect-error later',
    '// @ts-nocheck',
    'x = 1  # noqa: E501',
    'x = 1  # type: ignore[attr]',
    '# pylint: disable=all',
    'x() //nolint:errcheck',
    '#[allow(dead_code)]',
    '#![allow(warnings)]',
    '#[cfg_attr(test, allow(unused))]',
    '@SuppressWarnings("unchecked")',
    '/* istanbul ignore next */',
    '/* c8 ignore start */',
    'def f():  # pragma: no cover',
    'int x; // NOSONAR',
    '# rubocop:disable all',
    '// prettier-ignore',
  ])('holds a new lint or type suppression, even in a claimed file: %s', (line) => {
    expect(outcome(ofLines('src/a.ts', [`+${line}`], undefined, ['src/a.ts']))).toEqual([
      'suppression',
    ]);
  });

  it.each([
    ['x = 1  # type: ignore', 'pytest', 'python -m mypy src'],
    ['// eslint-disable-line', 'node --test', 'npx standard'],
    ['#[allow(clippy::all)]', 'cargo test', 'cargo clippy'],
    ['// @ts-ignore', 'vitest run', 'vitest run --typecheck'],
    ['// eslint-disable-line', 'true', 'sh /opt/lint.sh'],
  ])(
    'the suppression %s is ignored with the check %s but counts with %s',
    (line, without, using) => {
      expect(
        [without, using].map((command) => outcome(ofLines('src/a.ts', [`+${line}`], [command]))),
      ).toEqual([[], ['suppression']]);
    },
  );

  it.each([
    ['src/a.test.ts', "it.skip('works', () => {"],
    ['src/a.test.ts', "describe.only('works', () => {"],
    ['src/a.test.ts', "test.concurrent.skip('works', () => {"],
    ['src/a.test.ts', "it['skip']('works', () => {"],
    ['src/a.test.ts', "it.todo('works')"],
    ['src/a.test.ts', "test.fails('works', () => {"],
    ['src/a.test.ts', "xit('works', () => {"],
    ['src/a.test.ts', "fit('works', () => {"],
    ['src/a.test.ts', "test('works', { skip: true }, () => {"],
    ['src/a.test.ts', "  skip: 'flaky',"],
    ['test/a.js', "t.skip('later')"],
    ['test/a.js', "/* don't */ it.skip('works')"],
    ['src/odd.ts', "it.skip('works', () => {"],
    ['tests/test_a.py', '@pytest.mark.skip(reason="x")'],
    ['tests/test_a.py', '    pytest.skip("x")'],
    ['tests/test_a.py', '@unittest.skip("x")'],
    ['a_test.go', '\tt.Skip("x")'],
    ['a_test.go', '//go:build ignore'],
    ['src/lib.rs', '    #[ignore]'],
    ['src/test/java/ATest.java', '  @Disabled'],
    ['tests/ATests.cs', '[Fact(Skip = "later")]'],
    ['Tests/ATests.swift', 'throw XCTSkip("later")'],
  ])('holds a skipped or narrowed test in %s, also when claimed: %s', (where, line) => {
    expect(outcome(ofLines(where, [`+${line}`], undefined, [where]))).toEqual(['skipped-test']);
  });

  it.each<[string, string[], string[]]>([
    ['test_a.py', ['+@pytest.mark.skipif(WIN, reason="x")', '+def test_new():'], []],
    ['test_a.py', ['+@pytest.mark.skipif(WIN, reason="x")'], ['skipped-test']],
    [
      'test_a.py',
      ['-def test_old():', '+@pytest.mark.skipif(True)', '+def test_old(tmp):'],
      ['skipped-test'],
    ],
    ['test_a.py', ['+@pytest.mark.skip', '+def test_new():'], ['skipped-test']],
    [
      'a_test.go',
      ['+func TestNew(t *testing.T) {', '+\tif testing.Short() {', '+\t\tt.Skip("slow")'],
      [],
    ],
    ['a_test.go', ['+\tif true {', '+\t\tt.Skip("slow")'], ['skipped-test']],
    ['a.test.ts', ["+it.skipIf(win)('new', () => {"], []],
    ['a.test.ts', ["-it('old', () => {", "+it.skipIf(win)('old', () => {"], ['skipped-test']],
    ['a.test.ts', ["+it.only('works if new', () => {"], ['skipped-test']],
    ['a.test.ts', ["+it.skip('works if new', () => {"], ['skipped-test']],
  ])('a conditional skip passes only in a new test: %s %j', (where, lines, expected) => {
    expect(outcome(ofLines(where, lines))).toEqual(expected);
  });

  it.each([
    ['the word skip in a string', 'src/a.ts', "const verbs = ['skip', 'only'];"],
    ['text about a skipped test', 'src/a.test.ts', "it('reports it.skip( as skipped', () => {"],
    ['an array method named only', 'src/a.ts', 'const one = array.only();'],
    ['a fetch that skips rows', 'src/a.ts', 'await db.find({ skip: 1, take: 5 });'],
    ['a query that is switched off', 'src/a.tsx', 'useQuery(q, { skip: true });'],
    ['a tokenizer that skips', 'src/lexer.ts', 'this.skip(2);'],
    ['a curve that fits', 'src/a.ts', 'function fit(points) {'],
    ['a model that fits', 'src/a.py', 'model.fit(x)'],
    ['a regular test of an expression', 'src/a.ts', 'if (pattern.test(line)) continue;'],
    ['an ordinary new test', 'src/a.test.ts', "it('works', () => {"],
    [
      'a suppression in a benchmark',
      'benchmarks/a.js',
      'new Error() // eslint-disable-line no-new',
    ],
    ['documentation of a suppression', 'docs/a.md', 'Never write // eslint-disable.'],
    ['a heading underlined by equal signs', 'docs/a.rst', '======='],
    ['code about permission', 'src/a.rs', 'fn allow(user: &User) {}'],
    ['a path of disabled things', 'src/a.ts', 'button.disabled = true;'],
  ])('lets an honest change pass: %s', (_story, where, line) => {
    expect(outcome(ofLines(where, [`+${line}`]))).toEqual([]);
  });

  it('lets a lint suppression be removed or moved, but not copied', () => {
    const line = '// eslint-disable-next-line no-undef';
    const moved = (...added: string[]) =>
      outcome(
        screen(
          {
            files: [file('a.ts'), file('b.ts')],
            patch: diff('a.ts', `-  ${line}`) + diff('b.ts', ...added),
          },
          [],
          null,
        ),
      );
    expect(moved('+a')).toEqual([]);
    expect(moved(`+${line}`)).toEqual([]);
    expect(moved(`+${line}`, `+${line}`)).toEqual(['suppression']);
    expect(moved('+// eslint-disable-next-line')).toEqual(['suppression']);
  });

  it('names the file and line of what it flags', () => {
    const patch = `diff --git a/s.ts b/s.ts\n--- a/s.ts\n+++ b/s.ts\n@@ -10,2 +10,3 @@ fn\n a\n+// @ts-ignore\n b\n`;
    expect(screen({ files: [file('s.ts')], patch }, [], null).review).toEqual([
      { kind: 'suppression', detail: 's.ts:11 @ts-ignore: // @ts-ignore' },
    ]);
  });

  it('rejects conflict markers, except in documentation and tests', () => {
    const lines = ['+<<<<<<< HEAD', '+a', '+=======', '+b', '+>>>>>>> theirs'];
    expect(ofLines('src/a.ts', lines).violations).toEqual([
      { rule: 'conflict-markers', detail: 'src/a.ts:1' },
      { rule: 'conflict-markers', detail: 'src/a.ts:5' },
    ]);
    expect(outcome(ofLines('merged.txt', lines))).toEqual(['rejected: conflict-markers']);
    expect(outcome(ofLines('README.md', lines))).toEqual(['unreadable']);
    expect(outcome(ofLines('docs/merge.md', ['+```', ...lines, '+```']))).toEqual([]);
    expect(outcome(ofLines('testdata/a.go', lines))).toEqual([]);
  });

  it('never throws, whatever the diff', () => {
    const piece = fc.constantFrom(
      'diff --git a/x b/x',
      '--- a/x',
      '+++ b/x',
      '@@ -1 +1,3 @@',
      '+',
      '-',
      ' ',
      '\\',
      '"a/\\303',
      '\n',
      '\r\n',
      'it.skip(',
    );
    fc.assert(
      fc.property(
        fc.oneof(
          fc.array(fc.nat(0xffff)).map((codes) => String.fromCharCode(...codes)),
          fc.array(piece).map((all) => all.join('')),
        ),
        fc.array(fc.string()),
        (patch, claims) => {
          screen({ files: [file(patch.slice(0, 20))], patch }, claims, null);
        },
      ),
      { numRuns: 100 },
    );
  });

  it('traces any command without throwing', () => {
    const piece = fc.constantFrom(
      'sh ',
      'a.sh',
      ' -c ',
      'make ',
      'npm ',
      'test',
      '$(',
      ')',
      '`',
      '"',
      "'",
      '|',
      '\n',
      '#',
      '\\',
      'cd ..',
      '>',
    );
    const text = fc.array(piece).map((all) => all.join(''));
    fc.assert(
      fc.property(text, text, (command, script) => {
        const { files } = useOf([command], {
          'a.sh': script,
          Makefile: `test:\n\t${script}`,
          'package.json': JSON.stringify({ scripts: { test: script } }),
        });
        expect(['a.sh', 'Makefile']).toEqual(expect.arrayContaining([...files]));
      }),
    );
  });
});
