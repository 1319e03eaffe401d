/**
 * Watches the halt record (`register`, the shared file of halt orders) for a process that runs
 * programs or agents. It polls the record, calls back to stop whatever a halt covers, and
 * acknowledges the halt with the names of what did and did not stop. It registers itself in the
 * record, so that halt commands wait for that acknowledgement.
 *
 * Once the watcher's information is older than `LEASE_LIFE`, the halt state counts as unknown,
 * which stops work like a halt. There are two causes:
 * - The record stays unreadable.
 * - This machine follows the halts of another, which has stopped sending leases (periodic
 *   permissions to work).
 */
import type { HaltInForce, HaltLevel } from '../../../core/protocol/index.ts';
import { haltId } from '../../../core/protocol/halts/halt-order.ts';
import { LEASE_LIFE } from '../../../core/protocol/halts/lease-keeper.ts';
import type { ProcessIdentity } from '../process-identity.ts';
import { isHaltPending } from './pending.ts';
import { HALT_POLL_MS, pollHaltRecord } from './poll.ts';
import { type AwaitedHaltLevels, mayBeAffectedByHalt, HaltRegister } from './register.ts';

export interface HaltWatchSettings {
  readonly path: string;
  /** The name under which it acknowledges, such as `warden run/12` (a supervisor) or `mesh`. */
  readonly who: string;
  /**
   * The scopes, besides `global`, that cover all of this process's work, such as `run/12` or
   * `client/acme`.
   */
  readonly scopes?: readonly string[];
  /** Scopes that cover only part of its work. */
  readonly activityScopes?: readonly string[];
  /**
   * The halt levels for which commands wait for its acknowledgement. Default: `all`. It is notified
   * of every level regardless.
   */
  readonly answers?: AwaitedHaltLevels;
  /** An acknowledgement is expected while this process is alive. Default: the current process. */
  readonly process?: ProcessIdentity;
  /**
   * Path of the supervisor's list of process groups, which lets others kill them if no
   * acknowledgement arrives.
   */
  readonly record?: string;
}

export interface HaltNotice {
  /** For example `halt/7`. */
  readonly id: string;
  readonly scope: string;
  readonly level: HaltLevel;
  readonly by: string;
  readonly reason: string;
  /** True if the halt covers all of this process's work. */
  readonly whole: boolean;
}

export interface HaltWatchCallbacks {
  /** Called when a halt takes effect. Returns the names of the things being stopped, if any. */
  halt(notice: HaltNotice): readonly string[];
  /** Returns those of `names` that are still running. */
  left(names: readonly string[]): readonly string[];
  /** The hosts that this one works with over the network. */
  peers?(): readonly string[];
  /** The `caveat` of the acknowledgement of a halt of `scope`, or null. */
  caveat?(scope: string): string | null;
  /** Called when a halt is lifted. */
  over?(notice: HaltNotice): void;
  /**
   * Called when the halt state becomes unknown, because the record is unreadable or its lease has
   * expired.
   */
  blind(why: string): void;
  /** Called when the halt state is known again. */
  sees?(): void;
}

// How long an acknowledgement waits for work to stop; what still runs then is reported by name.
const STOPPED_MS_MAX = 1000;

export interface HaltWatch {
  /**
   * Reads the record immediately. Call it before rejecting work because of a halt that may already
   * have ended.
   */
  look(): void;
  /** Stops watching, after acknowledging any halt already seen. */
  close(): Promise<void>;
}

