/**
 * Drives a memory sync over a stream once both ends are connected. The *asking* side calls `sync`
 * and `finish`, and the other side calls `serve`. A scope is compared again for as long as new data
 * crosses the stream or either side is still applying it. The only timeout is for a peer that sends
 * nothing at all.
 *
 * The sides coordinate with control signals: `ready` when a side's memory is connected, `settle` to
 * ask the peer to apply all that it has received, `settled` as the reply, and `done` at the end.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import type { memorySync } from '../../../core/contracts/index.ts';
import { errorMessage, TimeoutError } from '../../../core/kernel/index.ts';
import { MemoryRefused } from '../errors.ts';
import { CLOUD_EVENT, type FrameSink } from './stream-bus.ts';
import type { Endpoint } from './stream-endpoint.ts';
import type { FramedStream, Signal } from './stream-framing.ts';

const HEARTBEAT_MS = 5000;
// Five minutes, because loading a large memory blocks the peer's event loop.
const SILENT_HEARTBEATS_MAX = 60;
/**
 * A scope that still differs is given up after this many tries in a row that transferred nothing
 * new.
 */
const IDLE_TRIES_MAX = 4;
// Bounded, because a program that keeps writing would make every pass find new data.
const PASSES_MAX = 3;
const QUIESCE_POLL_MS = 50;
const PROGRESS_MS = 100;

/** The progress of a sync. */
export interface SyncProgress {
  /** The address of the other memory. */
  readonly peer: string;
  /**
   * `applying`: one side is storing and indexing what it has received. `done` is reported once,
   * last.
   */
  readonly phase: 'transferring' | 'applying' | 'done';
  /** The scope that is being synced; null between scopes and on the serving side. */
  readonly scope: string | null;
  /** How many scopes are finished. The serving side knows that only at the end. */
  readonly scopesDone: number;
  /** How many scopes the sync covers. */
  readonly scopes: number;
  /** Bytes sent so far. */
  readonly sentBytes: number;
  /** Bytes received so far. */
  readonly receivedBytes: number;
}

export class Transfer implements FrameSink {
  readonly #channel: FramedStream;
  readonly #peer: string;
  readonly #onProgress: (progress: SyncProgress) => void;
  readonly #ready: PromiseWithResolvers<void> = Promise.withResolvers();
  readonly #done: PromiseWithResolvers<string> = Promise.withResolvers();
  readonly #heartbeat: NodeJS.Timeout;
  /**
   * Checksums of the distinct messages so far. The sync is making progress while this set grows.
   * Counting messages would not show that, because a side that rejects data is sent the same bytes
   * again.
   */
  readonly #seen: Set<number> = new Set();
  #endpoint: Endpoint | null = null;
  /** Outgoing frames that wait until the peer is ready. Null once it is. */
  #queuedFrames: Uint8Array[] | null = [];
  #onSettled: () => void = () => {};
  #state: Pick<SyncProgress, 'phase' | 'scope' | 'scopesDone' | 'scopes'>;
  #reportedAt = -Infinity;

