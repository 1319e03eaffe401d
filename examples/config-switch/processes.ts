/** The demo's child processes. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

export interface Child {
  /** The lines of both output streams so far. */
  readonly lines: readonly string[];
  /** Resolves with the first line that matches. Rejects if the process ends first. */
  waitFor(pattern: RegExp): Promise<RegExpExecArray>;
}

const stops: (() => Promise<unknown>)[] = [];

export function pathOf(specifier: string): string {
  return fileURLToPath(import.meta.resolve(specifier));
}

/** Runs a module in a Node process of its own. */
export function start(specifier: string, args: readonly string[]): Child {
  const child = spawn(process.execPath, [...process.execArgv, pathOf(specifier), ...args]);
  const ended = new Promise((resolve) => child.on('close', resolve));
  stops.push(() => (child.kill(), ended));
  const lines: string[] = [];
  const readers = [child.stdout, child.stderr].map((input) =>
    createInterface({ input }).on('line', (line) => lines.push(line)),
  );
  const waitFor = (pattern: RegExp): Promise<RegExpExecArray> =>
    new Promise((resolve, reject) => {
      const look = (line: string): void => {
        const match = pattern.exec(line);
        if (match !== null) resolve(match);
      };
      lines.forEach(look);
      for (const reader of readers) reader.on('line', look);
      void ended.then(() => reject(new Error(`${specifier} has ended:\n${lines.join('\n')}`)));
    });
  return { lines, waitFor };
}

export async function stopAll(): Promise<void> {
  await Promise.all(stops.map((stop) => stop()));
}
