import { expect, it } from 'vitest';
import { PendingInputs } from './journal.ts';

it('counts a long series of inputs without effects instead of storing them all', () => {
  const pending = new PendingInputs();
  const input = {
    room: 'work',
    input: { kind: 'timer' as const, key: 't' },
    at: 1,
    causation: null,
    ids: [],
  };
  for (let i = 0; i < 5000; i++) pending.add(input, 'window');
  const { full, window } = pending.take();
  expect(full).toBeNull();
  expect(JSON.parse(window!)).toMatchObject({ skipped: { timer: 904 } });
  expect((JSON.parse(window!) as { inputs: unknown[] }).inputs).toHaveLength(4096);
  expect(pending.take()).toEqual({ full: '{"inputs":[]}', window: null });
});

it('stores only the counts for a commit whose inputs are not journaled', () => {
  const pending = new PendingInputs();
  pending.add(
    { room: 'r', input: { kind: 'timer', key: 'beat' }, at: 1, causation: null, ids: [] },
    'none',
  );
  expect(pending.take()).toMatchObject({
    full: null,
    window: '{"inputs":[],"skipped":{"timer":1}}',
  });
});
