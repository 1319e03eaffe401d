/**
 * Runs a command for a goal's probe, agent or judge, in its own process group and with bounded
 * output. The whole group is killed on timeout, when the caller has seen enough output, or when
 * this program exits.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { delimiter, dirname, join } from 'node:path';
import { afterAwake, awakeNow } from '../../../../runtime/embedded/awake-clock.ts';

export interface ChildOptions {
  /** A shell line, or a program with its arguments. */
  readonly command: string | readonly string[];
  readonly cwd: string;
  /**
   * The root of the checkout. The `node_modules/.bin` directories from `cwd` up to it are prepended
   * to PATH.
   */
  readonly top: string;
  readonly timeoutMs: number;
  readonly env?: Readonly<Record<string, string>>;
  /** Called with each chunk of stdout. Return true to kill the command early. */
  readonly enough?: (chunk: string) => boolean;
}

export interface ChildResult {
  readonly ended: 'exit' | 'timed-out' | 'enough' | 'not-started' | 'signal';
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
  readonly ms: number;
}

/** Enough for a linter's JSON report on several thousand files. */
const KEPT_BYTES_MAX = 64 * 1024 * 1024;

const alive = new Set<ChildProcess>();
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) {
  process.once(signal, () => {
    for (const child of alive) killGroup(child);
    process.exit(130);
  });
}
process.once('exit', () => {
  for (const child of alive) killGroup(child);
});

export function runChild(options: ChildOptions): Promise<ChildResult> {
  const argv =
    typeof options.command === 'string' ? ['/bin/sh', '-c', options.command] : options.command;
  const began = awakeNow();

  return new Promise((resolve) => {
    const child = spawn(argv[0]!, argv.slice(1), {
      cwd: options.cwd,
      env: environment(options),
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    alive.add(child);

    const kept = { stdout: [] as Buffer[], stderr: [] as Buffer[], bytes: 0 };
    let ended: ChildResult['ended'] | null = null;
    const end = (why: ChildResult['ended']): void => {
      ended ??= why;
      killGroup(child);
    };
    const cancelTimeout = afterAwake(options.timeoutMs, () => end('timed-out'));

    for (const name of ['stdout', 'stderr'] as const) {
      child[name].on('data', (chunk: Buffer) => {
        kept.bytes += chunk.length;
        if (kept.bytes <= KEPT_BYTES_MAX) kept[name].push(chunk);
        if (name === 'stdout' && options.enough?.(chunk.toString('utf8')) === true) end('enough');
      });
    }

    const done = (code: number | null, why: ChildResult['ended']): void => {
      cancelTimeout();
      // Kill leftover processes in the group, which would disturb the next run.
      killGroup(child);
      alive.delete(child);
      const text = (name: 'stdout' | 'stderr'): string =>
        Buffer.concat(kept[name]).toString('utf8');
      resolve({
        ended: ended ?? why,
        code,
        stdout: text('stdout'),
        stderr: text('stderr'),
        ms: awakeNow() - began,
      });
    };

    child.once('error', () => done(null, 'not-started'));
    // A grandchild may keep the pipes open, so stop reading shortly after the exit.
    child.once('exit', (code) => {
      const late = setTimeout(() => {
        child.stdout.destroy();
        child.stderr.destroy();
      }, 300);
      child.once('close', () => {
        clearTimeout(late);
        done(code, code === null ? 'signal' : 'exit');
      });
    });
  });
}

function killGroup(child: ChildProcess): void {
  if (child.pid === undefined) return;
  try {
    process.kill(-child.pid, 'SIGKILL');
  } catch {
    // The group has already exited.
  }
}

/**
 * Returns this program's environment, without the variables that would make a test runner think it
 * is nested in another.
 */
function environment({ cwd, top, env }: ChildOptions): Record<string, string> {
  const passed: Record<string, string> = {};
  for (const [name, value] of Object.entries(process.env)) {
    if (
      value !== undefined &&
      !/^(?:NODE_TEST_CONTEXT|NODE_V8_COVERAGE|VITEST.*|JEST_WORKER_ID|SKEIN_PROBE_FILE|SKEIN_JUDGE_FILE|FORCE_COLOR)$/.test(
        name,
      )
    ) {
      passed[name] = value;
    }
  }
  const bins: string[] = [];
  for (let at = cwd; at.startsWith(top); at = dirname(at)) {
    bins.push(join(at, 'node_modules', '.bin'));
    if (at === top || at === dirname(at)) break;
  }
  return { ...passed, PATH: [...bins, passed.PATH ?? '/usr/bin:/bin'].join(delimiter), ...env };
}
