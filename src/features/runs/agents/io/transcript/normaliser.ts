/**
 * Converts an agent process's stdout and stderr into transcript entries, in arrival order. JSON
 * lines and known status lines are translated by the handlers in formats.ts. All other output
 * becomes plain `stdout` and `stderr` entries.
 */
import { StringDecoder } from 'node:string_decoder';
import type { work } from '../../../contracts/index.ts';
import { jsonFormat, outputTraits } from '../output-formats.ts';
import type { OutputTraits } from '../presets/traits.ts';
import type { TranscriptEntry } from './events.ts';
import { parseObject } from './formats.ts';

export type StreamName = 'stdout' | 'stderr';

const JSON_LINE_MAX = 8 * 1024 * 1024; // a tool result can contain a whole file
// Adjacent plain-text lines share one entry, which keeps heavy output cheap.
const BLOCK_MAX = 32 * 1024;

export class Normaliser {
  readonly #handleJsonEvent: ReturnType<typeof jsonFormat>;
  readonly #parseStatusLine: OutputTraits['transcribeLine'];
  readonly #streams = { stdout: newStream(), stderr: newStream() };
  readonly #entries: TranscriptEntry[] = [];
  /** The fragments so far of a message that the agent streams in pieces. */
  #message = '';
  /** The number of lines parsed individually, which the caller uses to bound the work. */
  lines = 0;

  /**
   * `kind` is the agent's output format. Paths inside `workspace` are made relative in tool calls,
   * because the long prefix would otherwise fill the displayed line.
   */
  constructor(kind: work.AgentSpec['usage'], workspace?: string) {
    this.#parseStatusLine = outputTraits(kind).transcribeLine;
    this.#handleJsonEvent = jsonFormat(kind, {
      add: (entry) => {
        const isCall = entry.type === 'tool-call' && workspace !== undefined;
        this.#add(isCall ? { ...entry, text: entry.text.replaceAll(`${workspace}/`, '') } : entry);
      },
      delta: (text) => {
        this.#message += text;
        if (this.#message.length > BLOCK_MAX) this.#endMessage();
      },
    });
  }

  /** True when `flush` may return something. */
  get hasPending(): boolean {
    return this.#message !== '' || this.#hasPartialText('stdout') || this.#hasPartialText('stderr');
  }

  /** Returns the entries that this chunk completes. */
  push(name: StreamName, chunk: Buffer): TranscriptEntry[] {
    const stream = this.#streams[name];
    let text = stream.decoder.write(chunk);
    if (stream.skipping) {
      const start = text.indexOf('\n') + 1;
      if (start === 0) return [];
      text = text.slice(start);
      stream.skipping = false;
    }
    const end = text.lastIndexOf('\n');
    if (end >= 0) {
      this.#parseBlock(name, stream.partial + text.slice(0, end));
      stream.partial = '';
    }
    if (stream.partial === '') {
      stream.isJson = name === 'stdout' && this.#handleJsonEvent !== null && text[end + 1] === '{';
    }
    stream.partial += text.slice(end + 1);
    if (!stream.isJson && stream.partial.length > BLOCK_MAX) this.#endLine(name);
    if (stream.partial.length > JSON_LINE_MAX) {
      this.#add({
        type: 'truncated',
        text: `a line longer than ${JSON_LINE_MAX / 2 ** 20} MiB was not recorded`,
      });
      stream.partial = '';
      stream.skipping = true;
    }
    return this.#takeEntries();
  }

  /**
   * Returns the buffered message and the unfinished text lines as entries. Unless `isEnd` is set,
   * an unfinished JSON line stays buffered, and so does a message that ends in the middle of a
   * word.
   */
  flush(isEnd: boolean): TranscriptEntry[] {
    for (const name of ['stdout', 'stderr'] as const) {
      if (isEnd || this.#hasPartialText(name)) this.#endLine(name);
    }
    // A secret that was split across two entries would not be masked.
    if (isEnd || /[\s.!?]$/.test(this.#message)) this.#endMessage();
    return this.#takeEntries();
  }

  #hasPartialText(name: StreamName): boolean {
    return this.#streams[name].partial !== '' && !this.#streams[name].isJson;
  }

  #endLine(name: StreamName): void {
    this.#parseBlock(name, this.#streams[name].partial);
    this.#streams[name].partial = '';
  }

  #parseBlock(name: StreamName, block: string): void {
    const json = name === 'stdout' ? this.#handleJsonEvent : null;
    if (json === null && this.#parseStatusLine === null) return this.#addPlainText(name, block);
    const plain: string[] = [];
    for (const line of block.split('\n')) {
      this.lines += 1;
      const event = json === null ? null : parseObject(line);
      const entry = event === null ? (this.#parseStatusLine?.(line) ?? null) : null;
      if (event === null && entry === null) {
        plain.push(line);
        continue;
      }
      this.#addPlainText(name, plain.splice(0).join('\n'));
      if (event !== null) json!(event);
      else this.#add(entry!);
    }
    this.#addPlainText(name, plain.join('\n'));
  }

  #addPlainText(name: StreamName, text: string): void {
    for (let start = 0; start < text.length;) {
      const limit = start + BLOCK_MAX;
      const lineEnd =
        limit >= text.length ? text.length : start + text.slice(start, limit).lastIndexOf('\n');
      this.#add({ type: name, text: text.slice(start, lineEnd > start ? lineEnd : limit) });
      start = lineEnd > start ? lineEnd + 1 : limit;
    }
  }

  #add(entry: TranscriptEntry): void {
    if (entry.tool === undefined && entry.type !== 'retry' && entry.text.trim() === '') return;
    if (entry.type !== 'stderr') this.#endMessage();
    this.#entries.push(entry);
  }

  #endMessage(): void {
    if (this.#message.trim() !== '') this.#entries.push({ type: 'message', text: this.#message });
    this.#message = '';
  }

  #takeEntries(): TranscriptEntry[] {
    return this.#entries.splice(0);
  }
}

/**
 * The state of one output stream. `partial` is its unfinished line, and `isJson` says whether that
 * line is a JSON event. `skipping` is true while the rest of an overlong line is being discarded.
 */
function newStream(): {
  decoder: StringDecoder;
  partial: string;
  isJson: boolean;
  skipping: boolean;
} {
  return { decoder: new StringDecoder('utf8'), partial: '', isJson: false, skipping: false };
}
