/**
 * Appends events to an agent's transcript file, one JSON line each. Writes are synchronous and
 * unbuffered, so they survive a killed process. A failed write never throws. The loss is recorded
 * with the next successful write.
 */
import { closeSync, fstatSync, mkdirSync, openSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import type { TranscriptEntry } from './events.ts';

const MESSAGE_MAX = 64 * 1024;
// Results may contain whole files, which are in the repository anyway.
const TOOL_TEXT_MAX = 8 * 1024;
const NAME_MAX = 200;

export class TranscriptWriter {
  readonly #path: string;
  readonly #mask: (text: string) => string;
  #file: number | null = null;
  #lost = 0;
  #cause = '';
  /** True when the file may end in the middle of a line. */
  #isTorn = false;
  /** The size that the file would have if every write had succeeded. */
  bytes = 0;

  constructor(path: string, mask: (text: string) => string = (text) => text) {
    this.#path = path;
    this.#mask = mask;
  }

  write(entries: readonly TranscriptEntry[]): void {
    if (entries.length === 0) return;
    const at = Date.now();
    const line = (entry: TranscriptEntry): string =>
      `${JSON.stringify({ at, ...boundedEntry(entry, this.#mask) })}\n`;
    const lines = entries.map(line).join('');
    this.bytes += Buffer.byteLength(lines);
    try {
      const file = (this.#file ??= this.#open());
      const text = `up to ${this.#lost} events were not recorded: ${this.#cause}`;
      const data = Buffer.from(
        `${this.#isTorn ? '\n' : ''}${this.#lost > 0 ? line({ type: 'truncated', text }) : ''}${lines}`,
      );
      this.#isTorn = true;
      for (let done = 0; done < data.length;) done += writeSync(file, data, done);
      this.#isTorn = false;
      this.#lost = 0;
    } catch (error) {
      this.#lost += entries.length;
      this.#cause = (error as Error).message;
    }
  }

  close(): void {
    try {
      if (this.#file !== null) closeSync(this.#file);
    } catch {
      // Some file systems report a full disk only on close. Readers can tell from the missing `end`
      // event.
    }
    this.#file = null;
  }

  #open(): number {
    mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
    const file = openSync(this.#path, 'a', 0o600);
    const { size } = fstatSync(file);
    this.bytes += size;
    this.#isTorn = size > 0;
    return file;
  }
}

/**
 * Masks secrets and then truncates long fields. The order matters, because a truncated secret would
 * not be recognised.
 */
export function boundedEntry(
  entry: TranscriptEntry,
  mask: (text: string) => string,
): TranscriptEntry {
  const { tool, input } = entry;
  return {
    ...entry,
    text: shorten(mask(entry.text), tool === undefined ? MESSAGE_MAX : TOOL_TEXT_MAX),
    ...(tool === undefined ? {} : { tool: shorten(mask(tool), NAME_MAX) }),
    ...(input === undefined ? {} : { input: shorten(mask(input), TOOL_TEXT_MAX) }),
  };
}

function shorten(text: string, max: number): string {
  if (text.length <= max) return text;
  return `${text.slice(0, max / 2)}\n[${text.length - max} characters omitted]\n${text.slice(-max / 2)}`;
}
