/** How an open host takes part in halts: the scopes that name it, its acknowledgements, and stopping when the record is unusable. */
import { abortsWork } from '../../core/protocol/halt-levels.ts';
import type { Host } from '../../core/host/index.ts';
import type { Halt } from '../../core/ports/index.ts';
import { withAncestors } from '../../core/protocol/halt-order.ts';
import { type HaltWatch, watchHalts } from '../../runtime/embedded/halt/watch.ts';
import { hostId } from '../host-address.ts';
import type { HostCommands } from '../host-commands.ts';

/** Every name that `skein verify` may give the host. Their ancestor `host/<realm>` covers the whole realm. */
export function ownScopes(realm: string, name: string, label: string | undefined): readonly string[] {
  const id = hostId(realm, name);
  return [`host/${id}`, `host/${realm}/${id}`, `host/${realm}/${name}`, ...(label?.startsWith('host/') === true ? [label] : [])];
}

interface Watched {
  /** Of the halt record. */
  readonly path: string;
  readonly realm: string;
  readonly name: string;
  readonly scopes: readonly string[];
  readonly activityScopes: readonly string[];
  /** The ids of the hosts that it is connected to over the network. */
  readonly peers: () => readonly string[];
}

export class HostHalts {
  #isBlind = false;
  #isStopped = false;
  #watch: HaltWatch | null = null;

  /** Withdraws the lease at once when the host has to stop. Otherwise a retry could start in the rest of the lease. */
  gate(port: Halt): Halt {
    port.onRecord(() => this.#watch?.look()); // notes what is running before the host's next turn cancels it
    return { ...port, lease: () => (this.#isBlind || this.#isStopped ? null : port.lease()) };
  }

  /** The host ends what a halt covers by itself; this tells the halting command what that was. Returns a function that stops it. */
  watch(host: Host, { path, realm, name, scopes, activityScopes, peers }: Watched): () => Promise<void> {
    const id = hostId(realm, name);
    const watch = watchHalts(
      { path, who: `host ${realm}/${name}`, scopes: withAncestors(scopes), activityScopes: withAncestors(activityScopes) },
      {
        halt: ({ scope, level, whole }) => (abortsWork({ level }) ? host.running(whole ? null : scope) : []),
        left: (names) => {
          const running = new Set(host.running(null));
          return names.filter((one) => running.has(one));
        },
        peers: () => peers().flatMap((peer) => (peer === id ? [] : [`host/${realm}/${peer}`])),
        blind: () => {
          this.#isBlind = true;
          host.endEffects();
        },
        sees: () => void (this.#isBlind = false),
      },
    );
    this.#watch = watch;
    return () => {
      this.#watch = null;
      return watch.close();
    };
  }

  /** For a halt that can write nothing at all. With no record to lift it in, it lasts until the host is opened again. */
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
