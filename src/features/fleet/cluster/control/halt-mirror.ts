/**
 * Keeps a state directory's halt record in step with its cluster. The record follows the cluster's log as it would another
 * machine's. Halts that were written to the directory alone, by a rule or during an outage, are passed on to the cluster.
 */
import { canonicalJson, messageOf, SkeinError } from '../../../../core/kernel/index.ts';
import { CLUSTER_NODE } from '../../../../platform/halt/automatic-halts.ts';
import { openHalts } from '../../../../platform/halt/leases.ts';
import { changeOperators, resumeHalt, rowOf } from '../../../../platform/halt/orders.ts';
import type { HaltRow } from '../../../../platform/halt/types.ts';
import { ANY_KEY, haltEpoch, HALTS_ONLY } from '../../../../core/protocol/halt-order.ts';
import type { HaltLog, SignedHaltOrder } from '../../../../core/protocol/index.ts';
import { appendFollowed } from '../../../../runtime/embedded/halt/lease-stream.ts';
import { HaltRecordError, type HaltRegister } from '../../../../runtime/embedded/halt/register.ts';
import type { Operator } from '../../../../runtime/embedded/index.ts';
import { type ClusterHaltLog, untrusted } from './halt-log.ts';

/** Runs and meshes are numbered by each state directory for itself. */
export function isLocalScope(scope: string): boolean {
  return /^(?:run|mesh|sector|cluster)(?:\/|$)/.test(scope);
}

/** The halts of a state directory that are not copies of the cluster's. */
export function localHalts(log: HaltLog): HaltRow[] {
  const rows = log.inForce(null).map((one) => rowOf(one, log));
  return rows.filter(({ there }) => there === undefined);
}

export class HaltMirror {
  readonly register: HaltRegister;
  readonly #own: Operator;
  readonly #cluster: ClusterHaltLog;
  readonly #home: string;
  /** The local epoch up to which halts were passed on. */
  #published = -1;

  /** Throws `HaltRecordError` or `KeysError`. */
  constructor(home: string, cluster: ClusterHaltLog) {
    const { register, own } = openHalts(home);
    [this.register, this.#own] = [register, { ...own, name: CLUSTER_NODE }];
    [this.#cluster, this.#home] = [cluster, home];
  }

  get isFollowing(): boolean {
    const followed = this.register.read().cluster;
    return followed !== null && canonicalJson(followed.firstAuthority) === canonicalJson(this.#cluster.firstAuthority);
  }

  /** Afterwards the record has every order that the cluster had when this was called. Starts following if need be. */
  async pull(): Promise<void> {
    if (!this.isFollowing) await this.#follow();
    const last = this.register.read().followed!.orders.at(-1);
    const orders = await this.#cluster.ordersFrom(last?.epoch ?? 1);
    if (last === undefined || canonicalJson(orders[0]?.order ?? null) === canonicalJson(last)) return this.#relay(orders);
    // The database was restored to an earlier state. The halts that it has lost become local ones, and are passed on again.
    await this.#follow();
    this.#relay(await this.#cluster.ordersFrom(1));
  }

  /** Call after `pull`. */
  async publish(): Promise<void> {
    const log = this.register.read();
    const { epoch } = log;
    if (epoch === this.#published) return;
    for (const { id, scope, level, by, reason, at } of localHalts(log)) {
      // An unsigned halt stands for a damaged row, which concerns this directory only.
      if (isLocalScope(scope) || log.signerOf(haltEpoch(id)!).publicKey === '') continue;
      const draft = { kind: 'halt', scope, level, names: null, share: 0, by, reason, at } as const;
      const origin = `${this.#own.publicKey} ${id} ${at}`;
      const appended = await this.#cluster.change((record) => record.append(draft, this.#own.sign), origin);
      if (!appended.ok)
        throw new SkeinError('unavailable', `${id} cannot be passed on to the cluster: ${appended.refusal.detail}`);
      await this.pull();
      // Refused for a kill, and if the directory has named operators. The halt then also stays here.
      resumeHalt(this.register, this.#own, id, 'passed on to the cluster');
    }
    this.#published = epoch;
  }

  close(): void {
    this.register.close();
  }

  async #follow(): Promise<void> {
    const before = this.register.read().followed;
    if (before === null || this.register.read().cluster !== null) {
      await this.#publishOperators();
      appendFollowed(this.register, this.#own, { kind: 'follow', authority: this.#cluster.firstAuthority });
    }
    if (this.register.read().followed === before)
      throw new SkeinError(
        'cannot-start',
        `${this.#home} follows the halts of another machine or cluster: run skein lease end there, or give the node another home`,
      );
  }

  /** A fleet that moves to a cluster keeps its named operators, unless the cluster has its own. */
  async #publishOperators(): Promise<void> {
    const { authority, firstAuthority } = this.register.read();
    if (authority === firstAuthority) return;
    const named = { ...authority, signers: authority.signers.filter(({ role }) => role !== HALTS_ONLY) };
    await this.#cluster.change((record) => {
      const log = record.read();
      if (log.authority === log.firstAuthority) changeOperators(record, this.#own, named, ANY_KEY);
    });
  }

  #relay(orders: readonly SignedHaltOrder[]): void {
    const isNew = ({ order }: SignedHaltOrder): boolean => order.epoch > this.register.read().followed!.epoch;
    for (const relayed of orders)
      try {
        if (isNew(relayed)) appendFollowed(this.register, this.#own, { kind: 'relay', relayed });
      } catch (error) {
        if (error instanceof HaltRecordError) throw error;
        // Otherwise another process of this directory was faster.
        if (isNew(relayed)) throw untrusted(relayed.order.epoch, messageOf(error));
      }
  }
}
