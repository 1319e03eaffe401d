import { spawnSync } from 'node:child_process';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import ts from 'typescript-classic';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { fileBlobs } from '../../../../runtime/embedded/blobs.ts';
import { direct } from '../../../../runtime/embedded/exec.ts';
import { combineCoverage, coverageProbe } from './line-coverage.ts';

const works = (program: string, ...args: string[]) => spawnSync(program, args).status === 0;
const check = (command: string) => ({
  name: 'tests',
  command,
  directory: '',
  kind: 'tests' as const,
  timeout: 240_000,
  source: '',
});

/**
 * Measures the files that have markers: `RAN` and `MISSED` end the executable lines. Every line
 * counts as changed by default.
 */
async function measure(
  command: string,
  files: Record<string, string>,
  changed: Record<string, number[]> = {},
) {
  const top = temporaryDirectory('coverage');
  const place = {
    directory: join(top, 'the tree'),
    source: join(top, 'source'),
    temp: join(top, 'temp'),
  };
  for (const directory of Object.values(place)) await mkdir(directory);
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(place.directory, path)), { recursive: true });
    await writeFile(join(place.directory, path), text);
  }
  const marked = (path: string, marker: RegExp) =>
    files[path]!.split('\n').flatMap((line, at) => (marker.test(line) ? at + 1 : []));
  const paths = Object.keys(files).filter(
    (path) => !path.startsWith('dist/') && marked(path, /RAN|MISSED/).length > 0,
  );
  const options = {
    exec: direct,
    blobs: fileBlobs(join(top, 'blobs')),
    sandbox: 'none' as const,
    env: { ...process.env, PATH: `${dirname(process.execPath)}:${process.env.PATH}` },
    passEnv: [],
    signal: new AbortController().signal,
  };
  const spec = check(command);
  const lines = new Map(paths.map((path) => [path, new Set(changed[path] ?? marked(path, /^/))]));
  const verdict = await coverageProbe(lines, false).run(spec, place, options);
  const run = combineCoverage([JSON.parse(JSON.stringify({ ...verdict, spec }))], lines);
  expect(verdict.status, verdict.tail).toBe('green');
  const sorted = (numbers: Iterable<number> = []) => [...numbers].toSorted((a, b) => a - b);
  const expectMarkers = () => {
    expect([...run.unmeasured]).toEqual([]);
    for (const path of paths) {
      expect(sorted(run.files.get(path)?.ran), path).toEqual(marked(path, /RAN/));
      expect(sorted(run.files.get(path)?.executable), path).toEqual(marked(path, /RAN|MISSED/));
    }
  };
  return { ...run, verdict, expectMarkers, names: await readdir(place.directory) };
}

const SIGN = `// A comment
export function sign(n) { // RAN

  if (n < 0) { // RAN
    return -1; // MISSED
  }
  return 1; // RAN
}
`;
const TYPED = `interface Unused {\n  a: string;\n}\n${SIGN.replace('(n)', '(n: number): number')}`;

describe('coverage of Node', () => {
  it('measures modules, TypeScript, child processes and files that were never loaded', async () => {
    const run = await measure(
      'node --test',
      {
        'a.mjs': SIGN,
        'b.mts': TYPED,
        'c.cts': 'const n: number = 1; // RAN\nif (n > 1) // RAN\n  process.exit(1); // MISSED\n',
        'child.cjs':
          '#!/usr/bin/env node\nif (process.argv[2]) // RAN\n  process.exit(1); // MISSED\n',
        'unused.mjs': 'export const a = 1; // MISSED\n',
        'a.test.mjs':
          "import { sign } from './a.mjs'; import * as b from './b.mts'; import './c.cts'; sign(1); b.sign(1);",
        'b.test.mjs':
          "import './a.mjs'; import { fork } from 'node:child_process'; fork('child.cjs', { env: {} });",
      },
      { 'a.mjs': [7] },
    );
    run.expectMarkers();
    expect(run.testFiles.get('a.mjs')).toEqual(new Set(['a.test.mjs']));
    expect(run.testFiles.get('child.cjs')).toEqual(new Set(['b.test.mjs']));
  });

  it('follows a source map, and reports no coverage for compiled output without one', async () => {
    const project = (inlineSourceMap: boolean) => ({
      'src/a.ts': TYPED,
      'dist/a.mjs': ts.transpileModule(TYPED, {
        fileName: 'a.ts',
        compilerOptions: { module: ts.ModuleKind.ESNext, inlineSourceMap, sourceRoot: '../src' },
      }).outputText,
      'test.mjs': "import { sign } from './dist/a.mjs'; sign(1);",
    });
    (await measure('node test.mjs', project(true))).expectMarkers();
    expect((await measure('node test.mjs', project(false))).unmeasured.get('src/a.ts')).toMatch(
      /compiled output/,
    );
  });

  it('reports no coverage result for a killed process or for transformed code', async () => {
    const killed = await measure('node server.cjs; node test.cjs', {
      'server.cjs': "require('child_process').execSync(`kill -9 ${process.pid}`); // RAN",
      'test.cjs': '',
    });
    expect(killed.unmeasured.get('server.cjs')).toMatch(/was killed/);
    const wrapped = await measure('node test.cjs', {
      'a.js': 'Math.abs(1); // RAN',
      'test.cjs':
        "require('vm').runInThisContext(`{${require('fs').readFileSync('a.js')}\n}`, require.resolve('./a.js'));",
    });
    expect(wrapped.unmeasured.get('a.js')).toMatch(/transformed/);
  });
});

