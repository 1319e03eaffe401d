import { expect, onTestFinished, test, vi } from 'vitest';
import { handlerOperationId } from '../../names.ts';
import { JoinedCommits } from './joined-commits.ts';

const caller = { agent: 'rollout', message: 'a'.repeat(32), partition: 0 };

test.each([
  ["a handler's action", handlerOperationId(caller, 'b'.repeat(32)), 'switch', true],
  ["a record's action", handlerOperationId(caller, 'skein-work/c'), 'switch', true],
  ['a stable key', 'order-7', 'charge', true],
  ['a key that may be reused', 'daily', 'switch', false],
])(
  'a week after committing %s, a member refuses to run the same id again unless the id is reusable',
  (_, id, action, isRefused) => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => vi.useRealTimers());
    const commits = new JoinedCommits(undefined, [
      { type: 'switch' },
      { type: 'charge', stableKeys: true },
    ]);
    commits.open({ id, action, run: 'first', payload: null });
    commits.store('first');
    vi.advanceTimersByTime(7 * 86_400_000);
    commits.open({ id, action, run: 'restored', payload: null });
    expect(commits.refusal('restored')).toBe(
      isRefused ? `it may have already committed ${id}` : null,
    );
  },
);
