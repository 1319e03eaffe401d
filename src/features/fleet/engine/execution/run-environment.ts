/**
 * What the operations of a handler need from the current run: its time limit, its abort signal,
 * timers, and a blob store that waits out storage failures.
 */
import { StorageError } from '../../../../core/kernel/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { backoffMs } from '../../../../core/structures/retry.ts';
import type { FlowAgent } from '../core/index.ts';
import { offlineBlobs } from '../testing/offline.ts';
import type { FlowServices, RunIo } from './run-services.ts';
import { RunSignal } from './run-signal.ts';

const STORAGE_WAIT_MS = 100; // doubles while the failure lasts
const STORAGE_WAIT_MS_MAX = 4000;

/** A handler that stays in memory while it is suspended gets a new environment for each run. */
export class RunEnvironment {
  readonly io: RunIo;
  readonly flow: FlowServices | undefined;
  readonly signal: RunSignal;
  /** The blob store. Its calls are retried while the storage fails. */
  readonly blobs: Blobs;
  readonly #timeoutMs: number;
  /**
   * How many running steps have each time limit, and how many pauses each length. The handler's
   * time limit is extended by the largest.
   */
  readonly #extensions = new Map<number, number>();

  constructor({ timeoutMs }: FlowAgent, io: RunIo, flow: FlowServices | undefined) {
    const blobs = flow?.blobs ?? io.blobs ?? offlineBlobs(undefined);
    this.io = io;
    this.flow = flow;
    this.#timeoutMs = timeoutMs;
    this.signal = new RunSignal(io.signal, flow?.isCancelled ?? ((): boolean => false));
    this.blobs = {
      put: (content) => this.retryOnStorageFailure(() => blobs.put(content)),
      get: (ref) => this.retryOnStorageFailure(() => blobs.get(ref)),
    };
  }

  now(): number {
    return this.flow?.now() ?? Date.now();
  }

  /** Starts a timer, and returns a function that cancels it. */
  after(ms: number, callback: () => void): () => void {
    if (this.flow !== undefined) return this.flow.after(ms, callback);
    const timer = setTimeout(callback, Math.min(ms, 2 ** 31 - 1));
    return () => clearTimeout(timer);
  }

  /** Restarts the handler's time limit. */
  renew(): void {
    this.io.renew?.(this.#timeoutMs + Math.max(0, ...this.#extensions.keys()));
  }

  /** Lengthens the handler's time limit until the returned function is called. */
  extend(ms: number): () => void {
    const count = (change: number): void => {
      const total = (this.#extensions.get(ms) ?? 0) + change;
      if (total > 0) this.#extensions.set(ms, total);
      else this.#extensions.delete(ms);
      this.renew();
    };
    count(1);
    return () => count(-1);
  }

  /**
   * A timer during which the handler's time limit does not run. Returns a function that cancels it.
   */
  pause(ms: number, callback: () => void): () => void {
    let restore: (() => void) | null = this.extend(ms);
    const end = (): void => {
      restore?.();
      restore = null;
    };
    const cancel = this.after(ms, () => {
      end();
      callback();
    });
    return () => {
      cancel();
      end();
    };
  }

  /**
   * Retries a task with backoff for as long as Skein's own storage fails, so that the failure costs
   * the message neither an attempt nor finished work.
   */
  async retryOnStorageFailure<T>(
    task: () => T | Promise<T>,
    isFailure: (error: unknown) => boolean = isTransientStorageError,
  ): Promise<T> {
    const { flow, io } = this;
    for (let failures = 0; ; failures++) {
      try {
        return await task();
      } catch (error) {
        if (flow === undefined || io.signal.aborted || !isFailure(error)) throw error;
        flow.onStorageFailure(error as Error);
      }

      await new Promise<void>(
        (resolve) =>
          void this.pause(backoffMs(failures, STORAGE_WAIT_MS, STORAGE_WAIT_MS_MAX), resolve),
      );
      io.signal.throwIfAborted();
    }
  }
}

function isTransientStorageError(error: unknown): boolean {
  return error instanceof StorageError && (error.code === 'storage' || error.code === 'disk-full');
}
