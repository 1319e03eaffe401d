/**
 * The append-only log of signed halt orders. It validates each order and derives which scopes are
 * halted; enforcing that is up to the hosts. Error messages call the log the "halt record".
 *
 * One authorized signature is enough to halt, at any time. A resume must be *confirmed* by m
 * operators with different roles, who sign together or in turn before their confirmations expire.
 * The *authority* lists the operators' keys and roles, and sets m. Work then restarts in stages:
 *
 *   halt ──▶ in force ──m confirmations──▶ 10% may run ──stage──▶ 50% ──stage──▶ 100%
 *
 * A freeze is ended by a *thaw*, which is a resume without stages. The less obvious fields of an
 * order are:
 * - `names`: in a resume or stage, the epoch of the halt that it refers to.
 * - `share`: in a resume or stage, the percentage of work that may run.
 * - `by` and `from`: the order's author, and the machine on which it was signed.
 *
 * A log can *follow* another machine's log. Each order of the followed log is wrapped in a local
 * `relay` order with its original signatures, and is verified again. A relayed halt gets a local
 * epoch, and only a resume signed on the other machine ends it.
 */
import { HALT_MODES } from './halt-levels.ts';
import { canonicalJson, fromHex, type Millis } from '../../kernel/index.ts';
import type { Crypto } from '../identity/crypto.ts';
import {
  ANY_KEY,
  type HaltAuthority,
  haltId,
  type HaltLevel,
  type HaltOrder,
  HALTS_ONLY,
  type HaltSignature,
  orderBytes,
  orderProblem,
  RESUME_LIFE,
  RESUME_STAGES,
  signerRoles,
  type SignedHaltOrder,
} from './halt-order.ts';
import { verifyInContext } from '../identity/keys.ts';
import type { Refusal } from '../refusal.ts';

/**
 * Scopes whose names are local to one state directory. Halts of such scopes are not applied by a
 * log that follows this one, except in a cluster.
 */
const LOCAL_SCOPE = /^(?:run|host|room|mesh|sector|cluster)(?:\/|$)/;
const ORDERS_MAX = 100_000; // enough to halt and resume 30,000 agents one by one

export interface HaltInForce {
  readonly order: HaltOrder;
  readonly level: HaltLevel;
}

/** The roles that have confirmed a resume so far, and how many are needed. */
export interface ResumeConfirmations {
  readonly roles: readonly string[];
  readonly needs: number;
  /** When the oldest confirmation expires, or null if there is none. */
  readonly until: Millis | null;
}

interface Followed {
  readonly log: HaltLog;
  /** Maps a halt's epoch in the followed log to its local epoch. */
  readonly here: Map<number, number>;
}

interface Confirmation {
  readonly role: string;
  readonly at: Millis;
}

export class HaltLog {
  /** The operators who were authorized before the first order. */
  readonly firstAuthority: HaltAuthority;
  readonly #crypto: Crypto;
  readonly #orders: HaltOrder[] = [];
  readonly #halts = new Map<number, HaltOrder>();
  /**
   * When each resume was appended, by its epoch. A relayed order's own time is from another
   * machine's clock.
   */
  readonly #resumeTimes = new Map<number, Millis>();
  /** The first signer's public key, by the order's epoch. */
  readonly #signers = new Map<number, string>();
  /** The machine on which each key was first used. */
  readonly #firstMachines = new Map<string, string>();
  /**
   * The resumed halts, by the halt's epoch. `share` is the percentage that may run now. Here `by`
   * is not an author, but the epoch of the resume order.
   */
  readonly #resumed = new Map<
    number,
    { readonly scope: string; readonly share: number; readonly by: number }
  >();
  /**
   * Pending confirmations. The outer key names what is to be confirmed, such as `resume 7`. The
   * inner key is the signer's public key, so that an operator with several roles counts once.
   */
  readonly #pendingConfirmations = new Map<string, Map<string, Confirmation>>();
  #authority: HaltAuthority;
  #epoch = 0;
  #followed: Followed | null = null;

  constructor(authority: HaltAuthority, primitives: Crypto) {
    this.firstAuthority = authority;
    this.#authority = authority;
    this.#crypto = primitives;
  }

  get epoch(): number {
    return this.#epoch;
  }

  get orders(): readonly HaltOrder[] {
    return this.#orders;
  }

  /** The local copy of the followed log, or null if this log follows none. */
  get followed(): HaltLog | null {
    return this.#followed?.log ?? null;
  }

  /**
   * The followed log if it is a cluster's log, and otherwise null. A cluster's log is recognized by
   * the wildcard key `ANY_KEY`, which no other log authorizes.
   */
  get cluster(): HaltLog | null {
    return this.followed?.firstAuthority.signers.some(({ publicKey }) => publicKey === ANY_KEY) ===
      true
      ? this.followed
      : null;
  }

