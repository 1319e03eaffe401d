/**
 * Manages a run's services: long-running helper programs of goals, such as a warm compiler. They start on first use in the run's
 * sandbox and stop with the run. A service is only an optimisation, and a client that cannot reach it does the work itself, so a
 * failing service never fails the run.
 */
import { createHash } from 'node:crypto';
import { mkdir, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { work } from '../../../../core/contracts/index.ts';
import type { Exec } from '../../../../runtime/embedded/exec.ts';
import { childEnv } from '../../adapters/environment/index.ts';

const READY_MS = 10_000; // a compiler needs one or two seconds to load on a busy machine
const STARTS_MAX = 5; // give up on a service that keeps crashing
const LIFE_MS = 24 * 60 * 60_000;

export interface ServicesOptions {
  readonly run: string;
  readonly repository: string;
  readonly specs: readonly work.ServiceSpec[];
  readonly sandbox: work.RunSpec['sandbox'];
  readonly exec: Exec;
  readonly env: Readonly<Record<string, string | undefined>>;
}

export interface Services {
  /**
   * Returns the variables with the socket paths, such as `SKEIN_SERVICE_TYPES`. Waits until each service is listening or has
   * failed to start.
   */
  variables(): Promise<Readonly<Record<string, string>>>;
  /** The directory of the sockets, or null if there are no services. Sandboxed clients must be given access to it. */
  readonly directory: string | null;
  close(): Promise<void>;
}

export function services(options: ServicesOptions): Services {
  const { specs } = options;
  // Keep the name short, because socket paths are limited to 107 bytes. It is the same for every session of a run, so crashes
  // leave at most one directory behind.
  const name = createHash('sha256').update(`${options.repository}\0${options.run}`).digest('hex').slice(0, 12);
  const directory = specs.length === 0 ? null : join(tmpdir(), `skein-s-${name}`);
  const stop = new AbortController();
  const ended: Promise<unknown>[] = [];
  const alive = new Map<string, Promise<boolean>>();
  const starts = new Map<string, number>();

  const begin = async (spec: work.ServiceSpec, home: string): Promise<boolean> => {
    const temp = join(home, spec.name);
    await mkdir(temp, { recursive: true, mode: 0o700 });
    const socket = join(home, `${spec.name}.sock`);
    await rm(socket, { force: true });
    let answer: (listens: boolean) => void = () => {};
    const listening = new Promise<boolean>((resolve) => (answer = resolve));
    const timer = setTimeout(answer, READY_MS, false);
    const running = options.exec(spec.argv, {
      cwd: temp,
      env: { ...childEnv({ from: options.env, temp, port: 0 }), [variableOf(spec)]: socket },
      timeoutMs: LIFE_MS,
      keepBytes: 4096,
      outputBytesMax: 64 * 1024 * 1024,
      sandbox: { mode: options.sandbox, writable: [home], network: false },
      signal: stop.signal,
      label: `service ${spec.name}`,
      onStdout: () => answer(true), // its first output signals that it is listening
    });
    const over = (): void => {
      alive.delete(spec.name);
      answer(false);
    };
    ended.push(running.then(over, over));
    const listens = await listening;
    clearTimeout(timer);
    return listens;
  };

  return {
    directory,
    async variables() {
      if (directory === null) return {};
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const home = await realpath(directory);
      const found: Record<string, string> = {};
      for (const spec of specs) {
        if (!alive.has(spec.name) && (starts.get(spec.name) ?? 0) < STARTS_MAX && !stop.signal.aborted) {
          starts.set(spec.name, (starts.get(spec.name) ?? 0) + 1);
          alive.set(spec.name, begin(spec, home));
        }
        if (await (alive.get(spec.name) ?? false)) found[variableOf(spec)] = join(home, `${spec.name}.sock`);
      }
      return found;
    },
    async close() {
      stop.abort();
      await Promise.all(ended);
      if (directory !== null) await rm(directory, { recursive: true, force: true });
    },
  };
}

function variableOf(spec: work.ServiceSpec): string {
  return `SKEIN_SERVICE_${spec.name.toUpperCase()}`;
}
