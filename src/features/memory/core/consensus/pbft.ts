/**
 * PBFT for one value (Castro and Liskov, "Practical Byzantine Fault Tolerance", 1999), with
 * signatures and view change. Of 3f + 1 members, f may be Byzantine. There is no log, so there are
 * no sequence numbers or checkpoints. Unlike in the paper, the primary also sends a prepare.
 */
import type { memoryConsensus } from '../../../../core/contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import type { Environment, Instance } from './instance.ts';

type Certificate = memoryConsensus.Certificate;
type ViewChange = memoryConsensus.ViewChange;
type Message = memoryConsensus.PbftMessage;
type PrePrepare = Extract<Message, { type: 'pre-prepare' }>;
type Vote = Extract<Message, { type: 'prepare' | 'commit' }>;

/**
 * The base view timeout. View v gets v + 1 times as long, so that a slow network is eventually
 * given enough time.
 */
const VIEW_MS: Millis = 1000;
const RESEND_MS: Millis = 400;
const RESEND_MS_MAX: Millis = 2000;

export interface PbftState {
  readonly view: number;
  /** This replica's messages in this view. They are resent, and never contradicted. */
  readonly sent: readonly Message[];
  /** The prepare certificate of the latest view in which this replica sent a commit. */
  readonly prepared: Certificate | null;
  /** The commits that prove the decision. */
  readonly decided: Certificate | null;
}

/**
 * `sign` and `verify` must bind the text to this instance, so that a signature cannot be replayed
 * in another.
 */
export interface PbftEnvironment extends Environment<PbftState, Message> {
  /** The primary of view 0. */
  readonly firstPrimary: number;
  readonly sign: (text: string) => string;
  readonly verify: (member: number, text: string, signature: string) => boolean;
}

export function faultsTolerated(size: number): number {
  return Math.floor((size - 1) / 3);
}

/**
 * Returns the smallest quorum size at which any two quorums share an honest member: 2f + 1 of 3f
 * + 1.
 */
export function byzantineQuorum(size: number): number {
  return Math.ceil((size + faultsTolerated(size) + 1) / 2);
}

export function voteText(type: string, view: number, value: string): string {
  return `${type} ${view} ${value}`;
}

export function viewChangeText(view: number, prepared: Certificate | null): string {
  return voteText(
    'view-change',
    view,
    prepared === null ? 'none' : `${prepared.view} ${prepared.value}`,
  );
}

