/**
 * The immutable history of the broadcasts to all agents of a mesh: the latest texts in order, and a count of the older ones. An
 * agent that has missed broadcasts, or has restarted, gets them replayed in one message. An agent's `context` is a hash chain
 * over the broadcasts that it has received, and is 0 after a restart.
 */
import { nextContext, type ReplayPayload } from './io/index.ts';

/** The most broadcasts that are kept. It is small, because the user's agent code is called once for each replayed broadcast. */
export const KEPT_MAX = 64;
/** The limit on their total size as JSON, so that a replay fits into one message. */
const KEPT_BYTES_MAX = 256 * 1024;

export interface RetainedBroadcast {
  /** The context before this broadcast. */
  readonly before: number;
  readonly text: string;
}

export class BroadcastHistory {
  /** The context of an agent that has received every broadcast. */
  readonly context: number;
  readonly kept: readonly RetainedBroadcast[];
  /** The number of older broadcasts that are no longer kept. */
  readonly leftOut: number;

  constructor(context = 0, kept: readonly RetainedBroadcast[] = [], leftOut = 0) {
    this.context = context;
    this.kept = kept;
    this.leftOut = leftOut;
  }

  /** Returns the history with one more broadcast, dropping the oldest beyond the limits. */
  and(text: string): BroadcastHistory {
    const all = [...this.kept, { before: this.context, text }];
    let first = all.length - 1;
    let bytes = jsonByteLength(text);
    while (first > 0 && all.length - first < KEPT_MAX && (bytes += jsonByteLength(all[first - 1]!.text)) <= KEPT_BYTES_MAX) {
      first -= 1;
    }
    return new BroadcastHistory(nextContext(this.context, text), all.slice(first), this.leftOut + first);
  }

  /**
   * Returns the broadcasts to replay to an agent with this context. Returns null if it missed none, or its context is unknown.
   */
  missedBy(context: number): ReplayPayload | null {
    const from = context === 0 ? 0 : this.kept.findIndex(({ before }) => before === context);
    const missed = this.kept.slice(from === -1 ? this.kept.length : from);
    if (missed.length === 0) return null;
    return { texts: missed.map(({ text }) => text), context: missed[0]!.before, left_out: context === 0 ? this.leftOut : 0 };
  }
}

function jsonByteLength(text: string): number {
  return Buffer.byteLength(JSON.stringify(text));
}
