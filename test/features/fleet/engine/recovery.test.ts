/**
 * What a flow finds when it opens: a crash, a graceful close, or the records of the first release.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { agent, defineContract, openHost, type Actor, Type } from '../../../../src/entry/index.ts';
import { flowHome } from './fixture.ts';

const data = Type.Object({ key: Type.String(), n: Type.Integer() });
const Job = defineContract('test.event.job.v1', data, { orderingKey: 'key' });
const Sum = defineContract('test.event.sum.v1', data);

it('dead-letters a message that crashes the process, and finishes the others', async ({
  annotate,
}) => {
  await annotate('starts a real process until it survives');
  const { home } = flowHome();
  const run = () =>
    spawnSync(
      process.execPath,
      ['--disable-warning=ExperimentalWarning', join(import.meta.dirname, 'poison.ts'), home],
      {
        encoding: 'utf8',
      },
    );
  let [last, crashes] = [run(), 0];
  for (; last.signal === 'SIGKILL' && crashes < 8; last = run()) crashes += 1;
  expect(last.stderr).toBe('');
  expect(JSON.parse(last.stdout)).toEqual({
    letters: [['poison', expect.stringContaining('the process ended 2 times')]],
    done: 2,
  });
  expect(readFileSync(join(home, 'steps'), 'utf8').trim().split('\n').toSorted()).toEqual([
    'a',
    'b',
    'poison',
  ]);
}, 120_000);

it('does not count a graceful close as a crash of the running message', async () => {
  const { open } = flowHome();
  const attempts: number[] = [];
  for (let n = 0; n < 4; n++) {
    const started = Promise.withResolvers<void>();
    const worker = agent(
      'worker',
      { inputs: [Job], maxAttempts: 1 },
      async (_, { attempt, signal }) => {
        attempts.push(attempt);
        started.resolve();
        await once(signal, 'abort');
      },
    );
    const flow = await open({ inputs: [Job], agents: [worker] });
    await flow.send(Job, { key: 'a', n: 1 }, 'once');
    await started.promise;
    await flow.close();
  }
  expect(attempts).toEqual([1, 1, 1, 1]);
});

it('resumes the running and queued messages, the state and the outputs that were stored in format version 1', async () => {
  const { home, open } = flowHome();
  const message = (n: number, type = Job.type) => {
    const id = String(n).repeat(32);
    return {
      id,
      type,
      data: { key: 'a', n },
      source: 'host:flow/x',
      time: 1,
      correlation: id,
      causation: null,
      approvals: [],
    };
  };
  const item = (n: number, running: boolean) => ({
    agent: 'sum',
    order: n,
    message: message(n),
    at: 1,
    tries: [],
    running,
    from: 1,
  });
  const released: Actor = {
    name: 'flow',
    recordVersion: 1,
    contracts: [Job],
    load() {},
    handle(_input, { now }, out) {
      for (const n of [1, 2]) out.put('item', `sum/${message(n).id}`, item(n, n === 1));
      out.put('memory', 'sum/"a"', 100);
      out.put('said', '000000000007', { number: 7, message: message(7, Sum.type) });
      const payload = { message: message(1), memory: 100, now, attempt: 1 };
      out.perform(`sum/${message(1).id}`, {
        name: 'flow.sum',
        kind: 'idempotent',
        payload,
        fence: 1,
        attempt: 1,
        deadline: now + 30_000,
      });
    },
    query: () => null,
  };
  const table = {
    'flow.sum': (_: unknown, { signal }: { signal: AbortSignal }) => once(signal, 'abort'),
  };
  const rules = [{ kind: 'effect', name: 'flow.*' }] as const;
  const host = await openHost({
    realm: 'flow',
    name: 'test',
    home,
    rooms: [() => released],
    activities: { table },
    rules,
  });
  await host.say(Job, { key: 'a', n: 0 });
  await host.close();

  const sum = agent(
    'sum',
    { inputs: [Job], outputs: [Sum], state: 0 },
    ({ key, n }, { emit, state, setState }) => {
      setState(state + n);
      emit(Sum, { key, n: state + n });
    },
  );
  const delivered: number[] = [];
  const flow = await open({
    inputs: [Job],
    outputs: [Sum],
    agents: [sum],
    onOutput: ({ number }) => void delivered.push(number),
  });
  await flow.settled();
  expect(
    (await flow.outputs()).map(({ number, message: { data: sent } }) => [number, sent]),
  ).toMatchObject([
    [7, { n: 7 }],
    [8, { n: 101 }],
    [9, { n: 103 }],
  ]);
  expect(delivered).toEqual([8, 9]);
});
