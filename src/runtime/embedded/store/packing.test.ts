import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Id } from '../../../core/kernel/index.ts';
import type { Commit, LedgerDraft, RecordWrite } from '../../../core/ports/index.ts';
import { decodeLedgerHeader, LEDGER_KINDS, type LedgerKind } from '../../../core/protocol/index.ts';
import { ledgerWriter, Packet, unpack, unpackWrites } from './packing.ts';
import { entryBody } from './ledger/segment.ts';

const text = fc.string({ unit: 'binary', maxLength: 40 });
const id = fc
  .uint8Array({ minLength: 16, maxLength: 16 })
  .map((bytes) => Buffer.from(bytes).toString('hex') as Id);
const write: fc.Arbitrary<RecordWrite> = fc.record({
  actor: text,
  table: text,
  key: text,
  version: fc.nat(),
  value: fc.option(fc.oneof(text, fc.constant('x'.repeat(70_000)))),
});
const entry: fc.Arbitrary<LedgerDraft> = fc.record({
  kind: fc.constantFrom(...(Object.keys(LEDGER_KINDS) as LedgerKind[])),
  id,
  causation: fc.option(id),
  time: fc.maxSafeNat(),
  body: text,
});
const texts = fc.record({ full: fc.option(text), window: fc.option(text) });
const commits = fc.array(
  fc.record({
    writes: fc.array(write, { maxLength: 4 }),
    entries: fc.array(entry, { maxLength: 4 }),
    journal: texts,
  }),
  { maxLength: 8 },
);

const opened = () => ({ writer: ledgerWriter({ realm: 'r', host: '00000000002a' }, 3), length: 5 });

it('round-trips each commit, also in a reused buffer', () => {
  fc.assert(
    fc.property(commits, (some) => {
      const full = some.map((one, i) => ({ ...one, sequence: i + 1 }));
      const used = new Packet(opened(), null);
      for (const one of full.toReversed()) used.add(one, one.journal);
      const packet = new Packet(opened(), used.take());
      for (const one of full) packet.add(one, one.journal);
      const writes: RecordWrite[] = [];
      const entries: unknown[] = [];
      const journaled: unknown[] = [];
      unpack(packet.take(), packet.length, {
        onWrite: ({ actor, table, key, version, value }) =>
          writes.push({
            actor: string(actor),
            table: string(table),
            key: string(key),
            version,
            value: value && string(value),
          }),
        onEntries: (block) => {
          const nth = (column: Uint8Array, i: number): Uint8Array =>
            column.subarray(
              (i * column.length) / block.count,
              ((i + 1) * column.length) / block.count,
            );
          for (let i = 0; i < block.count; i++) {
            const [header, body] = [nth(block.headers, i), entryBody(block, i)];
            const { kind, time, id: own, causation, index, commit } = decodeLedgerHeader(header)!;
            entries.push({ kind, time, id: own, causation, index, commit, body: string(body) });
          }
        },
        onJournal: (commit, all, window, packed) =>
          journaled.push({
            commit,
            full: all && string(all),
            window: window && string(window),
            writes: unpackWrites(packed),
          }),
      });
      const wanted = full.flatMap(({ journal, writes: own }, commit) =>
        journal.full === null && journal.window === null
          ? []
          : [{ commit, full: journal.full, window: journal.window, writes: own }],
      );
      expect(journaled).toEqual(wanted);
      expect(writes).toEqual(full.flatMap((one) => one.writes));
      const drafts = full.flatMap(({ sequence, entries: own }) =>
        own.map((draft) => ({ ...draft, commit: sequence })),
      );
      expect(entries).toEqual(drafts.map((draft, i) => ({ ...draft, index: 5 + i })));
    }),
  );
});

it('rejects a value that would not round-trip before it packs any of the commit', () => {
  const packet = new Packet(opened(), null);
  const bad: Omit<Commit, 'sequence'>[] = [
    { writes: [{ actor: 'r', table: 't', key: '\ud800', version: 1, value: '1' }], entries: [] },
    {
      writes: [],
      entries: [{ kind: 'cost', id: 'xyz' as Id, causation: null, time: 1, body: '' }],
    },
    {
      writes: [],
      entries: [
        {
          kind: 'cost',
          id: '0'.repeat(32) as Id,
          causation: null,
          time: 1,
          body: 'x'.repeat(1024 * 1024 + 1),
        },
      ],
    },
  ];
  for (const one of bad) {
    expect(() => packet.add({ ...one, sequence: 1 })).toThrow(
      /not well-formed|hexadecimal|over 1048576/,
    );
  }
  expect(packet.length).toBe(0);
});

function string(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
