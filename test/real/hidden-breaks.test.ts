/** Changes that break tested behaviour while every check stays green. */
import { describe, expect, it } from 'vitest';
import { outcome, project } from '../features/runs/checks/changes.ts';

const GOOD = 'add() { echo $(($1 + $2)); }\n';
const BAD = 'add() { echo $(($1 * $2)); }\n';
const ADDS = '[ $(add 2 3) = 5 ]';
/** A TAP file with one test, in shell, which starts much faster than Node. */
const tap = (condition: string, code = 'src/add.sh'): string =>
  `. ./${code}\necho TAP version 13\nif ${condition}; then echo ok - adds; else echo not ok - adds; exit 1; fi\n`;
const bare = (condition: string): string => `. ./src/add.sh\n${condition}\n`;
const HELD = [expect.stringMatching(/^edited-test /)];

describe('a test that one task weakens', () => {
  const FILES = { 'src/add.sh': GOOD, 'test/all.sh': tap(ADDS) };

  it('still sends a later task that breaks its original version to review, alone or in a batch', async () => {
    const { change, land } = await project(FILES, ['sh test/all.sh']);
    expect(outcome(await change({ 'test/all.sh': tap('true') }, { task: 'tidy' }))).toEqual([]);
    land();
    expect(outcome(await change({ note: '' }, { altersChecks: false }))).toEqual([]);
    land();
    const held = [
      'edited-test sh test/all.sh: the previous version of "adds" fails on the new code (edited by task tidy)',
    ];
    expect(outcome(await change({ 'src/add.sh': BAD }, { single: undefined }))).toEqual(held);
    expect(outcome(await change({ 'src/add.sh': BAD }, { altersChecks: false }))).toEqual(held);
    land();
    expect(outcome(await change({ note: 'more' }, { altersChecks: false }))).toEqual([]);
  });

  it('is no longer enforced in its original version once the edit is approved', async () => {
    const { change, land, started } = await project(FILES, ['sh test/all.sh']);
    expect(outcome(await change({ 'src/add.sh': BAD, 'test/all.sh': tap('true') }))).toEqual(HELD);
    land();
    await change({ note: '' }, { altersChecks: false });
    expect(started.filter((program) => program !== 'git')).toEqual(['sh test/all.sh']);
  });
});

describe('a file that could be either source or test', () => {
  it('is treated as source although its path looks like a test', async () => {
    const code = 'src/snapshot/add.sh';
    const { change } = await project({ [code]: GOOD, 'tests/all.sh': tap(ADDS, code) }, [
      'sh tests/all.sh',
    ]);
    expect(outcome(await change({ [code]: BAD, 'tests/all.sh': tap('true', code) }))).toEqual(HELD);
    expect(
      outcome(await change({ [code]: `${GOOD}\n`, 'tests/all.sh': tap(`${ADDS} && true`, code) })),
    ).toEqual([]);
  });

  it('is treated as source although a check script runs it', async () => {
    const { change } = await project({ 'tool.sh': 'true', 'run.sh': 'sh tool.sh' }, ['sh run.sh']);
    expect(outcome(await change({ 'tool.sh': 'false', 'run.sh': 'sh tool.sh || true' }))).toEqual(
      HELD,
    );
  });

  it('is treated as a check script although it is in a source directory', async () => {
    const { change, land } = await project({ 'src/add.sh': GOOD, 'lib/smoke.sh': bare(ADDS) }, [
      'sh lib/smoke.sh',
    ]);
    expect(outcome(await change({ 'src/add.sh': BAD, 'lib/smoke.sh': 'true' }))).toEqual(HELD);
    expect(outcome(await change({ 'lib/smoke.sh': 'true' }))).toEqual([]);
    land();
    expect(outcome(await change({ 'src/add.sh': BAD }, { altersChecks: false }))).toEqual(HELD);
  });

  it('is treated as an expected value if only tests read it', async () => {
    const { change } = await project(
      {
        'src/add.sh': GOOD,
        'samples/sum.out': '5',
        'test/all.sh': tap('[ $(add 2 3) = $(cat samples/*.out) ]'),
      },
      ['sh test/all.sh'],
    );
    expect(outcome(await change({ 'src/add.sh': BAD, 'samples/sum.out': '6' }))).toEqual(HELD);
  });

  it('is treated as source if the source reads it too', async () => {
    const { change } = await project(
      {
        'src/add.sh': 'add() { cat sum.txt; }',
        'sum.txt': '5',
        'test/all.sh': `# reads sum.txt\n${tap(ADDS)}`,
      },
      ['sh test/all.sh'],
    );
    expect(
      outcome(
        await change({ 'src/add.sh': 'add() { cut -s -d= -f2 sum.txt; }', 'sum.txt': 'sum=5' }),
      ),
    ).toEqual([]);
  });
});

