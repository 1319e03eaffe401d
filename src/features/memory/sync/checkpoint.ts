/**
 * Creates and compares checkpoints. A checkpoint is a signed digest of a scope's content, encoded
 * as one token, which shows whether another replica has the same content. It is computed from the
 * committed records in a separate actor instance, so the memory can stay open and is not blocked.
 */
import { canonicalJson, type Json } from '../../../core/kernel/index.ts';
import { MemoryActor } from '../core/memory-actor.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { openCrypto } from '../../../runtime/embedded/crypto/index.ts';
import { committedRecords } from '../maintenance.ts';
import { memoryIdentity } from '../keys.ts';
import type { MemoryOptions } from '../options.ts';

/**
 * The result of a comparison. `other-frontier` means that one replica has operations that the other
 * lacks. `other-state` means that both have the same operations but derived different states.
 * `forged` means that the checkpoint is invalid.
 */
export type CheckpointComparison = 'same' | 'other-state' | 'other-frontier' | 'forged';

/** Returns the scope's checkpoint, or null if there is no such scope. */
export async function memoryCheckpoint(
  options: MemoryOptions,
  scope: string,
): Promise<string | null> {
  const made = (await loadReadOnlyActor(options)).query({ ask: 'checkpoint', scope });
  return made instanceof Uint8Array ? Buffer.from(made).toString('base64url') : null;
}

export async function compareWithCheckpoint(
  options: MemoryOptions,
  scope: string,
  token: string,
): Promise<CheckpointComparison | null> {
  const expected = new Uint8Array(Buffer.from(token, 'base64url'));
  return (await loadReadOnlyActor(options)).query({
    ask: 'checkpoint',
    scope,
    of: expected,
  }) as CheckpointComparison | null;
}

async function loadReadOnlyActor(options: MemoryOptions): Promise<MemoryActor> {
  const { address: host, keys, secret } = await memoryIdentity(options);
  const { crypto } = await openCrypto();
  const actor = new MemoryActor({ crypto, keys, host, secret });
  const records = committedRecords(options).map(({ table, key, version, value }) => ({
    table,
    key,
    version,
    value: JSON.parse(value) as Json,
  }));
  const sortKey = ({ table, key }: { readonly table: string; readonly key: string }): string =>
    canonicalJson([table, key]);
  records.sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1));
  const ignore = (): void => {}; // this instance is read-only, so discard its effects
  const effects = {
    put: ignore,
    send: ignore,
    timer: ignore,
    perform: ignore,
    cancel: ignore,
  } satisfies Partial<Effects>;
  actor.load(records, Date.now(), {
    ...effects,
    answer: ignore,
    audit: ignore,
    bury: ignore,
    measure: ignore,
  });
  return actor;
}