/** Starts watching. The record has been read once by the time this returns. */
export function watchHalts(settings: HaltWatchSettings, callbacks: HaltWatchCallbacks): HaltWatch {
  const { path, who, scopes = [] } = settings;
  const activeHalts = new Map<number, HaltNotice>();
  // The halts that are not acknowledged yet, each with the names of what it is stopping.
  let stopping: {
    readonly epoch: number;
    readonly names: readonly string[];
    readonly since: number;
  }[] = [];
  let register: HaltRegister | null = null;
  let readAt = performance.now();
  let isUnknown = false;
  let hasFailed = false;
  let lastEpoch = 0;

  const applyHalts = (log: readonly HaltInForce[]): void => {
    const present = new Set(log.map(({ order }) => order.epoch));
    for (const [epoch, notice] of activeHalts) {
      if (present.has(epoch)) continue;
      activeHalts.delete(epoch);
      callbacks.over?.(notice);
    }
    for (const { order, level } of log) {
      const { epoch, scope, by, reason } = order;
      if (activeHalts.has(epoch) || !mayBeAffectedByHalt(scopes, scope)) continue;
      const notice = {
        id: haltId(epoch),
        scope,
        level,
        by,
        reason,
        whole: scope === 'global' || scopes.includes(scope),
      };
      activeHalts.set(epoch, notice);
      stopping.push({ epoch, names: callbacks.halt(notice), since: performance.now() });
    }
  };

  const acknowledge = (haltRegister: HaltRegister): void => {
    stopping = stopping.filter(({ epoch, names, since }) => {
      const left = callbacks.left(names);
      if (left.length > 0 && performance.now() - since < STOPPED_MS_MAX) return true;
      const stillRunning = new Set(left);
      const stopped = names.filter((name) => !stillRunning.has(name));
      const peers = callbacks.peers?.() ?? [];
      const caveat = callbacks.caveat?.(activeHalts.get(epoch)?.scope ?? '') ?? null;
      haltRegister.acknowledge({
        epoch,
        who,
        at: Date.now(),
        stopped,
        left,
        ...(peers.length === 0 ? {} : { peers }),
        ...(caveat === null ? {} : { caveat }),
        detail: `process ${process.pid}`,
      });
      return false;
    });
  };

  const hasPendingAck = (): boolean => stopping.length > 0 && register?.isInPlace === true;

  // Reads the record, applies and acknowledges its halts, and reports when the halt state becomes
  // unknown or known again. `register.heardAgo` is the age of the last lease from a followed
  // machine, or 0 if there is no such machine.
  const look = (): void => {
    let why = 'no lease was received from the followed machine';
    try {
      if (register === null) {
        register = new HaltRegister({ path });
        register.enter(settings);
      }
      const log = register.read();
      readAt = performance.now() - register.heardAgo;
      if (log.epoch !== lastEpoch) {
        applyHalts(log.inForce(null));
        lastEpoch = log.epoch;
      }
      if (stopping.length > 0) acknowledge(register);
      hasFailed = false;
    } catch (error) {
      hasFailed = true;
      // Do not reopen a removed record: a new file at its path would not contain the active halts.
      if (register?.isInPlace !== false) {
        register?.close();
        register = null;
      }
      why = `the halt record could not be read: ${error instanceof Error ? error.message : String(error)}`;
    }
    const wasUnknown = isUnknown;
    // A pending halt is a marker file that `skein halt` leaves if it cannot write to the record.
    const isPending = register === null && isHaltPending(path);
    isUnknown = isPending || performance.now() - readAt >= LEASE_LIFE;
    if (isUnknown && !wasUnknown) {
      callbacks.blind(
        isPending
          ? 'halted by `skein halt` while the halt record could not be written'
          : `for ${LEASE_LIFE} ms ${why}`,
      );
    }
    if (wasUnknown && !isUnknown) callbacks.sees?.();
  };

  look();
  const stopPolling = pollHaltRecord(path, {
    register: () => register,
    /**
     * `hasNews` is false only if the record was readable and unchanged, which counts as a
     * successful read.
     */
    polled(hasNews, at) {
      if (hasNews || isUnknown || hasFailed || stopping.length > 0) look();
      else readAt = at;
    },
  });
  // A registered process must stay alive to acknowledge.
  const keepAlive = setInterval(() => {}, 2 ** 30);
  return {
    look,
    async close() {
      while (hasPendingAck()) {
        await new Promise((resolve) => void setTimeout(resolve, HALT_POLL_MS));
      }
      stopPolling();
      clearInterval(keepAlive);
      try {
        if (register?.isInPlace === true) register.leave(who, settings.process);
      } catch {
        // On a full disk the entry stays. The next halt sees that its process has ended and removes
        // it.
      }
      register?.close();
    },
  };
}
