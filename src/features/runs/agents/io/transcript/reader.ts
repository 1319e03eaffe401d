/**
 * Reads agent transcript files, including ones that are still being written. A missing file has no
 * events, and a line left incomplete by a crash is skipped.
 */
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import type { TranscriptEvent } from './events.ts';
import { parseObject } from './formats.ts';

const RECENT_BYTES = 512 * 1024; // larger than the longest event
const TIME_MAX = 8.64e15; // the largest timestamp that a `Date` accepts

export class TranscriptReader {
  readonly #path: string;
  #offset: number;

  constructor(path: string, offset = 0) {
    this.#path = path;
    this.#offset = offset;
  }

  /** The byte offset at which the next read starts. */
  get offset(): number {
    return this.#offset;
  }

  /**
   * Returns the complete events written since the last call, reading at most `bytesMax` bytes.
   * Throws if the file exists but cannot be read.
   */
  read(bytesMax: number = Infinity): TranscriptEvent[] {
    const length = Math.min(bytesMax, fileSize(this.#path) - this.#offset);
    if (length <= 0) return [];
    const buffer = Buffer.allocUnsafe(length);
    const file = openSync(this.#path, 'r');
    let count: number;
    try {
      count = readSync(file, buffer, 0, length, this.#offset);
    } finally {
      closeSync(file);
    }
    const end = buffer.subarray(0, count).lastIndexOf('\n') + 1;
    this.#offset += end;
    return buffer.toString('utf8', 0, end).split('\n').map(parseObject).filter(isEvent);
  }
}

/** Returns a reader that starts 512 KiB before the current end of the file. */
export function recentReader(path: string): TranscriptReader {
  return new TranscriptReader(path, Math.max(0, fileSize(path) - RECENT_BYTES));
}

function fileSize(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}

function isEvent<T>(value: T): value is T & TranscriptEvent {
  const { at, type, text, tool = '', task = '' } = (value ?? {}) as Record<string, unknown>;
  return (
    typeof at === 'number' &&
    Math.abs(at) <= TIME_MAX &&
    [type, text, tool, task].every((each) => typeof each === 'string')
  );
}
