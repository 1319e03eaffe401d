/** Checks that run no test, tests that are skipped, and tests that a change makes flaky. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { completionText } from '../../../../src/features/runs/contracts/completion.ts';
import { scratchProject } from '../../../manual/examples.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { outcome, project } from './changes.ts';
import { hookedProject } from './hooked-project.ts';

const suite = (body: string) =>
  `import { describe, test } from 'node:test';\nimport { total } from './total.mjs';\n${body}\n`;
const TOTAL = { 'total.mjs': 'export const total = (a, b) => a + b;\n' };
const ADDS = "test('adds', () => { if (total(1, 2) !== 3) throw new Error('wrong'); });";
const NEEDS_KEY =
  "test('charges', { skip: !process.env.PAY_KEY && 'no payment account' }, () => {});";
const NOTES = { 'notes.txt': 'new\n' };
const SOURCE_ONLY = { altersChecks: false };

describe('a check that runs no test', { timeout: 120_000 }, () => {
  const SELECTS_NONE = 'test ! -e broken && mkdir -p changed && cd changed && node --test';

  it('is unusable, holds a change, and still rejects one that makes it fail', async () => {
    const { baseline, change } = await project({ ...TOTAL, 'a.test.mjs': suite(ADDS) }, [
      SELECTS_NONE,
    ]);
    expect(baseline.unusable).toMatchObject([{ cause: 'It exits with 0, but no test ran' }]);
    expect(outcome(await change(NOTES, SOURCE_ONLY))).toEqual([
      expect.stringMatching(/^unusable-check /),
    ]);
    expect(outcome(await change({ broken: '' }, SOURCE_ONLY))).toEqual([
      expect.stringMatching(/^green-turned-red /),
    ]);
  });

  it('is usable until the project has a test file in its language, and is never called no regression', async () => {
    const files = {
      ...TOTAL,
      'tests/test_a.py': 'def test_a(): pass\n',
      'test/README.md': 'Run test() here.\n',
    };
    const { baseline, change } = await project(files, [SELECTS_NONE]);
    expect(baseline.unusable).toBeUndefined();

    const result = await change(NOTES, SOURCE_ONLY);
    expect(outcome(result)).toEqual([]);
    expect(completionText(result.verdicts, [])).toContain('because no test ran');
    expect(outcome(await change({ 'a.test.mjs': suite(ADDS) }))).toEqual([
      expect.stringMatching(/^unusable-check /),
    ]);
  });

  it('does not count a file in which a filter of node:test selects nothing', async () => {
    const at = hookedProject({ ...TOTAL, 'a.test.mjs': suite(ADDS) });
    expect((await at.check('node --test --test-name-pattern=none')).counts.passed).toBe(0);
  });

  it('passes by its exit code if it names no tests', async () => {
    const { baseline, change } = await project({ 'a.test.mjs': 'assert(true)' }, [
      { run: 'sh -c true', kind: 'tests' },
    ]);
    expect(baseline.unusable).toBeUndefined();
    expect((await change(NOTES, SOURCE_ONLY)).verdicts[0].notCompared).toBeUndefined();
  });

  it("holds the change if it is the task's own", async () => {
    const { change } = await project({ ...TOTAL, 'a.test.mjs': suite(ADDS) }, ['node --test']);
    const result = await change(NOTES, {
      ...SOURCE_ONLY,
      taskChecks: ['node --test --test-name-pattern=none'],
    });
    expect(outcome(result)).toEqual([
      expect.stringMatching(/^unusable-check task check: .* no test ran/),
    ]);
  });

  it('stops skein run and skein check if all tests are skipped, until a task repairs it', async () => {
    const files = {
      ...TOTAL,
      'a.test.mjs': suite(NEEDS_KEY),
      'b.txt': suite(ADDS),
      'skein.yaml': 'checks: [node --test]\n',
    };
    const at = scratchProject({ git: true, files });
    const run = JSON.parse(
      (await at.run(`PAY_KEY=k skein run -m 'Add notes' --agent 'sh:echo new > notes.txt'`)).stdout,
    );
    expect(run.exit.code).toBe(4);
    expect(run.baseline.unusable).toMatchObject([
      {
        cause: 'It exits with 0, but no test ran: 1 test skipped (no payment account)',
        remedy: 'Checks do not get PAY_KEY: add --pass-env PAY_KEY',
      },
    ]);

    const repair = await at.run(`skein run -m 'Fix the tests' --agent 'sh:cp b.txt b.test.mjs'`);
    expect(JSON.parse(repair.stdout).tasks[0].state).toBe('landed');

    at.write(NOTES);
    expect(JSON.parse((await at.run('skein check')).stdout)).toMatchObject({
      exit: 4,
      what: 'no check can judge the change',
    });
  });
});

it(
  'reports skipped tests in skein run, check and land, with the grant that would help',
  { timeout: 120_000 },
  async () => {
    const tests = suite(
      `${ADDS}\n${NEEDS_KEY}\ndescribe('refunds', { skip: 'later' }, () => { test('all', () => {}); });`,
    );
    const at = scratchProject({
      git: true,
      files: { ...TOTAL, 'a.test.mjs': tests, 'skein.yaml': 'checks: [node --test]\n' },
    });
    const skein = async (command: string) => JSON.parse((await at.run(command)).stdout);
    const reasons = '2 tests skipped (later; no payment account)';
    const skipNote = `${reasons}. Checks do not get PAY_KEY: add --pass-env PAY_KEY`;

    const run = await skein(`PAY_KEY=k skein run -m 'Add notes' --agent 'sh:echo new > notes.txt'`);
    expect(run.baseline.verdicts).toMatchObject([{ skipped: 2, skipNote }]);
    expect(run.tasks[0].verdicts).toMatchObject([{ skipped: 2, skipNote }]);
    // The verdict is cached, but the advice depends on the user's environment.
    expect((await skein('skein check skein/1')).notes).toContain(`node --test: ${reasons}`);

    at.write({ 'other.txt': 'moved\n' });
    at.commit();
    expect((await skein('PAY_KEY=k skein land 1')).notes).toContain(`node --test: ${skipNote}`);
  },
);

describe('a test that fails with the change and then passes', { timeout: 180_000 }, () => {
  const HOLD = 'node --test: adds fails in some runs with this change, and in none without it';
  /**
   * A version of the module that is wrong in those runs whose number, from 1, meets the condition.
   */
  const wrongIf = (condition: string) => {
    const counter = JSON.stringify(join(temporaryDirectory('flaky'), 'runs'));
    return {
      'total.mjs': `import fs from 'node:fs';
fs.appendFileSync(${counter}, '.');
const run = fs.statSync(${counter}).size;
export const total = (a, b) => a + b + Number(${condition});\n`,
    };
  };
  const FILES = {
    ...TOTAL,
    'a.test.mjs': suite(ADDS),
    'b.test.mjs': "import test from 'node:test';\ntest('b', () => {});\n",
  };

  it('holds the change if only that fails again, and repeats only its file', async () => {
    const { change, started } = await project(FILES, ['node --test']);
    const result = await change(wrongIf('run % 5 === 1'), SOURCE_ONLY);
    expect(outcome(result)).toEqual([`flaky-test ${HOLD}`]);
    expect(started.filter((command) => command === 'node --test')).toHaveLength(2);
  });

  it('is ignored if it also fails without the change', async () => {
    const flaky = wrongIf('run % 3 === 2');
    const { change } = await project({ ...FILES, ...flaky }, ['node --test']);
    const result = await change(NOTES, SOURCE_ONLY);
    expect(result.flaky).toEqual(['node --test: adds']);
    expect(outcome(result)).toEqual([]);
  });

  it('holds the change if the check names no tests', async () => {
    const script = "import { total } from './total.mjs';\nprocess.exitCode = total(1, 2) - 3;\n";
    const { change } = await project({ ...TOTAL, 'try.mjs': script }, ['node try.mjs']);
    const result = await change(wrongIf('run % 3 === 1'), SOURCE_ONLY);
    expect(outcome(result)).toEqual([expect.stringMatching(/^flaky-test node try.mjs fails/)]);
  });

  it('blames no change of a batch, and is repeated when one is checked alone', async () => {
    const { change } = await project(FILES, ['node --test']);
    const { review, suspects } = await change(wrongIf('run % 4 === 1'), { single: undefined });
    expect(review).toBeUndefined();
    expect(suspects).toEqual(['node --test: adds']);
    expect(outcome(await change(wrongIf('run === 3'), { ...SOURCE_ONLY, suspects }))).toEqual([
      `flaky-test ${HOLD}`,
    ]);
  });

  it('holds the change in skein check, and stops skein land', async () => {
    const at = scratchProject({
      git: true,
      files: { ...FILES, 'skein.yaml': 'checks: [node --test]\n' },
    });
    at.write(wrongIf('run % 4 === 1'));
    const check = JSON.parse((await at.run('skein check --no-sandbox')).stdout);
    expect(check).toMatchObject({
      verdict: 'held',
      needsReview: [{ kind: 'flaky-test', detail: HOLD }],
    });

    at.write(TOTAL);
    await at.run(`skein run -m 'Add notes' --agent 'sh:echo new > notes.txt' --no-sandbox`);
    at.write(wrongIf("fs.existsSync('notes.txt') && run % 4 === 1"));
    at.commit();
    const { stdout, stderr } = await at.run('skein land 1');
    expect(stdout + stderr).toContain('make a test flaky');
  });
});
