import { describe, expect, it } from 'vitest';
import {
  cheapCrypto,
  emptyScope,
  keysOf,
  TERMS,
  writerOf,
} from '../../../../test/fixtures/memory-replica.ts';
import { concat, equalBytes, seededRandom, utf8 } from '../../../core/kernel/index.ts';
import { RIBLT_CELL_BYTES } from '../../../core/structures/index.ts';
import { makeDot } from './log/live-record.ts';
import { ByteWriter } from './log/byte-codec.ts';
import { answerRequest, headCells, applyDelta, wholeDelta } from './sync/reconcile.ts';
import type { Scope } from './scopes/scope.ts';
import { SyncSession } from './sync/sync-session.ts';

const NOW = 1_800_000_000_000;
const crypto = cheapCrypto();

function filled(author: number, count: number, more: Parameters<typeof emptyScope>[2] = {}): Scope {
  const scope = emptyScope(crypto, TERMS, more);
  const writer = writerOf(scope, keysOf(crypto, author), 0);
  for (let i = 0; i < count; i++) {
    writer.create([{ field: 'text', set: `text ${author}/${i}` }], NOW + i);
  }
  writer.sign();
  return scope;
}

/** All that two honest sessions say until both scopes are equal. */
function traffic(a: Scope, b: Scope): readonly Uint8Array[] {
  const sides = [new SyncSession(() => a), new SyncSession(() => b)] as const;
  const said: Uint8Array[] = [];
  let flying = sides[0].sync(TERMS.name, NOW).map((bytes) => ({ to: 1, bytes }));
  for (let next = flying.shift(); next !== undefined; next = flying.shift()) {
    said.push(next.bytes);
    const { to, bytes } = next;
    flying = [
      ...flying,
      ...sides[to]!.receive(bytes, NOW).send.map((each) => ({ to: 1 - to, bytes: each })),
    ];
  }
  return said;
}

describe('a malicious peer', () => {
  it('gets bounded replies and corrupts nothing by sending mutated messages', () => {
    const random = seededRandom('a peer that means harm');
    const said = traffic(filled(1, 40), filled(2, 40));
    const victim = filled(3, 40);
    const before = wholeDelta(victim);
    let [broken, session] = [0, new SyncSession(() => victim)];
    for (let i = 0; i < 4000; i++) {
      const bytes = said[random.below(said.length)]!.slice();
      for (let bent = random.below(4); bent > 0; bent--) {
        bytes[random.below(bytes.length)] = random.below(256);
      }
      const heard = session.receive(
        random.chance(0.2) ? bytes.subarray(0, random.below(bytes.length)) : bytes,
        NOW,
      );
      expect(heard.send.reduce((sum, each) => sum + each.length, 0)).toBeLessThan(200_000);
      if (heard.broken === null) continue;
      broken += 1;
      session = new SyncSession(() => victim);
    }
    expect(broken).toBeGreaterThan(50);
    // What honest authors signed is there, and what was there has not changed.
    expect(victim.logs.length).toBeLessThanOrEqual(3);
    const again = emptyScope(crypto);
    expect(applyDelta(again, before, NOW).refused).toEqual([]);
    expect(again.logs[0]!.length).toBe(
      victim.logs.find(({ low }) => low === again.logs[0]!.low)!.length,
    );
  });

  it('cannot make a session store unbounded log heads or scope names', () => {
    const scope = filled(1, 3);
    const session = new SyncSession(() => scope);
    const heads = (start: number, cells: number): Uint8Array => {
      const to = new ByteWriter();
      to.byte(5);
      to.varint(1);
      to.varint(TERMS.name.length);
      to.raw(utf8(TERMS.name));
      to.varint(start);
      to.raw(new Uint8Array(cells * RIBLT_CELL_BYTES).fill(7));
      return to.toBytes();
    };
    expect(session.receive(heads(0, 8000), NOW).broken).toBe(null);
    expect(session.receive(heads(8000, 8000), NOW).broken).toContain('more log heads');
    const long = new ByteWriter();
    for (const number of [1, 100_000]) long.varint(number);
    const named = concat(Uint8Array.of(5), long.toBytes(), new Uint8Array(100_000).fill(65));
    expect(session.receive(named, NOW).send).toHaveLength(1); // `unnamed`, and nothing is kept
  });

  it('cannot stall a host with an oversized batch of signatures', () => {
    const many = emptyScope(crypto);
    for (let epoch = 0; epoch < 100; epoch++) {
      const writer = writerOf(many, keysOf(crypto, 1), epoch);
      writer.create([{ field: 'text', set: 'x' }], NOW);
      writer.sign();
    }
    const victim = emptyScope(crypto);
    const honest = traffic(many, victim).filter(([type]) => type === 8);
    expect(honest.length > 5).toBe(true);
    expect(victim.logs.length).toBe(100);
    const head = concat(Uint8Array.of(8, 1, TERMS.name.length), utf8(TERMS.name), Uint8Array.of(1));
    const heard = new SyncSession(() => emptyScope(crypto)).receive(
      concat(head, wholeDelta(many)),
      NOW,
    );
    expect(heard).toMatchObject({
      broken: 'the operations from the peer are malformed',
      changed: [],
    });
  });

  it('gets a log once, however often one request asks for it', () => {
    const scope = filled(1, 200);
    const [log] = scope.logs;
    const once = new ByteWriter();
    for (let i = 0; i < 4; i++) once.byte((log!.low >>> (24 - i * 8)) & 255);
    for (let i = 0; i < 4; i++) once.byte((log!.high >>> (24 - i * 8)) & 255);
    once.varint(0);
    const asked = (times: number): Uint8Array => {
      const to = new ByteWriter();
      to.byte(0);
      to.varint(times);
      for (let i = 0; i < times; i++) to.raw(once.toBytes());
      to.varint(0);
      return to.toBytes();
    };
    const [one, many] = [answerRequest(scope, asked(1)), answerRequest(scope, asked(5000))];
    expect(one.ok && many.ok && many.delta.length).toBe(one.ok && one.delta.length);
  });

  it('is charged quota for every author that it invents', () => {
    const attacker = emptyScope(crypto);
    const writer = writerOf(attacker, keysOf(crypto, 1), 0);
    for (let i = 0; i < 60; i++) {
      const sources = Array.from({ length: 250 }, (_, n) =>
        makeDot(
          attacker.ensure({ author: keysOf(crypto, 5).publicKey, epoch: i * 250 + n }).index,
          0,
        ),
      );
      writer.create([{ field: 'text', set: 'x' }], NOW + i, sources);
      writer.sign();
    }
    const victim = emptyScope(crypto, TERMS, { quota: { operations: 1e6, bytes: 10_000_000 } });
    const taken = applyDelta(victim, wholeDelta(attacker), NOW + 1000);
    expect(taken.refused[0]).toMatchObject({ reason: 'quota' });
    expect(attacker.logs.length).toBeGreaterThan(15_000);
    expect(victim.logs.length).toBeLessThan(5000);
  });

  it("learns nothing about another scope's fingerprints, because each scope has a salt", () => {
    const [a, b, c] = [filled(1, 5), filled(1, 5), filled(1, 5, { salt: [1, 2] })];
    expect(equalBytes(headCells(a, 16), headCells(b, 16))).toBe(true);
    expect(equalBytes(headCells(a, 16), headCells(c, 16))).toBe(false);
    expect(equalBytes(a.fold.sketch.encode(16), c.fold.sketch.encode(16))).toBe(false);
  });
});
