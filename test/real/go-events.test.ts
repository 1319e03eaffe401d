/** The events of `go test`, in the two releases that `.ci/run full runs` installs. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { checkerOf, runHooked, TOOLS } from './hooked-checks.ts';
import { matrix } from '../seeds.ts';

const SECOND = `${TOOLS}-other-runners/bin`;
const GOCACHE = spawnSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).stdout?.trim();
const MODULE = { 'go.mod': 'module m\n\ngo 1.22\n' };
const source = (imports, code) =>
  `package p\n${['testing', ...imports].map((name) => `import "${name}"\n`).join('')}${code}\n`;
const unloadable = (name) => `${name}: its tests did not compile or load`;

const ORDINARY = {
  ...MODULE,
  'a/a_test.go': source(
    ['fmt', 'strings'],
    String.raw`func TestPass(t *testing.T) { t.Log("hidden"); fmt.Println("--- PASS: TestPrinted (0.00s)") }
func TestTable(t *testing.T) {
  t.Log("before")
  t.Run("good", func(t *testing.T) { t.Log("hidden") })
  t.Run("a/b c", func(t *testing.T) {
    t.Run("deep", func(t *testing.T) { t.Error("two\nlines", strings.Repeat("é", 3000)); fmt.Println("printed") })
  })
  t.Log("after")
}
func TestSkip(t *testing.T) { t.Parallel(); t.Skip("no") }
func Example() {
  fmt.Println(1)
  // Output: 2
}`,
  ),
  'b/b_test.go': source(['fmt'], 'func TestPass(t *testing.T) { fmt.Println("hidden") }'),
  'c/c.go': 'package c\n',
};
const STATES = {
  'm/a Example': 'fail',
  'm/a TestPass': 'pass',
  'm/a TestSkip': 'skip',
  'm/a TestTable': 'fail',
  'm/a TestTable/a/b_c': 'fail',
  'm/a TestTable/a/b_c/deep': 'fail',
  'm/a TestTable/good': 'pass',
  'm/b TestPass': 'pass',
};

describe.skipIf(!GOCACHE || !existsSync(`${SECOND}/go`))(
  "Go's events (needs two Go releases)",
  { timeout: 300_000 },
  () => {
    describe.for(
      matrix([
        { release: 'the installed Go', PATH: process.env.PATH },
        { release: 'Go 1.25', PATH: `${SECOND}:${process.env.PATH}` },
      ]),
    )('$release', ({ PATH }) => {
      const run = (command, files, isRepeatable?) =>
        runHooked(command, files, { PATH, GOCACHE }, isRepeatable);

      it.for([
        'go test ./...',
        'GOFLAGS=-v go -C a test ../...',
        'go test -C a -count 1; cd b; NODE_OPTIONS=--bad go test',
      ])('names every test of `%s`, and keeps its output', async (command) => {
        const verdict = await run(command, ORDINARY);
        expect(verdict.tests).toEqual(STATES);
        expect(verdict).toMatchObject({ findings: [], report: { unreached: [], gaps: [] } });
      });

      it('reads the results of a `go test` command that already has -json', async () => {
        const verdict = await run('go test -json -run Pass -count=2 ./b', ORDINARY);
        expect(verdict.tests).toEqual({ 'm/b TestPass': 'pass', 'm/b TestPass (2)': 'pass' });
      });

      it.for(['go test -bench . ./b', 'go test -count=x'])(
        'falls back to parsing the text output of `%s`',
        async (command) => {
          expect((await run(command, ORDINARY)).report).toBeUndefined();
        },
      );

      it.for(['go test ./a -failfast', 'GOFLAGS=-failfast go test ./a'])(
        'runs all tests in `%s`',
        async (command) => {
          expect((await run(command, ORDINARY, false)).tests).toEqual(
            (await run('go test ./a', ORDINARY)).tests,
          );
        },
      );

      it('gives the reason for a skip', async () => {
        expect((await run('go test ./a', ORDINARY)).skips.reasons).toEqual(['no']);
      });

      it('reports failures outside tests', async () => {
        const verdict = await run('go test -p 1 ./...', {
          ...MODULE,
          'build/a_test.go': source([], 'func TestA(t *testing.T) { missing() }'),
          'vet/a_test.go': source([], 'func TestA(t *testing.T) { t.Logf("%d", "") }'),
          'early/a_test.go': source(['os'], 'func TestMain(m *testing.M) { os.Exit(1) }'),
          'late/a_test.go': source(
            ['os'],
            'func TestA(t *testing.T) {}\nfunc TestMain(m *testing.M) { m.Run(); os.Exit(1) }',
          ),
        });
        expect(verdict.findings).toEqual([
          'error outside a test in m/late: the test program failed',
          unloadable('m/build'),
          unloadable('m/early'),
          unloadable('m/vet'),
        ]);
      });

      it.for([
        ['panics', [], 'panic(1)', ''],
        ['exits', ['os'], 'os.Exit(1)', ''],
        ['times out', ['time'], 'time.Sleep(time.Hour)', '-timeout 2s'],
      ] as const)(
        'fails a test that %s, and reports the rest as missing',
        async ([, imports, code, flags]) => {
          const tests = `func TestA(t *testing.T) { t.Parallel() }\nfunc TestB(t *testing.T) { ${code} }\nfunc TestC(t *testing.T) {}`;
          const verdict = await run(
            `go test ${flags} .`,
            { ...MODULE, 'a_test.go': source(imports, tests) },
            false,
          );
          expect(verdict.tests).toEqual({ 'm TestB': 'fail' });
          expect(verdict).toMatchObject({
            findings: [],
            report: { unreached: ['m TestA'], gaps: ['the tests after the crash in m'] },
          });
        },
      );

      it('does not count a `go test` that a test starts', async () => {
        const outer =
          'func TestA(t *testing.T) { c := exec.Command("go", "test", "-v", "./a"); c.Stdout = os.Stdout; c.Run() }';
        const verdict = await run('go test -v .', {
          ...ORDINARY,
          'a_test.go': source(['os', 'os/exec'], outer),
        });
        expect(verdict.tests).toEqual({ 'm TestA': 'pass' });
      });
    });

    it('skein check reports the tests that a panic on the base keeps from running, and rejects a new panic', async () => {
      const code = (first, last) => ({
        'a.go': `package p\nfunc First() { ${first} }\nfunc Last() { ${last} }\n`,
      });
      const tests = ['', 'First()', 'panic(1)', 'Last()'].map(
        (body, at) => `func Test${at}(t *testing.T) { ${body} }`,
      );
      const files = { ...MODULE, ...code('', ''), 'a_test.go': source([], tests.join('\n')) };
      const check = checkerOf('go test ./...', files, `GOCACHE=${GOCACHE}`);
      const hidden = await check(code('', 'panic(2)'));
      expect(hidden.verdict).toBe('passed');
      expect(JSON.stringify(hidden)).toContain('the tests after the crash in m');
      expect((await check(code('panic(2)', ''))).verdict).toBe('rejected');
    });
  },
);
