/**
 * What a node adds to the connection of a client on another machine, which it does not trust: its
 * `Admission`, limits, the lease, and the measurements of latency and clock. See
 * design/formats/member-protocol.md.
 */
import { createHmac, createSecretKey, type KeyObject, timingSafeEqual } from 'node:crypto';
import { errorMessage, InvalidDataError } from '../../../../core/kernel/index.ts';
import { oneWayDelays, type RemotePath } from '../core/index.ts';
import { grantEnd } from '../../keys/enrolments.ts';
import type { Enrolment } from '../../keys/key-rows.ts';
import type { MemberGrant } from '../../users/token-types.ts';
import { Alarm } from '../alarm.ts';
import {
  type ClientLine,
  DECLARATION_CHARS_MAX,
  type JoinLine,
  type NodeLine,
  type PingLine,
  type SpendLine,
} from './member-lines.ts';
import { Admission, type Credentials, type JoinRefusal } from './remote-admission.ts';
import type { NameHolder, RemoteMembers } from './remote-members.ts';
import type { Sector } from '../sector.ts';

/** The limit for a node, and for all that one connection joins during its life. */
const MEMBERS_MAX = 100_000;
const OPEN_SPENDS_MAX = 1_024;
/** For how many leases a connection may be without members. */
const IDLE_LEASES_MAX = 10;
const ROUND_TRIPS_KEPT = 8;
/**
 * How often the token is checked again, because the fleet's secret may have been replaced. It then
 * enrols no more.
 */
const RECHECK_MS = 10_000;
const TICKET_MS = 86_400_000;
/** Smaller changes of a measurement are not passed on, because each one wakes the coordinator. */
const NOISE_MS = 2;
const NOISE_SHARE = 0.1;

export interface SessionConnection {
  send(line: NodeLine): void;
  /** Handles a line that has passed the checks. */
  apply(line: ClientLine): void | Promise<void>;
  onAdmitted(grant: MemberGrant): void;
  /** The key that the client has proved to have. */
  key(): string | null;
  /**
   * Calls `join` with the names that the connection's key allows, unless the connection closes
   * first.
   */
  admitNames(
    names: readonly string[],
    join: (names: readonly string[]) => void,
    enrolment: Enrolment,
  ): void | Promise<void>;
  /** Sends an error, closes the connection and calls `close`. */
  end(code: string, message: string): void;
}

export class RemoteSession implements NameHolder {
  aliveUntil = 0;
  readonly #credentials: Credentials;
  readonly #sector: Sector;
  readonly #members: RemoteMembers;
  readonly #connection: SessionConnection;
  readonly #leaseEnd: Alarm;
  readonly #names = new Set<string>();
  readonly #roundTripsMs: number[] = [];
  #admission: Admission | null = null;
  /**
   * Newest first. A connection outlasts the fleet's secret, and so must the tickets that it was
   * given.
   */
  readonly #ticketKeys: KeyObject[] = [];
  #path: RemotePath | null = null;
  #onPath: (path: RemotePath) => void = () => {};
  #recheckAt = Infinity;
  #hadMembersAt = performance.now();
  #joinedCount = 0;
  #openSpends = 0;
  #isClosed = false;

  constructor(
    credentials: Credentials,
    sector: Sector,
    members: RemoteMembers,
    connection: SessionConnection,
  ) {
    this.#credentials = credentials;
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
    if (
      this.#admission === null ||
      line.type === 'admit' ||
      line.type === 'hello' ||
      line.type === 'frame'
    ) {
      throw new InvalidDataError(`a ${line.type} line is not expected on this connection`);
    }
    const { grant } = this.#admission;
    if (line.type === 'ping') return this.#ping(line, grant);
    if (line.type === 'join') return this.#join(line);
    if (line.type === 'spend') return this.#spend(line);
    if (line.type === 'identify' || line.type === 'key') return this.#connection.apply(line);
    if (this.#path === null) {
      throw new InvalidDataError(`a ${line.type} line is not expected before join`);
    }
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

  /**
   * Proof that the client took part in the operation `id`. Any node can check it, because the
   * client may have reconnected.
   */
  ticket(id: string): string {
    return signTicket(this.#ticketKeys[0]!, id, Date.now() + TICKET_MS);
  }

  spendEnded(isDurable: boolean): void {
    this.#openSpends -= 1;
    // The client repeats the report on its next connection.
    if (!isDurable) this.#connection.end('unavailable', 'the node could not record what was spent');
  }

  release(names: Iterable<string>): void {
    for (const name of names) if (this.#names.delete(name)) this.#members.release(this, name);
  }

  replace(name: string): void {
    this.#connection.end('replaced', `a newer connection has joined as ${name}`);
  }

  endIfRevoked(): void {
    this.#refuse(this.#admission?.refusal() ?? null);
  }

  close(): void {
    this.#isClosed = true;
    this.#leaseEnd.set(null);
    this.release(this.#names);
  }

  /** Returns whether there is a refusal, and the connection has ended. */
  #refuse(refusal: JoinRefusal | null): boolean {
    if (refusal !== null) this.#connection.end(refusal.code, refusal.message);
    return refusal !== null;
  }

  #checkToken(): void {
    this.#recheckAt = Infinity;
    this.#admit().catch((error: unknown) => {
      this.#recheckAt = performance.now() + RECHECK_MS;
      if (this.#admission !== null || this.#isClosed) return;
      // The cause may name files and hosts, and the client is not authenticated.
      this.#sector.warn(`a member token could not be checked: ${errorMessage(error)}`);
      this.#connection.end(
        'unavailable',
        "the node cannot check tokens now; the fleet's log has the cause",
      );
    });
  }

