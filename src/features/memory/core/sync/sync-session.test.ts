import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { concat, equalBytes, seededRandom } from '../../../../core/kernel/index.ts';
import {
  cheapCrypto,
  emptyScope,
  keysOf,
  writerOf,
} from '../../../../../test/fixtures/memory-replica.ts';
import { stateBytes } from '../log/checkpoint.ts';
import { makeDot } from '../log/live-record.ts';
import { type Scope, type SyncResult, SyncSession } from '../index.ts';

const NOW = 1_800_000_000_000;
const NAME = 'collective/test';
const crypto = cheapCrypto();

/** Two sessions and the line between them. */
function connectReplicas(a: Scope | null, b: Scope | null) {
  const of = (scope: Scope | null) => new SyncSession((name) => (name === NAME ? scope : null));
  const sides: [SyncSession, SyncSession] = [of(a), of(b)];
  const results: SyncResult[][] = [[], []];
  const stats = { bytes: 0, messages: 0, largest: 0 };
  /** Carries until nobody says anything more, or so many messages. */
  const carry = (first: readonly (readonly Uint8Array[])[], messagesMax = 10_000): void => {
    const way = first.flatMap((each, from) =>
      each.map((bytes) => ({ to: from === 0 ? 1 : 0, bytes })),
    );
    for (let left = messagesMax; way.length > 0 && left > 0; left--) {
      const { to, bytes } = way.shift()!;
      stats.bytes += bytes.length;
      stats.messages += 1;
      stats.largest = Math.max(stats.largest, bytes.length);
      const heard = sides[to]!.receive(bytes, NOW + 100_000);
      expect(heard.broken).toBeNull();
      results[to]!.push(...heard.results);
      for (const each of heard.send) way.push({ to: to === 0 ? 1 : 0, bytes: each });
    }
    expect(messagesMax < 10_000 || way.length === 0, 'they never come to an end').toBe(true);
  };
  const sync = (from: 0 | 1 = 0, messagesMax?: number): void => {
    const begun = sides[from].sync(NAME, NOW);
    carry(from === 0 ? [begun, []] : [[], begun], messagesMax);
  };
  return { sides, results, stats, carry, sync };
}

function filled(n: number, records: number, size = 40, epochs = 1): Scope {
  const scope = emptyScope(crypto);
  for (let epoch = 0; epoch < epochs; epoch++) {
    const writer = writerOf(scope, keysOf(crypto, n), epoch);
    for (let i = 0; i < records; i++) {
      writer.create([{ field: 'text', set: `${n} ${i} ${'x'.repeat(size)}` }], NOW + i);
      if (i % 8 === 7) writer.sign();
    }
    writer.sign();
  }
  return scope;
}

const equal = (a: Scope, b: Scope): void =>
  expect(equalBytes(stateBytes(a), stateBytes(b))).toBe(true);

