/**
 * Runs the CLI in a real process. It builds the `Surface` (streams, signals and clock) that
 * commands use, and loads the code for runs only when a command first needs it.
 */
import { readFileSync } from 'node:fs';
import type { OpenRuns } from '../../operations/repo/index.ts';
import { main } from './main.ts';
import type { Surface, Terminal } from '../shared/surface.ts';

const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

function terminal(stream: NodeJS.WriteStream): Terminal {
  // If the reader goes away, as in `skein run | head`, the output ends but the run continues. A
  // closed terminal gives EIO.
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE' && !(error.code === 'EIO' && stream.isTTY)) throw error;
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

/**
 * The `Surface` of this process. Pass `openRuns` to replace the default.
 */
export function processSurface(openRuns?: OpenRuns): Surface {
  const { version } = JSON.parse(
    readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'),
  ) as { version: string };
  return {
    stdout: terminal(process.stdout),
    stderr: terminal(process.stderr),
    env: process.env,
    cwd: process.cwd(),
    platform: process.platform,
    versions: {
      skein: version,
      node: process.versions.node,
      platform: `${process.platform}-${process.arch}`,
    },
    openRuns:
      openRuns ??
      (async (cwd, options) =>
        (await import('../../operations/repo/open.ts')).openRuns(cwd, options)),
    packs: async () => (await import('./run/packs.ts')).loadPacks(),
    now: () => Date.now(),
    async ask(question, onClose = '') {
      if (!process.stdin.isTTY || !process.stderr.isTTY) return null;
      const { createInterface } = await import('node:readline/promises');
      const lines = createInterface({ input: process.stdin, output: process.stderr });
      const closed = new Promise<string>((resolve) => lines.on('close', () => resolve(onClose)));
      try {
        return await Promise.race([lines.question(question), closed]);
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
      // Remove the listener only on the next turn of the event loop. By then `start` has installed
      // its own listeners, so there is no moment in which a signal has no listener and kills the
      // process.
      return () =>
        void setImmediate(() => {
          for (const signal of STOP_SIGNALS) process.off(signal, listener);
        });
    },
  };
}

/** Runs the command in `process.argv`, and exits the process with its code. */
export async function start(openRuns?: OpenRuns): Promise<void> {
  // The long-running `skein watch` restarts itself with allocator settings that use less memory.
  // Skip that for a program that passes its own `openRuns`, because it has already done work that a
  // restart would repeat.
  if (process.argv[2] === 'watch' && openRuns === undefined) {
    (await import('./allocator.ts')).restartWithSmallAllocator();
  }
  if (Object.keys(process.env).some((name) => /^https?_proxy$/i.test(name))) {
    (await import('../../platform/proxy.ts')).followProxyVariables();
  }
  const surface = processSurface(openRuns);
  if (['run', 'resume', 'up', 'watch'].includes(process.argv[2] ?? '')) {
    (await import('../../platform/heap-growth.ts')).limitYoungGeneration();
  }
  if (process.argv[2] === 'up') {
    (await import('../../platform/heap-growth.ts')).limitOldGeneration();
  }
  const code = await main(process.argv.slice(2), surface);
  for (const signal of STOP_SIGNALS) process.on(signal, () => process.exit(code));
  // Flush the output and exit explicitly, so that an open socket or worker cannot keep a finished
  // command alive.
  for (const stream of [process.stdout, process.stderr]) {
    await new Promise((resolve) => stream.write('', resolve));
  }
  process.exit(code);
}
