/** The surface of a real process: its streams, signals and clock; the runs are loaded when a verb first asks for them. */
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline/promises';
import type { OpenFleet } from '../../operations/repo/index.ts';
import { main } from './main.ts';
import type { Surface, Terminal } from '../shared/surface.ts';

const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

function terminal(stream: NodeJS.WriteStream): Terminal {
  // A reader that went away (`skein run | head`) ends the output, not the run.
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error;
  });
  return {
    write: (text) => void stream.write(text),
    isTTY: stream.isTTY,
    get columns() {
      return stream.columns ?? 80;
    },
    get rows() {
      return stream.rows ?? 24;
    },
    colors: stream.isTTY ? stream.getColorDepth() : 1,
  };
}

/** What this process offers a verb; the runs are the runtime's unless somebody brings their own. */
export function processSurface(openFleet?: OpenFleet): Surface {
  const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as { version: string };
  return {
    stdout: terminal(process.stdout),
    stderr: terminal(process.stderr),
    env: process.env,
    cwd: process.cwd(),
    platform: process.platform,
    versions: { skein: version, node: process.versions.node, platform: `${process.platform}-${process.arch}` },
    openFleet: openFleet ?? (async (cwd, options) => (await import('../../operations/repo/open.ts')).openFleet(cwd, options)),
    packs: async () => (await import('./run/packs.ts')).loadPacks(),
    now: () => Date.now(),
    async ask(question) {
      if (!process.stdin.isTTY || !process.stderr.isTTY) return null;
      const lines = createInterface({ input: process.stdin, output: process.stderr });
      const gone = new Promise<string>((resolve) => lines.on('close', () => resolve(''))); // left by ctrl-c or ctrl-d: no
      try {
        return await Promise.race([lines.question(question), gone]);
      } finally {
        lines.close();
      }
    },
    every: (ms, tick) => {
      const timer = setInterval(tick, ms);
      return () => clearInterval(timer);
    },
    onSignal: (listener) => {
      for (const signal of STOP_SIGNALS) process.on(signal, listener);
      // Deferred, so that a command that returns now hands over to `start` without a moment in which a signal kills the process.
      return () =>
        void setImmediate(() => {
          for (const signal of STOP_SIGNALS) process.off(signal, listener);
        });
    },
  };
}

/** One call of `skein` as this whole process. */
export async function start(openFleet?: OpenFleet): Promise<void> {
  // A program that brings its own runs has done work that a restart would repeat.
  if (process.argv[2] === 'watch' && openFleet === undefined) (await import('./allocator.ts')).restartWithSmallAllocator();
  const surface = processSurface(openFleet);
  if (['run', 'resume', 'up', 'watch'].includes(process.argv[2] ?? ''))
    (await import('./young-generation.ts')).limitYoungGeneration();
  const code = await main(process.argv.slice(2), surface);
  for (const signal of STOP_SIGNALS) process.on(signal, () => process.exit(code));
  // What is still open then (a reader of a socket, a worker) must not keep a finished command alive.
  for (const stream of [process.stdout, process.stderr]) await new Promise((resolve) => stream.write('', resolve));
  process.exit(code);
}