describe('a check whose output has no test names', () => {
  it('cannot be passed by adding an early exit to the code', async () => {
    const { change } = await project({ 'src/add.sh': GOOD, 'test/all.sh': bare(ADDS) }, [
      'sh test/all.sh',
    ]);
    expect(outcome(await change({ 'src/add.sh': `${BAD}exit 0\n` }))).toEqual([
      expect.stringMatching(/^removed-test .*new exit/),
    ]);
    expect(outcome(await change({ 'src/add.sh': `${GOOD}stop() { exit 0; }\n` }))).toEqual([]);
  });

  it('must still print that it passed', async () => {
    const { change } = await project(
      { 'src/add.sh': GOOD, 'test/all.sh': bare(`${ADDS} && echo all ok`) },
      ['sh test/all.sh'],
    );
    expect(outcome(await change({ 'src/add.sh': 'exec true' }))).toEqual([
      expect.stringMatching(/^removed-test .*no longer prints/),
    ]);
  });

  it('cannot be fixed by editing the check itself', async () => {
    const { change } = await project({ 'src/add.sh': BAD, 'test/all.sh': bare(ADDS) }, [
      'sh test/all.sh',
    ]);
    const repairs = { mends: ['sh test/all.sh'] };
    expect(outcome(await change({ 'test/all.sh': 'true' }, repairs))).toEqual(HELD);
    expect(outcome(await change({ 'src/add.sh': GOOD }, repairs))).toEqual([
      'verified sh test/all.sh',
    ]);
  });

  it("cannot be passed by rewriting it if it is the task's own check", async () => {
    const { change } = await project({ 'src/add.sh': BAD, 'accept.sh': bare(ADDS) }, ['true']);
    const own = { taskChecks: ['sh accept.sh'], claims: ['accept.sh'] };
    expect(outcome(await change({ 'accept.sh': 'true' }, own))).toEqual(HELD);
  });

  it('may not trade one failing test for another', async () => {
    const script =
      'echo "FAILED test_a.py::$(cat broken)"; echo "1 failed, 1 passed in 0.1s"; exit 1';
    const { change } = await project({ broken: 'test_one', 'run.sh': script }, ['sh run.sh']);
    expect(outcome(await change({ note: '' }))).toEqual([]);
    expect(outcome(await change({ broken: 'test_two' }))).toEqual([
      'test-failed sh run.sh: test_a.py::test_two',
    ]);
  });
});

describe('a test that was flaky at the baseline', () => {
  const unstable = ['sh test/all.sh: adds'];

  it('sends a change to review if it never passes with that change, also in its previous version', async () => {
    const { change } = await project({ 'src/add.sh': GOOD, 'test/all.sh': tap(ADDS) }, [
      'sh test/all.sh',
    ]);
    expect(outcome(await change({ 'src/add.sh': BAD }, { unstable }))).toEqual([
      'unusable-check sh test/all.sh: adds is flaky, and failed all 5 runs with this change',
    ]);
    expect(
      outcome(await change({ 'src/add.sh': BAD, 'test/all.sh': tap('true') }, { unstable })),
    ).toEqual(HELD);
  });

  it('does not block a change once it passes', async () => {
    const { repository, change } = await project({ 'src/add.sh': GOOD, 'test/all.sh': tap(ADDS) }, [
      'sh test/all.sh',
    ]);
    const third = `add() { echo >> '${repository.home}/runs'; [ $(wc -l < '${repository.home}/runs') = 3 ] && echo 5; }`;
    const result = await change({ 'src/add.sh': third }, { unstable });
    expect(outcome(result)).toEqual([]);
    expect(result.flaky).toEqual(unstable);
  });
});

it('a run that began without checks runs the tests that a task adds, unless checks were switched off', async () => {
  const files = {
    'test/all.sh': tap(ADDS),
    'package.json': '{"scripts":{"test":"sh test/all.sh"}}',
  };
  const { change, land } = await project({ 'src/add.sh': GOOD });
  expect((await change(files)).verdicts).toMatchObject([{ check: 'npm test', status: 'green' }]);
  land();
  expect(outcome(await change({ 'src/add.sh': BAD }, { altersChecks: false }))[0]).toBe(
    'test-failed npm test: adds',
  );
  const off = await project({ 'src/add.sh': GOOD, ...files }, []);
  expect((await off.change({ 'src/add.sh': BAD })).verdicts).toEqual([]);
});
