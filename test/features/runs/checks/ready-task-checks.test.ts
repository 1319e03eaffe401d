import { describe, expect, it } from 'vitest';
import { groupingReadyTaskChecks } from '../../../../src/features/runs/checks/ready-task-checks.ts';
import { outcome, project } from './changes.ts';

const looks = ['a', 'b', 'c', 'd', "it's"].map((word, i) => ({
  task: `t${i}`,
  command: `grep -qx "${word}" note`,
}));
const NOTE = "a\nb\nc\nd\nit's\n";

async function checked(edits, guards) {
  const { change, started } = await project({ note: NOTE });
  const check = groupingReadyTaskChecks((payload) =>
    change(edits, { guards: payload.guards, altersChecks: false }),
  );
  const result = await check({ guards }, null);
  return {
    result,
    verdicts: result.verdicts.map(({ check: name, status }) => `${name} ${status}`),
    started,
  };
}

describe('the checks of many landed tasks', () => {
  it('run as one process with one verdict if they only read files', async () => {
    const { result, verdicts, started } = await checked({ other: 'x' }, looks);
    expect(outcome(result)).toEqual([]);
    expect(started.filter((line) => line.includes('grep'))).toHaveLength(1);
    expect(verdicts).toEqual(['checks of landed tasks green']);
  });

  it('name every task that a change would undo', async () => {
    const { result, verdicts } = await checked({ note: 'b\nc\nd\n' }, looks);
    expect(outcome(result)).toEqual([
      expect.stringContaining('undo task t0,'),
      expect.stringContaining('undo task t4,'),
    ]);
    expect(verdicts).toEqual([
      `check of task t0: ${looks[0].command} red`,
      `check of task t4: ${looks[4].command} red`,
      'other checks of landed tasks green',
    ]);
  });

  it('keep their order around a check that builds', async () => {
    const built = [
      { task: 'build', command: 'cp note copy' },
      { task: 'look', command: 'cmp note copy' },
    ];
    const { result, started } = await checked({ other: 'x' }, [...looks, ...built]);
    expect(outcome(result)).toEqual([]);
    expect(started.filter((line) => line.includes('note')).slice(-2)).toEqual([
      'cp note copy',
      'cmp note copy',
    ]);
  });
});