  async #admit(): Promise<void> {
    const check = await this.#members.checkToken(this.#credentials.token);
    const admission =
      this.#admission ??
      (await Admission.open(this.#sector.keys.registry, this.#credentials, check));
    if (this.#isClosed) return;
    if (!(admission instanceof Admission)) return void this.#refuse(admission);
    admission.update(check);
    if (this.#refuse(admission.refusal())) return;
    // `createHmac` is several times faster with a `KeyObject`.
    const ticketKey = createSecretKey(check.ticketKey);
    if (this.#ticketKeys[0]?.equals(ticketKey) !== true) this.#ticketKeys.unshift(ticketKey);
    this.#recheckAt = performance.now() + RECHECK_MS;
    if (this.#admission !== null) return;
    if (!this.#sector.guard.isInformed()) {
      return this.#connection.end('unavailable', 'the node has no lease');
    }
    this.#admission = admission;
    this.#connection.onAdmitted(admission.grant);
    const { leaseMs } = admission.grant;
    this.#leaseEnd.set(performance.now() + leaseMs);
    this.#connection.send({ type: 'admitted', leaseMs });
  }

  /**
   * The client counts its lease from when it sent the ping, so it stops before the node drops it.
   */
  #ping(line: PingLine, grant: MemberGrant): void {
    const remainingMs = grantEnd(grant) - Date.now();
    if (this.#refuse(this.#admission!.refusal())) return;
    this.aliveUntil = performance.now() + grant.leaseMs / 2;
    if (this.#names.size > 0) this.#hadMembersAt = performance.now();
    if (performance.now() > this.#hadMembersAt + IDLE_LEASES_MAX * grant.leaseMs) {
      return this.#connection.end(
        'lease-ended',
        `the connection has had no members for ${IDLE_LEASES_MAX} leases`,
      );
    }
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
    if (this.#roundTripsMs.push(Math.min(roundTripMs, leaseMs)) > ROUND_TRIPS_KEPT) {
      this.#roundTripsMs.shift();
    }
    const path = {
      ...oneWayDelays(this.#roundTripsMs),
      offsetMs,
      boundMs: Math.min(boundMs ?? roundTripMs / 2, leaseMs),
    };
    const before = this.#path;
    const noiseMs = NOISE_MS + NOISE_SHARE * path.delayMs;
    const keys = ['delayMs', 'slowDelayMs', 'offsetMs', 'boundMs'] as const;
    if (
      before !== null &&
      this.#joinedCount > 0 &&
      keys.every((key) => Math.abs(path[key] - before[key]) <= noiseMs)
    ) {
      return;
    }
    this.#path = path;
    this.#onPath(path);
  }

  #expire(): void {
    this.#refuse(
      this.#admission!.refusal() ?? {
        code: 'lease-ended',
        message: 'the lease was not renewed in time',
      },
    );
  }

  #join(line: JoinLine): void | Promise<void> {
    if (this.#path === null) {
      throw new InvalidDataError('join must follow a ping that has "roundTripMs"');
    }
    const { members, ...declaration } = line;
    this.#joinedCount += members.length;
    if (JSON.stringify(declaration).length > DECLARATION_CHARS_MAX) {
      return this.#connection.end(
        'overloaded',
        `the contracts and labels of a join exceed ${DECLARATION_CHARS_MAX} characters`,
      );
    }
    if (Math.max(this.#joinedCount, this.#members.size + members.length) > MEMBERS_MAX) {
      return this.#connection.end(
        'overloaded',
        `a node takes at most ${MEMBERS_MAX} remote members`,
      );
    }
    const enrolment = this.#admission!.join(line, this.#connection.key());
    if ('code' in enrolment) return void this.#refuse(enrolment);
    // The key is checked first, because a claim disconnects the name's present holder.
    return this.#connection.admitNames(
      members,
      (allowed) => this.#claim({ ...line, members: allowed, labels: enrolment.labels }),
      enrolment,
    );
  }

  #claim(line: JoinLine): void {
    const { members } = line;
    const added = members.filter((name) => !this.#names.has(name) && this.#names.add(name));
    this.#members.claim(this, added).then(
      ([kept]) => {
        if (kept !== undefined) {
          return this.#connection.end(
            'key-in-use',
            `another connection has joined as ${kept}, and keeps the name while it is alive`,
          );
        }
        // Names may have left in the meantime.
        const remaining = members.filter((name) => this.#names.has(name));
        if (remaining.length > 0) void this.#connection.apply({ ...line, members: remaining });
      },
      (error: unknown) => this.#connection.end('unavailable', errorMessage(error)),
    );
  }

  #spend(line: SpendLine): void {
    const { id, key, ticket = '' } = line;
    const expiresAt = Number.parseInt(ticket, 10);
    const given = Buffer.from(ticket);
    const isSignedBy = (ticketKey: KeyObject): boolean => {
      const expected = Buffer.from(signTicket(ticketKey, id, expiresAt));
      return given.length === expected.length && timingSafeEqual(given, expected);
    };
    if (key === undefined || !(Date.now() < expiresAt) || !this.#ticketKeys.some(isSignedBy)) {
      const message = `the spending on ${id} was not recorded: it needs a key and a current ticket of that operation`;
      return this.#connection.send({ type: 'error', code: 'invalid-spend', message, key });
    }
    if (++this.#openSpends > OPEN_SPENDS_MAX) {
      return this.#connection.end(
        'overloaded',
        `at most ${OPEN_SPENDS_MAX} spend lines may be unconfirmed`,
      );
    }
    void this.#connection.apply(line);
  }
}

function signTicket(key: KeyObject, id: string, expiresAt: number): string {
  return `${expiresAt}.${createHmac('sha256', key).update(`${expiresAt} ${id}`).digest('base64url')}`;
}
