import { describe, expect, test } from 'vitest';
import { runCredit } from '../../../src/features/runs/history/reputation/credit.ts';
import { attempt, task, view } from '../../surfaces/cli/fake.ts';

describe("the credit for a run's fixed findings", () => {
  const vet = (closed: readonly string[]) => ({
    closed,
    more: 0,
    violations: [],
    failure: '',
    testFiles: 0,
    durationMs: 1,
  });

  test('is divided among the agents whose valid candidates fixed them', () => {
    const run = view([
      task('t', 'title', {
        attempts: [
          attempt({ agent: 'a', vet: vet(['x', 'y', 'z']), outcome: 'landed' }),
          attempt({ agent: 'b', vet: vet(['x', 'other']), outcome: 'outscored' }),
          attempt({ agent: 'c', vet: vet(['x', 'y']), outcome: 'refused' }),
        ],
      }),
      task('u', 'title', {
        state: 'open',
        attempts: [attempt({ agent: 'b', vet: vet(['w']), outcome: 'refused' })],
      }),
    ]);
    expect(runCredit(run)).toEqual({
      items: 3,
      unlisted: 0,
      shares: [
        { agent: 'a', share: 2.5 },
        { agent: 'b', share: 0.5 },
        { agent: 'c', share: 0 },
      ],
    });
  });
});
