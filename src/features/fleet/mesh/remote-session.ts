/**
 * What a node adds to the connection of a client on another machine, which it does not trust: admission by token, the limits of
 * that token, the lease, and the measurements of latency and clock. See docs/reference/member-protocol.md.
 */
import { createHmac, createSecretKey, type KeyObject, timingSafeEqual } from 'node:crypto';
import { errorMessage, getField, InvalidDataError } from '../../../core/kernel/index.ts';
import { oneWayDelays, type RemotePath } from '../../mesh/core/index.ts';
import type { MemberGrant, MemberTokenCheck } from '../users/token-types.ts';
import { Alarm } from './alarm.ts';
import type { ClientLine, JoinLine, NodeLine, PingLine, SpendLine } from './member-lines.ts';
import type { NameHolder, RemoteMembers } from './remote-members.ts';
import type { Sector } from './sector.ts';

/** The limit for a node, and for all that one connection joins during its life. */
const MEMBERS_MAX = 100_000;
const DECLARATION_CHARS_MAX = 4_096;
const OPEN_SPENDS_MAX = 1_024;
/** For how many leases a connection may be without members. */
const IDLE_LEASES_MAX = 10;
const ROUND_TRIPS_KEPT = 8;
/** How often the token is checked again, because the fleet's secret may have been replaced. */
const RECHECK_MS = 10_000;
const TICKET_MS = 86_400_000;
/** Smaller changes of a measurement are not passed on, because each one wakes the coordinator. */
const [NOISE_MS, NOISE_SHARE] = [2, 0.1];

export interface SessionConnection {
  send(line: NodeLine): void;
  /** Handles a line that has passed the checks. */
  apply(line: ClientLine): void | Promise<void>;
  onAdmitted(grant: MemberGrant): void;
  /** Calls `join` with the names that the connection's key allows, unless the connection closes first. */
  admitNames(names: readonly string[], join: (names: readonly string[]) => void): void | Promise<void>;
  /** Sends an error, closes the connection and calls `close`. */
  end(code: string, message: string): void;
}

export class RemoteSession implements NameHolder {
  readonly #token: string;
  readonly #sector: Sector;
  readonly #members: RemoteMembers;
  readonly #connection: SessionConnection;
  readonly #leaseEnd: Alarm;
  readonly #names = new Set<string>();
  readonly #roundTripsMs: number[] = [];
  #admission: Exclude<MemberTokenCheck, string> | null = null;
  #ticketKey: KeyObject | null = null;
  #path: RemotePath | null = null;
  #onPath: (path: RemotePath) => void = () => {};
  #recheckAt = Infinity;
  #hadMembersAt = performance.now();
  #joinedCount = 0;
  #openSpends = 0;
  #isClosed = false;

