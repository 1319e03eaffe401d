import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { openEngine } from '../../../../src/features/fleet/engine/open.ts';
import { StreamWriters } from '../../../../src/features/fleet/engine/streams/stream-writer.ts';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

/** A writer whose commits and timers end when the test says so. */
function manualWriter() {
  const [events, commits, timers] = [[], [], []];
  const port = {
    now: () => 0,
    newId: () => 'token',
    after: (_, callback) => (timers.push(callback), () => {}),
  };
  const writer = new StreamWriters(port, (_item, { batch }, _chars, onSend) => {
    events.push(batch);
    onSend();
    commits.push(Promise.withResolvers());
    return commits.at(-1).promise;
  }).open('item');
  const write = (entry) => (writer.add({ entry }), nextTurn());
  const commit = () => (commits.at(-1).resolve(), nextTurn());
  const endStep = () => writer.flushWith(() => events.push('result'));
  return { writer, events, commits, timers, write, commit, endStep };
}

it("commits a step's buffered stream chunks in the same transaction as its result", async () => {
  const home = temporaryDirectory('stream-writer');
  const Asked = defineContract('asked', Type.Null());
  const writer = agent('writer', { inputs: [Asked] }, async (_, ctx) => {
    for (let n = 0; n < 10; n++) {
      await ctx.step('write', async () => {
        void ctx.write('first');
        // The next chunk waits behind the first, which is sent within a few microtasks and cannot
        // be committed in this turn.
        for (let ticks = 0; ticks < 10; ticks++) await Promise.resolve();
        void ctx.write(`chunk ${n}`);
        return `result ${n}`;
      });
    }
  });
  const commits = [];
  const onCommitted = (writes) => {
    const found = JSON.stringify(writes).match(/(?:chunk|result) \d/g);
    if (found !== null) commits.push(found);
  };
  const flow = await openEngine(
    { home, name: 'steps', inputs: [Asked], agents: [writer], outputs: [] },
    { fleet: 'steps', onCommitted },
  );
  try {
    await flow.send(Asked, null, 'one');
    await flow.settled();
  } finally {
    await flow.close();
  }
  expect(commits).toEqual(Array.from({ length: 10 }, (_, n) => [`chunk ${n}`, `result ${n}`]));
});

it("submits a step's result only once its earlier batches of stream chunks are durable", async () => {
  const { events, write, commit, endStep } = manualWriter();
  await write('1');
  await write('2');
  const ended = endStep();
  await nextTurn();
  expect(events).toEqual(['[1]']);
  await commit();
  await ended;
  expect(events).toEqual(['[1]', '[2]', 'result']);
});

it("holds a step's result back while its last stream chunk is being committed", async () => {
  const { events, write, commit, endStep } = manualWriter();
  await write('1');
  const ended = endStep();
  await nextTurn();
  expect(events).toEqual(['[1]']);
  await commit();
  await ended;
  expect(events).toEqual(['[1]', 'result']);
});

it("resends stream chunks whose commit failed, without sending the step's result again", async () => {
  const { writer, events, commits, timers, endStep } = manualWriter();
  void writer.add({ entry: '1' });
  await endStep();
  commits[0].reject(new Error('the commit has failed'));
  await nextTurn();
  timers[0]();
  await nextTurn();
  expect(events).toEqual(['[1]', 'result', '[1]']);
});

it('does not leave a step waiting when the writer closes', async () => {
  const { writer, events, write, endStep } = manualWriter();
  await write('1');
  await write('2');
  const ended = endStep();
  writer.close();
  await ended;
  expect(events).toEqual(['[1]', 'result']);
});

it('sends the first stream chunk after a step immediately, without a batching delay', async () => {
  const { writer, timers, commit, endStep } = manualWriter();
  for (let n = 0; n < 10; n++) {
    void writer.add({ entry: String(n) });
    await endStep();
    await commit();
  }
  expect(timers).toEqual([]);
});
