/**
 * The port for halts, the orders that stop a scope until it is resumed. Halts and resumptions form
 * an append-only log. Each host also has a permission lease, the time until which it may start
 * effects, so a host that loses contact with the log stops by itself. `core/governance` decides
 * which operators may halt and resume.
 */
import type { Millis } from '../kernel/index.ts';
import type { HaltLevel, PermissionLease } from '../protocol/index.ts';

export type HaltState = 'RUNNING' | HaltLevel;

export interface HaltRecord {
  /**
   * What the record applies to: `global`, `host/<host>`, `room/<actor>`, or an activity's scope
   * such as `agent/a17` or `venue/x`.
   */
  readonly scope: string;
  /**
   * A sequence number across all scopes, from 1. Two halts with the same scope and epoch count as
   * one, at the more severe level.
   */
  readonly epoch: number;
  /**
   * `RUNNING` ends the halt named by `ends`. Any other state is a halt, which stays in force until
   * it is ended.
   */
  readonly state: HaltState;
  /**
   * For `RUNNING`, the epoch of the halt that this record ends, in the same scope. A `KILLED` halt
   * cannot be ended.
   */
  readonly ends?: number;
  /**
   * For a cluster-wide halt or its resumption, the halt's epoch in the cluster, which is the number
   * that operators see.
   */
  readonly clusterEpoch?: number;
  readonly by: string;
  readonly reason: string;
  readonly at: Millis;
}

export type { PermissionLease };

/**
 * An event that a host observed and that may trigger an automatic halt. `core/governance` decides
 * whether to halt, and at which level.
 */
export type Observed =
  | {
      /** An authorized sender requested a halt by message. */
      readonly kind: 'asked';
      readonly level: 'REDUCING' | 'HALTED' | 'KILLED';
      readonly scope: string;
      readonly by: string;
      readonly reason: string;
    }
  | {
      /** An operator's credential was used. */
      readonly kind: 'command';
      readonly by: string;
      /** The contract of the message, or the kind of order in the halt log. */
      readonly name: string;
      /**
       * `from` is the machine where the credential was used, and `home` is the one where it was
       * first used. Null if unknown.
       */
      readonly from: string | null;
      readonly home: string | null;
    }
  | {
      readonly kind: 'breach';
      /**
       * The kind of safety violation: `bad-signature`, `gate-bypass` (a host skipped its policy
       * gate), `unknown-position` (an interrupted trade has an unknown result), or a code that the
       * reporter chooses.
       */
      readonly breach: string;
      /** The scope to halt, or null for the host that observed the violation. */
      readonly scope: string | null;
      /** The reporter. Only reports from different sources count as confirmations. */
      readonly source: string;
      readonly detail: string;
    };

export interface Halt {
  /** Reads the whole halt log once. The host starts no effect until `done` has been called. */
  read(done: (error: Error | null, records: readonly HaltRecord[]) => void): void;
  /**
   * Calls `done` once, when the record is durable. `onRecord` listeners have been notified by then.
   */
  append(record: HaltRecord, done: (error: Error | null) => void): void;
  /**
   * Subscribes to the records of any writer that become durable after `read` has completed. A
   * record may be delivered twice.
   */
  onRecord(listener: (record: HaltRecord) => void): void;
  /**
   * Returns the latest permission lease, even if it has expired, or null if none was ever received.
   */
  lease(): PermissionLease | null;
}
