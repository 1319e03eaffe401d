/**
 * The middle tier of a fleet's mesh, between the member hosts (the processes that run members) and
 * the root. Each node has one coordinator, and the node's members are its "sector". The coordinator
 * keeps the member list (`Roster`), takes part in two-phase operations on the members' behalf, and
 * forwards callers' requests to the root. It is a state machine without I/O, whose inputs and
 * effects are described in `machines.ts`.
 *
 * Terms:
 *   run     One attempt at an operation. `SectorRun` is this node's part in it.
 *   survey  A query that lists members, and may also heal or quarantine them.
 *   census  A message that tells the root this sector's number of members.
 *
 * A coordinator can use two roots. `#remote` is the connection to the fleet's root. `#local`
 * connects to a root that is embedded in this coordinator, and runs the operations that are limited
 * to this sector.
 */
import { Downlinks, earliest, Uplink } from './connections.ts';
import { chunks } from './link.ts';
import { Listing, outline } from './listing.ts';
import type {
  CoordinatorEffect,
  CoordinatorInput,
  CoordinatorOptions,
  Machine,
} from './machines.ts';
import type { RootToSector, SectorSizes } from './messages.ts';
import { type Names, NO_NAMES, presenceChanges } from './presence.ts';
import { Requests } from './requests.ts';
import { Root } from './root.ts';
import { type Member, Roster } from './roster.ts';
import { type RootLink, type Sector, SectorRun } from './sector-run.ts';
import { SectorStore } from './sector-store.ts';
import type {
  MemberConflict,
  MemberInfo,
  MemberSelection,
  SurveyAnswer,
  SurveyRequest,
} from './types.ts';
import { isFrame, isHostMessage } from './validate.ts';

/**
 * The minimum interval between census messages, so that many members joining one by one cause few
 * messages. A delayed census needs no timer, because the link's pings wake the coordinator.
 */
const CENSUS_MS = 1_000;

interface RootConnection {
  readonly uplink: RootLink;
  readonly requests: Requests;
}