  constructor(token: string, sector: Sector, members: RemoteMembers, connection: SessionConnection) {
    this.#token = token;
    this.#sector = sector;
    this.#members = members;
    this.#connection = connection;
    this.#leaseEnd = new Alarm(
      () => performance.now(),
      () => this.#expire(),
      'coarse',
    );
    this.#checkToken();
  }

  /** Throws for a line that the protocol does not allow at this point. */
  receive(line: ClientLine): void | Promise<void> {
    if (this.#admission === null || line.type === 'admit' || line.type === 'hello' || line.type === 'frame')
      throw new InvalidDataError(`a ${line.type} line is not expected on this connection`);
    const { grant } = this.#admission;
    if (line.type === 'ping') return this.#ping(line, grant);
    if (line.type === 'join') return this.#join(line, grant);
    if (line.type === 'spend') return this.#spend(line);
    if (line.type === 'identify' || line.type === 'key') return this.#connection.apply(line);
    if (this.#path === null) throw new InvalidDataError(`a ${line.type} line is not expected before join`);
    if (line.type === 'leave') this.release(line.members);
    return this.#connection.apply(line);
  }

  /** Calls `listener` with the measurements, now and whenever they change. */
  reportPathTo(listener: (path: RemotePath) => void): void {
    this.#onPath = listener;
    listener(this.#path!);
  }

  /** Whether a line that is sent now can be expected to arrive by `at`. */
  canReachBy(at: number): boolean {
    return this.#sector.clock() + Math.min(...this.#roundTripsMs) / 2 <= at;
  }

  /** Proof that the client took part in the operation `id`. Any node can check it, because the client may have reconnected. */
  ticket(id: string, expiresAt: number = Date.now() + TICKET_MS): string {
    // `createHmac` is several times faster with a `KeyObject`.
    this.#ticketKey ??= createSecretKey(this.#admission!.ticketKey);
    return `${expiresAt}.${createHmac('sha256', this.#ticketKey).update(`${expiresAt} ${id}`).digest('base64url')}`;
  }

  spendEnded(isDurable: boolean): void {
    this.#openSpends -= 1;
    // The client repeats the report on its next connection.
    if (!isDurable) this.#connection.end('unavailable', 'the node could not record what was spent');
  }

  release(names: Iterable<string>): void {
    for (const name of names) if (this.#names.delete(name)) this.#members.release(name);
  }

  replace(name: string): void {
    this.#connection.end('replaced', `a newer connection has joined as ${name}`);
  }

  endIfRevoked(): void {
    if (this.#admission !== null) this.#refuseRevoked(this.#admission.grant);
  }

  close(): void {
    this.#isClosed = true;
    this.#leaseEnd.set(null);
    this.release(this.#names);
  }

  /** Returns whether the token is revoked, and the connection has ended. */
  #refuseRevoked({ id }: MemberGrant): boolean {
    if (this.#sector.keys.registry.state.revokedAt(id) === null) return false;
    this.#connection.end('unauthenticated', `the token is revoked: its id is ${id}`);
    return true;
  }

  #checkToken(): void {
    this.#recheckAt = Infinity;
    this.#members.checkToken(this.#token).then(
      (check) => this.#applyCheck(check),
      (error: unknown) => {
        this.#recheckAt = performance.now() + RECHECK_MS;
        if (this.#admission !== null || this.#isClosed) return;
        // The cause may name files and hosts, and the client is not authenticated.
        this.#sector.warn(`a member token could not be checked: ${errorMessage(error)}`);
        this.#connection.end('unavailable', "the node cannot check tokens now; the fleet's log has the cause");
      },
    );
  }

  #applyCheck(check: MemberTokenCheck): void {
    if (this.#isClosed) return;
    if (check === 'invalid') return this.#connection.end('unauthenticated', 'the token is invalid');
    if (check === 'expired') return this.#connection.end('token-expired', 'the token has expired');
    if (this.#refuseRevoked(check.grant)) return;
    this.#recheckAt = performance.now() + RECHECK_MS;
    if (this.#admission !== null) return;
    if (!this.#sector.guard.isInformed()) return this.#connection.end('unavailable', 'the node has no lease');
    this.#admission = check;
    this.#connection.onAdmitted(check.grant);
    const { leaseMs } = check.grant;
    this.#leaseEnd.set(performance.now() + leaseMs);
    this.#connection.send({ type: 'admitted', leaseMs });
  }

  /** The client counts its lease from when it sent the ping, so it stops before the node drops it. */
  #ping(line: PingLine, grant: MemberGrant): void {
    const remainingMs = grant.expiresAt - Date.now();
    if (remainingMs <= 0) return this.#expire();
    if (this.#names.size > 0) this.#hadMembersAt = performance.now();
    if (performance.now() > this.#hadMembersAt + IDLE_LEASES_MAX * grant.leaseMs)
      return this.#connection.end('lease-ended', `the connection has had no members for ${IDLE_LEASES_MAX} leases`);
    const leaseMs = this.#sector.guard.isInformed() ? Math.min(grant.leaseMs, remainingMs) : 0;
    if (leaseMs > 0) {
      this.#leaseEnd.set(performance.now() + leaseMs);
      this.#members.noteLease(grant.leaseMs);
    }
    this.#connection.send({ type: 'pong', sent: line.sent, at: this.#sector.clock(), leaseMs });
    this.#measure(line, grant.leaseMs);
    if (performance.now() >= this.#recheckAt) this.#checkToken();
  }

  /** A round trip cannot exceed the lease, so a larger claim is cut to that. */
  #measure({ roundTripMs, offsetMs = 0, boundMs }: PingLine, leaseMs: number): void {
    if (roundTripMs === undefined) return;
    if (this.#roundTripsMs.push(Math.min(roundTripMs, leaseMs)) > ROUND_TRIPS_KEPT) this.#roundTripsMs.shift();
    const path = { ...oneWayDelays(this.#roundTripsMs), offsetMs, boundMs: Math.min(boundMs ?? roundTripMs / 2, leaseMs) };
    const before = this.#path;
    const noiseMs = NOISE_MS + NOISE_SHARE * path.delayMs;
    const keys = ['delayMs', 'slowDelayMs', 'offsetMs', 'boundMs'] as const;
    if (before !== null && this.#joinedCount > 0 && keys.every((key) => Math.abs(path[key] - before[key]) <= noiseMs)) return;
    this.#path = path;
    this.#onPath(path);
  }

  #expire(): void {
    if (Date.now() >= this.#admission!.grant.expiresAt) this.#connection.end('token-expired', 'the token has expired');
    else this.#connection.end('lease-ended', 'the lease was not renewed in time');
  }

  #join(line: JoinLine, grant: MemberGrant): void | Promise<void> {
    if (this.#path === null) throw new InvalidDataError('join must follow a ping that has "roundTripMs"');
    const { members, ...declaration } = line;
    this.#joinedCount += members.length;
    if (JSON.stringify(declaration).length > DECLARATION_CHARS_MAX)
      return this.#connection.end('overloaded', `the contracts and labels of a join exceed ${DECLARATION_CHARS_MAX} characters`);
    if (Math.max(this.#joinedCount, this.#members.size + members.length) > MEMBERS_MAX)
      return this.#connection.end('overloaded', `a node takes at most ${MEMBERS_MAX} remote members`);
    const excess = findExcess(line, grant);
    if (excess !== null) return this.#connection.end('forbidden', `the token does not allow ${excess}`);
    // The key is checked first, because a claim disconnects the name's present holder.
    return this.#connection.admitNames(members, (allowed) => this.#claim({ ...line, members: allowed }, grant));
  }

  #claim(line: JoinLine, grant: MemberGrant): void {
    const { members } = line;
    const added = members.filter((name) => !this.#names.has(name) && this.#names.add(name));
    this.#members.claim(this, added).then(
      () => {
        // Names may have left in the meantime.
        const remaining = members.filter((name) => this.#names.has(name));
        if (remaining.length > 0)
          void this.#connection.apply({ ...line, members: remaining, labels: grant.labels ?? line.labels ?? {} });
      },
      (error: unknown) => this.#connection.end('unavailable', errorMessage(error)),
    );
  }

  #spend(line: SpendLine): void {
    const { id, key, ticket = '' } = line;
    const expiresAt = Number.parseInt(ticket, 10);
    const [given, expected] = [Buffer.from(ticket), Buffer.from(this.ticket(id, expiresAt))];
    if (key === undefined || !(Date.now() < expiresAt) || given.length !== expected.length || !timingSafeEqual(given, expected)) {
      const message = `the spending on ${id} was not recorded: it needs a key and a current ticket of that operation`;
      return this.#connection.send({ type: 'error', code: 'invalid-spend', message, key });
    }
    if (++this.#openSpends > OPEN_SPENDS_MAX)
      return this.#connection.end('overloaded', `at most ${OPEN_SPENDS_MAX} spend lines may be unconfirmed`);
    void this.#connection.apply(line);
  }
}

/** Describes the first thing in the line that the token does not cover, or returns null. */
function findExcess({ members, actions = [], offers = [], labels = {} }: JoinLine, grant: MemberGrant): string | null {
  const names = new Set(grant.members);
  const prefixes = grant.members.filter((one) => one.endsWith('*')).map((one) => one.slice(0, -1));
  const name = members.find((one) => !names.has(one) && !prefixes.some((prefix) => one.startsWith(prefix)));
  if (name !== undefined) return `the name ${name}`;
  const contract = [...actions, ...offers].find(
    (type) => grant.contracts?.some((one) => one === type || one === type.split('.')[2]) === false,
  );
  if (contract !== undefined) return `the contract ${contract}`;
  const label = Object.entries(labels).find(
    ([key, value]) => grant.labels !== undefined && getField(grant.labels, key) !== value,
  );
  return label === undefined ? null : `the label ${label.join('=')}`;
}
