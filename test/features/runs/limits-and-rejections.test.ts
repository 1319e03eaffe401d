// A cost limit that cannot pay for one attempt is refused with the amount that is needed, and a
// rejection continues its task.
import { describe, expect, it } from 'vitest';
import { dailyProject } from './daily-project.ts';
import { fleetOf } from './repositories.ts';

const notes = (...ids) => [
  ...ids.flatMap((id) => ['-m', `Write note ${id} (id: ${id})`]),
  '--evidence=off',
  '--max-agents=1',
];
const attemptCounts = ({ tasks }) =>
  Object.fromEntries(tasks.map(({ id, attempts }) => [id, attempts.length]));

describe('a cost limit below the cost of one attempt', { timeout: 120_000 }, () => {
  it('starts no run, and is named in the plan', async () => {
    const project = dailyProject({ price: 0.255 });
    const what = 'the cost limit of 0.25 USD is too low: one attempt by one needs 0.255 USD';

    expect(await project.run(...notes('a'), '--max-cost=0.25')).toMatchObject({
      kind: 'policy',
      what,
      next: 'repeat the command with --max-cost 0.255 or more',
    });
    expect((await project.run(...notes('a'), '--limit=one.cost=0.1')).next).toContain(
      '--limit one.cost=0.255',
    );
    expect(
      (await project.json('plan', ...notes('a'), '--agent=one', '--no-sandbox', '--max-cost=0.25'))
        .refusal.what,
    ).toBe(what);
    expect(await (await fleetOf(project.top)).list()).toEqual([]);
  });

  it('resumes no run, and the amount that it names is enough', async () => {
    const project = dailyProject({ price: 1 });
    const needed = 'one attempt by one needs 1.00 USD, so the limit must be at least 2.00 USD';
    expect((await project.run(...notes('a', 'b'), '--max-cost=1')).exit.why).toContain(needed);

    expect((await project.json('resume')).what).toBe(
      `the cost limit of 1.00 USD is too low: ${needed}`,
    );
    const refused = await project.json('resume', '--max-cost=1.99', '--yes');
    expect(refused.next).toBe('skein resume 1 --max-cost 2.00 --yes');
    expect((await (await fleetOf(project.top)).read('1')).value.view.run.sittings).toBe(1);

    expect((await project.json(...refused.next.split(' ').slice(1))).landed).toBe(2);
  });
});

describe('a rejection in a run that has ended', { timeout: 120_000 }, () => {
  it('starts the next attempt, and retries no other task', async () => {
    const project = dailyProject();
    await project.give('Set up CI (id: ci)', 'Break it (id: broken)');

    expect(attemptCounts(await project.json('reject', 'ci', '-m', 'Not like this'))).toEqual({
      ci: 2,
      broken: 1,
    });
    expect((await (await fleetOf(project.top)).verify('1')).value.sound).toBe(true);
  });

  it('resolves in a program when the run has ended again', async () => {
    const project = dailyProject();
    await project.give('Set up CI (id: ci)');
    const runs = await fleetOf(project.top);

    const { value } = await runs.review('1', {
      task: 'ci',
      decision: 'reject',
      comment: 'Not like this',
    });
    expect(value.tasks[0].attempts.map(({ outcome }) => outcome)).toEqual(['refused', 'held']);
  });

  it.each(['--max-cost=1', '--max-cost-day=1'])(
    'is kept and shown if %s leaves no room for an attempt',
    async (limit) => {
      const project = dailyProject({ price: 1 });
      await project.run('-m', 'Set up CI (id: ci)', '--evidence=off', limit);

      expect(attemptCounts(await project.json('reject', 'ci', '-m', 'Not like this'))).toEqual({
        ci: 1,
      });
      expect((await project.json('status')).inbox[0].detail).toContain(
        'rejected in review: Not like this',
      );
    },
  );
});
