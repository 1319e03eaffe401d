/**
 * Between two hosts: what is said once is done once or is a dead letter, whatever the network and
 * the disks do.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { host as own } from '../../../src/core/contracts/index.ts';
import type { Id } from '../../../src/core/kernel/index.ts';
import type { Envelope } from '../../../src/core/protocol/index.ts';
import { PEER_BYTES_MAX, PEER_PENDING_MAX } from '../../../src/core/host/index.ts';
import { address, Go, Loose, Numbered, Order, type SmallHost, SmallWorld } from './world.ts';

const A = 'aaaaaaaaaaaa';
const B = 'bbbbbbbbbbbb';
const sentTo = (world: SmallWorld, host: string, type: string): Envelope[] =>
  world.sent.filter((envelope) => envelope.audience === address(host) && envelope.type === type);

describe('a durable message to another host', () => {
  it('is handled once or dead-lettered, in order per key, under loss, duplication, delays and crashes', () => {
    let handledInAll = 0;
    const run = (seed: number, lost: number, doubled: number, crash: number): void => {
      const world = new SmallWorld(`delivery ${seed}`);
      const [a, b] = [world.host(A), world.host(B)];
      world.pass(10);
      world.loss = { lost, doubled, delayMax: 400, crash };
      // A caller offers again until it hears that it is durable, as callers must.
      for (let n = 0; n < 30; n++) {
        const account = n % 3 === 2 ? `loose/${n}` : `order/${n % 3}`;
        const go = world.say(a, Go, { to: B, account, n });
        const offer = (): void => {
          if (a.records.has(`desk/seen/${go.id}`)) return;
          a.host?.deliver(go);
          world.after(700, offer);
        };
        world.after(n * 20, offer);
      }
      world.pass(60_000);
      world.loss = { lost: 0, doubled: 0, delayMax: 1, crash: 0 };
      world.pass(400_000);
      expect(a.failed).toEqual([]);
      expect(b.failed).toEqual([]);
      expect(a.table('peer-outbox')).toBe(0);
      expect(a.table('peer-tries')).toBe(0);
      expect(new Set(b.handled).size, `handled twice, seed ${seed}`).toBe(b.handled.length);
      const dead = new Set(
        a.letters().map(({ bytes }) => (JSON.parse(bytes!) as Envelope<{ n: number }>).data.n),
      );
      const seen = b.handled
        .map((id) => sentTo(world, B, Order.type).find((one) => one.id === id))
        .filter((one) => one !== undefined);
      for (const key of ['order/0', 'order/1']) {
        // Ids of one host sort in the order in which it said them.
        const order = seen
          .filter(({ data }) => (data as { account: string }).account === key)
          .map(({ id }) => id);
        expect(order).toEqual(order.toSorted());
      }
      const arrived = new Set(
        world.sent
          .filter(({ id }) => b.handled.includes(id))
          .map(({ data }) => (data as { n: number }).n),
      );
      for (let n = 0; n < 30; n++) {
        expect(arrived.has(n) || dead.has(n), `message ${n} is nowhere, seed ${seed}`).toBe(true);
      }
      handledInAll += arrived.size;
    };
    const share = fc.constantFrom(0, 0.1, 0.4, 0.8);
    fc.assert(fc.property(fc.nat(10_000), share, share, fc.constantFrom(0, 0.02, 0.1), run), {
      numRuns: 40,
      seed: 7,
    });
    expect(handledInAll).toBeGreaterThan(600);
  });

  it('is retried five times with backoff and then dead-lettered with its payload and history', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    a.tell(world.say(a, Go, { to: B, account: 'order/1', n: 1 }));
    const times: number[] = [];
    for (let ms = 0; ms < 130_000; ms += 5) {
      const before = world.sent.length;
      world.pass(5);
      if (world.sent.length > before) times.push(world.now);
    }
    expect(times).toHaveLength(6);
    times.slice(1).forEach((time, n) => {
      expect(time - times[n]!).toBeGreaterThanOrEqual(1000 * 2 ** n - 10);
      expect(time - times[n]!).toBeLessThanOrEqual(2000 * 2 ** n + 10);
    });
    const [letter] = a.letters();
    expect(letter).toMatchObject({
      kind: 'out',
      room: 'desk',
      type: Order.type,
      reason: 'timed-out',
      audience: address(B),
    });
    expect(JSON.parse(letter!.bytes!)).toEqual(sentTo(world, B, Order.type)[0]);
    expect(a.table('peer-outbox')).toBe(0);
  });

  it('is delivered after a 30 s outage of the peer, for all of 1,000 messages', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    for (let n = 0; n < 1000; n++) a.tell(world.say(a, Go, { to: B, account: `loose/${n}`, n }));
    world.pass(30_000);
    const b = world.host(B);
    world.pass(120_000);
    expect(a.letters().length).toBe(0);
    expect(b.handled.length).toBe(1000);
  });

  it('waits out a bus outage of any length without using an attempt', () => {
    const world = new SmallWorld();
    const [a, b] = [world.host(A), world.host(B)];
    world.pass(10);
    world.isAway = true;
    a.tell(world.say(a, Go, { to: B, account: 'order/1', n: 1 }));
    world.pass(9 * 60_000); // its ttl is ten minutes
    expect(world.sent.length).toBe(0);
    expect(a.letters().length).toBe(0);
    expect(a.table('peer-tries')).toBe(0);
    world.isAway = false;
    world.pass(3000);
    expect(b.handled).toHaveLength(1);
  });

  it('keeps its attempt count unchanged across a restart', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    a.tell(world.say(a, Go, { to: B, account: 'order/1', n: 1 }));
    for (let life = 0; life < 5; life++) {
      world.pass(6000);
      a.crash(1);
    }
    world.pass(200_000);
    expect(a.letters()).toHaveLength(1);
    // The first, one of each new life, five redeliveries.
    expect(sentTo(world, B, Order.type)).toHaveLength(1 + 5 + 5);
  });

  it('is removed when its actor withdraws it, which unblocks the messages behind it', () => {
    for (const wait of [10, 200_000]) {
      const world = new SmallWorld();
      const a = world.host(A);
      a.react = ({ type, data }, out) => {
        const { n } = data as { n: number };
        if (type !== Go.type) return;
        const revokes = n === 3 ? { revokes: 'said 1' } : {};
        const order = { account: 'order/1', n, to: B };
        out.send({
          contract: Order,
          data: order,
          audience: address(B),
          subject: 'x',
          idempotencyKey: `said ${n}`,
          ...revokes,
        });
      };
      world.pass(10);
      const kept = (): readonly number[] =>
        [1, 2, 3].filter((n) =>
          [...a.records.values()].some(
            ({ actor, value }) => actor === 'host' && value.includes(`said ${n}`),
          ),
        );
      for (const n of [1, 2]) a.tell(world.say(a, Go, { to: B, account: `loose/${n}`, n }));
      world.pass(wait);
      expect(kept()).toEqual([1, 2]);
      a.tell(world.say(a, Go, { to: B, account: 'loose/3', n: 3 }));
      world.pass(10);
      expect(kept()).toEqual([2, 3]);
      const b = world.host(B);
      world.pass(10_000);
      const arrived = sentTo(world, B, Order.type).filter(({ id }) => b.handled.includes(id));
      expect([...new Set(arrived.map(({ data }) => (data as { n: number }).n))]).toEqual(
        wait === 10 ? [2, 3] : [3],
      );
    }
  });

  it('is dead-lettered if it expires unacknowledged', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    a.react = (envelope, out) => {
      const { account, n } = envelope.data as { account: string; n: number };
      if (envelope.type === Go.type) {
        out.send({
          contract: Order,
          data: { to: B, account, n },
          audience: address(B),
          subject: 'short',
          ttl: 3000,
        });
      }
    };
    world.pass(10);
    a.tell(world.say(a, Go, { to: B, account: 'order/1', n: 1 }));
    world.pass(20_000);
    expect(a.letters().find(({ bytes }) => bytes!.includes('"short"'))).toMatchObject({
      reason: 'timed-out',
    });
  });

  it('is dead-lettered at once on a permanent refusal, but kept on a temporary one', () => {
    const world = new SmallWorld();
    const [a, b] = [world.host(A), world.host(B, { verify: () => null })];
    world.pass(10);
    b.react = (envelope) => {
      if (envelope.type === Order.type) throw new Error('cannot');
    };
    a.tell(world.say(a, Go, { to: B, account: 'order/1', n: 1 }));
    world.pass(30_000);
    expect(a.letters()[0]).toMatchObject({ kind: 'out', reason: 'corrupt' });
    expect(b.letters()[0]).toMatchObject({
      kind: 'in',
      reason: 'corrupt',
      source: `${address(A)}/desk`,
    });
    expect(JSON.parse(b.letters()[0]!.bytes!)).toEqual(sentTo(world, B, Order.type)[0]);
  });

  it('ignores an acknowledgement from a host other than its recipient', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    a.tell(world.say(a, Go, { to: B, account: 'order/1', n: 1 }));
    world.pass(20);
    const [sent] = sentTo(world, B, Order.type);
    const acks = [{ id: sent!.id, refusal: null, result: null }];
    const ack = (from: string): Envelope => ({
      ...world.say(a, Go, { to: B, account: '', n: 0 }),
      source: from,
      type: own.Ack.type,
      dataschema: own.Ack.hash,
      ttl: 1000,
      data: { acks },
    });
    a.host!.deliver(ack(address('cccccccccccc')));
    world.pass(20);
    expect(a.table('peer-outbox')).toBe(1);
    a.host!.deliver(ack(`${address(B)}/desk`));
    world.pass(20);
    expect(a.table('peer-outbox')).toBe(0);
  });

  it('is not acknowledged if its signature is invalid', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.host(B, { verify: () => ({ reason: 'bad-signature', detail: 'no' }) });
    world.pass(10);
    a.tell(world.say(a, Go, { to: B, account: 'order/1', n: 1 }));
    world.pass(2000);
    expect(sentTo(world, A, own.Ack.type)).toEqual([]);
    expect(a.table('peer-outbox')).toBe(1);
  });
});

describe('a peer that accepts no messages', () => {
  it("causes backpressure on the sending actor's bulk lane at 1,024 messages, but not on its control lane", () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    const go = (n: number, priority: 0 | 1): void =>
      void a.tell(world.say(a, Go, { to: B, account: `loose/${n}`, n }, { priority }));
    for (let n = 0; n < 1100; n++) go(n, 1);
    world.pass(900);
    expect(a.handled).toHaveLength(PEER_PENDING_MAX);
    expect(a.table('peer-outbox')).toBe(PEER_PENDING_MAX);
    go(2000, 0);
    world.pass(20);
    expect(a.handled).toHaveLength(PEER_PENDING_MAX + 1);
    let answer: unknown = null;
    a.host!.query(
      'host',
      { kind: 'outbox' } satisfies own.HostQuestion,
      (one) => (answer = one),
      () => expect.unreachable(),
    );
    expect(answer).toMatchObject({
      peers: [{ audience: address(B), pending: PEER_PENDING_MAX + 1 }],
    });
    const b = world.host(B);
    world.pass(30_000);
    expect(a.handled).toHaveLength(1101);
    expect(b.handled.length).toBe(1101);
    expect(a.table('peer-outbox')).toBe(0);
  });

  it('causes backpressure on the sending actor at 4 MiB', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    const big = 'x'.repeat(100_000);
    for (let n = 0; n < 60; n++) a.tell(world.say(a, Go, { to: B, account: `loose/${big}`, n }));
    world.pass(500);
    const sizes = sentTo(world, B, Loose.type).map((envelope) => JSON.stringify(envelope).length);
    const full = sizes.findIndex(
      (_, n) => sizes.slice(0, n + 1).reduce((sum, size) => sum + size, 0) >= PEER_BYTES_MAX,
    );
    expect(full).toBeGreaterThan(10);
    expect(a.handled).toHaveLength(full + 1);
  });
});

describe('idempotency keys', () => {
  const pay = (world: SmallWorld, a: SmallHost, n: number): ReturnType<SmallHost['tell']> => {
    const told = a.tell(
      world.say(
        a,
        Order,
        { to: B, account: 'x', n },
        { idempotencyKey: `invoice-${n}`, ttl: 1000 },
      ),
    );
    world.pass(20);
    return told;
  };

  it('return the first result for a duplicate, also after a crash', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    expect(pay(world, a, 7)).toEqual({ refusal: null, result: { took: 7 } });
    expect(pay(world, a, 7)).toMatchObject({
      refusal: { reason: 'duplicate' },
      result: { took: 7 },
    });
    a.crash(1);
    world.pass(20);
    expect(pay(world, a, 7)).toEqual({ refusal: null, result: { took: 7 } });
    expect(a.handled).toHaveLength(1);
  });

  it('are scoped to the sender, the message type and the recipient', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    const admissionResult = (contract: typeof Order, over: Partial<Envelope>): unknown => {
      const told = a.tell(
        world.say(
          a,
          contract,
          { to: B, account: 'x', n: 1 },
          { idempotencyKey: 'invoice-1', ...over },
        ),
      );
      world.pass(20);
      return told.refusal?.reason ?? 'taken';
    };
    const [other, audience] = ['agent:test/b', `${address(A)}/desk`];
    expect([
      admissionResult(Order, {}),
      admissionResult(Order, { source: other }),
      admissionResult(Loose, {}),
      admissionResult(Order, { audience }),
    ]).toEqual(Array.from({ length: 4 }, () => 'taken'));
    expect([
      admissionResult(Order, {}),
      admissionResult(Order, { source: other }),
      admissionResult(Loose, {}),
      admissionResult(Order, { audience }),
    ]).toEqual(Array.from({ length: 4 }, () => 'duplicate'));
    expect(a.handled).toHaveLength(4);
    // Of a pool that takes a stage of a pipeline any member may pass a piece on: once.
    const staged = { routing: 'pipeline', correlation: 'c'.repeat(32) as Id } as const;
    expect(admissionResult(Order, staged)).toBe('taken');
    expect(admissionResult(Order, { ...staged, source: other })).toBe('duplicate');
  });

  it('default to the field that the contract names', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    const admissionResult = (n: number, over: Partial<Envelope> = {}): unknown => {
      const told = a.tell(world.say(a, Numbered, { to: B, account: 'x', n }, over));
      world.pass(20);
      return [told.refusal?.reason ?? 'taken', told.result];
    };
    expect(admissionResult(1)).toEqual(['taken', { took: 1 }]);
    expect(admissionResult(1)).toEqual(['duplicate', { took: 1 }]);
    expect(admissionResult(2)).toEqual(['taken', { took: 2 }]);
    expect(admissionResult(1, { idempotencyKey: 'again' })).toEqual(['taken', { took: 1 }]);
  });

  it("fail the message if the actor's result is too large to store", () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    a.react = (_envelope, out) => out.answer('x'.repeat(own.RESULT_CHARS_MAX - 1));
    const told = a.tell(world.say(a, Order, { to: B, account: 'x', n: 1 }));
    world.pass(20);
    expect(told.refusal).toMatchObject({ reason: 'unavailable' });
  });
});

describe("a host's validation of incoming messages", () => {
  it('strips the fields that another contract version adds before validating against the local version', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    let seen: unknown = null;
    a.react = ({ data }) => void (seen = data);
    world.pass(10);
    const data = { to: B, account: 'x', n: 1 };
    const newer = { dataschema: 'ab'.repeat(32), data: { ...data, currency: 'EUR' } };
    const admissionResult = (over: Partial<Envelope>): unknown => {
      const told = a.tell(world.say(a, Order, data, over));
      world.pass(20);
      return told.refusal === null ? 'taken' : told.refusal?.reason;
    };
    expect(admissionResult(newer)).toBe('taken');
    expect(seen).toEqual(data);
    // Given up on it is kept whole: a later version of this host may know what was added.
    a.react = () => {
      throw new Error('cannot yet');
    };
    const poison = world.say(a, Order, data, newer);
    for (let n = 0; n < 2; n++) {
      a.tell(poison);
      world.pass(20);
    }
    expect(JSON.parse(a.letters()[0]!.bytes!)).toEqual(poison);
    a.react = null;
    expect(admissionResult({ data: newer.data })).toBe('invalid');
    expect(admissionResult({ ...newer, data: { to: B, account: 'x' } })).toBe('invalid');
    expect(admissionResult({ ...newer, dataschema: 'ab' })).toBe('invalid');
  });

  it('refuses a message for another host or with a longer TTL than its contract allows', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    const admissionResult = (over: Partial<Envelope>): unknown =>
      a.tell(world.say(a, Order, { to: B, account: 'x', n: 1 }, over)).refusal?.reason;
    expect(admissionResult({ audience: address(B) })).toBe('not-for-me');
    expect(admissionResult({ audience: `${address(A)}b` })).toBe('not-for-me');
    expect(admissionResult({ ttl: Order.ttlMax + 1 })).toBe('invalid');
    expect(admissionResult({ ttl: 0 })).toBe('invalid');
    expect(admissionResult({ audience: `${address(A)}/desk`, ttl: Order.ttlMax })).toBe(undefined);
  });

  it('tolerates exactly 2 s of clock skew in either direction', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    const admissionResult = (age: number): unknown =>
      a.tell(
        world.say(a, Order, { to: B, account: 'x', n: 1 }, { time: world.now - age, ttl: 1000 }),
      ).refusal?.reason;
    expect([-2001, -2000, 3000, 3001].map(admissionResult)).toEqual([
      'invalid',
      undefined,
      undefined,
      'expired',
    ]);
  });

  it('does not deliver a message that expired while queued', () => {
    const world = new SmallWorld();
    const a = world.host(A);
    world.pass(10);
    const told = a.tell(world.say(a, Order, { to: B, account: 'x', n: 1 }, { ttl: 1 }));
    world.now += 3000;
    world.pass(10);
    expect(told.refusal?.reason).toBe('expired');
    expect(a.handled).toEqual([]);
  });
});
