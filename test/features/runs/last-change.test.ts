import { expect, it } from 'vitest';
import { fleetOf, repository, request, shell } from './repositories.ts';

it(
  "gives a run's listener the last state before the run has ended",
  { timeout: 120_000 },
  async () => {
    const top = repository('last-change', { 'skein.yaml': 'checks: ["true"]\n' });
    const runs = await fleetOf(top);
    const wish = request(top, {
      messages: ['one'],
      agents: [{ ...shell('writer', 'echo one >note'), timeoutMs: 100_000 }],
      sandbox: false,
    });
    const { value: live } = await runs.start((await runs.prepare(wish)).value);
    let last;
    live.onChange((view) => (last = view));

    const { run } = await live.ended;
    expect(run.phase).toBe('finished');
    expect(last.run).toEqual(run);
  },
);