export class Pbft implements Instance<Message> {
  readonly #environment: PbftEnvironment;
  #state: PbftState;
  /** The values that this replica has validated itself, through `propose`. */
  readonly #candidates: Set<string> = new Set();
  /** Only each member's latest message of a type is kept, so a faulty member cannot exhaust RAM. */
  readonly #votes: Readonly<Record<Vote['type'], Map<number, Vote>>> = {
    prepare: new Map(),
    commit: new Map(),
  };
  readonly #viewChanges: Map<number, ViewChange> = new Map();
  /**
   * The value that the primary has offered in this view, in a valid pre-prepare. `isCarried` means
   * that it was prepared in an earlier view. Honest members have then validated it, so this replica
   * may vote for it even if it is not in `#candidates`.
   */
  #offer: { readonly value: string; readonly isCarried: boolean } | null = null;
  #viewEnds: Millis | null = null;
  #resendAt: Millis | null = null;
  #resends = 0;

  constructor(environment: PbftEnvironment, saved: PbftState | null) {
    this.#environment = environment;
    this.#state = saved ?? { view: 0, sent: [], prepared: null, decided: null };
    for (const message of this.#state.sent) this.#record(environment.self, message);
  }

  get decided(): string | null {
    return this.#state.decided?.value ?? null;
  }

  get deadline(): Millis | null {
    return this.decided !== null || this.#resendAt === null
      ? null
      : Math.min(this.#resendAt, this.#viewEnds ?? Infinity);
  }

  propose(value: string, _isOwn: boolean, now: Millis): void {
    this.#candidates.add(value);
    this.#resendAt ??= now + RESEND_MS;
    this.#advance(now);
  }

  tick(now: Millis): void {
    if (this.deadline === null || now < this.deadline) return;
    if (this.#viewEnds !== null && now >= this.#viewEnds) this.#enterView(this.#state.view + 1);
    else for (const message of this.#state.sent) this.#sendToOthers(message);
    this.#resends += 1;
    this.#resendAt = now + Math.min(RESEND_MS * this.#resends, RESEND_MS_MAX);
    this.#advance(now);
  }

  announce(to: number): void {
    const { decided } = this.#state;
    if (decided !== null) this.#environment.send(to, { type: 'decided', commits: decided });
  }

  receive(from: number, message: Message, now: Millis): void {
    if (this.decided !== null) {
      // Tell a lagging member the decision. Do not reply to a commit, which is usually just late: a
      // member that is really stuck also resends other messages, and gets the decision in reply to
      // those.
      if (message.type !== 'decided' && message.type !== 'commit') this.announce(from);
      return;
    }
    if (this.#isNew(from, message) && this.#isValid(from, message)) this.#record(from, message);
    this.#advance(now);
  }

  #isNew(from: number, message: Message): boolean {
    if (message.type === 'decided') return true;
    if (message.type === 'pre-prepare') {
      return message.view >= this.#state.view + (this.#offer === null ? 0 : 1);
    }
    const known = message.type === 'view-change' ? this.#viewChanges : this.#votes[message.type];
    return message.view > (known.get(from)?.view ?? -1);
  }

  #isValid(from: number, message: Message): boolean {
    if (message.type === 'decided') return this.#isCertificate('commit', message.commits);
    if (message.type === 'view-change') return this.#isViewChange({ ...message, member: from });
    const { type, view, value, signature } = message;
    if (!this.#environment.verify(from, voteText(type, view, value), signature)) return false;
    return (
      message.type !== 'pre-prepare' ||
      (from === this.#primaryForView(view) && this.#isNewView(message))
    );
  }

  /**
   * Validates a pre-prepare. A quorum must have entered its view. If any of those members has a
   * prepared certificate, the value must match the latest such certificate.
   */
  #isNewView({ view, value, viewChanges }: PrePrepare): boolean {
    if (view === 0) return viewChanges.length === 0;
    if (!this.#isQuorum(viewChanges)) return false;
    if (!viewChanges.every((each) => each.view === view && this.#isViewChange(each))) return false;
    return (latestPrepared(viewChanges)?.value ?? value) === value;
  }

  #isViewChange({ member, view, prepared, signature }: ViewChange): boolean {
    if (!this.#environment.verify(member, viewChangeText(view, prepared), signature)) return false;
    return prepared === null || (prepared.view < view && this.#isCertificate('prepare', prepared));
  }

  #isCertificate(type: Vote['type'], { view, value, votes }: Certificate): boolean {
    const text = voteText(type, view, value);
    return (
      this.#isQuorum(votes) &&
      votes.every(({ member, signature }) => this.#environment.verify(member, text, signature))
    );
  }

  #isQuorum(signed: readonly { readonly member: number }[]): boolean {
    return new Set(signed.map(({ member }) => member)).size >= this.#environment.quorum;
  }

  #record(from: number, message: Message): void {
    if (message.type === 'decided') {
      this.#decide(message.commits);
    } else if (message.type === 'view-change') {
      const { view, prepared, signature } = message;
      this.#viewChanges.set(from, { member: from, view, prepared, signature });
    } else if (message.type === 'pre-prepare') {
      if (message.view > this.#state.view) this.#enterView(message.view);
      for (const each of message.viewChanges) {
        if (each.view > (this.#viewChanges.get(each.member)?.view ?? -1)) {
          this.#viewChanges.set(each.member, each);
        }
      }
      this.#offer = {
        value: message.value,
        isCarried: latestPrepared(message.viewChanges) !== null,
      };
    } else {
      this.#votes[message.type].set(from, message);
    }
  }

  /** Takes every protocol step that the messages received so far allow. */
  #advance(now: Millis): void {
    if (this.decided !== null) return;
    const { size, self, quorum } = this.#environment;
    // Join a later view once f + 1 members are in it, because at least one of them is honest.
    const joined = this.#viewReachedBy(faultsTolerated(size) + 1);
    if (joined > this.#state.view) this.#enterView(joined);
    const { view } = this.#state;
    // The view timer starts only once a quorum is in the view, so that an isolated replica does not
    // run ahead of the others.
    const hasBegun = this.#viewReachedBy(quorum) >= view;
    if (hasBegun && this.#candidates.size > 0) this.#viewEnds ??= now + VIEW_MS * (view + 1);
    if (this.#primaryForView(view) === self && !this.#hasSent('pre-prepare')) {
      this.#prePrepare(view);
    }
    const offer = this.#offer;
    if (
      offer !== null &&
      !this.#hasSent('prepare') &&
      (offer.isCarried || this.#candidates.has(offer.value))
    ) {
      this.#vote('prepare', view, offer.value);
    }
    const prepared = this.#hasSent('commit') ? null : this.#certificate('prepare');
    if (prepared?.view === view) {
      this.#state = { ...this.#state, prepared };
      this.#vote('commit', view, prepared.value);
    }
    const commits = this.#certificate('commit');
    if (commits !== null) this.#decide(commits);
  }

  /** Returns the highest view that at least this many members have entered. */
  #viewReachedBy(members: number): number {
    if (this.#viewChanges.size < members) return 0;
    return [...this.#viewChanges.values()].map(({ view }) => view).toSorted((a, b) => b - a)[
      members - 1
    ]!;
  }

  #prePrepare(view: number): void {
    const viewChanges =
      view === 0 ? [] : [...this.#viewChanges.values()].filter((each) => each.view === view);
    if (view > 0 && !this.#isQuorum(viewChanges)) return;
    const [candidate] = this.#candidates;
    const value = latestPrepared(viewChanges)?.value ?? candidate;
    if (value === undefined) return;
    const signature = this.#environment.sign(voteText('pre-prepare', view, value));
    this.#broadcast({ type: 'pre-prepare', view, value, signature, viewChanges });
  }

  #enterView(view: number): void {
    const { prepared } = this.#state;
    this.#state = { ...this.#state, view, sent: [] };
    this.#offer = null;
    this.#viewEnds = null;
    this.#resends = 0;
    this.#broadcast({
      type: 'view-change',
      view,
      prepared,
      signature: this.#environment.sign(viewChangeText(view, prepared)),
    });
  }

  #vote(type: Vote['type'], view: number, value: string): void {
    this.#broadcast({
      type,
      view,
      value,
      signature: this.#environment.sign(voteText(type, view, value)),
    });
  }

  /**
   * Returns a certificate if a quorum voted alike. A quorum is a majority, so the members' latest
   * votes form at most one.
   */
  #certificate(type: Vote['type']): Certificate | null {
    const { quorum } = this.#environment;
    if (this.#votes[type].size < quorum) return null;
    const all = [...this.#votes[type]];
    for (const [, { view, value }] of all) {
      const same = all.filter(([, each]) => each.view === view && each.value === value);
      if (same.length >= quorum) {
        return {
          view,
          value,
          votes: same.map(([member, { signature }]) => ({ member, signature })),
        };
      }
    }
    return null;
  }

  #decide(commits: Certificate): void {
    this.#state = { view: commits.view, sent: [], prepared: null, decided: commits };
    this.#environment.save(this.#state);
  }

  #hasSent(type: Message['type']): boolean {
    return this.#state.sent.some((each) => each.type === type);
  }

  #primaryForView(view: number): number {
    return (this.#environment.firstPrimary + view) % this.#environment.size;
  }

  #broadcast(message: Message): void {
    this.#state = { ...this.#state, sent: [...this.#state.sent, message] };
    this.#environment.save(this.#state);
    this.#sendToOthers(message);
    this.#record(this.#environment.self, message);
  }

  #sendToOthers(message: Message): void {
    const { size, self, send } = this.#environment;
    for (let to = 0; to < size; to++) if (to !== self) send(to, message);
  }
}

function latestPrepared(viewChanges: readonly ViewChange[]): Certificate | null {
  let latest: Certificate | null = null;
  for (const { prepared } of viewChanges) {
    if (prepared !== null && prepared.view > (latest?.view ?? -1)) latest = prepared;
  }
  return latest;
}
