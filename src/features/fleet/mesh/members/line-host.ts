/**
 * Serves a mesh client that speaks the plain JSON-lines member protocol
 * (design/formats/member-protocol.md). The client's members take part in coordinated actions: each
 * member first prepares, and then commits at the target time or aborts.
 *
 * `MemberHost` is the state machine that tracks those steps. It exchanges protocol messages
 * (frames) with `Sector`, the coordinator of this process's members. So that the client needs
 * little logic, `MemberHost` runs here in the fleet's process, and its effects are translated into
 * `prepare`, `commit` and `abort` lines.
 *
 * A veto is a halt or a policy that forbids a member to act; `VetoWatch` reports vetoes.
 */
import { randomUUID } from 'node:crypto';
import { type HostEffect, type HostInput, MemberHost } from '../core/index.ts';
import type { SignedConnection } from '../../keys/signed-connection.ts';
import { wallSkew } from '../alarm.ts';
import { Driver } from '../driver.ts';
import { offerLabels } from './member-info.ts';
import {
  type JoinLine,
  type NodeLine,
  type ReportLine,
  reservedAmong,
  nameTakenMessage,
} from './member-lines.ts';
import { truncateReason } from '../action-runner.ts';
import type { RemoteSession } from './remote-session.ts';
import type { AttachedHost, HostLink, Sector } from '../sector.ts';
import { VetoWatch } from '../veto-watch.ts';

/**
 * A remote connection with at most this many members shares clusters with others. That is less than
 * the fifth of a full cluster whose faults open its breaker.
 */
const POOLED_MEMBERS_MAX = 5;

/**
 * The state of one execution of a coordinated action. `vetoes` maps a member's name to the reason
 * why it may not act.
 */
interface ActionProgress {
  /**
   * The last step that the client was instructed to take, for each member that has not finished.
   */
  readonly told: Map<string, 'prepare' | 'commit'>;
  readonly vetoes: Map<string, string>;
}

/** A client on another machine: its `RemoteSession`, or the relay of a function member. */
export type RemotePeer = Pick<RemoteSession, 'reportPathTo'> &
  Partial<Pick<RemoteSession, 'canReachBy' | 'ticket' | 'release'>>;

export class LineHost {
  readonly #sector: Sector;
  readonly #id: string;
  readonly #send: (line: NodeLine) => void;
  readonly #driver: Driver<HostInput, HostEffect>;
  readonly #link: HostLink;
  readonly #watch: VetoWatch;
  /** Set if the client is on another machine. */
  readonly #remote: RemotePeer | null;
  readonly #signing: SignedConnection;
  readonly #names = new Set<string>();
  readonly #runs = new Map<string, ActionProgress>();

