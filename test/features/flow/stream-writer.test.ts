import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { openFlowWith } from '../../../src/features/flow/open.ts';
import { StreamWriters } from '../../../src/features/flow/streams/stream-writer.ts';
import { agent, defineContract, Type } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** A writer whose commits and timers end when the test says so. */
function manualWriter() {
  const [events, commits, timers] = [[], [], []];
  const port = { now: () => 0, newId: () => 'token', after: (_, callback) => (timers.push(callback), () => {}) };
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

it('commits the waiting chunks of a step together with its result', async () => {
  const home = temporaryDirectory('stream-writer');
  const Asked = defineContract('asked', Type.Null());
  const writer = agent('writer', { takes: [Asked] }, async (_, ctx) => {
    for (let n = 0; n < 10; n++)
      await ctx.step('write', async () => {
        void ctx.write('first');
        // The next chunk waits behind the first, which is sent within a few microtasks and cannot be committed in this turn.
        for (let ticks = 0; ticks < 10; ticks++) await Promise.resolve();
        void ctx.write(`chunk ${n}`);
        return `result ${n}`;
      });
  });
  const commits = [];
  const onCommitted = (writes) => {
    const found = JSON.stringify(writes).match(/(?:chunk|result) \d/g);
    if (found !== null) commits.push(found);
  };
  const flow = await openFlowWith({ home, name: 'steps', takes: [Asked], agents: [writer] }, { onCommitted });
  try {
    await flow.tell(Asked, null, 'one');
    await flow.settled();
  } finally {
    await flow.close();
  }
  expect(commits).toEqual(Array.from({ length: 10 }, (_, n) => [`chunk ${n}`, `result ${n}`]));
});

it('sends a result only once the earlier batches are durable', async () => {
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

it('holds a result back while its last chunk is being committed', async () => {
  const { events, write, commit, endStep } = manualWriter();
  await write('1');
  const ended = endStep();
  await nextTurn();
  expect(events).toEqual(['[1]']);
  await commit();
  await ended;
  expect(events).toEqual(['[1]', 'result']);
});

it('repeats a failed write without the result', async () => {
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

it('does not delay the first write after a step', async () => {
  const { writer, timers, commit, endStep } = manualWriter();
  for (let n = 0; n < 10; n++) {
    void writer.add({ entry: String(n) });
    await endStep();
    await commit();
  }
  expect(timers).toEqual([]);
});
