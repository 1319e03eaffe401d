/**
 * What encryption costs: 20,000 records in an encrypted scope, written, applied by another member,
 * read, and applied by a relay that has no key. Baseline in each round: the same records in an
 * unencrypted scope. CPU time, with one signature per 64 operations.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { seededRandom } from '../src/core/kernel/index.ts';
import {
  GroupKeys,
  type LocalDot,
  openScope,
  openWriter,
  type Scope,
  applyDelta,
  wholeDelta,
} from '../src/features/memory/core/index.ts';
import type { Crypto } from '../src/core/protocol/index.ts';
import { openCrypto } from '../src/runtime/embedded/index.ts';
import { HybridClock } from '../src/core/structures/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { BATCH, cpu, makeRecord, NOW, brotliBytes } from './memory/workload.ts';

const RECORDS = 20_000;
const ROUNDS = 7;

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

interface Figures {
  readonly write: number;
  readonly apply: number;
  readonly read: number;
  readonly bytes: number;
  readonly brotliBytes: number;
}

function scopeOf(crypto: Crypto, sealed: boolean, hasKey: boolean): Scope {
  const clock = new HybridClock(5000);
  const keys = new GroupKeys(crypto);
  keys.latest = 1;
  if (hasKey) keys.addKey(1, new Uint8Array(32).fill(7));
  const names = [
    'type',
    'subject',
    'relation',
    'object',
    'text',
    'confidence',
    'createdAt',
    'tags',
  ];
  const terms = {
    name: 'collective/bench',
    sealed,
    fields: names.map((name) => ({ name, kind: 'lww' as const })),
  };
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
  const from = scopeOf(crypto, sealed, true);
  const to = scopeOf(crypto, sealed, reads);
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
    if (applyDelta(to, delta, NOW * 1.5).added !== RECORDS) {
      throw new Error('not everything was taken');
    }
  });
  const read = cpu(() => {
    for (const dot of dots) {
      if ((to.read(dot) === null) === reads) throw new Error('the wrong ones can read it');
    }
  });
  const each = (total: number): number => total / RECORDS;
  return {
    write: each(write),
    apply: each(apply),
    read: each(read),
    bytes: each(delta.length),
    brotliBytes: each(brotliBytes(delta)),
  };
}

export default async function memoryEncryptionBench(): Promise<readonly Measurement[]> {
  const { crypto } = await openCrypto();
  measure(crypto, true, true); // warm
  const rounds = Array.from({ length: ROUNDS }, () => ({
    open: measure(crypto, false, true),
    sealed: measure(crypto, true, true),
    relay: measure(crypto, true, false),
  }));
  const row = (
    name: string,
    unit: string,
    which: 'sealed' | 'relay',
    of: keyof Figures,
  ): Measurement => ({
    name,
    unit,
    samples: rounds.map((round) => round[which][of]),
    baseline: { name: 'unencrypted', samples: rounds.map(({ open }) => open[of]) },
  });
  return [
    row('Write a record', 'µs', 'sealed', 'write'),
    row('Apply it as a member', 'µs', 'sealed', 'apply'),
    row('Apply it as a relay', 'µs', 'relay', 'apply'),
    row('Read it', 'µs', 'sealed', 'read'),
    row('Size', 'B', 'sealed', 'bytes'),
    row('Size after Brotli', 'B', 'sealed', 'brotliBytes'),
  ];
}
