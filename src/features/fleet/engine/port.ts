/**
 * Everything that a flow's handlers and callers need from its host. The real host and the
 * simulation both provide it.
 */
import type { Id, Json } from '../../../core/kernel/index.ts';
import type { RecordQuery, StoredRecord, RecordOf } from '../../../core/ports/index.ts';
import type { Contract, EnvelopeFields } from '../../../core/protocol/index.ts';
import type { Blobs } from '../../../runtime/embedded/index.ts';
import { FLOW_ACTOR, type Report } from './core/index.ts';
import type { TraceSource } from './inspection/tracing.ts';

const PAGE = 1_000;

export interface FlowPort {
  /**
   * Sends a message to the flow actor. Resolves with the actor's reply once the message is durably
   * handled.
   */
  say<T>(contract: Contract<T>, data: T, options?: Partial<EnvelopeFields<T>>): Promise<Json>;
  /** Resolves once the flow's actor has durably handled these requests of running handlers. */
  report(requests: readonly Report[]): Promise<unknown>;
  ask(actor: string, question: unknown): Promise<unknown>;
  read(actor: string, query: RecordQuery): Promise<readonly StoredRecord[]>;
  /** Calls back in a later turn of the event loop, after the pending microtasks. */
  defer(callback: () => void): void;
  /** The time on the wall clock. */
  now(): number;
  /** Calls back after this many milliseconds. Returns a function that cancels that. */
  after(ms: number, callback: () => void): () => void;
  /** Reports that a handler waits because a blob or a file of Skein's cannot be written or read. */
  onStorageFailure?(error: Error): void;
  newId(): Id;
  readonly blobs: Blobs;
  /**
   * The flow's name and partition for tracing spans. Absent in a simulation, which creates no
   * spans.
   */
  readonly traceSource?: TraceSource;
}

/** All records of a table of the flow whose keys start with `prefix`. */
export async function readAll<Table extends string>(
  port: FlowPort,
  table: Table,
  prefix: string,
): Promise<RecordOf<Table>[]> {
  const records = [...(await port.read(FLOW_ACTOR, { table, prefix, limit: PAGE }))];
  for (let full = PAGE; records.length === full; full += PAGE) {
    records.push(
      ...(await port.read(FLOW_ACTOR, { table, prefix, after: records.at(-1)!.key, limit: PAGE })),
    );
  }
  return records as (StoredRecord & RecordOf<Table>)[];
}
