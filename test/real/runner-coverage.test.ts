/**
 * The changed lines of `skein check` with the real test runners, which `.ci/run full runs`
 * installs.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { scratchProject } from '../manual/examples.ts';
import { matrix } from '../seeds.ts';

const RUNNERS = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'skein-ci-runners');
const FEE = 'export function fee(n) {\n  return n + 1;\n}\n';
const REFUND = 'export function refund(n) {\n  return n;\n}\n';
const commonJs = (text: string) =>
  text.replaceAll(/export function (\w+)/g, 'exports.$1 = function');

function nodeProject(
  scripts: Record<string, string>,
  files: Record<string, string>,
  manifest = {},
) {
  const at = scratchProject({
    git: true,
    files: {
      'package.json': JSON.stringify({ scripts, ...manifest }),
      '.gitignore': 'node_modules\ncoverage\n',
      ...files,
    },
  });
  execFileSync('sh', [
    '-c',
    'cp -al "$1" "$2" 2>/dev/null || cp -a "$1/." "$2"',
    'sh',
    join(RUNNERS, 'node_modules'),
    join(at.directory, 'node_modules'),
  ]);
  return at;
}

async function check(at, edits: Record<string, string>, args = '') {
  at.write(edits);
  const { stdout, stderr } = await at.run(`skein check ${args}`);
  expect(stdout, stderr).toContain('"verdict"');
  return JSON.parse(stdout);
}

const notRun = ({ evidence }) =>
  evidence.lines?.notRun.map(({ path, from }) => `${path}:${from}`) ?? evidence.notMeasured;

describe.skipIf(!existsSync(join(RUNNERS, 'ready')))(
  'the changed lines (needs the test runners)',
  { timeout: 300_000 },
  () => {
    const JEST = {
      'fee.js': commonJs(FEE),
      'fee.test.js': "const m = require('./fee');\ntest('fee', () => expect(m.fee(1)).toBe(2));\n",
      'other.test.js': "test('other', () => {});\n",
    };
    const THRESHOLD = { coverageThreshold: { global: { lines: 100 } } };
    const VITEST = {
      'fee.ts': FEE,
      'fee.test.ts':
        "import { expect, test } from 'vitest';\nimport * as m from './fee.ts';\ntest('fee', () => expect(m.fee(1)).toBe(2));\n",
    };
    const vitestConfig = (coverage: string) => ({
      'vitest.config.mjs': `export default { test: { coverage: ${coverage} } };\n`,
    });

    it.for(
      matrix([
        { script: 'jest', flags: '' },
        { script: 'NODE_OPTIONS=--no-warnings jest', flags: '' },
        {
          script: 'jest --coverage --coverageReporters=text --coverageThreshold={}',
          flags: "--check 'npm test'",
        },
      ]),
    )(
      'Jest: reports the line that no test runs, with $script $flags',
      async ({ script, flags }) => {
        const result = await check(
          nodeProject({ test: script }, JEST, { jest: THRESHOLD }),
          { 'fee.js': commonJs(FEE + REFUND) },
          flags,
        );
        expect(result.verdict).toBe('passed');
        expect(result.ranBase).toBe(false);
        expect(notRun(result)).toEqual(['fee.js:5']);
      },
    );

    it('Jest: names a file that no test loads, and verifies a new test', async () => {
      const result = await check(nodeProject({ test: 'jest' }, JEST), {
        '[id].js': commonJs(REFUND),
        'fee.js': commonJs(FEE.replace('n + 1', 'n > 9 ? n : n + 1')),
        'fee.test.js': `${JEST['fee.test.js']}test('large', () => expect(m.fee(10)).toBe(10));\n`,
      });
      expect(result.label).toBe('verified');
      expect(notRun(result)).toEqual(['[id].js:1']);
    });

    it('Jest: measures files outside its root directory', async () => {
      const files = {
        'fee.js': JEST['fee.js'],
        'test/fee.test.js': JEST['fee.test.js'].replace('./', '../'),
      };
      const at = nodeProject({ test: 'jest --rootDir=test' }, files);
      const result = await check(at, {
        'fee.js': commonJs(FEE + REFUND),
        'unused.js': commonJs(REFUND),
      });
      expect(notRun(result)).toEqual(['fee.js:5', 'unused.js:1']);
    });

    it("Jest and Vitest: keep the thresholds of the project's own coverage", async () => {
      const jest = nodeProject({ test: 'jest' }, JEST, {
        jest: { ...THRESHOLD, collectCoverage: true },
      });
      expect(await check(jest, { 'fee.js': commonJs(FEE + REFUND) })).toMatchObject({
        verdict: 'rejected',
      });
      const vitest = nodeProject(
        { test: 'vitest' },
        { ...VITEST, ...vitestConfig('{ enabled: true, thresholds: { lines: 100 } }') },
      );
      expect(await check(vitest, { 'fee.ts': FEE + REFUND })).toMatchObject({
        verdict: 'rejected',
      });
    });

    it.for(
      matrix([
        { script: 'vitest', flags: '', coverage: '{ thresholds: { lines: 100 } }' },
        {
          script: 'vitest run --coverage',
          flags: "--check 'npm test'",
          coverage: "{ reporter: ['text'] }",
        },
      ]),
    )(
      'Vitest: reports the line that no test runs, with $script $flags',
      async ({ script, flags, coverage }) => {
        const result = await check(
          nodeProject({ test: script }, { ...VITEST, ...vitestConfig(coverage) }),
          { 'fee.ts': FEE + REFUND },
          flags,
        );
        expect(result.verdict).toBe('passed');
        expect(result.ranBase).toBe(false);
        expect(notRun(result)).toEqual(['fee.ts:5']);
      },
    );

    it('Vitest: prints the command that adds its coverage package, and reverts no hunk', async () => {
      const at = nodeProject({ test: 'vitest' }, VITEST);
      rmSync(join(at.directory, 'node_modules/@vitest/coverage-v8'), { recursive: true });
      const { evidence } = await check(at, { 'fee.ts': FEE + REFUND });
      expect(evidence.notMeasured[0].why).toMatch(
        /: npm install -D @vitest\/coverage-v8@4\.\d+\.\d+$/,
      );
      expect(evidence.notMeasured).toContainEqual({
        what: 'hunks',
        why: expect.stringContaining('--evidence full'),
      });
    });

    it.for(
      matrix([
        { script: 'mocha', file: 'fee.js', convert: commonJs },
        {
          script: 'mocha --require ts-node/register/transpile-only',
          file: 'fee.ts',
          convert: String,
        },
      ]),
    )(
      'Mocha: reports the line that no test runs, with $script',
      async ({ script, file, convert }) => {
        const test =
          "const m = require('../fee');\nit('fee', () => require('assert').equal(m.fee(1), 2));\n";
        const tsconfig = '{"compilerOptions":{"module":"commonjs","target":"es2022"}}';
        const at = nodeProject(
          { test: script },
          { [file]: convert(FEE), 'test/fee.js': test, 'tsconfig.json': tsconfig },
        );
        expect(notRun(await check(at, { [file]: convert(FEE + REFUND) }))).toEqual([`${file}:5`]);
      },
    );

    it('Django: is detected, with the names of its tests', async () => {
      const at = scratchProject({
        git: true,
        files: {
          'manage.py':
            "import os, sys\nfrom django.core.management import execute_from_command_line\nos.environ['DJANGO_SETTINGS_MODULE'] = 'settings'\nexecute_from_command_line(sys.argv)\n",
          'settings.py': "SECRET_KEY = 'x'\n",
          'shop/__init__.py': '',
          'shop/fee.py': 'def fee(n):\n    return n + 1\n',
          'shop/tests.py':
            "from unittest import TestCase, skip\nfrom shop.fee import fee\nclass Fees(TestCase):\n    def test_fee(self):\n        assert fee(1) == 2\n    @skip('later')\n    def test_later(self):\n        pass\n",
        },
      });
      at.write({ 'shop/fee.py': `${at.read('shop/fee.py')}\n\ndef refund(n):\n    return n\n` });
      const env = { PATH: `${join(RUNNERS, 'python/bin')}:${at.env.PATH}` };
      const { stdout } = await at.run(`skein check --sandbox-read '${RUNNERS}'`, { env });
      const result = JSON.parse(stdout);
      expect(notRun(result), stdout).toMatchObject(['shop/fee.py:6']);
      expect(result.verdicts, stdout).toMatchObject([
        { check: 'manage.py test', passed: 1, skipped: 1 },
      ]);
    });

    it.for(
      matrix([
        'pytest',
        'pytest --cov',
        'pytest --cov=. --cov-report=term-missing -n 2',
        'coverage run -m pytest',
      ]),
    )('Python: reports the line that no test runs, with %s', async (command) => {
      const files = {
        'pytest.ini': '[pytest]\n',
        'fee.py': 'def fee(n):\n    return n + 1\n',
        'test_fee.py': 'from fee import fee\n\n\ndef test_fee():\n    assert fee(1) == 2\n',
      };
      const at = scratchProject({ git: true, files });
      at.write({ 'fee.py': `${files['fee.py']}\n\ndef refund(n):\n    return n\n` });
      const env = { PATH: `${join(RUNNERS, 'python/bin')}:${at.env.PATH}` };
      const { stdout } = await at.run(
        `skein check --check '${command}' --sandbox-read '${RUNNERS}'`,
        { env },
      );
      expect(notRun(JSON.parse(stdout)), stdout).toEqual(['fee.py:6']);
    });
  },
);
