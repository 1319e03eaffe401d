import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { hex, seededRandom } from '../../../../core/kernel/index.ts';
import type { LedgerEntry } from '../../../../core/ports/index.ts';
import { ledgerLeafFromHash } from '../../../../core/protocol/index.ts';
import { MerkleRange } from '../../../../core/structures/index.ts';
import {
  SEGMENT_ENTRIES_MAX,
  SEGMENT_TABLE,
  Segments,
  SegmentWriter,
  storedEntries,
} from './segment.ts';
import { sha256 } from '../../crypto/sha256.ts';

const owner = { realm: 'r', host: '0123456789ab' };

function written(bodies: readonly Uint8Array[], flushAfter: (index: number) => boolean) {
  const database = new DatabaseSync(':memory:');
  database.exec(SEGMENT_TABLE);
  const range = new MerkleRange(sha256); // one by one, beside the one that grows by rows
  const reached: number[] = [];
  const grown = new MerkleRange(sha256);
  const writer = new SegmentWriter(database, owner, {
    range: grown,
    every: 1000,
    reached: ({ size }) => reached.push(size),
  });
  const entries = bodies.map((body, index): LedgerEntry => {
    const bodyHash = sha256(body);
    const header = Buffer.concat([bodyHash, bodyHash, bodyHash]);
    const leaf = ledgerLeafFromHash(header, bodyHash, sha256);
    const nodes = range.append(leaf);
    writer.append(header, body);
    if (flushAfter(index)) writer.flush();
    return { index, header, bodyHash, body, leaf, nodes: Buffer.concat(nodes) };
  });
  writer.flush();
  expect(reached).toEqual(
    Array.from({ length: Math.floor(bodies.length / 1000) }, (_, i) => (i + 1) * 1000),
  );
  const rows = Number(database.prepare('SELECT count(*) AS n FROM segment').get()!['n']);
  return { database, entries, rows, segments: new Segments(database, owner) };
}

it('reads back every entry with its index, and erased entries without their bodies', () => {
  const random = seededRandom('segments');
  const bodies = Array.from({ length: 3000 }, (_, i) => Buffer.alloc(random.below(40), i));
  const { database, entries, segments } = written(bodies, () => random.chance(0.01));
  expect(segments.length()).toBe(3000);
  const erased = new Set(Array.from({ length: 50 }, () => random.below(3000)));
  segments.erase([...erased]);
  segments.erase([...erased]); // again, and nothing more goes
  const wanted = entries.map((one) => (erased.has(one.index) ? { ...one, body: null } : one));
  const stored = [...storedEntries(database)];
  expect(stored.filter(({ misfit }) => misfit !== null)).toEqual([]);
  expect(stored.map(plain)).toEqual(wanted.map(plain));
  for (const from of [0, 1, 255, 256, 2500, 2999, 3000]) {
    expect(segments.entries(from, 700).map(plain)).toEqual(
      wanted.slice(from, from + 700).map(plain),
    );
  }
  for (const { index, leaf, nodes } of entries) {
    const place = segments.place(index)!;
    expect(
      Buffer.compare(place.leaf, leaf) === 0 && Buffer.compare(place.nodes, nodes) === 0,
      `place ${index}`,
    ).toBe(true);
  }
  expect(segments.place(3000)).toBe(null);
});

it('packs ledger entries into one database row until it reaches its entry or byte limit', () => {
  const never = (): boolean => false;
  const tiny = (count: number): number =>
    written(
      Array.from({ length: count }, () => Buffer.alloc(1)),
      never,
    ).rows;
  expect(tiny(SEGMENT_ENTRIES_MAX)).toBe(1);
  expect(tiny(SEGMENT_ENTRIES_MAX + 1)).toBe(2);
  const half = Buffer.alloc(512 * 1024);
  expect(written([half, half], never).rows).toBe(1);
  expect(written([half, half, Buffer.alloc(1)], never).rows).toBe(2);
});

function plain({ index, header, bodyHash, body, leaf, nodes }: LedgerEntry): string {
  return [
    index,
    hex(header),
    hex(bodyHash),
    body === null ? 'erased' : hex(body),
    hex(leaf),
    hex(nodes),
  ].join(' ');
}
