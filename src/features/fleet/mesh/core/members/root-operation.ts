/**
 * One two-phase operation at the root of a fleet's mesh. Its steps are:
 * 1. Invite the sectors (one per node). Each replies with an "offer": how many of its members take
 *    part and how long they need.
 * 2. Store a begin record.
 * 3. Collect the members' votes in a `Ballot`, and store the decision.
 * 4. Collect the reports, and store the result.
 * 5. "Release" the sectors, which may then forget the operation.
 *
 * Each record is written once, and after every write the operation continues from what the store
 * holds. A later root can therefore safely take over ("resume") the vote. The later root keeps all
 * times on the first root's clock. A `run` is the id of one root's attempt at the operation.
 */
import { sha256Hex, sortedJson } from '../../../../../core/kernel/index.ts';
import { Ballot, deliveryMs, quorumSize } from './ballot.ts';
import type { Downlinks } from './connections.ts';
import { admissionRefusal, type Census } from './health.ts';
import { chunks } from './link.ts';
import type { StoreEffect, StoreInput } from './machines.ts';
import type {
  MeshFailure,
  Offer,
  OutcomeCounts,
  RemoteDelays,
  Resumed,
  RootToSector,
  SectorToRoot,
} from './messages.ts';
import { toLoad } from './payload-weight.ts';
import { findAway, type Names, NO_NAMES } from './presence.ts';
import { countReported, buildActResult } from './result.ts';
import type {
  ActRequest,
  ActResult,
  BeginRecord,
  DecisionRecord,
  EnrolledSelection,
  MemberResult,
  OperationRecords,
} from './types.ts';

const WINDOW_MS = 50;
/** How long an invitation waits for a node that is neither answering nor known to be gone. */
const INVITE_MS = 5_000;
/** Longer than a link may be silent, so that a takeover waits for every node that is not lost. */
const RESUME_MS = 15_000;
const ROOT_CHANGED = 'the root changed before the decision';
/**
 * The request options that are stored as the begin record's `terms`, so that another root can
 * decide the vote.
 */
const VOTE_OPTION_KEYS = [
  'at',
  'quorum',
  'conflictMax',
  'transitMax',
  'timeoutMs',
  'marginMs',
  'approvedBy',
  'waitsForAll',
] as const;
const STORE_RETRY_MS = 500;
const STORE_ATTEMPTS = 20;
const EXTRA_MS_MAX = 10_000;

/** What the operations of one root share. */
export interface RootContext {
  readonly sectors: Downlinks<RootToSector>;
  /**
   * Set if this root is embedded in a coordinator, in which case it may run operations only on that
   * node.
   */
  readonly onlyNode: string | undefined;
  readonly census: Census;
  /** The recent peak of the store's latency. */
  storeMs: number;
  /**
   * Extra time allowed for a decision to reach the members. It grows when decisions arrive late,
   * and decays otherwise.
   */
  extraMs: number;
  /** The nodes that are connected or expected. */
  nodes(): string[];
  /** Whether the node is disconnected and the root has stopped waiting for it. */
  readonly isGone: (node: string, now: number) => boolean;
  enrolled(selection: EnrolledSelection): readonly string[];
  /** The members that the node last reported as connected. */
  presentOn(node: string): Names;
  emit(effect: StoreEffect): void;
}

/** One sector's part in the operation. */
interface Part {
  offer: Offer | undefined;
  /** The members that were connected when it was invited. */
  present: Names;
  invited: number;
  prepared: number;
  declined: number;
  conflicts: number;
  /** The prepared members that are remote. */
  remote: RemoteDelays;
  fanOutMs: number;
  /** How many members are known to have committed. */
  committed: number;
  /** Whether it was told that the quorum has committed. */
  isConcluded: boolean;
  report: MemberResult[];
  summary: OutcomeCounts | undefined;
  /** Set if its coordinator has restarted and no longer knows the operation. */
  isForgotten: boolean;
}

