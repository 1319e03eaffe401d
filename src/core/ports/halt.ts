/**
 * The halt record and the permission to go on. The record only grows; one lease for each host says until when it may start
 * effects, so that a host which hears nothing stops by itself. Who may halt and who may resume is not decided here.
 */
import type { Millis } from '../kernel/index.ts';
import type { HaltLevel, PermissionLease } from '../protocol/index.ts';

export type HaltState = 'RUNNING' | HaltLevel;

export interface HaltRecord {
  /** `global`, `host/<host>`, `room/<room>`, or what an activity names: `agent/a17`, `venue/x`. */
  readonly scope: string;
  /** Counts over all scopes, from 1. Names a halt: two of one scope and epoch are one, the more severe of them. */
  readonly epoch: number;
  /** RUNNING ends the halt that `ends` names; every other state is a halt, which holds until it is ended. */
  readonly state: HaltState;
  /** With RUNNING: the epoch of the one halt of this scope that is over. KILLED is never over. */
  readonly ends?: number;
  /** If the halt, or the one that ends, is a cluster's: its epoch there, by which operators know it. */
  readonly clusterEpoch?: number;
  readonly by: string;
  readonly reason: string;
  readonly at: Millis;
}

export type { PermissionLease };

/** What a host saw that may call for a halt by itself. Which does, and how far, is governance's to say. */
export type Observed =
  | {
      /** By message: somebody who may asked for it. */
      readonly kind: 'asked';
      readonly level: 'REDUCING' | 'HALTED' | 'KILLED';
      readonly scope: string;
      readonly by: string;
      readonly reason: string;
    }
  | {
      /** A person's credential was used. */
      readonly kind: 'command';
      readonly by: string;
      /** Contract of the message, or the kind of an order in the halt record. */
      readonly name: string;
      /** The machine it was used on, and the one it was first used on; null = not known. */
      readonly from: string | null;
      readonly home: string | null;
    }
  | {
      readonly kind: 'breach';
      /** `bad-signature`, `gate-bypass`, `unknown-position`, or a word of whoever reports it. */
      readonly breach: string;
      /** What has to stop; null = whatever the host that saw it does. */
      readonly scope: string | null;
      /** Who reports it: confirmations count only from different ones. */
      readonly source: string;
      readonly detail: string;
    };

export interface Halt {
  /** All there is, once. Until it has answered, nothing is permitted. */
  read(done: (error: Error | null, records: readonly HaltRecord[]) => void): void;
  /** `done` is called once, when it is durable; who listens hears of it no later. */
  append(record: HaltRecord, done: (error: Error | null) => void): void;
  /** Hears of every record that became durable after `read` answered, from whomever; a record may come twice. */
  onRecord(listener: (record: HaltRecord) => void): void;
  /** The last one heard, expired or not; null = none was ever heard. */
  lease(): PermissionLease | null;
}
