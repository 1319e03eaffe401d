import { expect, it } from 'vitest';
import { pendingMemoryAction } from './pending-memories.ts';

/** An outcome with `+` is resumable. The proposal is that of the first attempt. */
it.each([
  ['landed', 'landed', 'learn'],
  ['interrupted+ asked+ continued+ landed', 'landed', 'learn'],
  ['interrupted landed', 'landed', 'drop'],
  ['refused+ landed', 'landed', 'drop'],
  ['asked+ refused landed', 'landed', 'drop'],
  ['conflict landed', 'landed', 'drop'],
  ['outscored landed', 'landed', 'drop'],
  ['candidate running', 'working', 'wait'],
  ['interrupted+', 'ready', 'wait'],
  ['held', 'held', 'wait'],
  ['held', 'failed', 'drop'],
  ['agent-failed', 'open', 'drop'],
])(
  'after the attempts "%s" of a task that is %s, the outcome for a proposed memory is: %s',
  (outcomes, state, fate) => {
    const attempts = outcomes.split(' ').map((one, i) => ({
      fence: i + 1,
      outcome: one.replace('+', ''),
      resumable: one.endsWith('+'),
    }));
    expect(
      pendingMemoryAction(
        { kind: 'proposal', fence: 1 },
        { state, fence: attempts.length, attempts },
      ),
    ).toBe(fate);
  },
);
