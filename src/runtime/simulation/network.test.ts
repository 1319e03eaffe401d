import fc from 'fast-check';
import { Type } from 'typebox';
import { describe, expect, it } from 'vitest';
import { type Id, type Priority, seededRandom } from '../../core/kernel/index.ts';
import type { Bus } from '../../core/ports/index.ts';
import { defineContract, type Envelope, makeEnvelope } from '../../core/protocol/index.ts';
import { type NetworkFaults, SimNetwork } from './network.ts';
import { Timeline } from './timeline.ts';

const Note = defineContract('test.event.note.v1', Type.Object({ n: Type.Integer() }), {
  durability: 'ephemeral',
});
const QUIET: NetworkFaults = { drop: 0, duplicate: 0, reorder: 0, damage: 0, messageDelayMax: 20 };

function note(n: number, priority: Priority = 1): Envelope {
  const id = n.toString(16).padStart(32, '0') as Id;
  return makeEnvelope(
    Note,
    { n },
    { id, source: 'host:t/a', time: n, subject: 'note', audience: 'b', priority },
  );
}

function world(seed: string, faults: Partial<NetworkFaults> = {}) {
  const timeline = new Timeline();
  const lost: string[] = [];
  const network = new SimNetwork({
    timeline,
    random: seededRandom(seed),
    faults: () => ({ ...QUIET, ...faults }),
    onLost: (why) => lost.push(why),
  });
  const heard: number[] = [];
  const [a, b]: [Bus, Bus] = [network.port('a'), network.port('b')];
  let takes = true;
  b.attach('b', (envelope) => {
    if (takes) heard.push((envelope.data as { n: number }).n);
    return takes;
  });
  const run = (): void => {
    while (timeline.step(Number.MAX_SAFE_INTEGER));
  };
  const send = (count: number): void => {
    for (let n = 1; n <= count; n++) a.send(note(n));
  };
  /** Each in a turn of its own, so in a frame of its own. */
  const sendApart = (count: number): void => {
    for (let n = 1; n <= count; n++) timeline.at(n, () => a.send(note(n)));
  };
  return {
    timeline,
    network,
    a,
    b,
    heard,
    lost,
    run,
    send,
    sendApart,
    takes: (value: boolean) => (takes = value),
  };
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n + 1);

describe('the simulated network', () => {
  it('delivers everything once and in order where nothing goes wrong', () => {
    fc.assert(
      fc.property(fc.string(), fc.nat(50), (seed, count) => {
        const { send, run, heard } = world(seed);
        send(count);
        run();
        expect(heard).toEqual(upTo(count));
      }),
    );
  });

  it('drops, duplicates and reorders at the configured rates, and reports the drops', () => {
    const dropped = world('d', { drop: 0.5 });
    dropped.sendApart(400);
    dropped.run();
    expect(dropped.heard.length + dropped.lost.filter((why) => why === 'dropped').length).toBe(400);
    expect(dropped.lost.length).toBeGreaterThan(100);
    const doubled = world('2', { duplicate: 1 });
    doubled.sendApart(50);
    doubled.run();
    expect(doubled.heard.toSorted((x, y) => x - y)).toEqual(upTo(50).flatMap((n) => [n, n]));
    const mixed = world('r', { reorder: 0.5 });
    mixed.sendApart(50);
    mixed.run();
    expect(mixed.heard).not.toEqual(upTo(50));
    expect(mixed.heard.toSorted((x, y) => x - y)).toEqual(upTo(50));
  });

  it("batches a turn's messages into frames of at most 256 that are delivered or lost whole", () => {
    const { send, run, heard, lost } = world('f', { drop: 0.5 });
    send(600);
    run();
    const [whole, rest] = [Math.floor(heard.length / 256), heard.length % 256];
    expect(heard.length === whole * 256 || rest === 88).toBe(true);
    expect(whole + (rest > 0 ? 1 : 0) + lost.length).toBe(3);
  });

  it('never delivers what was damaged on the way', () => {
    const { sendApart, run, heard, lost } = world('x', { damage: 1 });
    sendApart(200);
    run();
    expect(heard).toEqual([]);
    expect(lost.length).toBe(200);
  });

  it('partitions a link in one direction until every cut is healed', () => {
    const { network, a, run, heard, send } = world('c');
    network.cut('b', 'a');
    network.cut('a', 'b');
    network.cut('a', 'b');
    network.mend('a', 'b');
    send(3);
    run();
    expect(heard).toEqual([]);
    network.mend('a', 'b');
    a.send(note(9));
    run();
    expect(heard).toEqual([9]);
    network.heal();
    expect(() => network.mend('b', 'a')).toThrow('is not cut');
  });

  it('delays messages on a congested link without losing them', () => {
    const { network, timeline, run, heard, send } = world('k');
    network.clog('a', 'b', 5000);
    send(3);
    while (timeline.step(4999));
    expect(heard).toEqual([]);
    run();
    expect(heard).toEqual([1, 2, 3]);
  });

  it('redelivers to a full receiver, and drops messages that have no listener', () => {
    const { b, run, heard, lost, send, takes } = world('f');
    takes(false);
    send(3);
    run();
    takes(true);
    b.resume('b');
    run();
    expect(heard).toEqual([1, 2, 3]);
    b.detach('b');
    send(2);
    run();
    expect(lost).toEqual(['closed']); // both in one frame
  });

  it('delivers frozen objects', () => {
    const { a, b, run } = world('z');
    const seen: Envelope[] = [];
    b.attach('b', (envelope) => {
      seen.push(envelope);
      return true;
    });
    a.send(note(1));
    run();
    expect(Object.isFrozen(seen[0]) && Object.isFrozen(seen[0]!.data)).toBe(true);
  });
});
