/**
 * An anti-replay window (RFC 6479) for the frames (batches of messages) that one host receives from
 * another. A 128-byte bitmap records which of the last 1,024 sequence numbers have arrived. Each
 * frame is accepted once, in any order within the window, and older frames are rejected. The caller
 * first checks `refuses`, then authenticates the frame, and only then calls `accept`.
 */
import type { Refusal } from '../refusal.ts';

// Frames in flight between two hosts, or 65,536 messages at 64 per frame.
export const REPLAY_WINDOW: number = 1024;

export class ReplayWindow {
  readonly #bits: Uint32Array = new Uint32Array(REPLAY_WINDOW / 32);
  #highest = 0;

  /**
   * Returns null if the sequence number is new, and otherwise the reason to reject the frame. Valid
   * numbers are safe integers from 1.
   */
  refuses(sequence: number): Refusal | null {
    if (!Number.isSafeInteger(sequence) || sequence < 1) {
      return { reason: 'invalid', detail: `${sequence} is not a valid sequence number` };
    }
    if (sequence > this.#highest) return null;
    if (sequence <= this.#highest - REPLAY_WINDOW) {
      return {
        reason: 'duplicate',
        detail: `frame ${sequence} is outside the replay window (the ${REPLAY_WINDOW} frames up to ${this.#highest})`,
      };
    }
    return this.#has(sequence)
      ? { reason: 'duplicate', detail: `frame ${sequence} was already received` }
      : null;
  }

  /**
   * Marks the number as received. Call it only after `refuses` returned null and the frame was
   * authenticated.
   */
  accept(sequence: number): void {
    if (sequence > this.#highest) {
      const gap = sequence - this.#highest;
      if (gap >= REPLAY_WINDOW) {
        this.#bits.fill(0);
      } else {
        for (let next = this.#highest + 1; next < sequence; next++) {
          this.#bits[wordIndex(next)]! &= ~bit(next);
        }
      }
      this.#highest = sequence;
    }
    this.#bits[wordIndex(sequence)]! |= bit(sequence);
  }

  #has(sequence: number): boolean {
    return (this.#bits[wordIndex(sequence)]! & bit(sequence)) !== 0;
  }
}

function wordIndex(sequence: number): number {
  return (sequence % REPLAY_WINDOW) >>> 5;
}

function bit(sequence: number): number {
  return 1 << (sequence % 32);
}
