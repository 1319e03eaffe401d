/**
 * Runs the broadcasts of a running mesh one at a time, replays them to agents that missed them (a "catch-up"), and saves each
 * agent's progress. That progress is its "context", a hash chain over the broadcasts that it has received. An agent is "behind"
 * if its context differs from that of the `BroadcastHistory`.
 *
 * A mesh-wide broadcast uses the command `sync`. A broadcast to selected agents uses `record`, and is not part of the history.
 *
 * `hosts.columns` has the agents' state in shared memory: their `context`, their number of commits (`done`), and whether they are
 * `alive` or halted (`held`).
 */
import { mesh } from '../../../core/contracts/index.ts';
import { type MeshStatus, HUMAN } from '../core/index.ts';
import { nextContext, usualMs } from '../io/index.ts';
import { type AgentSnapshot, saveSnapshotSync, saveSnapshot, readSnapshot } from '../backup.ts';
import { BroadcastHistory } from '../broadcasts.ts';
import { stoppedAfter } from '../phase-summary.ts';
import type { AskOptions, Told } from './types.ts';
import type { MeshParts } from './start.ts';
import { CATCH_UP, type Operations } from './operations.ts';

export const SETTLED_MS_MAX = 5_000;
const RECOVERY_POLL_MS = 250;
const SAVE_DELAY_MS = 1_000;
const BUSY_RETRY_MS = 1_000;

