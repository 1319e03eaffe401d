import { expect, it } from 'vitest';
import { LEDGER_HEADER_BYTES, LEDGER_KINDS } from '../../../../core/protocol/ledger.ts';
import { LedgerPruning, RANGES_MAX } from './prune-ledger.ts';
import { Ranges } from './prune-record.ts';
import { pruneInRounds } from './retention.ts';

it('repeated pruning leaves a bounded number of ledger entries about pruning, which still list every removed range', async () => {
  let [entries, length] = [[], 0];
  const append = (kind, body, time) => {
    const header = Buffer.alloc(LEDGER_HEADER_BYTES);
    header[1] = LEDGER_KINDS[kind];
    header.writeBigUInt64BE(BigInt(time), 16);
    entries.push({ index: length++, header, body: Buffer.from(JSON.stringify(body)) });
  };
  const records = () => entries.filter(({ header }) => header[1] === LEDGER_KINDS.erasure);
  const gaps = 2.5 * RANGES_MAX;
  for (let n = 0; n < gaps; n++) for (const kind of ['decision', 'membership']) append(kind, {}, 0);
  for (let now = 1; now <= 30; now++) {
    await pruneInRounds(async () => {
      const pruning = new LedgerPruning(now, new Set(), { freedBytes: () => 0 }, true);
      for (const entry of entries) if (!pruning.next(entry, false)) break;
      const plan = pruning.finish({ commits: 0, bytes: 0 });
      const [pruned, before] = [new Ranges(plan.record.pruned), entries.length];
      entries = entries.filter(({ index }) => !pruned.has(index));
      expect(before - entries.length).toEqual(plan.entries);
      expect(pruned.all.length <= RANGES_MAX).toBe(true);
      append('erasure', plan.record, now);
      return plan;
    });
    expect(entries.length - records().length).toBe(gaps);
    append('decision', {}, now);
  }
  expect(records().length).toBeLessThanOrEqual(4);
  // The remaining records still explain exactly the missing entries.
  const recorded = new Ranges(records().flatMap(({ body }) => JSON.parse(body.toString()).pruned));
  expect(
    Array.from({ length }, (_, index) => index).filter((index) => !recorded.has(index)),
  ).toEqual(entries.map(({ index }) => index));
});
