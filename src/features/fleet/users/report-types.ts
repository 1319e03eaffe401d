/** The readable part of a user's export. */
import type { Json } from '../../../core/kernel/index.ts';

/**
 * A user's data without Skein's internal records. Times are ISO 8601, and `message` is the id of
 * one of `messages`.
 */
export interface UserReport {
  /** What they sent, and what agents sent to each other because of it. The oldest comes first. */
  readonly messages: readonly {
    readonly id: string;
    readonly time: string;
    readonly type: string;
    readonly data: Json;
    /** What the handlers computed or received on the way. */
    readonly steps?: readonly (MessageOutcome & { readonly name: string })[];
    /** The chunks that the handlers streamed. */
    readonly stream?: readonly Json[];
    readonly answers?: readonly MessageOutcome[];
  }[];
  /**
   * Signals and callbacks: their own, and those to their messages that name nobody else. `time` is
   * null after pruning.
   */
  readonly signals: readonly {
    readonly time: string | null;
    readonly message: string;
    readonly name: string;
    readonly data: Json;
  }[];
  /** The queries of `ctx.recall`. */
  readonly searches: readonly { readonly message: string; readonly query: Json }[];
  readonly outputs: readonly {
    readonly time: string;
    readonly type: string;
    readonly data: Json;
  }[];
  /** Their dead letters. */
  readonly failures: readonly {
    readonly time: string;
    readonly type: string;
    readonly error: string;
  }[];
  readonly states: readonly { readonly agent: string; readonly value: Json }[];
  /** `type` is the contract that a schedule sends, with `data`. */
  readonly schedules: readonly {
    readonly name: string;
    readonly cron: string;
    readonly timeZone: string;
    readonly paused: boolean;
    readonly type: string;
    readonly data: Json;
  }[];
  readonly memories: readonly {
    readonly time: string;
    readonly text: string;
    readonly status: string;
    readonly tags: readonly string[];
  }[];
  readonly approvals: readonly {
    readonly time: string;
    readonly message: string;
    readonly decision: string;
    readonly comment?: string;
  }[];
  readonly spending: { readonly tokens: number; readonly usd: number };
  /** Messages that the fleet has not accepted yet. */
  readonly queued: readonly { readonly type: string; readonly data: Json }[];
}

export interface MessageOutcome {
  readonly result?: Json;
  readonly error?: string;
}
