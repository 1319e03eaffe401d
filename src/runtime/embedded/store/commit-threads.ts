/**
 * Starts the thread that writes a store's commits: either a dedicated worker, or a channel to a worker shared with other stores.
 */
import { EventEmitter } from 'node:events';
import { extname } from 'node:path';
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { compileCache } from '../compile-cache.ts';
import type { CommitThreadData, ToCommitThread } from './messages.ts';

const NO_WARNINGS = ['--disable-warning=ExperimentalWarning']; // Node 22 would print a warning that node:sqlite is experimental
// Compression buffers are freed only by garbage collection, which a large young generation would delay.
const LIMITS = { maxYoungGenerationSizeMb: 6 };

/** The part of `Worker` that a store uses. It emits `message`, `error` and `exit`. */
export interface CommitThread extends EventEmitter {
  postMessage(message: ToCommitThread, transfer: ArrayBuffer[]): void;
  terminate(): Promise<unknown>;
}

export interface SharedStore {
  readonly data: CommitThreadData;
  readonly port: MessagePort;
}

interface Shared {
  readonly worker: Worker;
  /** One stand-in for a worker for each store that uses the thread. */
  readonly users: Set<EventEmitter>;
}

let shared: Shared | null = null;

/**
 * Returns a dedicated worker, or if `isShared` an object that behaves like one but talks to the shared worker over its own
 * channel. The shared worker is terminated when its last channel closes.
 */
export function startCommitThread(data: CommitThreadData, isShared: boolean): CommitThread {
  if (!isShared) return startWorker(data);
  const current = (shared ??= startShared());
  const { port1: port, port2 } = new MessageChannel();
  const thread = new EventEmitter();
  const ended = new Promise((resolve) => thread.once('exit', resolve));
  current.users.add(thread);
  port.on('message', (message) => thread.emit('message', message));
  port.once('close', () => {
    current.users.delete(thread);
    if (current.users.size === 0) {
      if (shared === current) shared = null;
      void current.worker.terminate();
    }
    thread.emit('exit', 0);
  });
  current.worker.postMessage({ data, port: port2 } satisfies SharedStore, [port2]);
  return Object.assign(thread, {
    postMessage: (message: ToCommitThread, transfer: ArrayBuffer[]) => port.postMessage(message, transfer),
    terminate() {
      port.close();
      return ended;
    },
  });
}

function startShared(): Shared {
  const started: Shared = { worker: startWorker(null), users: new Set() };
  const fail = (error: unknown): void => {
    if (shared === started) shared = null;
    for (const user of started.users) user.emit('error', error);
  };
  started.worker.on('error', fail).on('exit', (code) => fail(new Error(`it ended with code ${code}`)));
  return started;
}

function startWorker(workerData: CommitThreadData | null): Worker {
  const entry = new URL(`./commit-thread${extname(import.meta.url)}`, import.meta.url);
  return new Worker(entry, {
    workerData,
    resourceLimits: LIMITS,
    execArgv: NO_WARNINGS,
    env: { ...process.env, ...compileCache() },
  });
}
