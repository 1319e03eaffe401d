import fc from 'fast-check';
import { expect, it } from 'vitest';
import { PendingInputs } from './journal.ts';
import { compressRow, decompressRow } from './journal-compression.ts';

it('counts inputs that cause nothing for too long, instead of keeping all of them', () => {
  const pending = new PendingInputs();
  const input = { room: 'work', input: { kind: 'timer' as const, key: 't' }, at: 1, causation: null, ids: [] };
  for (let i = 0; i < 5000; i++) pending.add(input, 'window');
  const { full, window } = pending.take();
  expect([full, JSON.parse(window!)]).toMatchObject([null, { skipped: { timer: 904 } }]);
  expect((JSON.parse(window!) as { inputs: unknown[] }).inputs).toHaveLength(4096);
  expect(pending.take()).toEqual({ full: '{"inputs":[]}', window: null });
});

it('keeps nothing for ever of a commit whose inputs are only counted', () => {
  const pending = new PendingInputs();
  pending.add({ room: 'r', input: { kind: 'timer', key: 'beat' }, at: 1, causation: null, ids: [] }, 'none');
  expect(pending.take()).toMatchObject({ full: null, window: '{"inputs":[],"skipped":{"timer":1}}' });
});

it('restores a compressed row of any size byte for byte', () => {
  const bytes = fc.tuple(fc.uint8Array({ maxLength: 40 }), fc.nat(500)).map(([part, n]) => Buffer.alloc(part.length * n, part));
  fc.assert(
    fc.property(bytes, bytes, (inputs, writes) => {
      const row = decompressRow(compressRow({ inputs, writes }))!;
      return inputs.equals(row.inputs) && writes.equals(row.writes);
    }),
  );
});

it('reads a stored row of format 1, whose dictionary must never change', () => {
  const stored = Buffer.from('AbNlYGCoxt7QAJUa+LNWolJsLU4bAQ==', 'base64');
  expect(decompressRow(stored)).toEqual({
    inputs: Buffer.from('{"kind":"timer","key":"t","room":"flow","scopes":["agent/a"]}'),
    writes: Buffer.from('"running":true,"tries":[]'),
  });
  expect([stored.subarray(0, 8), Buffer.from('{}'), Buffer.alloc(0)].map(decompressRow)).toEqual([null, null, null]);
});
