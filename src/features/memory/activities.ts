/** What the activities of the room `memory` are on a machine: a search, the register that hosts share, DNS, and the user's own handler. */
import { promises as dns } from 'node:dns';
import { memory } from '../../contracts/index.ts';
import { CONFLICT_ACTIVITY, DISCOVER_ACTIVITY, REGISTER_ACTIVITY } from './core/index.ts';
import type { Register, Registered, RegisterError, Swapped } from '../../ports/index.ts';
import { ActivityError, type ActivityTable } from '../../runtime/embedded/index.ts';
import { type MemoryIndex, recall, type Similar } from './io/index.ts';
import type { MergeFunction } from './merge-functions.ts';

/** Of a domain one line for each host where federations are led: `skein-host=host:<realm>/<id>`. */
const DNS_RECORD = /^skein-host=(host:[!-~]{1,250})$/;

export interface MemoryNeeds {
  readonly index: () => MemoryIndex;
  readonly similar?: Similar | undefined;
  readonly onConflict?: MergeFunction | undefined;
  /** Of the hosts of this home, once this one is among them; null: it is alone. */
  readonly register: () => Promise<Register | null>;
}

export function memoryTable({ index, similar, onConflict, register }: MemoryNeeds): ActivityTable {
  return {
    [memory.RECALL_ACTIVITY]: (search: memory.RecallSearch) => recall(index(), search, similar),
    [CONFLICT_ACTIVITY]: async (conflict: memory.ConflictToMerge) => (await onConflict?.(conflict)) ?? null,
    [DISCOVER_ACTIVITY]: async ({ domain }: { readonly domain: string }) => {
      const records = await dns.resolveTxt(domain).catch((cause: Error) => {
        throw new ActivityError(`DNS discovery found no host for ${domain}: ${cause.message}`, { retryable: true, cause });
      });
      return records.flatMap((parts) => DNS_RECORD.exec(parts.join(''))?.[1] ?? []);
    },
    [REGISTER_ACTIVITY]: async ({ key, value }: { readonly key: string; readonly value: string | null }) => {
      const shared = await register();
      if (shared === null)
        throw new ActivityError('this host has no shared coordination store: open it with peers: "machine"', { retryable: true });
      const held = await asked<Registered>((done) => shared.read(key, done));
      if ((held === null) === (value === null)) return held === null ? null : held.value;
      const swapped = await asked<Swapped>((done) => shared.swap(key, held?.revision ?? 0, value, done));
      return swapped?.ok === false ? (swapped.current?.value ?? null) : value;
    },
  };
}

function asked<T>(ask: (done: (error: RegisterError | null, answer: T | null) => void) => void): Promise<T | null> {
  return new Promise((resolve, reject) =>
    ask((error, answer) => {
      if (error === null) resolve(answer);
      else reject(new ActivityError(error.message, { retryable: true, cause: error }));
    }),
  );
}
