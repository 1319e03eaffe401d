/**
 * The storage interface for a host that keeps its data outside its own directory, for example in
 * PostgreSQL.
 */
import type { Journal, Ledger, Store } from '../core/ports/index.ts';
import type { Blobs } from '../runtime/embedded/index.ts';
import type { ErasableStore } from '../runtime/embedded/store/erasable.ts';
import type { HostCommands } from './host-commands.ts';

export interface HostBackend {
  readonly blobs: Blobs;
  /**
   * Whether the backend encrypts its data. If so, payloads must not be written to the state
   * directory in plain text.
   */
  readonly isEncrypted: boolean;
  /** Opens a host's data for erasing an end user. */
  erasable(realm: string, host: string): Promise<ErasableStore>;
  store(host: {
    readonly realm: string;
    readonly host: string;
    readonly name: string;
    readonly journal?: 'contracts' | 'full';
  }): Store & Ledger & Journal;
  /** The time of the host's last commit. The host's clock never starts earlier than this. */
  committedAt(realm: string, host: string): Promise<number>;
  /**
   * Serves operator commands in place of the host's command socket. Returns a function that stops
   * serving.
   */
  serve?(commands: HostCommands): () => void;
}
