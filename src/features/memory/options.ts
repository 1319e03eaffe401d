/** The options that identify a memory and configure how it is opened. */
import { memory } from '../../contracts/index.ts';
import type { MemoryConfig } from './core/index.ts';
import type { Bus, Membership } from '../../ports/index.ts';
import type { Envelope, Refusal } from '../../protocol/index.ts';
import type { Similar } from './io/index.ts';
import type { MemoryNeeds } from './activities.ts';

/** The options of `openMemory`. */
export interface MemoryOptions {
  /** The state directory: `<repository>/.skein`, or any other directory. */
  readonly home: string;
  /** The agent that reads and writes, as `agent:<realm>/<name>`. Default: the operating system's user. */
  readonly agent?: string;
  /** The namespace of the host's and the default agent's address. Default: `memory`. */
  readonly realm?: string;
  /** A host name, for several memories in one state directory. The CLI sees only the memory without one. */
  readonly host?: string;
  /** Conflict rules, sync interval, discovery, quotas and retention. */
  readonly config?: Partial<MemoryConfig>;
  /** `machine`: sync shared scopes with the other hosts of this state directory. Default: `none`. */
  readonly peers?: 'machine' | 'none';
  readonly bus?: Bus & Membership & { verify(envelope: Envelope, again: boolean): Refusal | null };
  /** A semantic search of your own, such as an embedding index. Its results are merged with the keyword results. */
  readonly similar?: Similar;
  /** The `yjs` module, which merges concurrent edits of a document. Without it, documents are only replicated. */
  readonly yjs?: { mergeUpdatesV2(updates: Uint8Array[]): Uint8Array };
  /** Encrypts the memory at rest. Default: the environment variable `SKEIN_MEMORY_KEY`; no encryption if that is unset. */
  readonly passphrase?: string;
  /** The number of idempotency keys that the host keeps, which bounds the writes per day. See `openHost`. */
  readonly idempotencyKeysMax?: number;
  /** Called on one replica for each conflict that no rule resolves. Returns a verdict, `{ ask }` for a person, or nothing. */
  readonly onConflict?: MemoryNeeds['onConflict'];
  /** Called when a conflict has been resolved. */
  readonly onResolved?: (resolved: memory.Resolved) => void;
  /** Answers other agents' `ask` calls. Without it, a question appears in the agent's context until it times out. */
  readonly onAsked?: (from: string, question: string) => string | Promise<string>;
}

/** @deprecated Use `MemoryOptions`. */
export type MemoryPlan = MemoryOptions;
