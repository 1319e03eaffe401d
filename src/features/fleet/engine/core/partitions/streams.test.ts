import { expect, it } from 'vitest';
import { Streams } from './streams.ts';

it("counts an agent as congested until no other partition reports that agent's queue as full", () => {
  const streams = new Streams(3);
  const report = (partition, congested) => {
    streams.acknowledge(partition, { upTo: 0, congested }, { put() {} } as never);
    return {
      any: streams.isCongested(),
      agents: ['pack', 'ship'].filter((name) => streams.isCongested(name)),
    };
  };
  expect(report(1, ['pack'])).toEqual({ any: true, agents: ['pack'] });
  expect(report(2, ['pack', 'ship'])).toEqual({ any: true, agents: ['pack', 'ship'] });
  expect(report(2, [])).toEqual({ any: true, agents: ['pack'] });
  expect(report(1, [])).toEqual({ any: false, agents: [] });
});
