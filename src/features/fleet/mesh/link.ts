/**
 * The interface through which a cluster node's part of the mesh (its sector) uses the cluster:
 * frames to and from the root, which coordinates all sectors, and shared storage. An embedded fleet
 * has no link.
 */
import type { Json } from '../../../core/kernel/index.ts';
import type { EnrolledSelection, Frame, OperationRecords, SectorRecord } from './core/index.ts';
import type { ValueStore } from './current-values.ts';

export interface MeshLink {
  readonly node: string;
  readonly labels: Readonly<Record<string, string>>;
  /**
   * Called when the mesh is first used, and again only if it rejected. `onRestored` is called
   * before any frame is delivered.
   */
  start(handlers: {
    onRestored(record: SectorRecord | null): void;
    onFrame(frame: Frame): void;
    onRootChanged(): void;
    /** Says whether this node runs the root. It may repeat itself. */
    setRoot(isRoot: boolean): void;
    /** Called when the current values may have changed. */
    refreshValues(): Promise<void>;
    /** For the root. `refreshEnrolled` reads what the other nodes have enrolled. */
    enrolled(selection: EnrolledSelection): readonly string[];
    refreshEnrolled(): Promise<void>;
  }): Promise<void>;
  /** Call it only from a handler, or after `start`. */
  values(): ValueStore;
  /**
   * Waits until the other nodes have read the current values. One that does not answer reads them
   * at its next lease renewal.
   */
  announceValues(): Promise<void>;
  /** Sends a frame to the root. It may drop the frame, and never delivers it synchronously. */
  sendRoot(frame: Frame): void;
  /**
   * Writes each given part of an operation unless it is already stored, and resolves with all
   * stored parts.
   */
  store(id: string, records: OperationRecords): Promise<OperationRecords>;
  /** Replaces this node's record, and appends the entry to the ledger. */
  storeSector(record: SectorRecord, entry: Json): Promise<void>;
  /** Whether the node may act at this instant. */
  hasLease(): boolean;
  isRoot(): boolean;
}
