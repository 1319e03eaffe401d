/** Where a host keeps its data if not in its own directory. */
import type { Journal, Ledger, Store } from '../core/ports/index.ts';
import type { Blobs } from '../runtime/embedded/index.ts';
import type { ErasableStore } from '../runtime/embedded/store/erasable.ts';
import type { HostCommands } from './host-commands.ts';

export interface HostBackend {
  readonly blobs: Blobs;
  /** Its payloads must not be written to the state directory in plain text. */
  readonly isEncrypted: boolean;
  erasable(realm: string, host: string): Promise<ErasableStore>;
  store(host: {
    readonly realm: string;
    readonly host: string;
    readonly name: string;
    readonly journal?: 'contracts' | 'full';
  }): Store & Ledger & Journal;
  /** The time of the host's last commit, below which its clock does not start. */
  committedAt(realm: string, host: string): Promise<number>;
  /** Takes the place of the host's command socket. Returns the function that stops serving. */
  serve?(commands: HostCommands): () => void;
}
