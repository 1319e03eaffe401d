/** A reviewer that proves its objections with tests, in a run and in `skein check`. */
import { execSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { runCli } from '../../fleet/places.ts';
import { skeinInProcess } from '../process.ts';
import { git } from '../repositories.ts';
import {
  BREAKING_FIX,
  FIX,
  INCOMPLETE_FIX,
  manifest,
  project,
  REPRODUCTION,
  run,
  scripted,
  testOf,
  write,
} from './project.ts';

/** Does the task, but no longer reads a number with a unit. */
const REGRESSING_FIX = write('parse.js', 'export const parse = (text) => Number(text);\n');
const UNIT_TEST = testOf('unit.test.js', ['a unit', '3px', 3]);
const SIGN_TEST = testOf('sign.test.js', ['a sign', '-4', -4]);
const COMMAND = manifest({ command: 'node --test {files}' });
const HOLD = 'echo "VERDICT: HOLD units are lost"';
const PASS = 'echo "VERDICT: PASS"';
const REGRESSION = [{ test: 'a unit', isRegression: true }];

async function review(fixes, reviews, { reproductions = [], args = [], files = {} } = {}) {
  const top = project(files);
  const fixer = scripted(top, 'fixer', ...fixes);
  const critic = scripted(top, 'critic', ...reviews);
  const reproduce =
    reproductions.length === 0
      ? []
      : ['--reproduce', scripted(top, 'author', ...reproductions).command];
  const result = await run(
    top,
    '--agent',
    fixer.command,
    '--reviewer',
    critic.command,
    '--evidence=off',
    ...reproduce,
    ...args,
  );
  return {
    ...result,
    top,
    fixer,
    critic,
    landed: () => git(top, 'diff', '--name-only', 'main', 'skein/1').split('\n'),
  };
}

describe('a shown objection', () => {
  it('goes back with its source, and its test lands with the repair', async () => {
    const requirements = [
      { text: 'blank is 0', tests: ['empty'] },
      { text: 'the README says so', untestable: 'it is prose' },
    ];
    const otherEdits = 'echo broken | tee parse.js parse.test.js notes.txt\n';
    const { top, task, outcomes, fixer, critic, landed } = await review(
      [INCOMPLETE_FIX, REGRESSING_FIX, FIX],
      [UNIT_TEST + COMMAND + otherEdits + HOLD],
      { reproductions: [REPRODUCTION + manifest({ requirements })] },
    );

    expect(outcomes).toEqual(['reproduced', 'sent-back', 'sent-back', 'landed']);
    expect(fixer.prompts()[1]).toContain("assert.equal(parse('  '), 0)");
    expect(critic.prompts()).toEqual([
      expect.stringMatching(/Number\(text\)[^]*node --test[^]*the README says so \(it is prose\)/),
    ]);
    expect(fixer.prompts()[2]).toMatch(/a regression: a unit[^]*parse\('3px'\)/);
    expect(task.evidence).toMatchObject({
      label: 'confirmed',
      reviewer: { repaired: REGRESSION, committed: ['unit.test.js'] },
    });
    expect(landed()).toEqual(['blank.test.js', 'parse.js', 'unit.test.js']);
    expect((await skeinInProcess(top, ['verify'])).code).toBe(0);
  });

  it('is held with both sides if the agent stands by its change, and only passing tests are committed', async () => {
    const { top, task, outcomes, landed } = await review(
      [REGRESSING_FIX, 'echo Units are typing errors'],
      [UNIT_TEST + SIGN_TEST + HOLD],
    );
    expect(outcomes).toEqual(['sent-back', 'held']);
    expect(task.needsReview).toEqual([
      { kind: 'reviewer', detail: 'critic shows a regression: a unit' },
    ]);
    const { out } = await runCli(['review', '1', task.id], true, { cwd: top });
    expect(out).toMatch(/units are lost[^]*parse\('3px'\)[^]*NaN[^]*Units are typing errors/);

    expect((await skeinInProcess(top, ['approve', task.id])).code).toBe(0);
    expect(landed()).toEqual(['parse.js', 'sign.test.js']);
  });

  it.each([
    ['breaks the checks', BREAKING_FIX, ['held', 'refused'], []],
    ['fails the reproduction', INCOMPLETE_FIX, ['reproduced', 'held', 'outscored'], [REPRODUCTION]],
    [
      'writes a weaker test of the same name',
      testOf('unit.test.js', ['a unit', '3', 3]),
      ['sent-back', 'held'],
      [],
    ],
  ])('holds the change if the answer %s', async (_, answer, expected, reproductions) => {
    const { task, outcomes } = await review(
      [REGRESSING_FIX, answer],
      [UNIT_TEST + COMMAND + HOLD],
      { reproductions },
    );
    expect(outcomes).toEqual(expected);
    expect(task.evidence.reviewer.objections).toEqual(REGRESSION);
  });

  it('is a missed case if it fails on the base too, and starts no attempt beyond the limit', async () => {
    const tabs = testOf('tabs.test.js', ['tabs', '\\t', 0]);
    const { task, outcomes } = await review([INCOMPLETE_FIX], [tabs + PASS], {
      args: ['--max-attempts=1'],
    });
    expect(outcomes).toEqual(['held']);
    expect(task.needsReview[0].detail).toBe('critic shows a missed case: tabs');
  });

  it('is named by its file if the runner names no tests', async () => {
    const script = write(
      'unit.test.js',
      "import { parse } from './parse.js';\nif (parse('3px') !== 3) throw new Error('lost');\n",
    );
    const { task } = await review(
      [REGRESSING_FIX, FIX],
      [script + manifest({ command: 'node {files}' }) + HOLD],
    );
    expect(task.evidence.reviewer.repaired).toEqual([{ test: 'unit.test.js', isRegression: true }]);
  });

  it('keeps the admission of unfinished work through the repair', async () => {
    const { task } = await review(
      [`${REGRESSING_FIX}echo "I could not finish the task."`, FIX],
      [UNIT_TEST + HOLD],
    );
    expect(task.evidence.reviewer.repaired).toEqual(REGRESSION);
    expect(task.needsReview).toMatchObject([{ kind: 'incomplete' }]);
  });

  it('holds a repair whose test passes alone and fails among the checks', async () => {
    const fragile = `${UNIT_TEST}echo "test('alone', () => assert.ok(process.env.ALONE));" >> unit.test.js\n`;
    const { task } = await review(
      [REGRESSING_FIX, FIX],
      [fragile + manifest({ command: 'ALONE=1 node --test {files}' }) + HOLD],
    );
    expect(task.needsReview).toEqual([
      { kind: 'reviewer', detail: expect.stringContaining('pass alone') },
    ]);
  });

  it('leaves a further opinion standing after the repair', async () => {
    const { task } = await review(
      [REGRESSING_FIX, FIX],
      [`${UNIT_TEST}echo "1. OPINION: the README is outdated"\n${PASS}`],
    );
    expect(task.needsReview).toEqual([
      { kind: 'reviewer', detail: 'critic: the README is outdated (an opinion: no test shows it)' },
    ]);
  });
});

describe("a reviewer's test that shows nothing", () => {
  it.each([
    ['passes', SIGN_TEST, 'no test shows it'],
    [
      'does not load',
      write('bad.test.js', "import './missing.js';\n") + COMMAND,
      'they did not run',
    ],
    [
      'has an unknown command',
      UNIT_TEST + manifest({ command: 'no-such-runner' }),
      'they did not run',
    ],
  ])('leaves an opinion if it %s', async (_, script, why) => {
    const { task, outcomes } = await review([FIX], [script + HOLD]);
    expect(outcomes).toEqual(['held']);
    expect(task.needsReview[0].detail).toMatch(
      new RegExp(`units are lost \\(an opinion: .*${why}`),
    );
  });

  it.each([
    ['would need review', `${SIGN_TEST}echo "test.skip('later', () => {});" >> sign.test.js\n`, []],
    ['the checks fail', SIGN_TEST, ['--check', 'node --test', '--check', 'test ! -f sign.test.js']],
  ])('is left out of the commit with the reason "%s"', async (why, script, args) => {
    const { task, landed } = await review([FIX], [script + COMMAND + PASS], { args });
    expect(task.evidence.reviewer).toMatchObject({
      committed: [],
      leftOut: expect.stringContaining(why),
    });
    expect(landed()).toEqual(['parse.js']);
  });
});

describe('the reviewer', () => {
  it('does not start on a change that fails the reproduction', async () => {
    const { task, critic } = await review([INCOMPLETE_FIX], [PASS], {
      reproductions: [REPRODUCTION],
      args: ['--max-attempts=1'],
    });
    expect(task.state).toBe('held');
    expect(critic.prompts()).toEqual([]);
  });

  it('starts once a corrected reproduction passes', async () => {
    const reproductions = [
      REPRODUCTION.replace("equal(parse('7')", "equals(parse('7')"),
      REPRODUCTION,
    ];
    const { task } = await review([REGRESSING_FIX], [UNIT_TEST + HOLD], {
      reproductions,
      args: ['--max-attempts=1'],
    });
    expect(task.needsReview).toEqual([
      { kind: 'reviewer', detail: 'critic shows a regression: a unit' },
    ]);
  });
});

describe('skein check --reviewer', () => {
  const changed = (fix, limits = {}) => {
    const agents = {
      critic: { command: `git diff | grep -q Number || exit 9\n${UNIT_TEST}${HOLD}`, price: 0.25 },
    };
    const top = project({ 'skein.yaml': JSON.stringify({ agents, limits }) });
    execSync(fix, { cwd: top });
    return {
      top,
      check: (...args) =>
        skeinInProcess(top, ['check', '--reviewer', 'critic', '--evidence=off', ...args]),
    };
  };

  it('reports an objection with its test, changes nothing, and spends from the daily budget', async () => {
    const { top, check } = changed(REGRESSING_FIX, { 'cost-day': 0.4 });
    const state = () =>
      ['status --porcelain', 'for-each-ref', 'count-objects'].map((line) =>
        git(top, ...line.split(' ')),
      );
    const before = state();
    expect(await check()).toMatchObject({
      code: 1,
      document: {
        verdict: 'held',
        evidence: { reviewer: { objections: REGRESSION, committed: [] } },
        review: {
          cost: 250_000,
          files: [{ path: 'unit.test.js', text: expect.stringContaining('3px') }],
        },
      },
    });
    expect(state()).toEqual(before);
    expect((await check()).code).toBe(3);
  });

  it('pays for no review of a rejected change', async () => {
    const { document } = await changed(BREAKING_FIX).check();
    expect(document.verdict).toBe('rejected');
    expect(document.review).toBeUndefined();
  });

  it('obeys a cost limit and a halt of its agent', async () => {
    const { top, check } = changed(REGRESSING_FIX);
    expect((await check('--max-cost=0.1')).code).toBe(3);
    await skeinInProcess(top, ['halt', 'agent/critic']);
    expect((await check()).code).toBe(3);
  });
});
