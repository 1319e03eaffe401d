/**
 * Tunable consistency: makes a memory's reads and writes wait for other replicas, and fail if too
 * few answer.
 */
import { type memory, memoryGaps } from '../../../core/contracts/index.ts';
import { MemoryRefused } from '../errors.ts';

const TIMEOUT_MS = 10_000;

/**
 * The consistency levels of reads and writes. `local` is this replica alone, `one` adds one other,
 * `quorum` is more than half of the scope's replicas, and `all` is every replica.
 */
export interface Consistency {
  /**
   * The replicas that `recall` syncs with first, unless the request has a `level`. Default:
   * `local`.
   */
  readonly read?: 'local' | memory.ConsistencyLevel;
  /**
   * The replicas that must hold a new or revised memory before the call resolves. Default: `local`.
   */
  readonly write?: 'local' | memory.ConsistencyLevel;
  /** How long to wait for them, in milliseconds, up to 30,000. Default: 10,000. */
  readonly timeoutMs?: number;
}

/**
 * Waits until enough replicas hold the write that `token` identifies. An `instance/` scope has no
 * peers to wait for.
 */
export async function awaitWrite(
  { write = 'local', timeoutMs = TIMEOUT_MS }: Consistency,
  { id, scope = '', token }: Extract<memory.MemoryAnswer, { ok: true }>,
  waitForReplicas: (
    token: string,
    level: memory.ConsistencyLevel,
    within: number,
  ) => Promise<memory.Reached>,
): Promise<void> {
  if (write === 'local' || token === undefined || scope.startsWith('instance/')) return;
  const reached = await waitForReplicas(token, write, timeoutMs);
  if (reached.reached) return;
  throw new MemoryRefused(
    'unavailable',
    `the write level "${write}" was not reached: after ${timeoutMs} ms, ${reached.held} of ${reached.of} replicas of ${scope} hold memory ${id}. It is stored here and will sync when the others return`,
  );
}

/**
 * Recalls at the default read level, and throws if that level is not reached. A request with its
 * own `level` is passed through.
 */
export async function consistentRecall(
  { read = 'local', timeoutMs = TIMEOUT_MS }: Consistency,
  request: memory.RecallRequest,
  recall: (request: memory.RecallRequest) => Promise<memory.Recalled>,
): Promise<memory.Recalled> {
  if (
    read === 'local' ||
    typeof request !== 'object' ||
    request === null ||
    request.level !== undefined
  ) {
    return recall(request);
  }
  const refusal = (why: string): MemoryRefused =>
    new MemoryRefused('unavailable', `the read level "${read}" was not reached: ${why}`);
  const timeout = Promise.withResolvers<never>();
  const expire = (): void =>
    timeout.reject(refusal(`too few replicas responded within ${timeoutMs} ms`));
  const timer = setTimeout(expire, timeoutMs);
  const recalled = await Promise.race([
    recall({ ...request, level: read }),
    timeout.promise,
  ]).finally(() => clearTimeout(timer));
  const gap = memoryGaps.findFewReplicas(recalled);
  if (gap !== undefined) throw refusal(gap);
  return recalled;
}
