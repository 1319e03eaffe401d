/** The demo's temporary directory and child processes. `cleanUp` leaves nothing of either. */
import {
  type ChildProcessWithoutNullStreams,
  spawn,
  type SpawnOptionsWithoutStdio,
} from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

export interface Child {
  readonly process: ChildProcessWithoutNullStreams;
  /** Resolves with the exit code. */
  readonly ended: Promise<number | null>;
  /** The lines of both output streams so far. */
  readonly lines: readonly string[];
  /** Resolves with the first line that matches. Rejects if the process ends first. */
  waitFor(pattern: RegExp): Promise<RegExpExecArray>;
}

export class Workspace {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-demo-'));
  readonly #stops: (() => Promise<unknown>)[] = [];
  #cleaning: Promise<void> | null = null;

  start(
    program: string,
    args: string[],
    options: SpawnOptionsWithoutStdio = {},
    stopWith: NodeJS.Signals = 'SIGKILL',
  ): Child {
    if (this.#cleaning !== null) throw new Error('the demo is stopping');
    const process = spawn(program, args, { cwd: this.directory, ...options });
    const lines: string[] = [];
    const readers = [process.stdout, process.stderr].map((input) => createInterface({ input }));
    for (const reader of readers) reader.on('line', (line) => lines.push(line));
    process.on('error', ({ message }) => lines.push(message));
    const ended = new Promise<number | null>((resolve) => process.on('close', resolve));
    this.#stops.push(() => (process.kill(stopWith), ended));
    const waitFor = (pattern: RegExp): Promise<RegExpExecArray> =>
      new Promise((resolve, reject) => {
        const look = (line: string): void => {
          const match = pattern.exec(line);
          if (match !== null) resolve(match);
        };
        lines.forEach(look);
        for (const reader of readers) reader.on('line', look);
        void ended.then(() => reject(new Error(`${program} has ended:\n${lines.join('\n')}`)));
      });
    return { process, ended, lines, waitFor };
  }

  cleanUp(): Promise<void> {
    return (this.#cleaning ??= Promise.all(this.#stops.map((stop) => stop())).then(() =>
      rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 }),
    ));
  }
}