  /** The local epoch of a halt in the followed log, or null if it does not apply here. */
  hereOf(remoteEpoch: number): number | null {
    return this.#followed?.here.get(remoteEpoch) ?? null;
  }

  /**
   * Maps the local epoch of a halt to its epoch in the cluster's log. Returns null if the halt did
   * not come from the cluster.
   */
  clusterEpochOf(halt: number): number | null {
    const remoteEpoch = this.#halts.get(halt)?.relayed?.order.epoch;
    return remoteEpoch !== undefined && this.cluster !== null && this.hereOf(remoteEpoch) === halt
      ? remoteEpoch
      : null;
  }

  /** The operators who are currently authorized. */
  get authority(): HaltAuthority {
    return this.#authority;
  }

  /**
   * Validates and appends the next order. Returns null on success. Pass `now` for a new order, or
   * null to replay a stored one without checking its age.
   */
  admit({ order, signatures }: SignedHaltOrder, now: Millis | null): Refusal | null {
    if (order.epoch !== this.#epoch + 1) {
      return refuse(
        'conflict',
        `the halt record is at epoch ${this.#epoch}, so the next order must have epoch ${this.#epoch + 1}, not ${order.epoch}`,
      );
    }
    if (this.#orders.length >= ORDERS_MAX) {
      return refuse(
        'overloaded',
        `the halt record is full (${ORDERS_MAX} orders): stop all runs, then move the file away`,
      );
    }
    const formProblem = orderProblem(order);
    if (formProblem !== null) return refuse('invalid', formProblem);
    if (now !== null && order.kind !== 'halt' && Math.abs(now - order.at) > RESUME_LIFE) {
      return refuse(
        'expired',
        `this ${order.kind} was signed ${now - order.at} ms ago and has expired: check the current state and sign it again`,
      );
    }
    const signatureProblem = this.#signatureProblem(order, signatures);
    if (signatureProblem !== null) return refuse('bad-signature', signatureProblem);
    const haltProblem =
      order.names === null ? null : this.#checkAgainstHalt(order, order.names, signatures);
    if (haltProblem !== null) return haltProblem;
    if (order.kind === 'relay') {
      if (this.#followed === null) {
        return refuse('denied', 'this halt record does not follow another one');
      }
      const refused = this.#followed.log.admit(order.relayed!, null);
      if (refused !== null) return refused;
    }
    this.#append(order.kind === 'relay' ? this.#translateRelayed(order) : order, signatures);
    if (this.#orders.at(-1)!.kind === 'resume') this.#resumeTimes.set(order.epoch, order.at);
    return null;
  }

  /**
   * Appends a global halt in place of an order that failed validation. Tampering with the log can
   * therefore stop work, but never start it.
   */
  distrust(epoch: number, why: string, at: Millis): void {
    const order: HaltOrder = {
      epoch: Math.max(epoch, this.#epoch + 1),
      scope: 'global',
      kind: 'halt',
      level: 'HALTED',
      names: null,
      share: 0,
      by: 'the halt record',
      reason: why.slice(0, 1024),
      at,
    };
    this.#append(order, []);
  }

  /**
   * The active halts of these scopes, or of all scopes if `scopes` is null. Sorted by descending
   * severity, then oldest first.
   */
  inForce(scopes: readonly string[] | null): readonly HaltInForce[] {
    const found: HaltInForce[] = [];
    for (const order of this.#halts.values()) {
      if ((scopes?.includes(order.scope) ?? true) && !this.#resumed.has(order.epoch)) {
        found.push({ order, level: order.level! });
      }
    }
    return found.toSorted(
      (a, b) =>
        HALT_MODES[b.level].severity - HALT_MODES[a.level].severity ||
        a.order.epoch - b.order.epoch,
    );
  }

  /**
   * Returns the percentage of work that may run in these scopes (`share`). While a staged resume is
   * in progress, `names` is the epoch of the halt being resumed, and otherwise it is null. `since`
   * is when the caller's work began: a halt that was lifted earlier did not stop it, and so has no
   * stages for it.
   *
   * If several halts were resumed, only the latest resume counts, because its stages also test the
   * recovery from the earlier halts. Thaws are ignored, because they go to 100% at once and would
   * cut short the stages of another resume.
   */
  stage(
    scopes: readonly string[],
    since: Millis = 0,
  ): { readonly share: number; readonly names: number | null } {
    let last = { share: 100, names: 0, by: 0 };
    for (const [haltEpoch, { scope, share, by }] of this.#resumed) {
      if (this.#resumeTimes.get(by)! < since) continue;
      if (
        scopes.includes(scope) &&
        by > last.by &&
        HALT_MODES[this.#halts.get(haltEpoch)!.level!].liftedBy !== 'thaw'
      ) {
        last = { share, names: haltEpoch, by };
      }
    }
    return { share: last.share, names: last.share === 100 ? null : last.names };
  }

  halt(epoch: number): HaltOrder | null {
    return this.#halts.get(epoch) ?? null;
  }

  /**
   * The key that signed an order, and as `home` the machine on which that key was first used. A key
   * that later appears on another machine may have been stolen.
   */
  signerOf(epoch: number): { readonly publicKey: string; readonly home: string | null } {
    const publicKey = this.#signers.get(epoch) ?? '';
    return { publicKey, home: this.#firstMachines.get(publicKey) ?? null };
  }

  /** The epoch of the order that ended this halt, or null while it is in force. */
  endedBy(halt: number): number | null {
    return this.#resumed.get(halt)?.by ?? null;
  }

  /** The unexpired confirmations for resuming this halt. */
  confirmed(halt: number, now: Millis): ResumeConfirmations {
    return this.#unexpiredConfirmations(`resume ${halt}`, now);
  }

  /** The unexpired confirmations for replacing the operators with `authority`. */
  confirmedOperators(authority: HaltAuthority, now: Millis): ResumeConfirmations {
    return this.#unexpiredConfirmations(canonicalJson(authority), now);
  }

  #unexpiredConfirmations(action: string, now: Millis): ResumeConfirmations {
    const fresh = [...(this.#pendingConfirmations.get(action)?.values() ?? [])].filter(
      ({ at }) => Math.abs(now - at) <= RESUME_LIFE,
    );
    const until = fresh.length === 0 ? null : Math.min(...fresh.map(({ at }) => at)) + RESUME_LIFE;
    return {
      roles: [...new Set(fresh.map(({ role }) => role))],
      needs: this.#authority.resumeNeeds,
      until,
    };
  }

  /**
   * Stores a validated order and applies its effect. An order that needs confirmations takes effect
   * only once it has enough.
   */
  #append(order: HaltOrder, signatures: readonly HaltSignature[]): void {
    const { epoch, kind, scope, share, names, at } = order;
    this.#orders.push(order);
    this.#epoch = epoch;
    const signer = signatures[0]?.publicKey ?? '';
    this.#signers.set(epoch, signer);
    if (order.from !== undefined && !this.#firstMachines.has(signer)) {
      this.#firstMachines.set(signer, order.from);
    }
    if (kind === 'halt') {
      this.#halts.set(epoch, order);
    } else if (kind === 'stage') {
      this.#resumed.set(names!, { scope, share, by: this.#resumed.get(names!)!.by });
    } else if (kind === 'resume') {
      // A relayed resume was already confirmed in the followed log.
      const isConfirmed =
        order.relayed !== undefined ||
        this.#confirm(`resume ${names}`, signatures, at) ||
        this.#isOwnThaw(order, signatures);
      if (isConfirmed) this.#resumed.set(names!, { scope, share, by: epoch });
    } else if (kind === 'follow') {
      // Any signer may start following a log. Stopping or switching needs as many confirmations as
      // a resume.
      const { authority } = order;
      if (
        this.#followed === null ||
        this.#confirm(`follow ${canonicalJson(authority ?? null)}`, signatures, at)
      ) {
        this.#followed =
          authority === undefined
            ? null
            : { log: new HaltLog(authority, this.#crypto), here: new Map() };
      }
    } else if (
      kind === 'operators' &&
      this.#confirm(canonicalJson(order.authority!), signatures, at)
    ) {
      this.#authority = order.authority!;
      // Pending confirmations must be repeated by the new operators.
      this.#pendingConfirmations.clear();
    }
  }

  /**
   * Translates the followed log's latest order into its local effect:
   * - A halt becomes a local halt, unless its scope is local to the other machine.
   * - A resume becomes a local resume, if it is the order that ended a relayed halt.
   * - Anything else has no effect, and the relay order is returned unchanged.
   */
  #translateRelayed(order: HaltOrder): HaltOrder {
    const { log, here } = this.#followed!;
    const remoteOrder = log.orders.at(-1)!;
    const { epoch, from, relayed } = order;
    const by = `${remoteOrder.by} on ${remoteOrder.from ?? 'another machine'}`.slice(0, 1024);
    const translated = {
      ...remoteOrder,
      epoch,
      by,
      relayed: relayed!,
      ...(from === undefined ? {} : { from }),
    };
    if (
      remoteOrder.kind === 'halt' &&
      (this.cluster !== null || !LOCAL_SCOPE.test(remoteOrder.scope))
    ) {
      here.set(remoteOrder.epoch, epoch);
      return translated;
    }
    const names = remoteOrder.names === null ? undefined : here.get(remoteOrder.names);
    return names !== undefined &&
      log.endedBy(remoteOrder.names!) === remoteOrder.epoch &&
      remoteOrder.kind === 'resume'
      ? { ...translated, names }
      : order;
  }

  #isRelayedHalt(halt: number): boolean {
    return this.#followed !== null && [...this.#followed.here.values()].includes(halt);
  }

  /**
   * Records the signers as confirming an action. Returns true once enough different roles have
   * confirmed it. The role `HALTS_ONLY` does not count.
   */
  #confirm(action: string, signatures: readonly HaltSignature[], at: Millis): boolean {
    const confirmations = this.#pendingConfirmations.get(action) ?? new Map<string, Confirmation>();
    this.#pendingConfirmations.set(action, confirmations);
    for (const { role, publicKey } of signatures) {
      if (role !== HALTS_ONLY) confirmations.set(publicKey, { role, at });
    }
    return this.#unexpiredConfirmations(action, at).roles.length >= this.#authority.resumeNeeds;
  }

  /**
   * Whether this order is an operator lifting their own freeze. That needs no confirmations and
   * works even with a halt-only key, because a freeze is a pause and not an emergency. It does not
   * apply to a freeze that an automatic alert rule ordered.
   */
  #isOwnThaw({ names, by }: HaltOrder, signatures: readonly HaltSignature[]): boolean {
    const { level, by: frozenBy } = this.#halts.get(names!)!;
    if (frozenBy.startsWith('rule ')) return false;
    return (
      HALT_MODES[level!].liftedBy === 'thaw' &&
      by === frozenBy &&
      signatures.some(({ publicKey }) => publicKey === this.#signers.get(names!))
    );
  }

  #signatureProblem(order: HaltOrder, signatures: readonly HaltSignature[]): string | null {
    if (signatures.length === 0) return `${order.kind} of ${order.scope} is not signed`;
    const bytes = orderBytes(order);
    for (const { role, publicKey, signature } of signatures) {
      if (!signerRoles(this.#authority.signers, publicKey).includes(role)) {
        return `key ${publicKey.slice(0, 16)} may not sign as ${role} here`;
      }
      const key = fromHex(publicKey);
      const proof = fromHex(signature);
      if (
        key === null ||
        proof === null ||
        !verifyInContext('halt-order', bytes, proof, key, this.#crypto)
      ) {
        return `the signature of ${role} does not match this ${order.kind}`;
      }
    }
    return null;
  }

  /**
   * Checks that a resume or stage order is a valid next step for the halt that it refers to.
   * Returns null if it is.
   */
  #checkAgainstHalt(
    order: HaltOrder,
    haltEpoch: number,
    signatures: readonly HaltSignature[],
  ): Refusal | null {
    const { kind, scope, share } = order;
    const halt = this.#halts.get(haltEpoch);
    const id = haltId(haltEpoch);
    if (halt === undefined) {
      return refuse('not-found', `${id} does not exist: list the halts with skein halt --list`);
    }
    if (halt.scope !== scope) {
      return refuse(
        'denied',
        `${id} applies to ${halt.scope}, so a ${kind} of ${scope} does not end it`,
      );
    }
    const { liftedBy } = HALT_MODES[halt.level!];
    if (liftedBy === null) return refuse('denied', `${id} killed ${scope}, which cannot be undone`);
    const resumed = this.#resumed.get(haltEpoch);
    if (kind === 'resume') {
      if (this.#isRelayedHalt(haltEpoch)) {
        return refuse('denied', `${id} was ordered by ${halt.by}: resume it on that machine`);
      }
      if (resumed !== undefined) {
        return refuse(
          'duplicate',
          `${id} was already resumed: ${resumed.share} % of ${scope} may run`,
        );
      }
      if (
        signatures.every(({ role }) => role === HALTS_ONLY) &&
        !this.#isOwnThaw(order, signatures)
      ) {
        return refuse('denied', `this key may only halt, so it cannot resume ${id}`);
      }
      const first = liftedBy === 'thaw' ? 100 : RESUME_STAGES[0];
      return share === first
        ? null
        : refuse('denied', `a resume of ${id} must start at ${first} %, not ${share} %`);
    }
    if (resumed === undefined) {
      return refuse('denied', `${id} is still active: resume it before raising its stage`);
    }
    const next = RESUME_STAGES[RESUME_STAGES.indexOf(resumed.share) + 1];
    return share === next
      ? null
      : refuse(
          'denied',
          `${id} is at ${resumed.share} %: ${next === undefined ? 'there is no next stage' : `the next stage is ${next} %, not ${share} %`}`,
        );
  }
}

function refuse(reason: Refusal['reason'], detail: string): Refusal {
  return { reason, detail };
}
