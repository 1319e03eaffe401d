import { expect, test } from 'vitest';
import { OverloadedError, StorageError } from '../../../core/kernel/index.ts';
import { isStorageFailure } from '../engine/failures.ts';
import { memoryMethods } from './context-methods.ts';

async function recallFailing(error) {
  const store = { search: () => Promise.reject(error) };
  const ctx = { message: {}, step: (_name, run) => run() };
  const { recall } = memoryMethods(store, ctx, 'agent:shop/clerk', () => {});
  await expect(recall('prices')).rejects.toBe(error);
  return error;
}

test('a full disk is a storage failure, also as the cause of another error', async () => {
  const cause = new StorageError('no space', { code: 'disk-full' });
  expect(isStorageFailure(await recallFailing(new Error('failed', { cause })))).toBe(true);
});

test('a full queue is no storage failure', async () => {
  const error = new OverloadedError('the inbox of host shop is full (1024 messages)');
  expect(isStorageFailure(await recallFailing(error))).toBe(false);
});