  constructor(channel: FramedStream, peer: string, onProgress: (progress: SyncProgress) => void) {
    this.#channel = channel;
    this.#peer = peer;
    this.#onProgress = onProgress;
    this.#state = { phase: 'transferring', scope: null, scopesDone: 0, scopes: 0 };
    channel.onSignal = (signal, text) => this.#onSignal(signal, text);
    channel.onMessage = (bytes) => {
      this.#trackProgress(bytes, 0);
      this.#endpoint?.receive(bytes);
    };
    let chunks = channel.chunks;
    let silent = 0;
    this.#heartbeat = setInterval(() => {
      channel.signal('heartbeat');
      silent = channel.chunks === chunks ? silent + 1 : 0;
      ({ chunks } = channel);
      if (silent >= SILENT_HEARTBEATS_MAX) {
        channel.abort(
          new TimeoutError(`the peer sent nothing for ${(silent * HEARTBEAT_MS) / 1000} s`),
        );
      }
    }, HEARTBEAT_MS);
    channel.startFrames();
  }

  get pressed(): boolean {
    return this.#channel.pressed;
  }

  send(bytes: Uint8Array): void {
    if (this.#queuedFrames !== null) return void this.#queuedFrames.push(bytes);
    this.#channel.send(bytes);
    this.#trackProgress(bytes, 1);
  }

  /**
   * Connects the local memory, and resolves when the peer is ready too. `scopes` is the number of
   * scopes, for progress reports.
   */
  async start(endpoint: Endpoint, scopes: number): Promise<void> {
    this.#endpoint = endpoint;
    this.#channel.signal('ready');
    await this.#channel.whileOpen(this.#ready.promise);
    this.#report({ scopes });
  }

  /**
   * Syncs the scopes in order. Received operations can cause new ones: an erasure, for example,
   * also erases the memory's copies in other scopes. The pass over all scopes is therefore repeated
   * until it transfers nothing, up to `PASSES_MAX` times.
   */
  async sync(scopes: readonly string[]): Promise<readonly memorySync.Synced[]> {
    const results = new Map<string, memorySync.Synced>();
    for (let pass = 1, isQuiet = false; pass <= PASSES_MAX && !isQuiet; pass++) {
      const before = this.#seen.size;
      for (const [i, scope] of scopes.entries()) {
        const earlier = results.get(scope);
        // Later passes repeat only the scopes that succeeded, which are those with an empty
        // `detail`.
        if (pass > 1 && earlier?.detail !== '') continue;
        if (pass === 1) {
          this.#report({
            phase: 'transferring',
            scope,
            scopesDone: Math.max(i, this.#state.scopesDone),
          });
        }
        const result = await this.#syncScope(scope);
        if (result !== null) {
          results.set(scope, { ...result, took: result.took + (earlier?.took ?? 0) });
        }
      }
      this.#report({ phase: 'applying', scope: null, scopesDone: scopes.length });
      await this.#settleBoth();
      isQuiet = this.#seen.size === before;
    }
    return [...results.values()];
  }

  /**
   * Ends the asking side, after both sides have delivered their pending messages. Returns what the
   * peer's `serve` reported.
   */
  async finish(): Promise<string> {
    await this.#channel.whileOpen(this.#endpoint!.memory.delivered(this.#peer));
    this.#channel.signal('done');
    const summary = await this.#channel.whileOpen(this.#done.promise);
    this.#report({ phase: 'done' });
    return summary;
  }

  /**
   * Serves the asking side until it has finished or disconnected. `summary` provides the text that
   * the peer's `finish` returns.
   */
  async serve(summary: () => Promise<string>): Promise<void> {
    const { memory } = this.#endpoint!;
    const isComplete = await Promise.race([
      this.#done.promise.then(() => true),
      this.#channel.ended.then(() => false),
    ]);
    if (isComplete) {
      await Promise.race([memory.delivered(this.#peer), this.#channel.ended]);
      this.#channel.signal('done', await summary());
    }
    const reason = await this.#channel.ended;
    await memory.settled();
    if (isComplete) this.#report({ phase: 'done', scopesDone: this.#state.scopes });
    else if (reason instanceof TimeoutError || reason instanceof MemoryRefused) throw reason;
  }

  stop(): void {
    clearInterval(this.#heartbeat);
  }

  /**
   * Syncs one scope, with retries. Returns null if the peer is not a member of the scope's
   * federation.
   */
  async #syncScope(scope: string): Promise<memorySync.Synced | null> {
    const began = Date.now();
    for (let idleTries = 1; ; idleTries++) {
      const before = this.#seen.size;
      const result = await this.#syncOnce(scope);
      const isEqual = result?.outcome === 'clean' || result?.outcome === 'merged';
      // Retry a scope that still differs. Also retry a federation's scope that was refused, because
      // a host that has just received its membership needs a few turns before it accepts the scope.
      const mayChange =
        result?.outcome === 'unequal' || (!isEqual && scope.startsWith('collective/'));
      if (mayChange) await this.#quiesce();
      if (this.#seen.size !== before) idleTries = 0;
      if (!mayChange || idleTries >= IDLE_TRIES_MAX) {
        return result && { ...result, took: Math.max(0, Date.now() - began) };
      }
    }
  }

  async #syncOnce(scope: string): Promise<memorySync.Synced | null> {
    try {
      return await this.#channel.whileOpen(this.#endpoint!.memory.sync(scope, this.#peer));
    } catch (error) {
      if (error instanceof MemoryRefused && error.reason === 'not-found') return null;
      if (!(error instanceof TimeoutError)) throw error;
      const zeroCounts = { received: 0, sent: 0, conflicts: 0, took: 0 };
      return {
        peer: this.#peer,
        scope,
        outcome: 'unequal',
        detail: 'the peer stopped answering',
        ...zeroCounts,
      };
    }
  }

  /** Waits until both sides have applied what they received, and nothing new crosses the stream. */
  async #quiesce(): Promise<void> {
    for (let before = -1; before !== this.#seen.size;) {
      before = this.#seen.size;
      await sleep(QUIESCE_POLL_MS);
      const slow = setInterval(() => this.#report({ phase: 'applying' }), 5 * PROGRESS_MS);
      await this.#settleBoth().finally(() => clearInterval(slow));
    }
  }

  /**
   * Waits until both sides have applied what they received, and have finished any compaction in
   * progress (`cut: true`).
   */
  async #settleBoth(): Promise<void> {
    const settled = new Promise<void>((resolve) => (this.#onSettled = resolve));
    this.#channel.signal('settle');
    await this.#channel.whileOpen(
      Promise.all([settled, this.#endpoint!.memory.settled({ cut: true })]),
    );
  }

  #onSignal(signal: Signal, text: string): void {
    if (signal === 'done') {
      this.#done.resolve(text);
    } else if (signal === 'settled') {
      this.#onSettled();
    } else if (signal === 'ready') {
      const held = this.#queuedFrames ?? [];
      this.#queuedFrames = null;
      for (const bytes of held) this.send(bytes);
      this.#ready.resolve();
    } else if (signal === 'settle') {
      this.#endpoint?.memory.settled({ cut: true }).then(
        () => this.#channel.signal('settled'),
        (error: unknown) => this.#channel.abort(new Error(errorMessage(error), { cause: error })),
      );
    }
  }

  /**
   * Records a message in `#seen`. `direction` is 0 for received and 1 for sent, and seeds the
   * checksum.
   */
  #trackProgress(bytes: Uint8Array, direction: number): void {
    const content = bytes[0] === CLOUD_EVENT ? eventPayload(bytes) : bytes;
    if (content !== null) this.#seen.add(crc32(content, direction));
    if (this.#state.phase !== 'done' && performance.now() - this.#reportedAt >= PROGRESS_MS) {
      this.#report({ phase: 'transferring' });
    }
  }

  #report(change: Partial<SyncProgress>): void {
    this.#state = { ...this.#state, ...change };
    this.#reportedAt = performance.now();
    this.#onProgress({
      peer: this.#peer,
      ...this.#state,
      sentBytes: this.#channel.sent,
      receivedBytes: this.#channel.received,
    });
  }
}

/**
 * Returns the payload of a memory event, without the id and time that differ in every repetition.
 * Returns null for other events, such as acknowledgements.
 */
function eventPayload(event: Uint8Array): string | null {
  try {
    const { type, data = null } = JSON.parse(Buffer.from(event).toString()) as {
      type?: unknown;
      data?: unknown;
    };
    return typeof type === 'string' && type.includes('memory.') ? JSON.stringify(data) : null;
  } catch {
    return null;
  }
}
