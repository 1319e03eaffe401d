import { expect, it } from 'vitest';
import { summarise } from '../../src/surfaces/shared/summary.ts';
import { T0, view } from './cli/fake.ts';

const context = { versions: {}, now: T0, failOnOpen: false, agentsFound: [], notes: [] };

function whyItStopped(fields) {
  const { run, ...rest } = view([]);
  const limit = {
    agent: 'claude',
    until: run.deadline,
    isResetKnown: true,
    pauses: 1,
    message: '',
  };
  const stopped = { ...run, phase: 'stopped', reason: 'quota', usageLimits: [limit], ...fields };
  return summarise({ ...rest, run: stopped }, context).exit.why;
}

it('names the usage limit of the agent that stopped the run', () => {
  expect(whyItStopped({ quotaAgent: 'claude', detail: 'limit' })).toContain('claude is paused');
});

it("does not name another agent's usage limit", () => {
  const why = whyItStopped({ quotaAgent: 'claude 2', detail: 'agent claude 2 has no credit' });
  expect(why).not.toContain('is paused');
});

it('finds that agent in a run that 0.7.0 stopped', () => {
  expect(whyItStopped({ detail: 'agent claude has hit its limit' })).toContain('claude is paused');
});
