/**
 * Creates and compares checkpoints. A checkpoint is a signed digest of a scope's content, encoded as one token, which shows
 * whether another replica has the same content. It is computed from the committed records in a separate actor instance, so the
 * memory can stay open and is not blocked.
 */
import { canonicalJson, type Json } from '../../core/kernel/index.ts';
import { MemoryRoom } from './core/index.ts';
import type { Effects } from '../../core/ports/index.ts';
import { openCrypto } from '../../runtime/embedded/index.ts';
import { committedRecords } from './maintenance.ts';
import { memoryIdentity } from './keys.ts';
import type { MemoryOptions } from './options.ts';

/**
 * `other-frontier` means that one replica has operations that the other lacks, and `other-state` that equal operations gave
 * different states. `forged` means that the checkpoint is invalid.
 */
export type Compared = 'same' | 'other-state' | 'other-frontier' | 'forged';

/** Returns the scope's checkpoint, or null if there is no such scope. */
export async function memoryCheckpoint(plan: MemoryOptions, scope: string): Promise<string | null> {
  const made = (await loaded(plan)).query({ ask: 'checkpoint', scope });
  return made instanceof Uint8Array ? Buffer.from(made).toString('base64url') : null;
}

export async function compareWithCheckpoint(plan: MemoryOptions, scope: string, word: string): Promise<Compared | null> {
  const of = new Uint8Array(Buffer.from(word, 'base64url'));
  return (await loaded(plan)).query({ ask: 'checkpoint', scope, of }) as Compared | null;
}

async function loaded(plan: MemoryOptions): Promise<MemoryRoom> {
  const { address: host, keys, secret } = await memoryIdentity(plan);
  const { crypto } = await openCrypto();
  const room = new MemoryRoom({ crypto, keys, host, secret });
  const records = committedRecords(plan).map(({ table, key, version, value }) => ({
    table,
    key,
    version,
    value: JSON.parse(value) as Json,
  }));
  const place = ({ table, key }: { readonly table: string; readonly key: string }): string => canonicalJson([table, key]);
  records.sort((a, b) => (place(a) < place(b) ? -1 : 1));
  const nothing = (): void => {}; // this instance is read-only, so discard its effects
  const effects = { put: nothing, send: nothing, timer: nothing, perform: nothing, cancel: nothing } satisfies Partial<Effects>;
  room.load(records, Date.now(), { ...effects, answer: nothing, audit: nothing, bury: nothing, measure: nothing });
  return room;
}
