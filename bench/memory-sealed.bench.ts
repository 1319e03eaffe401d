/**
 * What sealing costs: the same records in an open scope and in a sealed one, written, applied by another member, read, and held by a
 * relay without the key. Every operation is hashed, one signature for 64. CPU time, both in the same run.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { seededRandom } from '../src/kernel/index.ts';
import {
  GroupKeys,
  type LocalDot,
  openScope,
  openWriter,
  type Scope,
  takeDelta,
  wholeDelta,
} from '../src/features/memory/core/index.ts';
import type { Crypto } from '../src/protocol/index.ts';
import { openCrypto } from '../src/runtime/embedded/index.ts';
import { HybridClock } from '../src/structures/index.ts';
import { median, quantile } from '../tools/bench/figures.ts';
import type { Row } from '../tools/bench/row.ts';
import { BATCH, cpu, makeRecord, NOW, squeezed } from './memory/workload.ts';

const RECORDS = 20_000;
const ROUNDS = 7;

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

interface Figures {
  readonly write: number;
  readonly apply: number;
  readonly read: number;
  readonly bytes: number;
  readonly squeezed: number;
}

function scopeOf(crypto: Crypto, sealed: boolean, hasKey: boolean): Scope {
  const clock = new HybridClock(5000);
  const keys = new GroupKeys(crypto);
  keys.latest = 1;
  if (hasKey) keys.learn(1, new Uint8Array(32).fill(7));
  const names = ['type', 'subject', 'relation', 'object', 'text', 'confidence', 'createdAt', 'tags'];
  const terms = { name: 'collective/bench', sealed, fields: names.map((name) => ({ name, kind: 'lww' as const })) };
  const opened = openScope(terms, { crypto, clock, salt: [0x5eed, 0xf00d], keys });
  if (!opened.ok) throw new Error(opened.message);
  return opened.scope;
}

function measure(crypto: Crypto, sealed: boolean, reads: boolean): Figures {
  collect(); // what was opened before is not to be paid for here
  const random = seededRandom('memory-sealed');
  const records = Array.from({ length: RECORDS }, () =>
    Object.entries(makeRecord(random)).map(([field, set]) => ({ field, set })),
  );
  const [from, to] = [scopeOf(crypto, sealed, true), scopeOf(crypto, sealed, reads)];
  const opened = openWriter(from, crypto.keyPair(new Uint8Array(32).fill(1)), 0);
  if (!opened.ok) throw new Error(opened.message);
  const { writer } = opened;
  const dots: LocalDot[] = [];
  const write = cpu(() => {
    for (const [i, record] of records.entries()) {
      const written = writer.create(record, NOW + i);
      if (!written.ok) throw new Error(written.message);
      dots.push(written.record);
      if (i % BATCH === BATCH - 1) writer.sign();
    }
    writer.sign();
  });
  const delta = wholeDelta(from);
  collect();
  const apply = cpu(() => {
    if (takeDelta(to, delta, NOW * 1.5).added !== RECORDS) throw new Error('not everything was taken');
  });
  const read = cpu(() => {
    for (const dot of dots) if ((to.read(dot) === null) === reads) throw new Error('the wrong ones can read it');
  });
  const each = (total: number): number => total / RECORDS;
  return { write: each(write), apply: each(apply), read: each(read), bytes: each(delta.length), squeezed: each(squeezed(delta)) };
}

export default async function memorySealedBench(): Promise<readonly Row[]> {
  const { crypto } = await openCrypto();
  measure(crypto, true, true); // warm
  const rounds = Array.from({ length: ROUNDS }, () => ({
    open: measure(crypto, false, true),
    sealed: measure(crypto, true, true),
    relay: measure(crypto, true, false),
  }));
  const row = (claim: string, most: number, unit: string, which: 'sealed' | 'relay', of: keyof Figures): Row => {
    const more = rounds.map((each) => each[which][of] - each.open[of]);
    const ours = median(more);
    const baseline = `open ${median(rounds.map((each) => each.open[of])).toFixed(1)}`;
    return { claim, target: `<= ${most} ${unit}`, unit, ours, p50: ours, p99: quantile(more, 0.99), baseline, met: ours <= most };
  };
  return [
    row('more for a write, signed', 8, 'us', 'sealed', 'write'),
    row('more for a member that applies it', 1, 'us', 'sealed', 'apply'),
    row('more for a relay that applies it', 1, 'us', 'relay', 'apply'),
    row('more for reading a record', 8, 'us', 'sealed', 'read'),
    row('more bytes for a record', 18, 'B', 'sealed', 'bytes'),
    row('more bytes for a record, brotli 5', 140, 'B', 'sealed', 'squeezed'),
  ];
}
