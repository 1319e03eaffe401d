/** A lifted halt has stages for the work that it stopped, and for nothing else. */
import { expect, it } from 'vitest';
import { unfinishedSince } from '../../../src/features/runs/core/index.ts';
import { fleetOf, repository, request, runToEnd, shell } from '../../features/runs/repositories.ts';

const FILES = { 'skein.yaml': 'checks: ["test -f skein.yaml"]\n' };
/** During a staged resume, its failure halts the run again. */
const FAILS_ONCE = '[ -n "$SKEIN_FAILURE" ] || exit 1; touch done';

async function haltAndLift(fleet, scope, id) {
  expect(await fleet.halt({ scope, level: 'HALTED', reason: 'a test', key: null })).toMatchObject({
    ok: true,
  });
  expect(await fleet.resumeHalt(id, 'looked', null)).toMatchObject({
    ok: true,
    value: { over: true },
  });
}

it('a run that starts after halts of any scope were lifted retries a failed attempt', async ({
  annotate,
}) => {
  await annotate('a whole run');
  const top = repository('later', FILES);
  const fleet = await fleetOf(top);
  for (const [i, scope] of ['global', 'agent/flaky', 'client/x'].entries()) {
    await haltAndLift(fleet, scope, `halt/${2 * i + 1}`);
  }
  const agents = [shell('flaky', FAILS_ONCE)];
  const { view } = await runToEnd(
    top,
    request(top, { messages: ['one'], agents, scopes: ['client/x'], sandbox: false }),
  );
  expect(view.run.reason).toBe('done');
  expect(view.run.landed).toBe(1);
  expect(view.tasks[0].attempts.length).toBe(2);
});

it('a run that waited for a reply during a halt retries a failed attempt afterwards', async ({
  annotate,
}) => {
  await annotate('two sessions of a run');
  const top = repository('reply', FILES);
  const agents = [
    shell(
      'flaky',
      `case "$SKEIN_PROMPT" in *purple*) ${FAILS_ONCE};; *) echo 'Which colour?';; esac`,
    ),
  ];
  const { fleet, view } = await runToEnd(
    top,
    request(top, { messages: ['one'], agents, sandbox: false }),
  );
  expect(view.run.reason).toBe('input');
  await haltAndLift(fleet, 'global', 'halt/1');
  const replied = await fleet.reply('1', view.tasks[0].spec.id, 'purple');
  expect((await replied.value.resumed.ended).run).toMatchObject({ reason: 'done', landed: 1 });
});

it.for([
  ['ended by itself', { reason: 'done' }, ['landed'], null],
  ['was stopped before any attempt', {}, [], 1],
  ['was stopped in an attempt', {}, ['landed', 'interrupted'], 20],
  ['was stopped in two attempts in a row', {}, ['interrupted', 'interrupted'], 10],
  ['was drained', { reason: 'drained' }, ['failed', 'landed'], 20],
  ['crashed', { reason: '', endedAt: null }, ['interrupted', 'landed', 'running'], 30],
  [
    'ran out of time while an agent was halted',
    { reason: 'time', held: ['agent/a'] },
    ['interrupted'],
    10,
  ],
] as const)(
  'computes the start time of the unfinished work, if any, in a run that %s',
  ([, fields, outcomes, since]) => {
    const attempts = outcomes.map((outcome, i) => ({ outcome, startedAt: 10 * (i + 1) }));
    expect(
      unfinishedSince({ reason: 'killed', startedAt: 1, endedAt: 99, ...fields }, [
        { state: 'ready', attempts },
      ]),
    ).toBe(since);
  },
);
