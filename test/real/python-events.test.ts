/**
 * The events of pytest, unittest and Django, in the two sets of releases that `.ci/run full runs`
 * installs.
 */
import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { readTests } from '../../src/features/runs/checks/io/index.ts';
import { checkerOf, runHooked, TOOLS } from './hooked-checks.ts';

const FIRST = `${TOOLS}-runners/python/bin`;
const SECOND = `${TOOLS}-other-runners/bin`;
const COMPLETE = { unreached: [], gaps: [] };
const unloadable = (file) => `${file}: its tests did not compile or load`;
const runnerIn = (bin) => (command, files, isRepeatable?) =>
  runHooked(command, files, { PATH: `${bin}:${process.env.PATH}:${TOOLS}/only` }, isRepeatable);

const THREE = { 'test_a.py': 'def test_1(): pass\ndef test_2(): assert 0\ndef test_3(): pass\n' };
const THREE_STATES = {
  'test_a.py::test_1': 'pass',
  'test_a.py::test_2': 'fail',
  'test_a.py::test_3': 'pass',
};
const PYTEST_STATES = `"""
>>> 1
1
"""
import pytest, unittest
from base import Base
class TestInherited(Base): pass
@pytest.fixture
def late():
    yield
    raise OSError
def test_teardown(late): pass
def test_setup(missing): pass
@pytest.mark.parametrize("text", ["a b", "é::x.y"])
def test_text(text): pass
@pytest.mark.skip
def test_skip(): pass
@pytest.mark.xfail
def test_xfail(): assert 0
@pytest.mark.xfail
def test_xpass(): pass
@pytest.mark.xfail(strict=True)
def test_strict(): pass
class TestSub(unittest.TestCase):
    def test_sub(self):
        for n in (0, 1):
            with self.subTest(n): assert n
`;
const UNITTEST_STATES = `"""
>>> 1
1
"""
import doctest, unittest
def load_tests(loader, tests, pattern):
    tests.addTests(doctest.DocTestSuite())
    return tests
class A(unittest.TestCase):
    def test_1(self): "A docstring"
    def test_2(self):
        for n in (0, 1):
            with self.subTest(n): assert n
    @unittest.expectedFailure
    def test_3(self): assert 0
    @unittest.expectedFailure
    def test_4(self): pass
    def test_5(self):
        with self.subTest(): self.skipTest("no")
class B(unittest.TestCase):
    @classmethod
    def setUpClass(cls): raise OSError
    def test_1(self): pass
class C(B):
    @classmethod
    def setUpClass(cls): raise unittest.SkipTest
`;
import { matrix } from '../seeds.ts';
const NESTED = {
  'inner.py':
    'import unittest\nclass Inner(unittest.TestCase):\n    def test_inner(self): assert 0\n',
  'test_a.py': `import os, subprocess, sys, unittest, unittest.mock, pytest
class A(unittest.TestCase):
    def test_outer(self):
        subprocess.run([sys.executable, "-m", "unittest", "-v", "inner"])
        with unittest.mock.patch.dict(os.environ, clear=True):
            unittest.main("inner", argv=["inner"], exit=False)
            pytest.main(["inner.py", "-p", "no:terminal"])
        os.closerange(20, 100)
`,
};
const DJANGO = {
  'manage.py': `import os
from django.core.management import execute_from_command_line
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
if __name__ == "__main__": execute_from_command_line()
`,
  'settings.py':
    'SECRET_KEY = "x"\nDATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3"}}\n',
  'tests.py': `import os
from django.test import TestCase
class A(TestCase):
    def test_1(self): assert "BREAK" not in os.environ
class B(TestCase):
    def test_1(self): self.skipTest("no")
`,
};

const isInstalled = existsSync(`${FIRST}/pytest`) && existsSync(`${SECOND}/tox`);