export class Broadcaster {
  readonly #parts: MeshParts;
  readonly #operations: Operations;
  readonly #status: () => Promise<MeshStatus>;
  #history = new BroadcastHistory();
  /** Broadcasts build on each other, so they and catch-ups run one at a time. */
  #queue: Promise<unknown> = Promise.resolve();
  /** Agents that could not be caught up. They are skipped until a catch-up that retries them. */
  readonly #unreachable = new Set<number>();
  #recovered: Promise<void> | null = null;
  #saveTimer: NodeJS.Timeout | null = null;
  #saved: Promise<void> = Promise.resolve();
  #catchUpTimer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(parts: MeshParts, operations: Operations, status: () => Promise<MeshStatus>) {
    this.#parts = parts;
    this.#operations = operations;
    this.#status = status;
  }

  get history(): BroadcastHistory {
    return this.#history;
  }

  /** Loads the history and the agents' progress from the snapshot that the previous mesh saved, if there is one. */
  recall(): void {
    const { home, started, hosts, work } = this.#parts;
    const snapshot = readSnapshot(home, started);
    if (snapshot === null) return;
    this.#history = new BroadcastHistory(snapshot.context, snapshot.said, snapshot.leftOut);
    // Restore the contexts only for synthetic agents, for which `usualMs` is not null. A module's memory ended with the process,
    // so its agents must get the retained broadcasts again.
    if (usualMs(work) !== null) hosts.columns.context.set(fromBase64(snapshot.contexts));
    hosts.columns.done.set(fromBase64(snapshot.done));
  }

  snapshot(): AgentSnapshot {
    const { context, done } = this.#parts.hosts.columns;
    const encodeColumn = (column: Uint32Array): string => toBase64(column.subarray(0, this.#size));
    const { context: all, kept, leftOut } = this.#history;
    return { agents: this.#size, context: all, contexts: encodeColumn(context), done: encodeColumn(done), said: kept, leftOut };
  }

  async broadcast(text: string, options: AskOptions = {}): Promise<Told> {
    if (options.where !== undefined) return this.#operations.run('record', 'pipelined', { text }, options);
    return this.#enqueue(() => this.#broadcast(text, options));
  }

  /**
   * Replays missed broadcasts once the mesh has recovered. The returned promise resolves after at most `SETTLED_MS_MAX`, even if
   * that has not happened yet.
   */
  catchUp(healed: Uint32Array = new Uint32Array(0)): Promise<void> {
    this.#recovered ??= this.#untilRecovered().finally(() => (this.#recovered = null));
    return withTimeout(this.#recovered.then(() => this.#enqueue(() => this.#deliverMissed(true, healed))));
  }

  get behind(): number {
    return this.#agentsBehind().length;
  }

  /** Catches agents up as soon as `thawed` resolves, ahead of any later broadcast. */
  afterThaw(thawed: Promise<unknown>): Promise<void> {
    return withTimeout(this.#enqueue(() => thawed.then(() => this.#deliverMissed())));
  }

  async close(): Promise<void> {
    const { home, started } = this.#parts;
    this.#isClosed = true;
    if (this.#catchUpTimer !== null) clearTimeout(this.#catchUpTimer);
    if (this.#saveTimer !== null) clearTimeout(this.#saveTimer);
    await this.#saved;
    saveSnapshotSync(home, started, this.snapshot());
  }

  get #size(): number {
    return this.#parts.places.topology.agents;
  }

  async #broadcast(text: string, options: AskOptions): Promise<Told> {
    await this.#deliverMissed(false);
    const before = this.#history.context;
    const outcome = await this.#operations.run('sync', 'pipelined', { text, context: before }, options);
    // Decide whether the broadcast joins the history:
    // - It never started (no `picture`), or was aborted without any commit: there is nothing to record.
    // - It was aborted without a target time (`timed` is false), or stopped between phases: undo the commits that did happen.
    // - Otherwise it joins. A low count of commits is no reason against that, because a busy machine may report them late.
    const isAborted = outcome.result.phases.every(({ status }) => status === 'ABORTED');
    if (outcome.picture === null || (isAborted && outcome.picture.committed === 0)) return outcome;
    if ((isAborted && !outcome.timed) || stoppedAfter(outcome.result, options.strategy) !== null) {
      this.#rollBack(before, text);
      return outcome;
    }
    this.#history = this.#history.and(text);
    if (outcome.picture.conflicts > 0) await this.#deliverMissed();
    else if (this.behind > 0) void this.catchUp(); // the caller does not wait for this
    this.#saveSoon();
    return outcome;
  }

  /** Resets the context of the agents that committed a broadcast which then stopped part-way. */
  #rollBack(before: number, text: string): void {
    const { context } = this.#parts.hosts.columns;
    const after = nextContext(before, text);
    for (let agent = 0; agent < this.#size; agent++) if (context[agent] === after) context[agent] = before;
  }

  /** Saves a snapshot within a second, which bounds what a crash loses. */
  #saveSoon(): void {
    const { home, started } = this.#parts;
    this.#saveTimer ??= setTimeout(() => {
      this.#saveTimer = null;
      // Ignore a failed save. If the disk is full, the mesh's own store fails too and reports that.
      this.#saved = saveSnapshot(home, started, this.snapshot()).catch(() => {});
    }, SAVE_DELAY_MS);
  }

  #catchUpSoon(): void {
    this.#catchUpTimer ??= setTimeout(() => {
      this.#catchUpTimer = null;
      if (!this.#isClosed) void withTimeout(this.#enqueue(() => this.#deliverMissed(false)));
    }, BUSY_RETRY_MS).unref();
  }

  /** A degraded mesh rejects non-urgent operations, so wait until it has recovered. */
  async #untilRecovered(): Promise<void> {
    while (!['FULL', 'DEGRADED_LIGHT'].includes((await this.#status()).mode)) {
      await new Promise((resolve) => void setTimeout(resolve, RECOVERY_POLL_MS).unref());
    }
  }

  #enqueue<T>(task: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(task);
    this.#queue = done.catch(() => {}); // the caller gets the error through `done`
    return done;
  }

  #agentsBehind(): readonly number[] {
    const { places, hosts, picture } = this.#parts;
    const { context, alive, held } = hosts.columns;
    const behind: number[] = [];
    for (let agent = 0; agent < this.#size; agent++) {
      if (context[agent] === this.#history.context || alive[agent] === 0 || held[agent] === 1 || picture.frozen[agent] === 1) {
        continue;
      }
      if (places.topology.classOf[agent] !== HUMAN && !picture.isLost(agent)) behind.push(agent);
    }
    return behind;
  }

  /**
   * Replays missed broadcasts to the agents that are behind. With `retriesUnreachable`, that includes those that could not be
   * reached last time. If an agent in `healed` has a context that is not in the history, it starts again from the empty context.
   */
  async #deliverMissed(retriesUnreachable = true, healed: Uint32Array = new Uint32Array(0)): Promise<void> {
    if (retriesUnreachable) this.#unreachable.clear();
    const { context } = this.#parts.hosts.columns;
    const isKnown = (each: number): boolean => each === this.#history.context || this.#history.missedBy(each) !== null;
    for (const agent of healed) if (!isKnown(context[agent]!)) context[agent] = 0;
    // Agents that are in a module call are left for a later catch-up.
    const reachable = this.#agentsBehind().filter((agent) => !this.#unreachable.has(agent));
    const behind = reachable.filter((agent) => !this.#parts.hosts.isBusy(agent));
    if (behind.length < reachable.length) this.#catchUpSoon();
    const replays = [...Map.groupBy(behind, (agent) => context[agent]!)].flatMap(([agentContext, agents]) => {
      const missed = this.#history.missedBy(agentContext);
      if (missed === null) return [];
      const parts = Array.from({ length: Math.ceil(agents.length / mesh.ROWS_MAX) }, (_, part) =>
        agents.slice(part * mesh.ROWS_MAX, (part + 1) * mesh.ROWS_MAX),
      );
      return parts.map((part) => this.#operations.run('sync', 'parallel', { ...missed }, { where: { agents: part } }, CATCH_UP));
    });
    await Promise.allSettled(replays); // failures are retried with the next broadcast
    for (const agent of behind) if (context[agent] !== this.#history.context) this.#unreachable.add(agent);
    if (behind.length > 0 && !this.#isClosed) this.#saveSoon();
  }
}

/**
 * Waits for `done` for at most `SETTLED_MS_MAX`, and ignores its errors. Otherwise a heal or thaw could block behind a broadcast
 * with a distant target time.
 */
function withTimeout(done: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, SETTLED_MS_MAX);
    const end = (): void => {
      clearTimeout(timer);
      resolve();
    };
    done.then(end, end);
  });
}

function toBase64(numbers: Uint32Array): string {
  return Buffer.from(numbers.buffer, numbers.byteOffset, numbers.byteLength).toString('base64');
}

function fromBase64(text: string): Uint32Array {
  const bytes = Buffer.from(text, 'base64');
  return Uint32Array.from({ length: bytes.length >> 2 }, (_, i) => bytes.readUInt32LE(4 * i));
}