export class RootOperation {
  /**
   * The id by which sectors know this attempt. It is `#ownRun`, unless the stored begin record
   * comes from another root.
   */
  run: string;
  isDone = false;
  readonly #root: RootContext;
  readonly #id: string;
  readonly #ownRun: string;
  readonly #parts = new Map<string, Part>();
  /**
   * By calling node: a hash of its request's action and payload, to detect an id that is reused for
   * a different request.
   */
  readonly #callers = new Map<string, string>();
  /** Attempts at this operation that sectors still hold, and that must be released. */
  readonly #heldRuns: [node: string, run: string][] = [];
  #request:
    | { readonly request: ActRequest; readonly digest: string; readonly at: number }
    | undefined;
  #phase: 'storing' | 'inviting' | 'resuming' | 'voting' | 'reporting' = 'storing';
  #write = { records: {} as OperationRecords, startedAt: 0, attempts: 0 };
  /**
   * When the current wait ends: for offers, for answers to a takeover, or before retrying a failed
   * write.
   */
  #until = Infinity;
  #begin: BeginRecord | undefined;
  #decision: DecisionRecord | undefined;
  #ballot: Ballot | undefined;
  #cancelReason: string | undefined;
  /**
   * Why the operation was not admitted, or null. A refused operation is aborted before any member
   * prepares.
   */
  #refusal: string | null = null;
  /**
   * The answer of each node that was asked to resume: undefined until it arrives, and null if the
   * node cannot continue.
   */
  readonly #resumed = new Map<string, Resumed['state'] | undefined>();
  /** After a takeover: the first root's clock minus this root's. */
  #shiftMs: number | undefined;
  #decisionLateMs = 0;
  /** The enrolled members in the request's scope. */
  #enrolled: readonly string[] = [];

  constructor(root: RootContext, id: string, run: string, now: number) {
    this.#root = root;
    this.#id = id;
    this.run = this.#ownRun = run;
    // Writing no records only reads those that exist.
    this.#store({}, now);
  }

  addCaller(node: string, request: ActRequest, now: number): void {
    const digest = sha256Hex(sortedJson([request.action, request.payload]));
    this.#callers.set(node, digest);
    this.#request ??= { request, digest, at: now };
  }

  cancel(reason = 'the caller cancelled it'): void {
    this.#cancelReason ??= reason;
  }

  noteUnfinished(node: string, run: string): void {
    this.#heldRuns.push([node, run]);
  }

