/**
 * Reads the coverage reports that Node writes per process into the directory NODE_V8_COVERAGE. They
 * are read and deleted while the tests are still running, because those of a large suite could fill
 * a small disk.
 */
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readRegularFile } from './regular-file.ts';

export interface V8Script {
  readonly url: string;
  readonly functions: readonly {
    readonly ranges: readonly {
      readonly startOffset: number;
      readonly endOffset: number;
      readonly count: number;
    }[];
  }[];
}

export interface RecordedSourceMap {
  /** Of the generated script. */
  readonly lineLengths?: readonly number[];
  readonly data?: {
    readonly sources: readonly string[];
    readonly sourcesContent?: readonly (string | null)[];
    readonly mappings: string;
  } | null;
}

export interface V8Report {
  readonly result: readonly V8Script[];
  readonly 'source-map-cache'?: Readonly<Record<string, RecordedSourceMap>>;
}

const POLL_MS = 250;

export class V8Reports {
  readonly directory: string;
  readonly #onReport: (report: V8Report, pid: string) => void;
  #hasLostReports = false;
  #timer: ReturnType<typeof setInterval> | null = null;
  #reading: Promise<void> = Promise.resolve();

  constructor(directory: string, onReport: (report: V8Report, pid: string) => void) {
    this.directory = directory;
    this.#onReport = onReport;
  }

  /** True if a report was incomplete or too large to read. */
  get hasLostReports(): boolean {
    return this.#hasLostReports;
  }

  async begin(): Promise<void> {
    await mkdir(this.directory, { recursive: true });
    this.#timer = setInterval(() => {
      this.#reading = this.#reading.then(() => this.#read(false));
    }, POLL_MS);
  }

  async end(): Promise<void> {
    if (this.#timer !== null) clearInterval(this.#timer);
    await this.#reading;
    await this.#read(true);
    await rm(this.directory, { recursive: true, force: true });
  }

  /**
   * An unreadable report may still be being written. It is left for the next call, or counts as
   * lost if `last` is true.
   */
  async #read(last: boolean): Promise<void> {
    for (const name of await readdir(this.directory).catch(() => [])) {
      const path = join(this.directory, name);
      try {
        const text = await readRegularFile(path);
        if (text === null) this.#hasLostReports = true;
        else if (!last && !text.endsWith('}')) continue;
        else this.#onReport(JSON.parse(text) as V8Report, name.split('-')[1] ?? '');
      } catch {
        if (!last) continue;
        this.#hasLostReports = true;
      }
      await rm(path, { force: true }).catch(() => undefined);
    }
  }
}

/**
 * Whether the code at `offset` was executed, according to the innermost coverage range around it.
 */
export function wasExecuted(script: V8Script, offset: number): boolean {
  let size = Infinity;
  let count = 0;
  for (const { ranges } of script.functions) {
    for (const range of ranges) {
      if (
        range.startOffset <= offset &&
        offset < range.endOffset &&
        range.endOffset - range.startOffset <= size
      ) {
        size = range.endOffset - range.startOffset;
        count = range.count;
      }
    }
  }
  return count > 0;
}