export class Coordinator implements Machine<CoordinatorInput, CoordinatorEffect> {
  readonly #options: CoordinatorOptions;
  readonly #sector: Sector;
  readonly #runs = new Map<string, SectorRun>();
  readonly #remote: RootConnection | undefined;
  #local: (RootConnection & { readonly root: Root }) | undefined;
  /**
   * The root's last list of all sector sizes. It is passed to the next root, which then knows which
   * sectors are missing.
   */
  #knownSectorSizes: SectorSizes = [];
  /** The sector size last reported to the current root, and when. */
  #census: { readonly members: number; readonly at: number } | undefined;
  /**
   * Whether the node is stopping on purpose. It then reports no members, so that they do not count
   * as lost.
   */
  #isRetired = false;
  /**
   * Replies to surveys that healed or quarantined members. They wait until those changes are
   * stored.
   */
  readonly #pendingReplies: (() => void)[] = [];
  /** The names that the root at the other end of each link knows to be connected here. */
  readonly #sentPresence = new WeakMap<RootLink['link'], Names>();
  #effects: CoordinatorEffect[] = [];

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    const roster = new Roster(options.node);
    this.#sector = {
      node: options.node,
      roster,
      remotePaths: new Map(),
      options,
      openFunctions: () =>
        [...this.#runs.values()].reduce((sum, run) => sum + run.openFunctions(), 0),
      store: new SectorStore(roster, (effect) => this.#effects.push(effect)),
      hosts: new Downlinks(options, {
        up: () => {},
        down: (host, now) => {
          this.#sector.roster.removeHost(host, now);
          for (const run of this.#runs.values()) run.loseHost(host);
        },
        message: (host, message, now) => this.#onHostMessage(host, message, now),
      }),
      emit: (effect) => this.#effects.push(effect),
    };
    this.#remote = options.hasRoot ? this.#connect() : undefined;
  }

  hasRootLink(): boolean {
    return this.#remote?.uplink.link.isReady ?? false;
  }

  /**
   * Lists the selected members of this sector. Without a link to the root, delays and clock offsets
   * are relative to this node.
   */
  members(selection: MemberSelection, now: number): MemberInfo[] {
    return this.#listing(now).members(this.#sector.roster.select(selection));
  }

  /** Like `members`, but lists similar members as `peers`. */
  groups(selection: MemberSelection, now: number): MemberInfo[] {
    return this.#listing(now).groups(this.#sector.roster.select(selection));
  }

  /** Whether this sector takes part in the run, and has not concluded it yet. */
  hasRun(run: string): boolean {
    return this.#runs.has(run);
  }

  names(): Names {
    return this.#sector.roster.names();
  }

  conflicts(): MemberConflict[] {
    return this.#sector.roster.conflicts();
  }

  actingOn(action: string): Member[] {
    return this.#sector.roster.select({ action });
  }

  /** The members that were told to prepare this action, and may soon commit it. */
  busyWith(action: string, now: number): Set<Member> {
    return new Set([...this.#runs.values()].flatMap((run) => run.busyMembers(action, now)));
  }

  /** The host of a connected member. */
  hostOf(name: string): string | undefined {
    return this.#sector.roster.select({ members: [name] })[0]?.host;
  }

  handle(input: CoordinatorInput, now: number): void {
    switch (input.type) {
      case 'host-frame':
        if (isFrame(input.frame)) {
          return this.#sector.hosts.receive(input.host, input.frame, now, input.isDirect);
        }
        return this.#dropHost(input.host, 'it sent an invalid frame', now);
      case 'host-measured':
        return void this.#sector.remotePaths.set(input.host, input.path);
      case 'host-closed':
        this.#sector.remotePaths.delete(input.host);
        return this.#sector.hosts.close(input.host, now);
      case 'root-frame':
        return this.#remote?.uplink.receive(input.frame, now);
      case 'root-changed':
        return this.#remote?.uplink.reset(now);
      case 'retire':
        this.#isRetired = true;
        return;
      case 'restore':
        return this.#sector.store.restore(input.record, now);
      case 'sector-stored':
        return this.#sector.store.stored(input.error, now);
      case 'act':
        return (
          (input.local === true ? undefined : this.#remote) ?? this.#localRoot()
        ).requests.act(input.request, now);
      case 'stop':
        for (const { id, via } of this.#runs.values()) {
          if (id === input.id) via?.send({ type: 'cancel', id, reason: input.reason });
        }
        return;
      // The outcomes of a gather's calls count towards the circuit breakers of the members'
      // clusters.
      case 'answered': {
        const { roster, emit } = this.#sector;
        const calls = input.calls.flatMap(({ name, isFault }) =>
          roster.select({ members: [name] }).map(({ cluster }) => ({ cluster, isFault })),
        );
        const names = roster.clusters.record(calls, now);
        // `touch` notes that the sector's state may need to be stored again.
        this.#sector.store.touch();
        return names.length > 0 ? emit({ type: 'tripped', names }) : undefined;
      }
      case 'calibrate':
        return this.#sector.roster.calibrate(input.names);
      case 'isolate':
        this.#sector.roster.isolateName(input.name, {
          reason: input.reason,
          ...(input.conflict && { conflict: input.conflict }),
        });
        return this.#sector.store.touch();
      case 'update-conflicts':
        for (const conflict of input.conflicts) {
          this.#sector.roster.updateConflict(conflict, input.isResolved);
        }
        return this.#sector.store.touch();
      case 'shared-quarantine':
        return this.#sector.roster.setSharedQuarantine(input.name, input.quarantine);
      case 'cancel':
        this.#remote?.requests.cancel(input.id);
        return this.#local?.requests.cancel(input.id);
      case 'survey':
        if (this.hasRootLink()) return this.#remote?.requests.survey(input);
        return this.#survey(input, now, this.#sector.emit);
      default:
        return this.#local?.root.handle(input, now);
    }
  }

  poll(now: number): CoordinatorEffect[] {
    const { hosts, emit } = this.#sector;
    hosts.expire(now);
    this.#sendCensus(now);
    // `flush` returns true once every change is stored, or its write has failed.
    if (this.#sector.store.flush(now)) {
      for (const answer of this.#pendingReplies.splice(0)) answer();
    }
    do {
      for (const [id, run] of this.#runs) {
        run.poll(now);
        if (now >= run.forgetAt) this.#forget(id);
      }
    } while (this.#exchangeLocally(now));
    for (const [host, frame] of hosts.flush(now)) emit({ type: 'send-host', host, frame });
    for (const frame of this.#remote?.uplink.flush(now) ?? []) emit({ type: 'send-root', frame });
    this.#remote?.requests.poll(now);
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  wakeAt(): number {
    const parts = [
      this.#remote?.uplink.link,
      this.#remote?.requests,
      this.#local?.uplink.link,
      this.#local?.root,
    ];
    return earliest([
      this.#sector.hosts,
      this.#sector.store,
      ...this.#runs.values(),
      ...parts.filter((part) => part !== undefined),
    ]);
  }

  #forget(run: string): void {
    this.#runs.get(run)?.conclude();
    this.#runs.delete(run);
  }

  #sendPresence({ link }: RootLink, names: Names): void {
    for (const change of presenceChanges(this.#sentPresence.get(link) ?? NO_NAMES, names)) {
      link.send(change);
    }
    this.#sentPresence.set(link, names);
  }

  #sendCensus(now: number): void {
    const members = this.#isRetired ? 0 : this.#sector.roster.size;
    const last = this.#census;
    if (!this.hasRootLink() || members === last?.members) return;
    // A change to or from zero members is never delayed.
    if (last !== undefined && members > 0 && last.members > 0 && now < last.at + CENSUS_MS) return;
    this.#remote!.uplink.send({
      type: 'census',
      members,
      known: last === undefined ? this.#knownSectorSizes : [],
    });
    this.#census = { members, at: now };
  }

  /**
   * Creates a connection to a root. Each time its link comes up, the unfinished runs and pending
   * requests are sent again.
   */
  #connect(): RootConnection {
    const uplink: RootLink = new Uplink(this.#options, {
      up: () => {
        for (const [run, { id, via }] of this.#runs) {
          if (via === uplink) uplink.send({ type: 'unfinished', id, run });
        }
        requests.resend();
        this.#census = undefined;
      },
      down: (now) => {
        for (const run of this.#runs.values()) run.loseRoot(uplink);
        // The root will not answer the pending surveys, so answer them here.
        // - A heal or quarantine gets an empty reply at once. The caller must see that there is
        //   still no root when the reply arrives, to know that it has to retry.
        // - Any other survey is answered from this sector alone.
        for (const survey of requests.disconnect(now)) {
          if (survey.heal || survey.quarantine === true) {
            this.#sector.emit({ type: 'members', query: survey.query, members: [] });
          } else {
            this.#survey(survey, now, this.#sector.emit);
          }
        }
      },
      message: (message, now) => this.#onRootMessage({ uplink, requests }, message, now),
    });
    const requests: Requests = new Requests(uplink, this.#sector.emit);
    return { uplink, requests };
  }

  #localRoot(): RootConnection {
    const { incarnation, node, enrolled } = this.#options;
    return (this.#local ??= {
      ...this.#connect(),
      root: new Root({ incarnation: `${incarnation}.local`, enrolled }, node),
    });
  }