describe('two syncing replicas', () => {
  it('converge, report the transfer counts and need few bytes for the next sync', () => {
    const [a, b] = [filled(1, 30), filled(2, 20)];
    const { sync, results, stats } = connectReplicas(a, b);
    sync();
    equal(a, b);
    expect(results[0]).toMatchObject([{ scope: NAME, outcome: 'merged', received: 20, sent: 30 }]);
    expect(results[1]).toMatchObject([{ outcome: 'merged', received: 30, sent: 20 }]);
    stats.bytes = 0;
    sync(1);
    expect(results[0]!.at(-1)).toMatchObject({ outcome: 'clean', received: 0, sent: 0 });
    expect(stats.bytes).toBeLessThanOrEqual(32);
  });

  it('do not mistake a delayed reply for an acknowledgement of newer writes', () => {
    const [a, b] = [filled(1, 5), emptyScope(crypto)];
    const { sides, results, carry, sync } = connectReplicas(a, b);
    sync();
    const late = sides[1].receive(sides[0].sync(NAME, NOW)[0]!, NOW).send;
    carry([[], sides[1].sync(NAME, NOW)]); // the other one began as well, and that was all
    const writer = writerOf(a, keysOf(crypto, 1), 1);
    writer.create([{ field: 'text', set: 'new' }], NOW);
    writer.sign();
    const begun = sides[0].sync(NAME, NOW);
    expect(sides[0].receive(late[0]!, NOW).results).toEqual([]);
    carry([begun, []]);
    equal(a, b);
    expect(results[0]!.at(-1)).toMatchObject({ outcome: 'clean', sent: 1 });
  });

  it('find the few changed logs among thousands without listing the others', () => {
    const a = filled(1, 1, 4, 500);
    const b = emptyScope(crypto);
    const first = connectReplicas(a, b);
    first.sync();
    equal(a, b);
    const writer = writerOf(a, keysOf(crypto, 1), 5000);
    writer.create([{ field: 'text', set: 'new' }], NOW);
    writer.sign();
    const second = connectReplicas(a, b);
    second.sync(1);
    equal(a, b);
    expect(second.stats.bytes).toBeLessThan(1000);
  });

  it('transfer large data in chunks and resume after a disconnect', () => {
    const [a, b] = [filled(1, 150, 2000), emptyScope(crypto)];
    const cut = connectReplicas(a, b);
    cut.sync(0, 6);
    const had = b.logs[0]!.length;
    expect(had).toBeGreaterThan(0);
    expect(had).toBeLessThan(150);
    const again = connectReplicas(a, b);
    again.sync(1);
    equal(a, b);
    expect(again.results[1]!.reduce((sum, { received }) => sum + received, 0)).toBe(150 - had);
    expect(again.stats.largest).toBeLessThan(40_000);
    expect(again.results[1]!.at(-1)).toMatchObject({ outcome: 'clean' });
  });

  it('converge for any history of writes, whichever side starts the sync', () => {
    fc.assert(
      fc.property(fc.integer(), (seed) => {
        const random = seededRandom(`session ${seed}`);
        const scopes = [emptyScope(crypto), emptyScope(crypto)] as const;
        const writers = scopes.map((scope, n) => writerOf(scope, keysOf(crypto, n), 0));
        const { sides, carry } = connectReplicas(...scopes);
        for (let step = 0; step < 12; step++) {
          for (let i = random.below(4); i > 0; i--) {
            writers[random.below(2)]!.create([{ field: 'text', set: i }], NOW + step);
          }
          for (const each of writers) each.sign();
          carry(sides.map((side) => (random.below(2) === 0 ? side.sync(NAME, NOW) : [])));
        }
        carry([sides[0].sync(NAME, NOW), []]);
        equal(...scopes);
      }),
      { numRuns: 60 },
    );
  });

  it('answer alike for a forbidden scope and a missing one', () => {
    const { sync, results } = connectReplicas(filled(1, 3), null);
    sync();
    expect(results[0]).toMatchObject([{ outcome: 'refused', received: 0, sent: 0 }]);
  });

  it("finish even if one does not admit the other's operations", () => {
    const a = filled(1, 3);
    const b = emptyScope(crypto, undefined, { admits: () => false });
    const { sync, results } = connectReplicas(a, b);
    sync();
    expect(results[0]).toMatchObject([{ outcome: 'unequal' }]);
  });

  it('continue after one restarts and loses its session state', () => {
    const [a, b] = [filled(1, 3), filled(2, 3)];
    const { sides, sync } = connectReplicas(a, b);
    sync();
    const writer = writerOf(a, keysOf(crypto, 1), 1);
    writer.create([{ field: 'text', set: 'new' }], NOW);
    writer.sign();
    sides[1] = connectReplicas(a, b).sides[1];
    sync();
    equal(a, b);
  });

  it("recover an operation's payload that a third replica withheld, once they notice that their states differ", () => {
    const [a, b] = [filled(1, 3), filled(1, 3)];
    const bare = emptyScope(crypto);
    b.logs[0]!.strip(1);
    connectReplicas(b, bare).sync(); // without the words of one, and from there on nothing counts
    expect(bare.held()).toMatchObject([{ reason: 'withheld', count: 2 }]);
    const { sync } = connectReplicas(a, bare);
    for (let i = 0; i < 8; i++) sync(); // every eighth time states are compared too
    equal(a, bare);
  });

  it('resend individual payloads instead of whole logs', () => {
    const [a, b, bare] = [filled(1, 4000), filled(1, 4000), emptyScope(crypto)];
    for (let i = 0; i < 1000; i++) b.logs[0]!.strip(i * 3);
    connectReplicas(b, bare).sync();
    for (const from of [0, 1] as const) {
      const { sync, stats } = connectReplicas(a, bare);
      for (let i = 0; i < 7; i++) sync(from);
      const before = stats.bytes;
      sync(from);
      if (from === 0) {
        expect(stats.bytes - before).toBeLessThan(1000 * (40 + a.logs[0]!.payload(3000).length));
      }
      equal(a, bare);
    }
  });

  it('search incrementally for the log that differs, and request only that log', () => {
    const [scope, other] = [filled(1, 100, 40, 20), filled(1, 100, 40, 20)];
    const writer = writerOf(other, keysOf(crypto, 2), 0);
    writer.update(makeDot(13, 50), [{ field: 'text', set: 'folded otherwise' }], NOW + 1000);
    const name = new TextEncoder().encode(NAME);
    const states = concat(Uint8Array.of(10, 1, name.length), name, other.fold.sketch.encode(64));
    const asked = [Infinity, 250].map((looks) => {
      const session = new SyncSession(() => scope, { looks });
      session.receive(states, NOW);
      const sent = [...session.receive(states, NOW).send];
      let calls = 0;
      for (; session.searching; calls++) sent.push(...session.search(NOW).send);
      return { calls, sent };
    });
    expect(asked.map(({ calls }) => calls)).toEqual([0, 6]);
    expect(asked[0]!.sent).toEqual(asked[1]!.sent);
    const [request] = asked[1]!.sent;
    const { first } = scope.logs[13]!;
    // One log, from its beginning.
    const entry = concat(Uint8Array.of(0, 1), first.subarray(0, 8), Uint8Array.of(0, 0));
    expect(equalBytes(request!.subarray(-entry.length), entry)).toBe(true);
  });

  it('close the connection on a malformed message, without throwing', () => {
    const scope = filled(1, 3);
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), fc.nat(20), (bytes, type) => {
        const { sides } = connectReplicas(scope, scope);
        sides[0].receive(Uint8Array.of(type, ...bytes), NOW);
        sides[0].receive(
          concat(Uint8Array.of(type, 1, NAME.length), new TextEncoder().encode(NAME), bytes),
          NOW,
        );
      }),
      { numRuns: 2000 },
    );
    expect(connectReplicas(scope, scope).sides[0].receive(Uint8Array.of(99), NOW).broken).toMatch(
      'unknown message type 99',
    );
  });

  it('exchange greetings and measure the round-trip time', () => {
    const { sides } = connectReplicas(null, null);
    const hello = sides[1].receive(sides[0].hello('host:a/1'), NOW);
    expect(new TextDecoder().decode(hello.send[0]!.subarray(1))).toBe(
      '{"accepted":["heads","suffix","states"]}',
    );
    const pong = sides[1].receive(sides[0].ping(NOW), NOW + 3).send[0]!;
    expect(sides[0].receive(pong, NOW + 7).roundTrip).toBe(7);
    const other = (body: object) =>
      concat(Uint8Array.of(0), new TextEncoder().encode(JSON.stringify(body)));
    expect(sides[1].receive(other({ version: 9 }), NOW).broken).toContain(
      'uses protocol version 9',
    );
    expect(sides[1].receive(other({ version: 3, capabilities: ['heads'] }), NOW).broken).toContain(
      'cannot',
    );
  });
});
