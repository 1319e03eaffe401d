/**
 * Keeps the error messages of mesh members out of the stored operations that a handler started. An error may quote a user's data,
 * and erasing a user does not reach that store. Only the handler's own stored steps, which can be erased, keep the text.
 */
import { isDeepStrictEqual } from 'node:util';
import type { OperationRecords } from '../../mesh/core/index.ts';
import { operationCaller } from '../names.ts';

const WITHHELD = 'the reason was not stored, because it may quote a user';

/**
 * Returns the reason to store for a quarantine that a handler's operation caused, or null for other operations. A quarantine also
 * outlasts an erasure, so the reason only names the handler's message.
 */
export function redactReason(operation: string): string | null {
  const caller = operationCaller(operation);
  return caller === null ? null : `the error was returned to ${caller.agent}, for message ${caller.message}`;
}

/** Stores the records of a handler's operation without its members' own reasons. The caller that waits still gets them. */
export async function storeWithoutReasons(
  id: string,
  records: OperationRecords,
  store: (records: OperationRecords) => Promise<OperationRecords>,
): Promise<OperationRecords> {
  const { result } = records;
  if (result === undefined || operationCaller(id) === null) return store(records);
  const members = result.members.map((one) =>
    (one.reason ?? result.reason) === result.reason ? one : { ...one, reason: WITHHELD },
  );
  const stored = await store({ ...records, result: { ...result, members } });
  return isDeepStrictEqual(stored.result, JSON.parse(JSON.stringify({ ...result, members }))) ? { ...stored, result } : stored;
}
