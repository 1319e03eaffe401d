import { describe, expect, it } from 'vitest';
import { MemoryNet } from '../../../../test/fixtures/memory-net.ts';
import {
  cheapCrypto,
  emptyScope,
  keysOf,
  TERMS,
  writerOf,
} from '../../../../test/fixtures/memory-replica.ts';
import { memory } from '../../../core/contracts/index.ts';
import { base64 } from '../../../core/kernel/index.ts';
import { makeEnvelope } from '../../../core/protocol/index.ts';
import { Compaction } from './log/compaction.ts';
import { ByteWriter } from './log/byte-codec.ts';

const scope = 'agent/ann';

/** Hosts that hold one scope; the last one keeps to no quota. */
function hosts(count: number, operations: number) {
  const quota = (most: number) => ({ operations: most, bytes: 1_000_000 });
  const net = new MemoryNet(count, (n) => ({
    syncEvery: 1000,
    quota: quota(n === count - 1 ? 1e9 : operations),
  }));
  const replicas = net.hosts.map((_, n) => net.replica(n));
  for (const host of net.hosts) host.say(host.address, memory.ReplicateIntent, { scope, replicas });
  const troubles = (n: number) => net.hosts[n]!.room.query({ ask: 'troubles' });
  const learn = (n: number, text: string) => net.hosts[n]!.say('ann', memory.LearnIntent, { text });
  return { net, troubles, learn };
}

describe('a misbehaving replica', () => {
  it('cannot flood its peers, which report it as over quota and keep writing', () => {
    const { net, troubles, learn } = hosts(3, 40);
    for (let i = 0; i < 200; i++) {
      learn(2, `flood ${i}`);
      if (i % 10 === 9) net.run(200);
    }
    net.run(5000);
    const held = (n: number): number => net.hosts[n]!.engrams().length;
    expect(held(0) < 80).toBe(true);
    expect(held(1) < 80).toBe(true);
    expect(held(2)).toBe(200);
    const flooder = net.hosts[2]!.address;
    expect(troubles(0)).toMatchObject([{ kind: 'over-quota', scope, who: flooder }]);
    expect(net.hosts[0]!.audits).toContainEqual(
      expect.objectContaining({ memory: 'over-quota', who: flooder }),
    );
    expect(learn(0, 'still here')).toMatchObject({ ok: true });
    net.run(3000);
    expect(net.hosts[1]!.engrams().map(({ text }) => text)).toContain('still here');
  });

  it('gets a local quota error before peers reject its writes, and can still erase', () => {
    const { net, learn, troubles } = hosts(2, 40);
    const first = learn(0, 'the first') as { id: string };
    let last: memory.MemoryAnswer = { ok: true };
    for (let i = 0; i < 60 && last.ok; i++) last = learn(0, `note ${i}`);
    expect(last).toMatchObject({
      reason: 'over-quota',
      message: expect.stringContaining('raise config.quota'),
    });
    expect(net.hosts[0]!.say('ann', memory.EraseIntent, { id: first.id })).toMatchObject({
      ok: true,
    });
    net.run(3000);
    expect(troubles(0)).toEqual([]);
    expect(troubles(1)).toEqual([]);
    expect(net.hosts[1]!.engrams().map(({ text }) => text)).not.toContain('the first');
  });

  it('regains quota after erasure or compaction', () => {
    const crypto = cheapCrypto();
    const kept = emptyScope(crypto, TERMS, { quota: { operations: 1000, bytes: 20_000 } });
    const writer = writerOf(kept, keysOf(crypto, 1), 0);
    const create = (size: number) =>
      writer.create([{ field: 'text', set: 'x'.repeat(size) }], 1000);
    const large = create(21_000);
    expect(large.ok).toBe(true);
    expect(create(1).ok).toBe(false);
    if (large.ok) writer.erase(large.record, [large.dot], 1001);
    expect(create(1).ok).toBe(true);
    writer.sign();
    const [log] = kept.logs;
    const exact = () => ({ operations: log!.row(log!.length), bytes: log!.end, invented: 0 });
    expect(log!.usage).toEqual(exact());
    const cut = new Compaction(kept, (each) => each.signed);
    while (!cut.step(100));
    expect(log!.base).toBe(3);
    expect(log!.usage).toEqual(exact());
  });

  it('is reported for advertising operations that it does not send', () => {
    const { net, learn, troubles } = hosts(2, 1000);
    learn(1, 'one');
    net.run(3000);
    const claims = new ByteWriter();
    claims.raw(Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8));
    claims.varint(7);
    const spoken = {
      id: 'f'.repeat(32) as never,
      source: net.hosts[1]!.address,
      time: net.now,
      subject: '',
      audience: net.hosts[0]!.address,
    };
    const data = { scope, heads: base64(claims.toBytes()) };
    net.hosts[0]!.input({
      kind: 'message',
      envelope: makeEnvelope(memory.HeadsState, data, spoken),
    });
    expect(troubles(0)).toEqual([]);
    learn(1, 'two');
    net.run(5000);
    expect(troubles(0)).toEqual([
      {
        kind: 'withheld',
        scope,
        who: net.hosts[1]!.address,
        what: 'reports 7 more operations but has not sent them',
      },
    ]);
    expect(troubles(1)).toEqual([]);
  });
});
