/**
 * Applies the orders in the shared halt file to a running mesh. For each order, it freezes the scope, interrupts the agents that
 * are running, and acknowledges the order. An acknowledgement lists what was stopped by name, such as `agent/812`.
 */
import { abortsWork } from '../../../core/protocol/halts/halt-levels.ts';
import type { mesh } from '../../../core/contracts/index.ts';
import type { Json } from '../../../core/kernel/index.ts';
import { type HaltWatch, watchHalts } from '../../../runtime/embedded/index.ts';
import { agentsIn, targetMask } from './targets.ts';
import type { MeshParts } from './start.ts';

/** A halt lists at most this many interrupted agents by name. */
const NAMED_MAX = 20;

export class Halts {
  readonly #parts: MeshParts;
  readonly #operate: (request: Omit<mesh.Operate, 'by'>) => Promise<Json>;
  #halts: HaltWatch | null = null;
  /**
   * Active orders by id. `isHalt` is true if the order also aborts work in progress, and false if it only freezes its target.
   * Ending one order leaves the others in force.
   */
  readonly #orders = new Map<string, { readonly target: string; readonly isHalt: boolean }>();

  constructor(parts: MeshParts, operate: (request: Omit<mesh.Operate, 'by'>) => Promise<Json>) {
    this.#parts = parts;
    this.#operate = operate;
  }

  /** The id of a halt order that covers part of the target, or null. */
  heldBy(target: string): string | null {
    const agents = new Set(agentsIn(this.#parts.places, target));
    const coveringOrder = [...this.#orders].find(([, each]) =>
      agentsIn(this.#parts.places, each.target).some((agent) => agents.has(agent)),
    );
    return coveringOrder?.[0] ?? null;
  }

  /** Starts obeying the orders in the halt file at `path`, such as those from `skein halt sector/7`. */
  watch(path: string): void {
    const scopeToTarget = (scope: string): string | null =>
      scope === 'global' ? 'mesh' : /^(mesh|(sector|cluster|agent)\/\d+)$/.test(scope) ? scope : null;
    const orders = this.#orders;
    const apply = (action: 'freeze' | 'thaw', target: string): void => void this.#operate({ action, target }).catch(() => {}); // fails only during shutdown
    const { hosts } = this.#parts;
    /** The agents that were running user code when they were halted, by their name in the acknowledgement. */
    const interrupted = new Map<string, readonly number[]>();
    /**
     * Stops the scope, and returns the names for the acknowledgement:
     * - one name for all idle agents
     * - one name for each of the first `NAMED_MAX` busy agents
     * - one name for all other busy agents
     */
    const stop = (id: string, scope: string, isHalt: boolean): readonly string[] => {
      const target = scopeToTarget(scope);
      const agents = target === null ? new Uint32Array(0) : agentsIn(this.#parts.places, target);
      if (target === null || agents.length === 0) return [];
      orders.set(id, { target, isHalt });
      // Halt the threads first, so that nothing commits while the freeze is on its way to the mesh actor.
      const busy = isHalt ? [...hosts.halt(agents)] : [];
      apply('freeze', target);
      const idle = agents.length - busy.length;
      const unnamedBusy = busy.slice(NAMED_MAX);
      const names = busy.slice(0, NAMED_MAX).map((agent) => `agent/${agent}`);
      for (const [i, name] of names.entries()) interrupted.set(name, [busy[i]!]);
      if (unnamedBusy.length > 0) {
        names.push(`${unnamedBusy.length} more running for ${id}`);
        interrupted.set(names.at(-1)!, unnamedBusy);
      }
      return [...(idle === 0 ? [] : [`${idle} agents of ${target}`]), ...names];
    };
    // Ends an order. Targets may overlap, so the remaining orders are applied again, and agents that they halt stay halted.
    const release = (id: string): void => {
      const ended = orders.get(id);
      if (ended === undefined) return;
      orders.delete(id);
      const remainingOrders = [...orders.values()];
      const stillHalted = targetMask(
        this.#parts.places,
        remainingOrders.flatMap(({ target, isHalt }) => (isHalt ? [target] : [])),
      );
      apply('thaw', ended.target);
      for (const { target } of remainingOrders) apply('freeze', target);
      if (ended.isHalt) hosts.release(agentsIn(this.#parts.places, ended.target).filter((agent) => stillHalted[agent] === 0));
    };
    this.#halts = watchHalts(
      { path, who: 'mesh', scopes: ['mesh'] },
      {
        halt: (halt) => stop(halt.id, halt.scope, abortsWork(halt)),
        // Returns the names that have not stopped yet. Busy agents have stopped once their call has ended (`goesOn` is false).
        // Idle agents have stopped once no commit is in progress.
        left: (names) =>
          names.filter((name) => interrupted.get(name)?.some((agent) => hosts.goesOn(agent)) ?? hosts.isCommitting),
        over: ({ id }) => release(id),
        // `blind` is called when the halt file cannot be read, and halts the whole mesh. `sees` is called when it is readable
        // again.
        blind: () => void stop('blind', 'global', true),
        sees: () => release('blind'),
      },
    );
  }

  async close(): Promise<void> {
    await this.#halts?.close();
  }
}
