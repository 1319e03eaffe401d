/**
 * Synchronizes the halt log of a node's state directory with the halt log of its cluster, in both
 * directions.
 *
 * The local log *follows* the cluster's log: it stores a copy of each cluster order, and exposes
 * the copies as `followed`. Halts that were written only locally, by an alert rule or during a
 * database outage, are published to the cluster.
 *
 * A log's `authority` lists the operators, whose keys may sign orders. Its `firstAuthority` is the
 * initial list, which also identifies the log.
 */
import { canonicalJson, errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import { CLUSTER_NODE } from '../../../../platform/halt/automatic-halts.ts';
import { openHalts } from '../../../../platform/halt/leases.ts';
import { changeOperators, resumeHalt, toHaltRow } from '../../../../platform/halt/orders.ts';
import type { HaltRow } from '../../../../platform/halt/types.ts';
import { ANY_KEY, haltEpoch, HALTS_ONLY } from '../../../../core/protocol/halts/halt-order.ts';
import type { HaltLog, SignedHaltOrder } from '../../../../core/protocol/index.ts';
import { appendFollowed } from '../../../../runtime/embedded/halt/lease-stream.ts';
import { HaltRecordError, type HaltRegister } from '../../../../runtime/embedded/halt/register.ts';
import type { Operator } from '../../../../runtime/embedded/index.ts';
import { type ClusterHaltLog, untrustedOrderError } from './halt-log.ts';

/**
 * Whether a scope is meaningful only in one state directory. Each directory numbers its runs and
 * meshes independently.
 */
export function isLocalScope(scope: string): boolean {
  return /^(?:run|mesh|sector|cluster)(?:\/|$)/.test(scope);
}

/** The halts of a state directory that are not copies of the cluster's. */
export function localHalts(log: HaltLog): HaltRow[] {
  const rows = log.inForce(null).map((one) => toHaltRow(one, log));
  // `there` is a halt's id in the followed log, so only copied halts have it.
  return rows.filter(({ there }) => there === undefined);
}

export class HaltMirror {
  readonly register: HaltRegister;
  readonly #operator: Operator;
  readonly #cluster: ClusterHaltLog;
  readonly #home: string;
  /** The local epoch up to which halts have been published to the cluster. */
  #published = -1;

  /**
   * Throws `HaltRecordError` or `KeysError` if the halt log or the keys in the state directory
   * `home` cannot be read.
   */
  constructor(home: string, cluster: ClusterHaltLog) {
    const { register, own } = openHalts(home);
    this.register = register;
    this.#operator = { ...own, name: CLUSTER_NODE };
    this.#cluster = cluster;
    this.#home = home;
  }

  get isFollowing(): boolean {
    const followed = this.register.read().cluster;
    return (
      followed !== null &&
      canonicalJson(followed.firstAuthority) === canonicalJson(this.#cluster.firstAuthority)
    );
  }

  /**
   * Copies every order that the cluster has at the time of the call to the local log. Starts
   * following the cluster if necessary.
   */
  async pull(): Promise<void> {
    if (!this.isFollowing) await this.#follow();
    const last = this.register.read().followed!.orders.at(-1);
    const orders = await this.#cluster.ordersFrom(last?.epoch ?? 1);
    if (last === undefined || canonicalJson(orders[0]?.order ?? null) === canonicalJson(last)) {
      return this.#relay(orders);
    }
    // The cluster no longer has the last order that was copied, so its database was restored to an
    // earlier state. Start following it afresh. The halts that the database has lost become local
    // halts, and are published again.
    await this.#follow();
    this.#relay(await this.#cluster.ordersFrom(1));
  }

  /** Publishes the local halts to the cluster. Call it after `pull`. */
  async publish(): Promise<void> {
    const log = this.register.read();
    const { epoch } = log;
    if (epoch === this.#published) return;
    for (const { id, scope, level, by, reason, at } of localHalts(log)) {
      // Skip halts that concern only this directory. These have a local scope, or no signer, which
      // marks a halt that replaces a damaged row of the log.
      if (isLocalScope(scope) || log.signerOf(haltEpoch(id)!).publicKey === '') continue;
      const draft = { kind: 'halt', scope, level, names: null, share: 0, by, reason, at } as const;
      const origin = `${this.#operator.publicKey} ${id} ${at}`;
      const appended = await this.#cluster.change(
        (record) => record.append(draft, this.#operator.sign),
        origin,
      );
      if (!appended.ok) {
        throw new SkeinError(
          'unavailable',
          `${id} cannot be passed on to the cluster: ${appended.refusal.detail}`,
        );
      }
      await this.pull();
      // Resume the local original, now that the cluster has a copy. The resume is rejected if the
      // halt's level is `kill`, or if the directory has named operators. The halt then stays in
      // force locally too.
      resumeHalt(this.register, this.#operator, id, 'passed on to the cluster');
    }
    this.#published = epoch;
  }

  close(): void {
    this.register.close();
  }

  /**
   * Makes the local log follow the cluster's log from its start. That can replace the log of
   * another cluster. It throws if the directory follows the log of a single machine, or if the
   * change does not take effect.
   */
  async #follow(): Promise<void> {
    const before = this.register.read().followed;
    if (before === null || this.register.read().cluster !== null) {
      await this.#publishOperators();
      appendFollowed(this.register, this.#operator, {
        kind: 'follow',
        authority: this.#cluster.firstAuthority,
      });
    }
    if (this.register.read().followed === before) {
      throw new SkeinError(
        'cannot-start',
        `${this.#home} follows the halts of another machine or cluster: run skein lease end there, or give the node another home`,
      );
    }
  }

  /**
   * Copies the operators that were named in this directory to the cluster, unless the cluster has
   * named its own. A fleet that moves to a cluster thus keeps its operators.
   */
  async #publishOperators(): Promise<void> {
    const { authority, firstAuthority } = this.register.read();
    if (authority === firstAuthority) return;
    const named = {
      ...authority,
      signers: authority.signers.filter(({ role }) => role !== HALTS_ONLY),
    };
    await this.#cluster.change((record) => {
      const log = record.read();
      if (log.authority === log.firstAuthority) {
        changeOperators(record, this.#operator, named, ANY_KEY);
      }
    });
  }

  /** Appends to the local log the cluster's orders that it does not have yet. */
  #relay(orders: readonly SignedHaltOrder[]): void {
    const isNew = ({ order }: SignedHaltOrder): boolean =>
      order.epoch > this.register.read().followed!.epoch;
    for (const relayed of orders) {
      try {
        if (isNew(relayed)) {
          appendFollowed(this.register, this.#operator, { kind: 'relay', relayed });
        }
      } catch (error) {
        if (error instanceof HaltRecordError) throw error;
        // If the order is no longer new, another process that uses this directory has copied it
        // first.
        if (isNew(relayed)) throw untrustedOrderError(relayed.order.epoch, errorMessage(error));
      }
    }
  }
}
