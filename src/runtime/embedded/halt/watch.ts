/**
 * An eye on the halt record for whoever has programs or agents: looks many times a second, has stopped what a halt covers, and
 * acknowledges with the names of what stopped and what did not. Enters itself in the record, so that whoever halts knows whom to
 * wait for. A record that cannot be read for as long as a lease lives is a halt. Owns its timer; ends nothing itself.
 */
import type { HaltInForce, HaltLevel } from '../../../core/protocol/index.ts';
import { haltId } from '../../../core/protocol/halt-order.ts';
import { LEASE_LIFE } from '../../../core/protocol/lease-keeper.ts';
import type { ProcessIdentity } from '../process-identity.ts';
import { isHaltPending } from './pending.ts';
import { HALT_POLL_MS, pollHaltRecord } from './poll.ts';
import { type Answers, concerns, HaltRegister } from './register.ts';

export interface HaltWatchSettings {
  readonly path: string;
  /** By this name it acknowledges: `warden run/12`, `mesh`. */
  readonly who: string;
  /** Everything here is in these, besides `global`: `run/12`, `client/acme`. */
  readonly scopes?: readonly string[];
  /** The scopes that only some of the work here is in. */
  readonly activityScopes?: readonly string[];
  /** For which levels others wait for its answer; `all` unless told. It hears of all. */
  readonly answers?: Answers;
  /** An answer is expected while it lives; this process unless told. */
  readonly process?: ProcessIdentity;
  /** The warden's record of groups, by which others end them when nobody answers. */
  readonly record?: string;
}

export interface HaltNotice {
  /** `halt/7` */
  readonly id: string;
  readonly scope: string;
  readonly level: HaltLevel;
  readonly by: string;
  readonly reason: string;
  /** All that is here is in its scope. */
  readonly whole: boolean;
}

export interface HaltWatchActs {
  /** It is in force from now on, until `over`. Answers the names of what it ends here; none when nothing here is in its scope. */
  halt(notice: HaltNotice): readonly string[];
  /** Of these, what still runs. */
  left(names: readonly string[]): readonly string[];
  /** The hosts that this one works with over the network. */
  peers?(): readonly string[];
  over?(notice: HaltNotice): void;
  /** Nobody can say any more whether something is halted. */
  blind(why: string): void;
  /** And now somebody can again. */
  sees?(): void;
}

const STOPPED_MS_MAX = 1000; // a group that was killed is gone in a few; what is not is told by name

export interface HaltWatch {
  /** Now, and not when its time comes: somebody is about to be refused for what may be over. */
  look(): void;
  /** A halt that was seen is acknowledged first. */
  close(): Promise<void>;
}

/** Has looked once when it returns. */
export function watchHalts(settings: HaltWatchSettings, acts: HaltWatchActs): HaltWatch {
  const { path, who, scopes = [] } = settings;
  const held = new Map<number, HaltNotice>();
  let stopping: { readonly epoch: number; readonly names: readonly string[]; readonly since: number }[] = [];
  let register: HaltRegister | null = null;
  let readAt = performance.now();
  let blind = false;
  let hasFailed = false;
  let seen = 0;

  const hear = (log: readonly HaltInForce[]): void => {
    const present = new Set(log.map(({ order }) => order.epoch));
    for (const [epoch, notice] of held) {
      if (present.has(epoch)) continue;
      held.delete(epoch);
      acts.over?.(notice);
    }
    for (const { order, level } of log) {
      const { epoch, scope, by, reason } = order;
      if (held.has(epoch) || !concerns(scopes, scope)) continue;
      const notice = { id: haltId(epoch), scope, level, by, reason, whole: scope === 'global' || scopes.includes(scope) };
      held.set(epoch, notice);
      stopping.push({ epoch, names: acts.halt(notice), since: performance.now() });
    }
  };

  const acknowledge = (on: HaltRegister): void => {
    stopping = stopping.filter(({ epoch, names, since }) => {
      const left = acts.left(names);
      if (left.length > 0 && performance.now() - since < STOPPED_MS_MAX) return true;
      const gone = new Set(left);
      const stopped = names.filter((name) => !gone.has(name));
      const peers = acts.peers?.() ?? [];
      on.acknowledge({
        epoch,
        who,
        at: Date.now(),
        stopped,
        left,
        ...(peers.length === 0 ? {} : { peers }),
        detail: `process ${process.pid}`,
      });
      return false;
    });
  };

  const owes = (): boolean => stopping.length > 0 && register?.isInPlace === true;

  const look = (): void => {
    let why = 'no lease was received from the followed machine';
    try {
      if (register === null) {
        register = new HaltRegister({ path });
        register.enter(settings);
      }
      const log = register.read();
      readAt = performance.now() - register.heardAgo;
      if (log.epoch !== seen) {
        hear(log.inForce(null));
        seen = log.epoch;
      }
      if (stopping.length > 0) acknowledge(register);
      hasFailed = false;
    } catch (error) {
      hasFailed = true;
      // What lies in the place of a record that was removed knows nothing of what is halted.
      if (register?.isInPlace !== false) {
        register?.close();
        register = null;
      }
      why = `the halt record could not be read: ${error instanceof Error ? error.message : String(error)}`;
    }
    const wasBlind = blind;
    const isPending = register === null && isHaltPending(path);
    blind = isPending || performance.now() - readAt >= LEASE_LIFE;
    if (blind && !wasBlind)
      acts.blind(isPending ? 'halted by `skein halt` while the halt record could not be written' : `for ${LEASE_LIFE} ms ${why}`);
    if (wasBlind && !blind) acts.sees?.();
  };

  look();
  const stopPolling = pollHaltRecord(path, {
    register: () => register,
    polled(hasNews, at) {
      if (hasNews || blind || hasFailed || stopping.length > 0) look();
      else readAt = at;
    },
  });
  const keepAlive = setInterval(() => {}, 2 ** 30); // whoever has entered the record stays to answer
  return {
    look,
    async close() {
      // oxlint-disable-next-line no-await-in-loop -- one look after another, for a second at most
      while (owes()) await new Promise((resolve) => void setTimeout(resolve, HALT_POLL_MS));
      stopPolling();
      clearInterval(keepAlive);
      try {
        if (register?.isInPlace === true) register.leave(who, settings.process);
      } catch {
        // On a full disk the entry stays; the next halt sees that its process has ended and removes it.
      }
      register?.close();
    },
  };
}
