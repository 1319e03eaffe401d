import { describe, expect, it } from 'vitest';
import { cheapCrypto, pull, Replica } from '../../../../../test/fixtures/memory-replica.ts';
import {
  compareCheckpoint,
  decodeCheckpoint,
  encodeCheckpoint,
  makeCheckpoint,
} from './checkpoint.ts';

const NOW = 1_800_000_000_000;

function threeReplicas() {
  const crypto = cheapCrypto();
  const [a, b] = [new Replica(crypto, 0), new Replica(crypto, 1)];
  const records = Array.from({ length: 13 }, (_, i) =>
    a.write(null, { field: 'text', set: `record ${i}` }, NOW)!,
  );
  pull(b.scope, a.scope, NOW);
  return { crypto, a, b, records };
}

describe('a checkpoint', () => {
  it("matches a replica with the same operations, but not if it is forged or the replica's state or operations differ", () => {
    const { a, b, records } = threeReplicas();
    const checkpoint = decodeCheckpoint(encodeCheckpoint(makeCheckpoint(a.scope, a.keys)))!;
    expect(compareCheckpoint(b.scope, checkpoint)).toBe('same');
    expect(compareCheckpoint(b.scope, { ...checkpoint, records: 12 })).toBe('forged');
    // A replica that folded something else from the same operations is found out.
    b.scope.log({ author: a.keys.publicKey, epoch: 0 })!.records[3] = null;
    expect(compareCheckpoint(b.scope, checkpoint)).toBe('other-state');
    a.write(records[0]!, { field: 'text', set: 'later' }, NOW);
    expect(compareCheckpoint(a.scope, checkpoint)).toBe('other-frontier');
  });

  it('rejects bytes that are not a checkpoint', () => {
    expect(decodeCheckpoint(new Uint8Array(9))).toBe(null);
  });
});
