import { expect, it } from 'vitest';
import { FailingAgents } from './failing-agents.ts';

it('pauses an agent after eight consecutive failures, and gives up if one more attempt fails', () => {
  const failing = new FailingAgents();
  const calls: number[] = [];
  let now = 1_000;
  for (let task = 0; task < 100; task++) {
    const answer = failing.admit('claude', now);
    if (answer === 'give up') break;
    if (answer !== null) {
      now = answer;
      continue;
    }
    calls.push(now);
    failing.recordFailure('claude', '401: log in first\nmore', now);
  }
  expect(calls).toHaveLength(9);
  expect(calls.at(-1)! - calls.at(-2)!).toBe(10_000);
  expect(failing.describeFailures('claude')).toBe(
    'agent claude failed 9 times in a row and changed nothing: 401: log in first',
  );
});

it('never pauses an agent that succeeds between failures', () => {
  const failing = new FailingAgents();
  for (let task = 0; task < 50; task++) {
    expect(failing.admit('claude', task)).toBeNull();
    if (task % 8 === 7) failing.recordSuccess('claude');
    else failing.recordFailure('claude', 'no', task);
  }
});