  /**
   * Carries frames between this coordinator and its embedded root. Returns false if there were
   * none.
   */
  #exchangeLocally(now: number): boolean {
    if (this.#local === undefined) return false;
    const { uplink, root } = this.#local;
    const frames = uplink.flush(now);
    for (const frame of frames) root.handle({ type: 'frame', node: this.#sector.node, frame }, now);
    const effects = root.poll(now);
    for (const effect of effects) {
      if (effect.type === 'send') uplink.receive(effect.frame, now);
      else this.#sector.emit(effect);
    }
    return frames.length + effects.length > 0;
  }

  #onRootMessage({ uplink, requests }: RootConnection, message: RootToSector, now: number): void {
    switch (message.type) {
      case 'invite': {
        const run =
          this.#runs.get(message.run) ?? new SectorRun(this.#sector, uplink, message, now);
        this.#runs.set(message.run, run);
        if (run.present !== undefined) this.#sendPresence(uplink, run.present);
        return uplink.send(run.offer);
      }
      case 'plan':
      case 'decide': {
        const run = this.#runs.get(message.run);
        if (run === undefined) return uplink.send({ type: 'forgotten', run: message.run });
        return message.type === 'plan' ? run.plan(message, now) : run.decide(uplink, message, now);
      }
      case 'resume':
        return uplink.send({
          type: 'resumed',
          run: message.run,
          state: this.#runs.get(message.run)?.resume(uplink, now) ?? null,
        });
      case 'conclude':
        return this.#runs.get(message.run)?.stopWaiting();
      case 'sizes':
        this.#knownSectorSizes = message.sizes;
        return;
      case 'release':
        return this.#forget(message.run);
      case 'survey': {
        if (message.away !== undefined) this.#sendPresence(uplink, this.#sector.roster.names());
        // Reply on this link only, because the root on a later link may reuse the query number.
        const { link } = uplink;
        return this.#survey(message, now, ({ query, members: all, sectors }) => {
          for (const members of chunks(all)) {
            link.send({ type: 'members', query, members, isLast: false });
          }
          link.send({ type: 'members', query, members: [], sectors, isLast: true });
        });
      }
      default:
        return requests.receive(message);
    }
  }

  #onHostMessage(host: string, message: unknown, now: number): void {
    const { roster, hosts } = this.#sector;
    if (!isHostMessage(message)) return this.#dropHost(host, 'it sent an invalid message', now);
    if (message.type === 'join') {
      const members: string[] = [];
      const taken: string[] = [];
      for (const spec of message.members) {
        const verdict = this.#options.screen?.(host, spec.name) ?? null;
        const hasJoined =
          verdict !== 'refused' &&
          roster.join(host, spec, this.#options.probationUntil?.(spec.name));
        if (hasJoined && verdict !== null) roster.setSharedQuarantine(spec.name, verdict);
        (hasJoined ? members : taken).push(spec.name);
      }
      hosts.send(host, { type: 'joined', members, taken });
    } else if (message.type === 'leave') {
      for (const name of message.members) roster.leave(host, name);
    } else if (this.#runs.get(message.run)?.receive(host, message, now) === false) {
      this.#dropHost(host, 'it reported something that it was not asked to do', now);
    }
  }

  #dropHost(host: string, reason: string, now: number): void {
    this.#sector.remotePaths.delete(host);
    this.#sector.hosts.close(host, now);
    this.#sector.emit({ type: 'drop-host', host, reason });
  }

  /**
   * Answers a survey from this sector's roster, after healing or quarantining the selected members
   * if it asks for that.
   */
  #survey(request: SurveyRequest, now: number, reply: (answer: SurveyAnswer) => void): void {
    const { query, selection, heal, quarantine = false, health = false } = request;
    const { roster, store, node, remotePaths, emit } = this.#sector;
    if (request.claimedBy === node) return reply({ type: 'members', query, members: [] });
    if (request.claimedBy !== undefined) {
      const held =
        request.isRefusable === true
          ? roster.select(selection).filter(({ host }) => remotePaths.has(host))
          : [];
      emit({
        type: 'claimed',
        names: selection.members ?? [],
        refusable: new Set(held.map(({ name }) => name)),
      });
      return reply({ type: 'members', query, members: this.#listing(now).members(held) });
    }
    const selected = heal
      ? roster.heal(selection)
      : quarantine
        ? roster.quarantine(selection)
        : roster.select(selection);
    const listed = health
      ? selected.filter((member) => member.quarantine?.conflict !== undefined)
      : request.outline === true
        ? outline(selected)
        : selected;
    const listing = this.#listing(now);
    const members = request.grouped === true ? listing.groups(listed) : listing.members(listed);
    if (!heal && !quarantine && !health) return reply({ type: 'members', query, members });
    // `absent` names quarantined members that are not connected: all of them for a health query,
    // and the healed ones for a heal.
    const sector = {
      ...roster.health(now),
      absent: heal ? roster.healAbsent(selection) : quarantine ? [] : roster.absent(),
      duplicates: this.#options.duplicates?.() ?? [],
      ...(request.summaries === true && { clusterSummaries: listing.summaries() }),
    };
    const answer = (): void =>
      reply({
        type: 'members',
        query,
        members,
        sectors: [{ ...sector, ...(store.error !== undefined && { storeError: store.error }) }],
      });
    if (!heal && !quarantine) return answer();
    store.touch();
    this.#pendingReplies.push(answer);
  }

  #listing(now: number): Listing {
    return new Listing(this.#sector, this.#remote?.uplink.link, now);
  }
}
