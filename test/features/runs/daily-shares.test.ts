/**
 * Runs that share the default daily budget, as MCP and A2A start them. A file outside Skein counts
 * the attempts.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { callHost, repositoryPlaces } from '../../../src/runtime/embedded/index.ts';
import { until } from '../../support/poll.ts';
import { fleetOf, repository, request, shell } from './repositories.ts';

const USD = 1e6;
const FOR_CLIENT = { costDayMax: 20 * USD, costDayFrom: 'default' };

/** An attempt waits while the file `gate` exists, and fails if its task says so. */
async function scene(price) {
  const top = repository('shares', { 'skein.yaml': 'checks: ["true"]\n' });
  const [log, gate] = ['log', 'gate'].map((name) => join(dirname(top), name));
  const script = `echo "$SKEIN_TASK" | head -1 >>${log}; while [ -e ${gate} ]; do sleep 0.1; done
    case "$SKEIN_TASK" in fail*) exit 1;; esac; echo note >"note-$(date +%N).txt"`;
  const agents = [
    {
      ...shell('a', script),
      timeoutMs: 100_000,
      attemptPrice: price === null ? null : price * USD,
    },
  ];
  const runs = await fleetOf(top);
  const start = async (messages, more = FOR_CLIENT) => {
    const wish = request(top, {
      messages,
      agents,
      sandbox: false,
      agentsMax: 1,
      attemptsMax: 1,
      ...more,
    });
    return runs.start((await runs.prepare(wish)).value);
  };
  const attempts = () => (existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : []);
  return { top, gate, start, attempts };
}

it('lets concurrent runs use up the budget, and no more', { timeout: 120_000 }, async () => {
  const { gate, start, attempts } = await scene(5);
  writeFileSync(gate, '');
  const started = [];
  for (const name of ['a', 'b', 'c']) {
    started.push(await start([1, 2, 3].map((n) => `${name}${n}`)));
  }
  expect((await start(['d'])).problem.what).toBe(
    'the daily budget of 20.00 USD is spent or reserved',
  );
  rmSync(gate);

  await Promise.all(started.map(({ value }) => value.ended));
  expect(attempts()).toHaveLength(4);
});

it(
  'gives a lone run the whole budget, without more attempts or time',
  { timeout: 120_000 },
  async () => {
    const { start, attempts } = await scene(5);
    const { value: live } = await start(['fail', 'two', 'three', 'four']);
    const { deadline } = live.view().run;
    const phases = new Set();
    live.onChange(({ run }) => phases.add(run.phase));

    const { run } = await live.ended;
    expect(attempts().toSorted()).toEqual(['fail', 'four', 'three', 'two']);
    expect(run).toMatchObject({ phase: 'finished', spent: 20 * USD, sittings: 2, deadline });
    expect(phases).not.toContain('stopped');
  },
);

it(
  'does not continue a run that is asked to stop while its share runs out',
  { timeout: 120_000 },
  async () => {
    const { top, start } = await scene(6);
    const check = join(dirname(top), 'check.sh');
    writeFileSync(check, `ls note-* || exit 1; while [ ! -e ${check}.done ]; do sleep 0.1; done`);
    const { value: live } = await start([`one (checks: sh ${check})`, 'two']);
    await until(() => live.view().run.reason === 'budget', { timeout: 30_000 });
    await callHost(repositoryPlaces(top).hostFile(live.run), { verb: 'drain' }, 5000);
    writeFileSync(`${check}.done`, '');

    expect((await live.ended).run).toMatchObject({
      phase: 'stopped',
      reason: 'budget',
      sittings: 1,
    });
  },
);

it(
  "starts beside a person's run that has only the default limit",
  { timeout: 120_000 },
  async () => {
    const { gate, start } = await scene(1);
    writeFileSync(gate, '');
    const started = [await start(['mine'], {}), await start(['theirs'])];
    rmSync(gate);

    const views = await Promise.all(started.map(({ value }) => value.ended));
    expect(views.map(({ run }) => run.landed)).toEqual([1, 1]);
  },
);

it('does not stop a script that reports no cost', { timeout: 120_000 }, async () => {
  const { start } = await scene(null);
  const { value: live } = await start(['one', 'two']);
  expect((await live.ended).run).toMatchObject({ phase: 'finished', landed: 2 });
});
