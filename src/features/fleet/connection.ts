/** Requests to a fleet in another process. Finds the fleet, and repeats a request while the fleet reloads or restarts. */
import { randomUUID } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, InvalidOptionError, SkeinError } from '../../kernel/index.ts';
import { askHost } from '../../platform/host-commands.ts';
import { unlessAborted } from './abort.ts';
import { partitionDirectory } from './names.ts';
import type { OutputLog } from './subscriptions.ts';
import { decodeError, type FleetAnswer, type FleetRequest, type FleetSummary, INLINE_BYTES_MAX, REQUEST_FOLDER } from './wire.ts';

const RETRY_MS = 100;
const EXCHANGES_MAX = 8; // of each kind at a time; the socket serves 64 connections in all

/** Waits up to `waitMs` for a running fleet. Without a name, exactly one must be running. */
export async function findFleet(home: string, name: string | undefined, waitMs: number): Promise<FleetSummary> {
  const hosts = join(home, 'hosts');
  for (const until = Date.now() + waitMs; ; await sleep(RETRY_MS)) {
    const all = existsSync(hosts) ? readdirSync(hosts).map((id) => join(hosts, id)) : [];
    const directories = name === undefined ? all : [partitionDirectory(home, name, 0)];
    const answers = await Promise.all(directories.map((directory) => exchange(directory, { op: 'describe' })));
    const running = answers.flatMap((one) => (typeof one !== 'string' && 'value' in one ? [one.value as FleetSummary] : []));
    if (running.length === 1) return running[0]!;
    if (running.length > 1) {
      const names = running.map((one) => one.name).toSorted();
      throw new InvalidOptionError(`${names.length} fleets are running in ${home} (${names.join(', ')}): name one of them`);
    }
    if (Date.now() >= until)
      throw new SkeinError(
        'not-running',
        `${name === undefined ? 'no fleet is' : `the fleet ${name} is not`} running in ${home}`,
        {
          retryable: true,
        },
      );
  }
}

export class FleetConnection {
  readonly fleet: FleetSummary;
  readonly #directory: string;
  readonly #reconnectMs: number;
  /** Apart, so that requests that wait never hold up the others. */
  readonly #slots = { quick: new Slots(), waiting: new Slots() };

  constructor(home: string, fleet: FleetSummary, reconnectMs: number) {
    this.fleet = fleet;
    this.#directory = partitionDirectory(home, fleet.name, 0);
    this.#reconnectMs = reconnectMs;
  }

  /** Rejects with the fleet's error, with the reason of `signal`, or with `ClosedError` if the fleet stays away. */
  async request<T>(request: FleetRequest, signal?: AbortSignal): Promise<T> {
    const slots = request.op === 'result' || request.op === 'read' ? this.#slots.waiting : this.#slots.quick;
    for (let lastSeen = Date.now(); ;) {
      signal?.throwIfAborted();
      const answer = await unlessAborted(
        slots.run(() => exchange(this.#directory, request)),
        signal,
      );
      if (typeof answer !== 'string') {
        if ('value' in answer) return answer.value as T;
        if ('error' in answer && answer.error.code !== 'closed') throw decodeError(answer.error);
        lastSeen = Date.now();
        if ('pending' in answer) continue;
      }
      if (Date.now() - lastSeen >= this.#reconnectMs)
        throw new ClosedError(
          `the fleet ${this.fleet.name} has not answered for ${this.#reconnectMs} ms: start it with skein up`,
        );
      await sleep(RETRY_MS);
    }
  }

  outputLog(): OutputLog {
    return {
      types: this.fleet.outputs,
      start: (name, from) => this.request({ op: 'start', name, ...(from === undefined ? {} : { from }) }),
      read: (after, wait, signal) =>
        this.request<Awaited<ReturnType<OutputLog['read']>>>({ op: 'read', after, wait }, signal).catch((error: unknown) => {
          if (signal?.aborted !== true) throw error;
          return [];
        }),
      acknowledge: (name, number) => this.request({ op: 'acknowledge', name, number }),
    };
  }
}

/** Text if no fleet answered. */
async function exchange(directory: string, request: FleetRequest): Promise<FleetAnswer | string> {
  const ask = async (fields: object): Promise<FleetAnswer | string> => {
    const answer = await askHost(join(directory, 'store.db'), { verb: 'fleet', ...fields });
    if (typeof answer === 'string') return answer;
    return answer.ok ? (answer as unknown as FleetAnswer) : answer.detail;
  };
  const text = JSON.stringify(request);
  if (Buffer.byteLength(text) <= INLINE_BYTES_MAX) return ask({ request });
  const file = randomUUID();
  const path = join(directory, REQUEST_FOLDER, file);
  await mkdir(join(directory, REQUEST_FOLDER), { recursive: true, mode: 0o700 });
  try {
    await writeFile(path, text, { mode: 0o600 });
    return await ask({ file });
  } finally {
    await rm(path, { force: true });
  }
}

/** Runs at most `EXCHANGES_MAX` tasks at a time, in arrival order. */
class Slots {
  readonly #waiting: (() => void)[] = [];
  #used = 0;

  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#used < EXCHANGES_MAX) this.#used += 1;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await task();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#used -= 1;
      else next();
    }
  }
}
