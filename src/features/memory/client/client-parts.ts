/** What the classes that make up `Memory` are built from. */
import type { Contract } from '../../../core/protocol/index.ts';
import type { Metrics } from '../../../runtime/embedded/index.ts';
import type { Group } from '../core/index.ts';
import type { EmbeddingStatus } from '../io/index.ts';
import type { CheckedOptions } from '../options.ts';
import type { MemoryRecords } from '../records.ts';
import type { MemoryHost, StoreLink } from '../shared/link.ts';

export interface MemoryParts {
  readonly host: MemoryHost;
  readonly link: Pick<StoreLink, 'sync' | 'flush'> | null;
  readonly index: { close(): void };
  readonly metrics: Metrics;
  readonly vectors: { embed(options: { readonly timeoutMs?: number }): Promise<EmbeddingStatus> };
  readonly stored: MemoryRecords;
  readonly plan: CheckedOptions;
  readonly group: Group | null;
  /** Resolves when the text erased so far has been removed (scrubbed) from the database files. */
  readonly scrubbed: () => Promise<void>;
  /** Like `scrubbed`, but does not sync with the shared store first. */
  readonly scrubNow: () => Promise<void>;
  /** Cleans up after the host has closed. */
  readonly settled: () => Promise<void>;
}

/** The payload type of a contract. */
export type Payload<C> = C extends Contract<infer T> ? T : never;
