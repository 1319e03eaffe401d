/**
 * Manages a run's services: long-running helper programs of goals, such as a warm compiler. They
 * start on first use in the run's sandbox and stop with the run. A service is only an optimisation,
 * and a client that cannot reach it does the work itself, so a failing service never fails the run.
 */
import { createHash } from 'node:crypto';
import { mkdir, realpath, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { shortTempParent } from '../../../../runtime/embedded/short-temp.ts';
import type { Exec } from '../../../../runtime/embedded/exec.ts';
import { childEnv } from '../../workspace/io/environment/env.ts';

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
   * Returns the variables with the socket paths, such as `SKEIN_SERVICE_TYPES`. Waits until each
   * service is listening or has failed to start.
   */
  variables(): Promise<Readonly<Record<string, string>>>;
  /**
   * The directory of the sockets, or null if there are no services. Sandboxed clients must be given
   * access to it.
   */
  readonly directory: string | null;
  close(): Promise<void>;
}

export function createServices(options: ServicesOptions): Services {
  const { specs } = options;
  // Keep the name short, because socket paths are limited to 107 bytes. It is the same for every
  // session of a run, so crashes leave at most one directory behind.
  const name = createHash('sha256')
    .update(`${options.repository}\0${options.run}`)
    .digest('hex')
    .slice(0, 12);
  const directory = specs.length === 0 ? null : join(shortTempParent(), `skein-s-${name}`);

  const stop = new AbortController();
  const ended: Promise<unknown>[] = [];
  const alive = new Map<string, Promise<boolean>>();
  const starts = new Map<string, number>();

  const startService = async (
    spec: work.ServiceSpec,
    serviceDirectory: string,
  ): Promise<boolean> => {
    const temp = join(serviceDirectory, spec.name);
    await mkdir(temp, { recursive: true, mode: 0o700 });
    const socket = join(serviceDirectory, `${spec.name}.sock`);
    await rm(socket, { force: true });

    let resolveListening: (listens: boolean) => void = () => {};
    const listening = new Promise<boolean>((resolve) => (resolveListening = resolve));
    const timer = setTimeout(resolveListening, READY_MS, false);
    const running = options.exec(spec.argv, {
      cwd: temp,
      env: { ...childEnv({ from: options.env, temp, port: 0 }), [socketVariable(spec)]: socket },
      timeoutMs: LIFE_MS,
      keepBytes: 4096,
      outputBytesMax: 64 * 1024 * 1024,
      sandbox: { mode: options.sandbox, writable: [serviceDirectory], network: false },
      signal: stop.signal,
      label: `service ${spec.name}`,
      onStdout: () => resolveListening(true), // its first output signals that it is listening
    });

    const onExit = (): void => {
      alive.delete(spec.name);
      resolveListening(false);
    };
    ended.push(running.then(onExit, onExit));
    const listens = await listening;
    clearTimeout(timer);
    return listens;
  };

  return {
    directory,
    async variables() {
      if (directory === null) return {};
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const serviceDirectory = await realpath(directory);
      const found: Record<string, string> = {};
      for (const spec of specs) {
        if (
          !alive.has(spec.name) &&
          (starts.get(spec.name) ?? 0) < STARTS_MAX &&
          !stop.signal.aborted
        ) {
          starts.set(spec.name, (starts.get(spec.name) ?? 0) + 1);
          alive.set(spec.name, startService(spec, serviceDirectory));
        }
        if (await (alive.get(spec.name) ?? false)) {
          found[socketVariable(spec)] = join(serviceDirectory, `${spec.name}.sock`);
        }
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

function socketVariable(spec: work.ServiceSpec): string {
  return `SKEIN_SERVICE_${spec.name.toUpperCase()}`;
}
