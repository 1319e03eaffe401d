import { expect, test } from 'vitest';
import { idSource } from '../../../core/kernel/index.ts';
import { makeEnvelope } from '../../../core/protocol/index.ts';
import { interleaveKinds, type Mix, Sink } from './traffic.ts';

/** By type, of so many messages. */
function countsOf(mix: Mix, messages: number): Record<string, number> {
  const counts: Record<string, number> = {};
  const kinds = interleaveKinds(mix);
  for (let i = 0; i < messages; i++) {
    const { type } = kinds.next().value.contract;
    counts[type] = (counts[type] ?? 0) + 1;
  }
  return counts;
}

test('a traffic mix keeps the share of each message kind over any interval', () => {
  expect(countsOf('steady', 16_320)).toEqual({
    'mesh.state.heartbeat.v1': 6_000,
    'mesh.intent.coordinate.v1': 10_100,
    'mesh.state.region.v1': 220,
  });
  expect(Object.values(countsOf('steady', 163)).toSorted((a, b) => a - b)).toEqual([2, 60, 101]);
  expect(Object.values(countsOf('burst', 90))).toEqual([30, 30, 30]);
});

test('traffic ends when every message is accepted or refused, and reports the refusals', async () => {
  const sink = new Sink(6);
  const ids = idSource('00000000000a', 1);
  const kinds = interleaveKinds('burst');
  for (let i = 0; i < 4; i++) {
    const { contract, data } = kinds.next().value;
    const said = i === 3 ? { message_id: '' } : data(i, i, 1_000);
    const address = { id: ids.next(), source: 'host:mesh/a', audience: 'host:mesh/b', subject: '', time: 1_000 };
    sink.take(makeEnvelope(contract, said, address));
  }
  sink.refuse({ type: 'mesh.event.ack.v1', reason: 'overloaded', detail: 'the first', count: 1 });
  sink.refuse({ type: 'mesh.event.ack.v1', reason: 'overloaded', detail: 'the second', count: 1 });
  await sink.all;
  expect(sink.traffic).toMatchObject({
    taken: 3,
    refused: [
      { type: 'mesh.intent.coordinate.v1', reason: 'invalid', count: 1, detail: expect.stringContaining('message_id') },
      { type: 'mesh.event.ack.v1', reason: 'overloaded', count: 2, detail: 'the first' },
    ],
  });
});
