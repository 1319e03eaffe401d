import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { beforeEach, expect, it, vi } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import type { Id } from '../../../../core/kernel/index.ts';
import { ownIdentity } from '../../process-identity.ts';
import { verifyLedger } from './ledger-check.ts';
import { ledgerWriter, Packet } from '../packing.ts';
import { Partition } from '../partition.ts';
import { WitnessFile } from './witness.ts';

const OWNER = { realm: 'test', host: '0123456789ab' };
let directory = '';
let path = '';
let witness = '';
let partition: Partition;

beforeEach(() => {
  directory = temporaryDirectory('witnessed');
  [path, witness] = [join(directory, 'store.db'), join(directory, 'witness', 'seen.db')];
  const opening = { owner: ownIdentity(), instance: 'one', journal: null, erases: false };
  partition = new Partition({
    ...OWNER,
    ...opening,
    path,
    witness: { path: witness, name: 'run/1' },
  });
});

/** One entry more, and ten seconds pass. */
function appendAndCountersign(): void {
  const sequence = partition.ledgerLength + 1;
  const packet = new Packet({ writer: ledgerWriter(OWNER, 1), length: sequence - 1 }, null);
  const entry = {
    kind: 'cost',
    id: 'a'.repeat(32) as Id,
    causation: null,
    time: 1,
    body: '{}',
  } as const;
  packet.add({ sequence, writes: [], entries: [entry] });
  partition.commit(packet.take(), packet.length, sequence, sequence);
  partition.submitToWitness();
}

it('verification detects a deleted witness, even if no entry followed its last countersignature', () => {
  appendAndCountersign();
  partition.close();
  expect(verifyLedger(path, { witness })).toMatchObject({ sound: true, signed: 1 });
  rmSync(join(directory, 'witness'), { recursive: true });
  expect(verifyLedger(path, { witness }).findings).toMatchObject([{ problem: 'dropped' }]);
});

it.each([
  ['FROM checkpoint', 1],
  ['FROM fleet', 1],
  ['FROM log ORDER', 0],
])(
  'countersigning during verification causes no false truncation finding: at %s, after %i countersignatures',
  (when, looks) => {
    new WitnessFile(witness).close();
    if (looks > 0) appendAndCountersign();
    // oxlint-disable-next-line typescript/unbound-method -- called with its database
    const { prepare } = DatabaseSync.prototype;
    const reads = vi.spyOn(DatabaseSync.prototype, 'prepare').mockImplementation(function (
      this: DatabaseSync,
      sql,
    ) {
      if (sql.includes(when)) {
        reads.mockRestore();
        appendAndCountersign();
      }
      return prepare.call(this, sql);
    });
    try {
      expect(verifyLedger(path, { witness }).findings).toEqual([]);
      expect(partition.ledgerLength).toBe(looks + 1);
    } finally {
      reads.mockRestore();
      partition.close();
    }
  },
);
