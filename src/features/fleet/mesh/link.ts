/** What the mesh of a cluster's node needs of the cluster. An embedded fleet has no link. */
import type { Json } from '../../../core/kernel/index.ts';
import type { Frame, OperationRecords, SectorRecord } from '../../mesh/core/index.ts';

export interface MeshLink {
  readonly node: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Called when the mesh is first used. Again only if it rejected. `onRestored` comes before any frame. */
  start(handlers: {
    onRestored(record: SectorRecord | null): void;
    onFrame(frame: Frame): void;
    onRootChanged(): void;
  }): Promise<void>;
  /** May drop the frame. Never delivers before it has returned. */
  sendRoot(frame: Frame): void;
  /** Writes each given part unless the operation has it, and resolves with all of its parts. */
  store(id: string, records: OperationRecords): Promise<OperationRecords>;
  /** Replaces this node's record, and appends the entry to the ledger. */
  storeSector(record: SectorRecord, entry: Json): Promise<void>;
  /** Whether the node may act at this instant. */
  hasLease(): boolean;
}
