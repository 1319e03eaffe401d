/**
 * Keeps the members of `joinMesh` from committing an action again for a fleet that has forgotten
 * it, as after a restore.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage, StorageError } from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { HostOperation } from '../core/index.ts';
import { operationCaller } from '../../names.ts';
import { CommitLog, type Execution, repeatMessage } from '../../remote/commit-log.ts';

/**
 * A fleet may let an idempotency key expire after a day, which it counts from a moment before the
 * members prepare.
 */
const KEY_MS = 86_400_000 - 60_000;

export interface CommitLogPlace {
  readonly fleet: string;
  readonly directory: string;
  /** Whether the user chose the directory. Only then is it created, and does no id expire. */
  readonly isChosen: boolean;
}

interface OpenRun {
  readonly execution: Execution;
  /** Why no member may take part, or null. */
  refusal: string | null;
  /**
   * The write of the id. It is undefined before the decision to commit, and null once it has ended.
   * It never rejects.
   */
  writing?: Promise<void> | null;
}

export class JoinedCommits {
  readonly #place: CommitLogPlace | undefined;
  readonly #log: CommitLog;
  readonly #withStableKeys: ReadonlySet<string>;
  readonly #runs = new Map<string, OpenRun>();

  /** Without a place, the ids are kept in memory only. */
  constructor(
    place: CommitLogPlace | undefined,
    actions: readonly Pick<Contract, 'type' | 'stableKeys'>[],
  ) {
    this.#place = place;
    this.#withStableKeys = new Set(
      actions.filter(({ stableKeys }) => stableKeys).map(({ type }) => type),
    );
    const keepMs = place?.isChosen === true ? Infinity : KEY_MS;
    this.#log = new CommitLog(place && join(place.directory, `members-${place.fleet}`), keepMs);
  }

  async load(): Promise<void> {
    if (this.#place === undefined) return;
    const { directory, isChosen } = this.#place;
    try {
      if (isChosen) await mkdir(directory, { recursive: true, mode: 0o700 });
      await this.#log.reload();
    } catch (cause) {
      const advice = 'Set commitLog to another directory, or to false';
      throw new StorageError(
        `joinMesh: cannot open the commit log in ${directory}: ${errorMessage(cause)}. ${advice}`,
        {
          cause,
        },
      );
    }
  }

  /** Called before members prepare. */
  open({ id, run, action }: HostOperation): void {
    if (this.#runs.has(run)) return;
    const isReusable = operationCaller(id) === null && !this.#withStableKeys.has(action);
    const execution = { fleet: this.#place?.fleet ?? '', id, run, begunAt: Date.now(), isReusable };
    this.#runs.set(run, {
      execution,
      refusal: this.#log.isRepeat(execution) ? repeatMessage(id) : null,
    });
  }

  refusal(run: string): string | null {
    return this.#runs.get(run)?.refusal ?? null;
  }

  /**
   * Starts to store the id. Call it when the decision to commit arrives, so that the write is over
   * by the target time.
   */
  store(run: string): void {
    const open = this.#runs.get(run);
    if (open === undefined || open.writing !== undefined) return;
    // An earlier connection may have got a decision since this one prepared.
    if (this.#log.isRepeat(open.execution)) open.refusal = repeatMessage(open.execution.id);
    const written = open.refusal === null ? this.#log.add(open.execution) : null;
    open.writing =
      written
        ?.catch((error: unknown) => void (open.refusal = errorMessage(error)))
        .finally(() => (open.writing = null)) ?? null;
  }

  /**
   * Calls `commit` once the id is stored or the run is refused, unless the run has ended meanwhile.
   */
  whenStored(run: string, commit: () => void): void {
    this.store(run);
    const writing = this.#runs.get(run)?.writing ?? null;
    if (writing === null) commit();
    else void writing.then(() => this.#runs.has(run) && commit());
  }

  close(run: string): void {
    this.#runs.delete(run);
  }
}