describe.skipIf(!isInstalled)(
  "Python's events (needs the test runners)",
  { timeout: 300_000 },
  () => {
    describe.for(
      matrix([
        { releases: 'pytest 9 and Django 5', bin: FIRST },
        { releases: 'pytest 8 and Django 6', bin: SECOND },
      ]),
    )('$releases', ({ bin }) => {
      const run = runnerIn(bin);

      it.for(['pytest -W error', 'cd sub && pytest -v'])(
        'gives the same test names and results as `%s` prints',
        async (command) => {
          const verdict = await run(`${command} --doctest-modules --tb=no`, {
            'pytest.ini': '',
            'sub/test_a.py': PYTEST_STATES,
            'sub/base.py': 'class Base:\n    def test_base(self): pass\n',
          });
          expect(verdict).toMatchObject({
            counts: { passed: 5, failed: 4, skipped: 2 },
            findings: [],
            report: COMPLETE,
          });
          // The summary counts the test with a failing teardown twice.
          expect(verdict.tests).toEqual(
            readTests(verdict.tail.replace('2 errors', '0 errors')).tests,
          );
        },
      );

      it.for(['pytest -x -qq', 'pytest -c stop.ini'])(
        'runs the tests after a failure in `%s`',
        async (command) => {
          const verdict = await run(
            command,
            { ...THREE, 'stop.ini': '[pytest]\naddopts = --maxfail=1\n' },
            false,
          );
          expect(verdict).toMatchObject({ status: 'red', tests: THREE_STATES, report: COMPLETE });
        },
      );

      it.for([
        'pytest',
        'pytest --junitxml=target/surefire-reports/TEST-a.xml',
        'python -m unittest',
      ])('gives the reasons for which `%s` skips tests', async (command) => {
        const files = {
          'test_a.py':
            'import unittest\nclass A(unittest.TestCase):\n    @unittest.skip("no PAY_KEY")\n    def test_1(self): pass\n',
          'test_b.py': 'import unittest\nraise unittest.SkipTest("no driver")\n',
          'pom.xml': '',
        };
        const verdict = await run(command, files, false);
        expect(verdict.counts).toEqual({ passed: 0, failed: 0, skipped: 2 });
        expect(verdict.skips.reasons).toContain('no PAY_KEY');
      });

      it.for(['test_b.py', 'conftest.py'])('reports that %s does not load', async (file) => {
        expect(await run('pytest', { ...THREE, [file]: 'raise OSError' })).toMatchObject({
          tests: null,
          findings: [unloadable(file)],
        });
      });

      it('reports a test that ends the process', async () => {
        const verdict = await run('pytest', {
          ...THREE,
          'test_b.py': 'import os\ndef test_exit(): os._exit(1)\n',
        });
        expect(verdict.tests).toMatchObject(THREE_STATES);
        expect(verdict.report.gaps).toEqual(['the tests that pytest did not finish']);
      });

      it.for([
        ['pytest -s', 'test_a.py::A::test_outer'],
        ['python -m unittest', 'test_a.A.test_outer'],
      ])('does not count the runners that a test of `%s` starts', async ([command, name]) => {
        expect((await run(command, NESTED)).tests).toEqual({ [name]: 'pass' });
      });

      it('reads a quiet run of unittest', async () => {
        const verdict = await run('python -W error -m unittest', {
          'test_a.py': UNITTEST_STATES,
          'test_b.py': 'raise OSError',
        });
        expect(verdict.tests).toEqual({
          test_a: 'pass',
          'test_a.A.test_1': 'pass',
          'test_a.A.test_2': 'fail',
          'test_a.A.test_3': 'skip',
          'test_a.A.test_4': 'fail',
          'test_a.A.test_5': 'pass',
          'test_a.C.test_1': 'skip',
        });
        expect(verdict.findings).toEqual([
          expect.stringContaining('setUpClass (test_a.B) failed'),
          unloadable('test_b.py'),
        ]);
        expect(verdict.report).toEqual({ unreached: ['test_a.B.test_1'], gaps: [] });
      });

      it('reads parallel runs of Django, and continues despite --failfast', async () => {
        const parallel = await run('python manage.py test --parallel 2', DJANGO, false);
        expect(parallel).toMatchObject({
          tests: { 'tests.A.test_1': 'pass', 'tests.B.test_1': 'skip' },
          report: COMPLETE,
        });
        const failed = await run('BREAK=1 python manage.py test --failfast', DJANGO, false);
        expect(failed).toMatchObject({
          tests: { 'tests.A.test_1': 'fail', 'tests.B.test_1': 'skip' },
          report: COMPLETE,
        });
      });
    });

    it('keeps the workers of xdist running despite -x', async () => {
      expect(await runnerIn(FIRST)('pytest -x -n 1', THREE, false)).toMatchObject({
        tests: THREE_STATES,
        report: COMPLETE,
      });
    });

    it('reads the workers of xdist, also one that dies', async () => {
      const files = { ...THREE, 'test_b.py': 'import os\ndef test_exit(): os._exit(1)\n' };
      const verdict = await runnerIn(FIRST)('pytest -n 2', files, false);
      expect(verdict.tests).toEqual({ ...THREE_STATES, 'test_b.py::test_exit': 'fail' });
      expect(verdict).toMatchObject({ findings: [], report: COMPLETE });
    });

    it('reports a missed coverage threshold beside a failing test', async () => {
      const verdict = await runnerIn(FIRST)('pytest --cov=. --cov-fail-under=100', {
        ...THREE,
        'unused.py': 'a = 1\n',
      });
      expect(verdict.findings).toEqual([expect.stringContaining('coverage threshold')]);
    });

    it("keeps Skein's reporting hook out of the project's coverage report", async () => {
      const verdict = await runnerIn(FIRST)(
        'coverage run -m pytest; coverage report --fail-under=100',
        THREE,
      );
      expect(verdict).toMatchObject({ status: 'green', report: COMPLETE });
    });

    it('takes the last result of a repeated test', async () => {
      const files = {
        ...THREE,
        'test_b.py': 'results = [1, 0]\ndef test_flaky(): assert results.pop()\n',
      };
      const verdict = await runnerIn(SECOND)('pytest --reruns 1', files);
      expect(verdict.tests).toEqual({ ...THREE_STATES, 'test_b.py::test_flaky': 'pass' });
      expect(verdict.findings).toEqual([]);
    });

    it.for(['make -s', 'npm test', 'uv run --offline --no-project pytest', 'tox'])(
      'collects the results of tests that are started through `%s`',
      async (command) => {
        const files = {
          ...THREE,
          Makefile: 'test:\n\tPYTHONPATH=lib pytest -p registered\n',
          'lib/sitecustomize.py':
            'import sys\nsys.modules["registered"] = type(sys)("registered")\n',
          'package.json': '{"scripts":{"test":"PYTHONPATH= python -m pytest"}}',
          'tox.ini':
            '[testenv]\nskip_install = true\nsitepackages = true\ncommands = python -m pytest\n',
        };
        expect(await runnerIn(SECOND)(command, files, false)).toMatchObject({
          tests: THREE_STATES,
          report: { unreached: [] },
        });
      },
    );

    it.for([
      ['python -I -m pytest', ''],
      [`PYTHONPATH=. ${FIRST}/pytest`, ''],
      ['pytest', 'import os\nos.path.relpath = None\n'],
    ])(
      "falls back to parsing the text output of `%s` if Skein's reporting hook is missing or fails",
      async ([command, conftest]) => {
        const verdict = await runnerIn(FIRST)(command, { ...THREE, 'conftest.py': conftest });
        expect(verdict.tests).toEqual(THREE_STATES);
        expect(verdict.report).toBeUndefined();
      },
    );

    describe('skein check on a base with a failing test', () => {
      const calc = (one, two) => ({
        'calc.py': `import logging, os\ndef one(): return ${one}\ndef two(): return ${two}\n`,
      });
      const FILES = {
        ...calc('0', '2'),
        'test_calc.py':
          'import calc\ndef test_0(): pass\ndef test_1(): assert calc.one() == 1\ndef test_2(): assert calc.two() == 2\n',
      };
      const checker = (command) => checkerOf(command, FILES, `PATH=${FIRST}:$PATH`);

      it('rejects a change that breaks a test after the first failure of pytest -x', async () => {
        const report = await checker('pytest -x')(calc('0', '3'));
        expect(report.verdict).toBe('rejected');
        expect(JSON.stringify(report.violations)).toContain('test_2');
      });

      it('verifies a fix that logs with log_cli, and rejects a crash', async () => {
        const check = checker('pytest -o log_cli=true');
        const fixed = await check(calc('logging.warning("slow") or 1', '2'), '--require verified');
        expect(fixed).toMatchObject({
          verdict: 'passed',
          verifiedBy: [expect.stringMatching(/test_calc.py::test_1$/)],
        });
        expect(await check(calc('0', 'os.abort()'))).toMatchObject({ verdict: 'rejected' });
      });
    });
  },
);
