/**
 * Runs a shell command and exposes its stdin and stdout as a two-way stream, typically to reach
 * another machine, as in `ssh holder skein lease serve`.
 */
import { spawn } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';

const STDERR_CHARS_MAX = 2000;

/**
 * The two directions of a stream. For a socket they are the same object, and for a child process
 * they are stdout and stdin.
 */
export interface TwoWayStream {
  readonly readable: Readable;
  readonly writable: Writable;
}

export interface CommandStream {
  readonly stream: TwoWayStream;
  /** Resolves with the last two lines of stderr once the command has exited. */
  readonly closed: Promise<string>;
  /** Kills the command and every process that its shell started. */
  readonly close: () => Promise<string>;
}

export function commandStream(command: string): CommandStream {
  const child = spawn('/bin/sh', ['-c', command], { stdio: 'pipe', detached: true });
  let stderr = '';
  child.stderr.on(
    'data',
    (chunk: Buffer) => (stderr = (stderr + chunk.toString()).slice(-STDERR_CHARS_MAX)),
  );
  const closed = new Promise<string>((resolve) =>
    child.on('close', () => resolve(stderr.trim().split('\n').slice(-2).join(', '))),
  );
  const close = (): Promise<string> => {
    child.stdout.destroy();
    try {
      process.kill(-child.pid!, 'SIGKILL'); // the whole process group
    } catch {
      // It has already exited.
    }
    return closed;
  };
  return { stream: { readable: child.stdout, writable: child.stdin }, closed, close };
}