  constructor(
    sector: Sector,
    id: string,
    send: (line: NodeLine) => void,
    dropped: AttachedHost['dropped'],
    remote: RemotePeer | null,
    signing: SignedConnection,
  ) {
    this.#signing = signing;
    this.#remote = remote;
    this.#sector = sector;
    this.#id = id;
    this.#send = send;
    // `commitLeadMs` is how long before the target time the commit effect is emitted. With
    // `Infinity`, the client gets the commit decision at once, and waits for the target time on its
    // own clock.
    const isDirect = remote !== null; // the session measures a remote client's delay and clock
    const machine = new MemberHost({ incarnation: randomUUID(), commitLeadMs: Infinity, isDirect });
    this.#driver = new Driver(machine, sector.clock, (effect) => this.#perform(effect));
    this.#link = sector.attach({
      receive: (frame) => this.#driver.handle({ type: 'frame', frame }),
      dropped,
      holder: signing,
      isDirect,
    });
    remote?.reportPathTo((path) => this.#link.measured(path));
    this.#watch = new VetoWatch(sector.guard, sector.clock, (run, names, reason) =>
      this.#veto(run, names, reason),
    );
  }

  join({
    members,
    actions = [],
    offers = [],
    results = [],
    labels,
    idempotent = false,
  }: JoinLine): void {
    // A remote member may be on another node after a reconnect, so the node's labels do not
    // describe it.
    const inherited = this.#remote === null ? this.#sector.labels : {};
    // The lead probes for its cluster, so only members with the same contracts share one.
    const isPooled =
      this.#remote !== null && this.#names.size + members.length <= POOLED_MEMBERS_MAX;
    const pool = isPooled && { pool: JSON.stringify([actions.toSorted(), offers.toSorted()]) };
    const spec = {
      actions,
      labels: { ...inherited, ...labels, ...offerLabels(this.#id, offers, results, idempotent) },
      ...pool,
    };
    const reserved = new Set(reservedAmong(members, this.#sector.agents));
    const rejectedNames: string[] = [];
    for (const name of members) {
      if (reserved.has(name) || this.#names.has(name)) {
        rejectedNames.push(name);
      } else {
        this.#names.add(name);
        this.#driver.handle({ type: 'join', member: { name, ...spec } });
      }
    }
    if (rejectedNames.length > 0) this.#reject(rejectedNames);
  }

  leave(names: readonly string[]): void {
    for (const name of names) {
      if (this.#names.delete(name)) this.#driver.handle({ type: 'leave', name });
    }
  }

  /**
   * Handles a client's report about one member. A report that does not match the member's current
   * step is ignored, because the client may have sent it before it received an `abort`. Subtracting
   * `#skew` converts the client's times to the mesh's clock.
   */
  report(line: ReportLine): void {
    const { run, member: name } = line;
    const { told, vetoes } = this.#runs.get(run) ?? {};
    const step = told?.get(name);
    const handle = (input: HostInput): void => this.#driver.handle(input);
    if (step === 'prepare') {
      if (line.type === 'prepared') handle({ type: 'prepared', run, name });
      if (line.type === 'failed') {
        handle({
          type: 'threw',
          run,
          name,
          reason: truncateReason(line.error),
          conflict: line.conflict,
        });
      }
      if (line.type === 'aborted' && told!.delete(name)) handle({ type: 'aborted', run, name });
    } else if (step === 'commit' && line.type !== 'prepared') {
      const { clock } = this.#sector;
      const calledAt = 'at' in line && line.at !== undefined ? line.at - this.#skew() : clock();
      told!.delete(name);
      if (line.type === 'committed') {
        handle({ type: 'committed', run, name, calledAt });
      } else if (line.type === 'failed') {
        handle({
          type: 'threw',
          run,
          name,
          reason: truncateReason(line.error),
          calledAt,
          conflict: line.conflict,
        });
      } else if (line.type === 'aborted') {
        handle({
          type: 'refused',
          run,
          name,
          reason: vetoes!.get(name) ?? 'it declined to commit',
        });
      } else {
        handle({
          type: 'refused',
          run,
          name,
          reason: 'the decision reached it after the target time',
          missed: true,
        });
      }
    }
  }

  close(): void {
    this.#driver.poll(); // sends the last reports
    this.#driver.close();
    this.#watch.close();
    this.#link.detach();
  }

  /** Performs an effect of the state machine, usually by sending a line to the client. */
  #perform(effect: HostEffect): void {
    if (effect.type === 'send') return this.#link.send(effect.frame);
    if (effect.type === 'joined') return this.#send({ type: 'joined', members: effect.names });
    if (effect.type === 'name-taken') {
      for (const name of effect.names) this.#names.delete(name);
      return this.#reject(effect.names);
    }
    const { run, id, action: contract, payload } = effect.operation;
    if (!this.#runs.has(run)) this.#runs.set(run, { told: new Map(), vetoes: new Map() });
    const { told, vetoes } = this.#runs.get(run)!;
    const skew = this.#skew();
    if (effect.type === 'finished') {
      this.#runs.delete(run);
      this.#signing.endRun(run);
      // Stop watching for vetoes now.
      this.#watch.endAt(run, -Infinity);
    } else if (effect.type === 'abort') {
      const members = effect.names.filter((name) => told.has(name));
      if (members.length > 0) this.#send({ type: 'abort', run, members, reason: effect.reason });
      // The outcome is settled, so the operation does not wait for a remote member's confirmation.
      if (this.#remote !== null) for (const name of members) told.delete(name);
      for (const name of effect.names) {
        if (!told.has(name)) this.#driver.handle({ type: 'aborted', run, name });
      }
    } else if (effect.type === 'commit' && this.#remote?.canReachBy?.(effect.at) === false) {
      const reason = 'the decision could not reach it before the target time';
      for (const name of effect.names) {
        this.#driver.handle({ type: 'refused', run, name, reason, missed: true });
      }
    } else if (effect.type === 'commit') {
      // `check` returns the members that have no veto.
      const members = this.#watch.check(run, effect.names);
      for (const name of members) told.set(name, 'commit');
      if (members.length > 0) this.#send({ type: 'commit', run, members, at: effect.at + skew });
      for (const name of effect.names) {
        if (vetoes.has(name)) this.#refuse(run, name, vetoes.get(name)!);
      }
    } else {
      // The effect is `prepare`. `add` starts watching these members for vetoes, and returns those
      // that have none.
      const members = this.#watch.add(run, { id, type: contract, payload }, effect.names, Infinity);
      for (const name of members) told.set(name, 'prepare');
      const at = effect.at === null ? null : effect.at + skew;
      const line = { type: 'prepare', run, id, contract, payload, members, at } as const;
      if (members.length > 0) {
        this.#send({
          ...line,
          ticket: this.#remote?.ticket?.(id),
          ...this.#signing.signPrepare(line),
        });
      }
    }
  }

  /**
   * A local client's times are on the machine's wall clock. A remote client's are on the mesh's
   * clock.
   */
  #skew(): number {
    return this.#remote === null ? wallSkew(this.#sector.clock) : 0;
  }

  #reject(members: readonly string[]): void {
    this.#remote?.release?.(members.filter((name) => !this.#names.has(name)));
    this.#send({ type: 'error', code: 'name-taken', message: nameTakenMessage(members), members });
  }

  #veto(run: string, names: readonly string[], reason: string): void {
    const { told, vetoes } = this.#runs.get(run) ?? {};
    for (const name of names) vetoes?.set(name, reason);
    // Members that were already instructed to commit get an `abort`. Only the client knows whether
    // it arrives in time.
    const members = names.filter((name) => told?.get(name) === 'commit');
    if (members.length > 0) this.#send({ type: 'abort', run, members, reason });
    for (const name of names) if (told?.get(name) !== 'commit') this.#refuse(run, name, reason);
  }

  #refuse(run: string, name: string, reason: string): void {
    this.#driver.handle({ type: 'refused', run, name, reason: truncateReason(reason) });
  }
}
