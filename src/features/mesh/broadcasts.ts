/**
 * What all agents of a mesh were told, in order: the last texts as they were said, of older ones how many. Whoever missed some, or begins
 * anew, is told them in one message. Pure; knows no agent.
 */
import { nextContext, type ToldAgain } from './io/index.ts';

/** A program is called once for each of them when its agent begins anew. */
export const KEPT_MAX = 64;
/** As JSON, so that all of them fit into one message. */
const KEPT_BYTES_MAX = 256 * 1024;

export interface Kept {
  /** What everybody knew before it. */
  readonly before: number;
  readonly text: string;
}

export class Broadcasts {
  /** What everybody who heard everything knows. */
  readonly context: number;
  readonly kept: readonly Kept[];
  /** So many before those. */
  readonly leftOut: number;

  constructor(context = 0, kept: readonly Kept[] = [], leftOut = 0) {
    this.context = context;
    this.kept = kept;
    this.leftOut = leftOut;
  }

  and(text: string): Broadcasts {
    const all = [...this.kept, { before: this.context, text }];
    let [first, bytes] = [all.length - 1, bytesOf(text)];
    while (first > 0 && all.length - first < KEPT_MAX && (bytes += bytesOf(all[first - 1]!.text)) <= KEPT_BYTES_MAX) first -= 1;
    return new Broadcasts(nextContext(this.context, text), all.slice(first), this.leftOut + first);
  }

  /** For whoever knows only this much; null: everything, or something else. 0 is who begins anew. */
  missedBy(context: number): ToldAgain | null {
    const from = context === 0 ? 0 : this.kept.findIndex(({ before }) => before === context);
    const missed = this.kept.slice(from === -1 ? this.kept.length : from);
    if (missed.length === 0) return null;
    return { texts: missed.map(({ text }) => text), context: missed[0]!.before, left_out: context === 0 ? this.leftOut : 0 };
  }
}

function bytesOf(text: string): number {
  return Buffer.byteLength(JSON.stringify(text));
}
