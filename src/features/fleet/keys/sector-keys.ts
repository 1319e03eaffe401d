/**
 * Applies the key registry to the members of one node, and quarantines those that send invalid or
 * contradictory answers. The quarantine of a name with a key is stored in the registry, so that it
 * holds on every node.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import type { CoordinatorInput, Quarantine } from '../mesh/core/index.ts';
import type { MeshAccounts } from '../mesh/accounts.ts';
import type { KeyRegistry } from './registry.ts';
import type { SignedStatement } from './statement.ts';

const INVALID_ANSWERS_MAX = 3;
/** The most members whose invalid answers are counted. */
const TRACKED_MAX = 100_000;

/** A connection, as far as the names of its members depend on its key. */
export interface KeyHolder {
  mayHold(name: string): boolean;
  /** Closes the connection, because it may no longer hold the name. */
  evict(name: string): void;
}

interface SectorAccess {
  readonly fleet: string;
  readonly accounts: Pick<MeshAccounts, 'attest' | 'track'>;
  handle(input: CoordinatorInput): void;
  hasRun(run: string): boolean;
  holderOf(name: string): KeyHolder | undefined;
  findConnected(names: readonly string[]): Promise<string[]>;
  warn(detail: string): void;
}

export class SectorKeys {
  readonly registry: KeyRegistry;
  readonly sector: SectorAccess;
  /** The number of invalid answers in a row, by member. */
  readonly #invalid = new Map<string, number>();
  /** The signed commits of the actions that have not ended, by id. */
  readonly #commits = new Map<string, SignedStatement[]>();
  /** The names that wait for the running query, and then share the next one. */
  #nextQuery: { readonly names: Set<string>; readonly found: Promise<Set<string>> } | null = null;
  #query: Promise<unknown> = Promise.resolve();

  constructor(registry: KeyRegistry, sector: SectorAccess) {
    this.registry = registry;
    this.sector = sector;
    const { state } = registry;
    registry.onChange((names, keys) => {
      for (const name of [...names, ...keys.flatMap((key) => state.namesOf(key))]) {
        const holder = sector.holderOf(name);
        if (holder?.mayHold(name) === false) {
          holder.evict(name);
        } else if (holder !== undefined) {
          sector.handle({ type: 'shared-quarantine', name, quarantine: this.#quarantineOf(name) });
        }
      }
    });
  }

  /**
   * Decides on a member that is about to join. `holder` is absent for an instance of one of the
   * fleet's agents.
   */
  screen(holder: KeyHolder | undefined, name: string): Quarantine | 'refused' | null {
    if (holder === undefined) return null;
    return holder.mayHold(name) ? this.#quarantineOf(name) : 'refused';
  }

  /** Those of the names that are members of any node. */
  async findConnected(names: readonly string[]): Promise<string[]> {
    if (this.#nextQuery === null) {
      const batch = new Set<string>();
      const found = this.#query.then(async () => {
        this.#nextQuery = null;
        return new Set(await this.sector.findConnected([...batch]));
      });
      this.#nextQuery = { names: batch, found };
      this.#query = found.catch(() => {});
    }
    for (const name of names) this.#nextQuery.names.add(name);
    const connected = await this.#nextQuery.found;
    return names.filter((name) => connected.has(name));
  }

  /** Counts whether a member's answer to a gather had the contract's schema. */
  judge(name: string, type: string, isValid: boolean): void {
    const count = isValid ? 0 : (this.#invalid.get(name) ?? 0) + 1;
    this.#invalid.delete(name);
    if (count >= INVALID_ANSWERS_MAX) {
      this.quarantine(name, `${count} invalid answers in a row, the last to ${type}`);
    } else if (count > 0 && this.#invalid.set(name, count).size > TRACKED_MAX) {
      this.#invalid.delete(this.#invalid.keys().next().value!);
    }
  }

  /** Takes effect on this node at once. */
  quarantine(name: string, reason: string): void {
    const { registry, sector } = this;
    const isolate = (): void => sector.handle({ type: 'isolate', name, reason });
    sector.warn(`the member ${name} is quarantined until it is healed: ${reason}`);
    if (!registry.state.names.has(name)) return isolate();
    sector.handle({ type: 'shared-quarantine', name, quarantine: { reason } });
    sector.accounts.track(
      registry.quarantine([name], reason).catch((error: unknown) => {
        isolate(); // the node retries its own record until it is stored
        sector.warn(`the quarantine of ${name} holds only on this node: ${errorMessage(error)}`);
      }),
    );
  }

  /**
   * Extends to every node a quarantine that this node has stored for a conflict. A member's own
   * detail may quote a user, and is left out.
   */
  shareConflict(
    name: string,
    { type, operation, heldBy, detail }: NonNullable<Quarantine['conflict']>,
  ): void {
    if (!this.registry.state.names.has(name)) return;
    this.sector.accounts.track(
      this.registry
        .quarantine(
          [name],
          heldBy === 'peers' ? detail : `${type}: see the result of the operation ${operation}`,
        )
        .catch((error: unknown) =>
          this.sector.warn(
            `the quarantine of ${name} holds only on this node: ${errorMessage(error)}`,
          ),
        ),
    );
  }

  /** Holds a statement for the action's report, unless that is already written. */
  addCommits(id: string, run: string, statement: SignedStatement): void {
    if (!this.sector.hasRun(run)) return;
    if (this.#commits.has(id)) this.#commits.get(id)!.push(statement);
    else this.#commits.set(id, [statement]);
  }

  takeCommits(id: string): SignedStatement[] {
    const statements = this.#commits.get(id) ?? [];
    this.#commits.delete(id);
    return statements;
  }

  #quarantineOf(name: string): Quarantine | null {
    const reason = this.registry.state.names.get(name)?.quarantine;
    return reason === undefined ? null : { reason };
  }
}
