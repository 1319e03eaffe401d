/**
 * How an open host takes part in halts: the scopes that name it, its acknowledgements, and stopping
 * when the halt record (the shared log of halt orders) is unusable. A host may start effects only
 * while it has a short lease, which reading the record renews.
 */
import { abortsWork } from '../../core/protocol/halts/halt-levels.ts';
import type { Host } from '../../core/host/index.ts';
import type { Halt } from '../../core/ports/index.ts';
import { withAncestors } from '../../core/protocol/halts/halt-order.ts';
import { type HaltWatch, watchHalts } from '../../runtime/embedded/halt/watch.ts';
import { hostId } from '../host-address.ts';
import type { HostCommands } from '../host-commands.ts';

/**
 * The halt scopes of a host: every name that `skein verify` may give it. Their ancestor
 * `host/<realm>` covers the whole realm.
 */
export function ownScopes(
  realm: string,
  name: string,
  label: string | undefined,
): readonly string[] {
  const id = hostId(realm, name);
  return [
    `host/${id}`,
    `host/${realm}/${id}`,
    `host/${realm}/${name}`,
    ...(label?.startsWith('host/') === true ? [label] : []),
  ];
}

interface HaltWatchOptions {
  /** The path of the halt record. */
  readonly path: string;
  readonly realm: string;
  readonly name: string;
  readonly scopes: readonly string[];
  /**
   * The scopes of the host's activities. A halt of such a scope stops only those activities, not
   * the whole host.
   */
  readonly activityScopes: readonly string[];
  /** The ids of the hosts that it is connected to over the network. */
  readonly peers: () => readonly string[];
}

export class HostHalts {
  #isRecordUnreadable = false;
  #isStopped = false;
  #watch: HaltWatch | null = null;

  /**
   * Wraps the host's halt port so that its lease ends as soon as the host has to stop. Otherwise a
   * retry could start in the remaining time of the lease.
   */
  gate(port: Halt): Halt {
    // Notes the running activities for the acknowledgement, before the host cancels them.
    port.onRecord(() => this.#watch?.look());
    return {
      ...port,
      lease: () => (this.#isRecordUnreadable || this.#isStopped ? null : port.lease()),
    };
  }

  /**
   * Watches the record and acknowledges each halt with the activities that the host cancels for it.
   * In the callbacks, `whole` means that a halt covers the entire host, and `left` returns the
   * activities that are still running. Returns a function that stops watching.
   */
  watch(
    host: Host,
    { path, realm, name, scopes, activityScopes, peers }: HaltWatchOptions,
  ): () => Promise<void> {
    const id = hostId(realm, name);
    const watch = watchHalts(
      {
        path,
        who: `host ${realm}/${name}`,
        scopes: withAncestors(scopes),
        activityScopes: withAncestors(activityScopes),
      },
      {
        halt: ({ scope, level, whole }) =>
          abortsWork({ level }) ? host.running(whole ? null : scope) : [],
        left: (names) => {
          const running = new Set(host.running(null));
          return names.filter((one) => running.has(one));
        },
        peers: () => peers().flatMap((peer) => (peer === id ? [] : [`host/${realm}/${peer}`])),
        // `blind` is called when the halt record becomes unreadable, and `sees` when it is readable
        // again.
        blind: () => {
          this.#isRecordUnreadable = true;
          host.endEffects();
        },
        sees: () => void (this.#isRecordUnreadable = false),
      },
    );
    this.#watch = watch;
    return () => {
      this.#watch = null;
      return watch.close();
    };
  }

  /**
   * The socket command that stops the host when a halt cannot be written to disk. It lasts until
   * the host is reopened.
   */
  commands(host: Host): HostCommands {
    return {
      'halt-unrecorded': async () => {
        this.#isStopped = true;
        host.endEffects();
        return { ok: true };
      },
    };
  }
}