const PYTHON = {
  'src/calc.py': `"""A docstring."""
def sign(n):  # RAN
    """Another
    one."""
    if n < 0:  # RAN
        return min(  # MISSED
            -1,  # MISSED
            # A comment (
        )
    else:
        return max(  # RAN
            1, 0,  # RAN
        )
def in_thread():  # RAN
    global sign
    return 1  # RAN
def in_child():  # RAN
    return 2  # RAN
def in_fork():  # RAN
    return 3  # RAN
`,
  'src/unused.py': 'x = 1  # MISSED\n',
  'src/sitecustomize.py': 'import sys; sys.customized = True',
  'test_sign.py': `import calc, sys, unittest
class Test(unittest.TestCase):
    def test(self):
        assert calc.sign(1) == 1 and sys.customized
`,
  'test_workers.py': `import calc, multiprocessing, subprocess, sys, threading, unittest
class Test(unittest.TestCase):
    def test(self):
        for worker in threading.Thread(target=calc.in_thread), multiprocessing.Process(target=calc.in_fork):
            worker.start()
            worker.join()
        subprocess.check_call([sys.executable, "-c", "import calc; calc.in_child()"], env={"PYTHONPATH": "src"})
`,
  'test.sh': 'PYTHONPATH=src python3 -m unittest',
};

describe.skipIf(!works('python3', '-V'))('coverage of Python (tool: python3)', () => {
  it.each([
    'sh test.sh',
    'PYTHONPATH=src "$(python3 -c "import sys; print(sys.executable)")" -m unittest',
  ])(
    'measures threads and child processes of a check with its own PYTHONPATH: %s',
    async (command) => {
      const run = await measure(command, PYTHON, { 'src/calc.py': [12] });
      run.expectMarkers();
      expect(run.testFiles.get('src/calc.py')).toEqual(new Set(['test_sign.py']));
      expect(run.names.toSorted()).toEqual(['src', 'test.sh', 'test_sign.py', 'test_workers.py']);
    },
  );

  it("never reports a line as not run because Skein's tracing hook was replaced or skipped", async () => {
    const files = {
      'a.py': 'x = 1  # RAN\n',
      'test.py': 'import sys; sys.settrace(None); import a',
    };
    const displaced = await measure('python3 test.py', files);
    if (works('python3', '-c', 'import sys; sys.monitoring')) displaced.expectMarkers();
    else expect(displaced.unmeasured.get('a.py')).toMatch(/replaced Python's trace function/);
    expect((await measure('python3 -E test.py', files)).unmeasured.get('a.py')).toMatch(
      /no Python file/,
    );
    const copied = await measure(
      'mkdir copy; cp a.py copy; echo import a > copy/test.py; python3 copy/test.py',
      files,
    );
    expect(copied.unmeasured.get('a.py')).toMatch(/another copy/);
  });
});

it.skipIf(!works('go', 'version'))(
  'measures Go across packages (tool: go)',
  { timeout: 300_000 },
  async ({ annotate }) => {
    await annotate('runs the compiler');
    const cache = spawnSync('go', ['env', 'GOCACHE'], { encoding: 'utf8' }).stdout.trim();
    const run = await measure(`GOCACHE='${cache}' go test ./...`, {
      'go.mod': 'module example.com/m\n\ngo 1.20\n',
      'calc/calc.go': `package calc

func Sign(n int) int {
	// A comment
	if n < 0 { // RAN
		return -1 // MISSED
	}
	return 1 // RAN
}
`,
      'app/app_test.go':
        'package app\nimport ("testing"; "example.com/m/calc")\nfunc TestSign(t *testing.T) { calc.Sign(1) }\n',
    });
    run.expectMarkers();
    expect(Object.values(run.verdict.tests ?? { all: 'pass' })).not.toContain('fail');
  },
);

describe('coverage reports of the checks', () => {
  const files = {
    'lib/a.rb': 'puts 1 # RAN\n# A comment\nputs 2 if false # MISSED\n',
    lcov: 'SF:lib/a.rb\nDA:1,1\nDA:2,1\nDA:3,0\nend_of_record\n',
    xml: '<coverage><sources><source>lib</source></sources><class filename="a.rb"><line number="1" hits="2"/><line number="3" hits="0"/></class></coverage>',
    clover:
      '<coverage><project><file name="a.rb" path="lib/a.rb"><line num="1" count="2" type="stmt"/><line num="3" count="0" type="stmt"/></file></project></coverage>',
    istanbul:
      '{"lib/a.rb":{"statementMap":{"0":{"start":{"line":1}},"1":{"start":{"line":3}}},"s":{"0":2,"1":0}}}',
    jacoco:
      '<?xml version="1.0"?><!DOCTYPE report PUBLIC "-//JACOCO//DTD Report 1.1//EN" "report.dtd"><report name="x"><package name="lib"><sourcefile name="a.rb"><line nr="1" mi="0" ci="3"/><line nr="3" mi="2" ci="0"/></sourcefile></package></report>',
  };

  it.each([
    'mkdir coverage; cp lcov coverage/lcov.info',
    'mkdir -p out/a/b; cp lcov out/a/b/app.info',
    'cp xml coverage.xml',
    'cp clover clover.xml',
    'cp istanbul coverage-final.json',
    'mkdir -p target/site/jacoco; cp jacoco target/site/jacoco/jacoco.xml',
  ])('reads a new report: %s', async (command) => {
    (await measure(command, files)).expectMarkers();
  });

  it('ignores a report that was there before', async () => {
    expect(
      (await measure('true', { ...files, 'lcov.info': files.lcov })).unmeasured.get('lib/a.rb'),
    ).toBe('the checks wrote no coverage report for .rb files; have one write lcov.info');
  });

  it('reports no coverage result if a report is truncated', async () => {
    const run = await measure('cp lcov lcov.info; head -c 60 xml > coverage.xml', files);
    expect(run.unmeasured.get('lib/a.rb')).toBe('a coverage report was lost');
  });
});