  /** Sends a sector what it needs in the current phase. It is idempotent. */
  syncSector(node: string): void {
    if (this.#phase === 'resuming') {
      return this.#root.sectors.send(node, { type: 'resume', run: this.run });
    }
    const part = this.#parts.get(node);
    if (part === undefined) return;
    const { sectors } = this.#root;
    const { run } = this;
    if (this.#phase === 'inviting') {
      const { action, members, labels, except, priority, scope, requireAll, isDelivery } =
        this.#request!.request;
      const selection = {
        action,
        ...(members && { members }),
        ...(labels && { labels }),
        ...(except && { except }),
      };
      const options = {
        obeysBreakers: priority !== undefined,
        load: toLoad(this.#request!.request),
        ...(this.#enrolled.length > 0 && { wantsPresence: true }),
        ...(requireAll === true && scope && { required: scope }),
        ...(isDelivery === true && { isDelivery }),
        ...(this.#request!.request.isResolution === true && { isResolution: true }),
      };
      if (part.offer === undefined) {
        sectors.send(node, { type: 'invite', run, id: this.#id, selection, ...options });
      }
    } else if (this.#phase === 'voting') {
      if (part.offer !== undefined) {
        sectors.send(node, { ...this.#ballot!.plan, isResumed: run !== this.#ownRun });
      }
    } else if (this.#phase === 'reporting' && countReported(part) < part.invited) {
      // The sector answers with its whole report, so discard any part of it that has arrived.
      Object.assign(part, { report: [], summary: undefined, isConcluded: false });
      const { outcomes, windowMs } = this.#begin!;
      const decisionOptions = {
        shiftMs: this.#shiftMs,
        summaryWindowMs: outcomes === 'exceptions' ? windowMs : undefined,
      };
      sectors.send(node, {
        type: 'decide',
        run,
        isOwn: run === this.#ownRun,
        ...decisionOptions,
        ...this.#decision!,
      });
    }
  }

  disconnect(node: string): void {
    this.#callers.delete(node);
  }

  receive(
    node: string,
    message: Extract<
      SectorToRoot,
      { type: 'offer' | 'votes' | 'report' | 'summary' | 'forgotten' | 'resumed' }
    >,
  ): void {
    if (message.type === 'resumed') return void this.#resumed.set(node, message.state);
    const part = this.#parts.get(node);
    if (part === undefined) return;
    if (message.type === 'forgotten') {
      part.isForgotten = true;
    } else if (message.type === 'votes') {
      const {
        prepared,
        declined,
        conflicts = declined,
        remote = [],
        fanOutMs = 0,
        committed,
      } = message;
      Object.assign(
        part,
        committed === undefined
          ? { prepared, declined, conflicts, remote, fanOutMs }
          : { committed },
      );
    } else if (message.type === 'offer') {
      if (this.#phase === 'inviting') {
        Object.assign(part, {
          offer: message,
          invited: message.invited,
          present: this.#root.presentOn(node),
        });
      }
    } else if (this.#phase === 'reporting') {
      if (message.type === 'summary') {
        part.summary = message.counts;
      } else {
        part.report.push(...message.members);
        this.#decisionLateMs = Math.max(this.#decisionLateMs, message.decisionLateMs);
      }
      if (countReported(part) === part.invited) {
        part.committed =
          part.report.filter(({ outcome }) => outcome === 'committed').length +
          (part.summary?.committed ?? 0);
      }
    }
  }

  /**
   * Handles the store's reply, which has all of the operation's records, and moves to the phase
   * that those records call for.
   */
  stored(input: StoreInput, now: number): void {
    const written = this.#write.records;
    if (input.type === 'store-failed') {
      if (this.#write.attempts < STORE_ATTEMPTS) this.#until = now + STORE_RETRY_MS;
      // The result is valid even if it cannot be stored. The sectors keep their reports for a later
      // attempt.
      else if (written.result !== undefined) this.#sendResult(written.result);
      else this.#fail('storage', `Operation ${this.#id} could not be stored: ${input.message}`);
      return;
    }
    if (written.begin !== undefined || written.decision !== undefined) {
      this.#root.storeMs = Math.max(now - this.#write.startedAt, this.#root.storeMs / 2);
    }
    const { begin, decision, result } = input.records;
    if (begin === undefined) {
      // Nothing is stored yet. Start the operation, or drop it if no caller has requested it.
      if (this.#request !== undefined) return this.#invite(this.#request.request, now);
      this.#release();
      this.isDone = true;
      return;
    }
    if (this.#begin === undefined) this.#adopt(begin);
    const { onlyNode } = this.#root;
    if (result !== undefined) {
      this.#release();
      this.#sendResult(result);
    } else if (onlyNode !== undefined && begin.sectors.some(({ node }) => node !== onlyNode)) {
      this.#fail(
        'conflict',
        `Operation ${this.#id} includes other nodes, so only the root can finish it.`,
      );
    } else if (decision !== undefined) {
      this.#decision = decision;
      this.#enter('reporting');
      // Abort if the operation was refused, in which case its begin record has no `terms`. Also
      // abort if another root began it and this root is embedded, because an embedded root does not
      // take over votes.
    } else if (
      begin.terms === undefined ||
      (begin.run !== this.#ownRun && onlyNode !== undefined)
    ) {
      this.#store({ decision: this.#abort(this.#refusal ?? ROOT_CHANGED) }, now);
    } else if (begin.run === this.#ownRun) {
      this.#openBallot(this.#request!.request.payload, now);
    } else {
      this.#askToResume(now);
    }
  }

  poll(now: number): void {
    if (this.isDone) return;
    if (this.#phase === 'storing') {
      if (now >= this.#until) this.#store(this.#write.records, now);
    } else if (this.#phase === 'voting') {
      const decision = this.#verdict(now);
      if (decision !== null) this.#store({ decision }, now);
    } else if (this.#phase === 'resuming') {
      const isAwaited = [...this.#resumed].some(
        ([node, state]) => state === undefined && !this.#root.isGone(node, now),
      );
      if (now >= this.#until || !isAwaited) this.#resume(now);
    } else if (this.#phase === 'inviting') {
      if (
        now >= this.#until ||
        !this.#isWaitingForSector((part) => part.offer === undefined, now)
      ) {
        this.#store({ begin: this.#buildBeginRecord() }, now);
      }
    } else if (!this.#isWaitingForSector((part) => countReported(part) < part.invited, now)) {
      this.#root.extraMs = Math.min(
        EXTRA_MS_MAX,
        this.#root.extraMs * 0.8 + 1.5 * this.#decisionLateMs,
      );
      this.#store(
        {
          result: buildActResult(this.#id, this.#begin!, this.#decision!, (node) =>
            this.#parts.get(node)!,
          ),
        },
        now,
      );
    } else {
      this.#concludeAtQuorum();
    }
  }

  wakeAt(): number {
    return this.#phase === 'voting' ? this.#ballot!.wakeAt - (this.#shiftMs ?? 0) : this.#until;
  }

  /** Once the quorum has committed, tells the sectors to stop waiting for their remote members. */
  #concludeAtQuorum(): void {
    let invited = this.#begin!.absent.length;
    let committed = 0;
    for (const part of this.#parts.values()) {
      invited = invited + part.invited;
      committed = committed + part.committed;
    }
    if (committed < quorumSize(this.#begin!.terms, invited)) return;
    for (const [node, part] of this.#parts) {
      if (part.isConcluded || part.offer?.remoteMs === undefined) continue;
      part.isConcluded = true;
      this.#root.sectors.send(node, { type: 'conclude', run: this.run });
    }
  }

  #store(records: OperationRecords, now: number): void {
    this.#write = {
      records,
      startedAt: now,
      attempts: records === this.#write.records ? this.#write.attempts + 1 : 1,
    };
    this.#phase = 'storing';
    this.#until = Infinity;
    this.#root.emit({ type: 'store', id: this.#id, records });
  }

  #enter(phase: 'inviting' | 'voting' | 'reporting'): void {
    this.#phase = phase;
    for (const node of this.#parts.keys()) this.syncSector(node);
  }

  #invite({ action, scope, at, timeoutMs = Infinity }: ActRequest, now: number): void {
    if (scope !== undefined) this.#enrolled = this.#root.enrolled({ ...scope, action });
    for (const node of this.#root.nodes()) this.#parts.set(node, newPart(0));
    // With a fixed T in the future, spend at most half of the remaining time waiting for offers.
    this.#until =
      now +
      Math.min(INVITE_MS, at === undefined ? timeoutMs : at > now ? (at - now) / 2 : INVITE_MS);
    this.#enter('inviting');
  }

  #buildBeginRecord(): BeginRecord {
    const { request, digest, at: askedAt } = this.#request!;
    const parts = [...this.#parts];
    const found = new Set(parts.flatMap(([, part]) => part.offer?.found ?? []));
    const unreachable = parts.filter(([, part]) => part.offer === undefined).map(([node]) => node);
    const terms = {
      askedAt,
      ...Object.fromEntries(
        VOTE_OPTION_KEYS.flatMap((key) =>
          request[key] === undefined ? [] : [[key, request[key]]],
        ),
      ),
    };
    this.#refusal = this.#checkAdmission(request, unreachable);
    const away = findAway(
      this.#enrolled,
      parts.map(([, part]) => part.present),
    );
    const excluded = new Set(parts.flatMap(([, part]) => part.offer?.excluded ?? []));
    const required =
      request.requireAll === true
        ? [...away, ...this.#enrolled.filter((name) => excluded.has(name))]
        : [];
    const wanted = new Set([...(request.members ?? []), ...required]);
    for (const name of request.except ?? []) wanted.delete(name);
    return {
      run: this.#ownRun,
      action: request.action,
      digest,
      at: request.at ?? null,
      windowMs: request.windowMs ?? WINDOW_MS,
      sectors: parts
        .filter(([, part]) => part.invited > 0)
        .map(([node, { invited }]) => ({ node, invited })),
      absent: [...wanted].filter((name) => !found.has(name)),
      ...(request.scope && { away }),
      ...(request.keep === true && { keep: true }),
      quarantined: parts.reduce((sum, [, part]) => sum + (part.offer?.quarantined ?? 0), 0),
      unreachable,
      ...(request.outcomes !== undefined && { outcomes: request.outcomes }),
      ...(this.#refusal === null && { terms }),
    };
  }

  #checkAdmission(request: ActRequest, unreachable: readonly string[]): string | null {
    if (request.quorum === 1 && request.members === undefined && unreachable.length > 0) {
      return `every member is required, but these nodes did not answer: ${unreachable.join(', ')}`;
    }
    const parts = [...this.#parts.values()];
    for (const { offer } of parts) if (offer?.refusal !== undefined) return offer.refusal;
    const invited = parts.reduce((sum, part) => sum + part.invited, 0);
    const lost = this.#root.census.unreachable(
      (node) => this.#parts.get(node)?.offer !== undefined,
    );
    return admissionRefusal(request, invited, [
      ...parts.flatMap(({ offer }) => offer?.health ?? []),
      ...lost,
    ]);
  }

  /**
   * Asks the nodes for their state, to take over the vote. Nodes without invited members are asked
   * too, because they may have callers. A node resends its callers' requests and cancellations
   * before it answers, so its answer shows that those have arrived.
   */
  #askToResume(now: number): void {
    this.#phase = 'resuming';
    this.#until = now + RESUME_MS;
    for (const node of new Set([...this.#root.nodes(), ...this.#parts.keys()])) {
      this.#resumed.set(node, undefined);
      this.syncSector(node);
    }
  }

  /**
   * Continues the vote with the sectors that are able to. Each of them estimates the offset of the
   * first root's clock, and the median is used.
   *
   * The payload is not stored. A sector that never received it (`hasPlan` is false) can therefore
   * take part only if a caller has repeated the request.
   */
  #resume(now: number): void {
    const request =
      this.#request?.digest === this.#begin!.digest ? this.#request.request : undefined;
    const shifts: number[] = [];
    for (const [node, part] of this.#parts) {
      const state = this.#resumed.get(node);
      if (state == null || (!state.hasPlan && request === undefined)) continue;
      part.offer = state.offer;
      shifts.push(state.shiftMs);
    }
    if (shifts.length === 0) return this.#store({ decision: this.#abort(ROOT_CHANGED) }, now);
    this.#shiftMs = shifts.toSorted((a, b) => a - b)[shifts.length >> 1];
    this.#openBallot(request?.payload ?? null, now);
  }

  /**
   * Adopts the stored begin record. From here on, only the sectors in that record take part. The
   * others are released from this root's invitation, as are all sectors if the record comes from
   * another root.
   */
  #adopt(begin: BeginRecord): void {
    for (const [node, { invited }] of this.#parts) {
      if (invited > 0 && begin.run === this.#ownRun) continue;
      this.#root.sectors.send(node, { type: 'release', run: this.#ownRun });
      this.#parts.delete(node);
    }
    for (const { node, invited } of begin.sectors) {
      if (!this.#parts.has(node)) this.#parts.set(node, newPart(invited));
    }
    this.#begin = begin;
    this.run = begin.run;
  }

  #openBallot(payload: ActRequest['payload'], now: number): void {
    let leadMs = 0;
    let isCold = false;
    for (const [node, { offer }] of this.#parts) {
      if (offer === undefined) continue;
      leadMs = Math.max(
        leadMs,
        2 * (this.#root.sectors.links.get(node)?.delayMs ?? 0) + offer.leadMs,
      );
      isCold ||= offer.isCold;
    }
    this.#ballot = new Ballot(
      this.run,
      this.#begin!.terms!,
      payload,
      { leadMs, isCold },
      this.#reachMs(this.#slowestDownMs(true)),
      now + (this.#shiftMs ?? 0),
    );
    const decision = this.#verdict(now);
    // An operation that cannot succeed is aborted before any member prepares.
    if (decision?.decision !== 'abort') this.#enter('voting');
    if (decision !== null) this.#store({ decision }, now);
  }

  #verdict(now: number): DecisionRecord | null {
    const { absent, terms, at } = this.#begin!;
    if (this.#cancelReason !== undefined) return this.#abort(this.#cancelReason);
    // Requested names that no active member has (`absent`) count as invited, and so against the
    // quorum.
    const count = { invited: absent.length, prepared: 0, conflicts: 0, pending: 0, fanOutMs: 0 };
    const remote: [delayMs: number, members: number][] = [];
    for (const [node, part] of this.#parts) {
      count.invited += part.invited;
      count.conflicts += part.conflicts;
      if (part.offer === undefined || part.isForgotten || this.#root.isGone(node, now)) continue;
      count.prepared += part.prepared;
      count.fanOutMs = Math.max(count.fanOutMs, part.fanOutMs);
      count.pending += part.invited - part.prepared - part.declined;
      for (const [delayMs, members] of part.remote) {
        remote.push([this.#nodeDelayMs(node) + delayMs, members]);
      }
    }
    const preparedLocally = remote.reduce((rest, [, members]) => rest - members, count.prepared);
    const awaited = terms?.waitsForAll === true ? count.prepared : quorumSize(terms, count.invited);
    const needed = awaited - preparedLocally;
    const downMs = deliveryMs(this.#slowestDownMs(false), remote, needed, at === null);
    // Pings queue behind the reports of an earlier phase, and then overstate the delay for seconds.
    // The vote has just crossed the same links in both directions, so it is a fresher bound.
    const isBounded = this.#request?.request.isPhase === true && this.run === this.#ownRun;
    const voteMs = isBounded ? now - this.#ballot!.openedAt : Infinity;
    return this.#ballot!.verdict(
      count,
      this.#reachMs(Math.min(downMs, voteMs) + count.fanOutMs),
      now + (this.#shiftMs ?? 0),
    );
  }

  /** The time needed to store a decision and deliver it. */
  #reachMs(downMs: number): number {
    return this.#root.storeMs + downMs + this.#root.extraMs;
  }

  #slowestDownMs(includesRemote: boolean): number {
    let downMs = 0;
    for (const [node, { offer }] of this.#parts) {
      downMs = Math.max(
        downMs,
        this.#nodeDelayMs(node) +
          Math.max(offer?.downMs ?? 0, includesRemote ? (offer?.remoteMs ?? 0) : 0),
      );
    }
    return downMs;
  }

  #nodeDelayMs(node: string): number {
    return this.#root.sectors.links.get(node)?.slowDelayMs ?? 0;
  }

  #isWaitingForSector(isMissing: (part: Part) => boolean, now: number): boolean {
    return [...this.#parts].some(
      ([node, part]) => isMissing(part) && !part.isForgotten && !this.#root.isGone(node, now),
    );
  }

  #abort(reason: string): DecisionRecord {
    return { decision: 'abort', at: this.#begin!.at, reason, timedOut: false };
  }

  #release(): void {
    for (const node of this.#parts.keys()) this.#heldRuns.push([node, this.run]);
    for (const [node, run] of this.#heldRuns) {
      this.#root.sectors.send(node, { type: 'release', run });
    }
  }

  /**
   * Sends the result to the callers whose request matches the stored one. The other callers get a
   * conflict error.
   */
  #sendResult({ members, ...result }: ActResult): void {
    const { sectors } = this.#root;
    let isNew = this.#write.records.result !== undefined;
    for (const [node, digest] of this.#callers) {
      if (digest !== this.#begin!.digest) continue;
      for (const part of chunks(members)) {
        sectors.send(node, { type: 'outcomes', id: this.#id, members: part });
      }
      sectors.send(node, { type: 'result', result, isNew });
      isNew = false;
      this.#callers.delete(node);
    }
    this.#fail(
      'conflict',
      `The idempotency key ${this.#id} was already used with another action or payload.`,
    );
  }

  /** Ends the operation, and sends the failure to the callers that have no answer yet. */
  #fail(failure: MeshFailure, message: string): void {
    for (const node of this.#callers.keys()) {
      this.#root.sectors.send(node, { type: 'failed', id: this.#id, failure, message });
    }
    this.isDone = true;
  }
}

function newPart(invited: number): Part {
  return {
    offer: undefined,
    present: NO_NAMES,
    invited,
    prepared: 0,
    declined: 0,
    conflicts: 0,
    remote: [],
    fanOutMs: 0,
    committed: 0,
    isConcluded: false,
    report: [],
    summary: undefined,
    isForgotten: false,
  };
}
