/**
 * Keeps the error messages of mesh members out of the stored operations that a handler started. An
 * error may quote a user's data, and erasing a user does not reach that store. Only the handler's
 * own stored steps, which can be erased, keep the text.
 */
import { isDeepStrictEqual } from 'node:util';
import type { OperationRecords } from './core/index.ts';
import { operationCaller } from '../names.ts';

/**
 * Begins the id of an action that resolves conflicts. They may come from a handler's action, so its
 * reasons are withheld too.
 */
export const RESOLUTION_PREFIX = 'skein-resolve/';
const WITHHELD = 'the reason was not stored, because it may quote a user';

/**
 * Returns the reason to store when an operation that a handler started gets a member quarantined
 * (excluded from further operations), or null for other operations. Erasure does not reach
 * quarantines either, so the reason only names the handler's message.
 */
export function redactReason(operation: string): string | null {
  const caller = operationCaller(operation);
  return caller === null
    ? null
    : `the error was returned to ${caller.agent}, for message ${caller.message}`;
}

/**
 * Stores an operation's records. If a handler started the operation, each member's reason that
 * differs from the result's overall reason is replaced with `WITHHELD`. The returned records keep
 * the original reasons, unless a different result had been stored earlier.
 */
export async function storeWithoutReasons(
  id: string,
  records: OperationRecords,
  store: (records: OperationRecords) => Promise<OperationRecords>,
): Promise<OperationRecords> {
  const { result } = records;
  const mayQuoteUser = operationCaller(id) !== null || id.startsWith(RESOLUTION_PREFIX);
  if (result === undefined || !mayQuoteUser) return store(records);
  const members = result.members.map((one) =>
    (one.reason ?? result.reason) === result.reason ? one : { ...one, reason: WITHHELD },
  );
  const stored = await store({ ...records, result: { ...result, members } });
  return isDeepStrictEqual(stored.result, JSON.parse(JSON.stringify({ ...result, members })))
    ? { ...stored, result }
    : stored;
}
