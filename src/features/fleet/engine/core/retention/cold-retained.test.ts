import { expect, it } from 'vitest';
import { flow } from '../../../../../core/contracts/index.ts';
import { ColdRetained } from './cold-retained.ts';
import { RetainedItems } from './retained.ts';

// The host holds a message back for as long as `prefetch` asks for a read.
it("loads a message's saved progress from disk, only once, when another partition returns a signal for it", () => {
  const retained = new RetainedItems();
  const cold = new ColdRetained(retained, () => false);
  cold.load(2);
  const transfers = [
    { is: 'signal-returned', id: 'order', name: 'paid', data: null },
    { is: 'cancel-item', key: 'pack/other' },
  ];
  const message = { type: flow.TransferIntent.type, data: { first: 1, transfers } } as never;
  const reads = cold.prefetch(message);
  expect(reads).toMatchObject([{ prefix: 'order/' }]);

  const records = [{ key: 'order/pack/order', value: { correlation: 'order' } }];
  cold.recall({ key: reads[0].key, records } as never, { put() {} } as never);
  expect(retained.causedBy('order')).toEqual(['pack/order']);
  expect(cold.prefetch(message)).toEqual([]);
});
