/**
 * Reads an agent's state from its stored parts, and turns a new state into the next part. The parts
 * are a snapshot of the state's JSON text, followed by text patches. A patch keeps the first `head`
 * and the last `tail` characters of the previous text, and puts its own text between them. It can
 * also keep a `middle` range of the previous text (`from` to `to`), which is inserted at the offset
 * `at` of the patch's text.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { asTextPart } from '../../../../migrations/features/fleet/engine/core/record-version-1.ts';
import type { StateChange, StatePart } from '../core/index.ts';
import { PARTS_MAX } from '../core/state.ts';
import { loadPayload, storePayload } from './payloads.ts';

const SNAPSHOT_CHARS_MAX = 512; // up to this size a patch saves nothing
const PROBE_CHARS = 64;
const BLOCK_CHARS = 1024; // whole strings compare many times faster than their characters
const NO_MIDDLE = { from: 0, to: 0, at: 0 };

export interface StoredState {
  /** The JSON text of the state, or null if there is none. */
  readonly text: string | null;
  readonly parts: number;
  /** The total number of characters in all parts. */
  readonly chars: number;
}

export const NO_STATE: StoredState = { text: null, parts: 0, chars: 0 };

export async function readState(
  blobs: Pick<Blobs, 'get'>,
  parts: readonly StatePart[],
  what: string,
): Promise<StoredState> {
  if (parts.length === 0) return NO_STATE;
  // The text is joined once, at the end. Joining it after each patch would copy a long state up to
  // `PARTS_MAX` times.
  let pieces: string[] = [];
  let chars = 0;
  for (const part of parts) {
    const {
      text: stored,
      head = 0,
      tail = 0,
      middle: { from, to, at } = NO_MIDDLE,
    } = asTextPart(part);
    const added =
      typeof stored === 'string' ? stored : ((await loadPayload(blobs, stored, what)) as string);
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    pieces = [
      ...slicePieces(pieces, 0, head),
      added.slice(0, at),
      ...slicePieces(pieces, from, to),
      added.slice(at),
      ...slicePieces(pieces, length - tail, length),
    ];
    chars += added.length;
  }
  return { text: pieces.join(''), parts: parts.length, chars };
}

/**
 * Stores a new state as a patch, or as a snapshot if it is small or the patches have grown too many
 * or too large.
 */
export async function stateChange(
  blobs: Blobs,
  before: StoredState,
  state: Json,
  what: string,
): Promise<StateChange> {
  if (state === null) return { index: 0 };
  const text = JSON.stringify(state);
  if (before.text !== null && text.length > SNAPSHOT_CHARS_MAX && before.parts < PARTS_MAX) {
    const { head, tail } = sharedEnds(before.text, text);
    const changed = text.slice(head, text.length - tail);
    const middle = sharedMiddle(before.text.slice(0, before.text.length - tail), head, changed);
    const added = changed.slice(0, middle.at) + changed.slice(middle.at + middle.to - middle.from);
    if (before.chars + added.length < 2 * text.length) {
      return {
        index: before.parts,
        part: { text: await storePayload(blobs, added, what), head, tail, middle },
      };
    }
  }
  return { index: 0, part: { text: await storePayload(blobs, text, what) } };
}

/** The pieces of `pieces.join('').slice(from, to)`. */
function slicePieces(pieces: readonly string[], from: number, to: number): string[] {
  const sliced: string[] = [];
  let start = 0;
  for (const piece of pieces) {
    if (start >= to) break;
    const kept = piece.slice(Math.max(0, from - start), to - start);
    if (kept !== '') sliced.push(kept);
    start += piece.length;
  }
  return sliced;
}

/** The lengths of the common prefix and suffix. */
function sharedEnds(a: string, b: string): { readonly head: number; readonly tail: number } {
  const most = Math.min(a.length, b.length);
  let head = 0;
  let tail = 0;
  while (
    head + BLOCK_CHARS <= most &&
    a.slice(head, head + BLOCK_CHARS) === b.slice(head, head + BLOCK_CHARS)
  ) {
    head += BLOCK_CHARS;
  }
  while (head < most && a.charCodeAt(head) === b.charCodeAt(head)) head += 1;
  while (
    head + tail < most &&
    a.charCodeAt(a.length - 1 - tail) === b.charCodeAt(b.length - 1 - tail)
  ) {
    tail += 1;
  }
  return { head, tail };
}

/**
 * Finds a range of `old`, after `start`, that also occurs in `changed`. It searches `changed` for
 * `PROBE_CHARS` characters from the middle of `old`, and extends a match in both directions. This
 * finds, for example, an unchanged history between a changed counter and an appended entry.
 */
function sharedMiddle(old: string, start: number, changed: string): typeof NO_MIDDLE {
  let from = (start + old.length) >> 1;
  let to = from + PROBE_CHARS;
  let at = to > old.length ? -1 : changed.indexOf(old.slice(from, to));
  if (at < 0) return NO_MIDDLE;
  while (to < old.length && old.charCodeAt(to) === changed.charCodeAt(at + to - from)) to += 1;
  for (; from > start && old.charCodeAt(from - 1) === changed.charCodeAt(at - 1); at--) from -= 1;
  return { from, to, at };
}
