/**
 * The fleet's side of one connection to its member socket, over which another process joins the
 * mesh to take part in coordinated actions and gathers. Nothing that a client sends affects another
 * connection.
 *
 * There are two kinds of client. A plain client speaks the documented JSON-lines protocol, and is
 * served by a `LineHost`. The library function `joinMesh` instead exchanges frames, the mesh's
 * internal messages. A plain client that begins with `admit` is remote: the HTTP server relays its
 * WebSocket, and a `RemoteSession` checks each of its lines.
 *
 * A veto is a halt or a policy that forbids a member to act; `VetoWatch` reports vetoes.
 */
import { randomUUID } from 'node:crypto';
import type { Duplex } from 'node:stream';
import {
  InvalidDataError,
  type Json,
  errorMessage,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import type { Frame, SectorToHost } from '../core/index.ts';
import type { Enrolment } from '../../keys/key-rows.ts';
import { SignedConnection } from '../../keys/signed-connection.ts';
import { SignatureError } from '../../keys/verify.ts';
import { truncateReason } from '../action-runner.ts';
import type { AnsweredCall, CallOptions } from '../gather/answerers.ts';
import type { MemberTask } from '../guard.ts';
import { LineHost, type RemotePeer } from './line-host.ts';
import { LINE_BYTES_MAX, readLines, writeLine } from './lines.ts';
import {
  type AskLine,
  type ClientLine,
  type NodeLine,
  parseClientLine,
  reservedAmong,
  type SpendLine,
} from './member-lines.ts';
import { MembershipQueue } from './membership-queue.ts';
import type { Credentials } from './remote-admission.ts';
import type { RemoteMembers } from './remote-members.ts';
import { RemoteSession } from './remote-session.ts';
import type { HostLink, Sector } from '../sector.ts';
import { VetoWatch } from '../veto-watch.ts';

/** A client is disconnected when more than this many bytes are waiting for it to read. */
const UNREAD_BYTES_MAX = 8 * LINE_BYTES_MAX;
/**
 * How long after an action's target time vetoes are still sent. A member may commit late, so a veto
 * can still stop it.
 */
const WATCH_AFTER_MS = 1_000;

/**
 * A call of the gather `id` that `member` has not answered yet. The reply's success or failure is
 * appended to `answered`.
 */
interface OpenCall {
  readonly id: string;
  readonly member: string;
  readonly answered: AnsweredCall[] | undefined;
  readonly statements: CallOptions['statements'];
  resolve(value: unknown): void;
  reject(error: Error): void;
}

export type MemberSocket = Duplex & { destroySoon(): void };

/** The client is this node's relay for the function member that is registered as `key`. */
export interface Relayed {
  readonly key: string;
  readonly peer: RemotePeer;
}

export class MemberConnection {
  /**
   * Identifies this connection. A member that answers gathers has this id in one of its labels, so
   * that its calls are routed here.
   */
  id: string = randomUUID();
  readonly #socket: MemberSocket;
  readonly #sector: Sector;
  /**
   * At most one of `#lines` and `#frames` is set: `#lines` for a plain client, and `#frames` for a
   * `joinMesh` client.
   */
  #lines: LineHost | null = null;
  #frames: { readonly link: HostLink; readonly watch: VetoWatch } | null = null;
  readonly #calls = new Map<number, OpenCall>();
  #lastCall = 0;
  #batch: AskLine | null = null;
  readonly #remoteMembers: RemoteMembers;
  #remote: RemoteSession | null = null;
  /** `#remote`, or the relay of a function member. */
  #peer: RemotePeer | null;
  /** For a remote client: cancels the open calls that a halt or a policy forbids. */
  #callWatch: VetoWatch | null = null;
  readonly #signing: SignedConnection;
  readonly #membership = new MembershipQueue((error) => this.#fail(error));
  #isFirstLine = true;
  #isClosed = false;

  constructor(
    socket: MemberSocket,
    sector: Sector,
    remoteMembers: RemoteMembers,
    relayed?: Relayed,
  ) {
    this.#peer = relayed?.peer ?? null;
    this.#remoteMembers = remoteMembers;
    this.#socket = socket;
    this.#sector = sector;
    this.#signing = new SignedConnection(sector.keys, {
      send: (line) => this.#send(line),
      end: (code, message) => this.#end(code, message),
      isOpenCall: (call) => this.#calls.has(call),
      answer: (call, value, statement) => {
        this.#calls.get(call)?.statements.add(statement);
        this.#settleCall(call, value, undefined);
      },
      commit: (run, member, at) => this.#lines?.report({ type: 'committed', run, member, at }),
    });
    this.#signing.registration = relayed?.key ?? null;
    socket.once('close', () => this.#handleClose());
    readLines(socket, (text) => {
      if (this.#isClosed) return;
      if (text === null) {
        return this.#refuseLine('line-too-long', `a line must be at most ${LINE_BYTES_MAX} bytes`);
      }
      try {
        const line = parseClientLine(text);
        if (line.type === 'key' || line.type === 'join' || line.type === 'leave') {
          this.#membership.add({
            isJoin: line.type === 'join',
            chars: text.length,
            run: () => this.#receive(line),
          });
        } else {
          void this.#receive(line);
        }
      } catch (error) {
        this.#fail(error);
      }
    });
  }

  /**
   * Calls a member for a gather. The calls of one gather that are made in the same tick are sent as
   * one line.
   */
  ask(
    member: string,
    { id, type, payload }: MemberTask,
    { signal, calls: answered, statements }: CallOptions,
  ): Promise<unknown> {
    if (this.#isClosed) return Promise.reject(new Error('its process has left the mesh'));
    const call = ++this.#lastCall;
    if (this.#batch?.id !== id) {
      const batch: AskLine = (this.#batch = {
        type: 'ask',
        id,
        contract: type,
        payload,
        ticket: this.#remote?.ticket(id),
        calls: [],
      });
      queueMicrotask(() => {
        this.#batch = null;
        this.#send({ ...batch, ...this.#signing.signAsk(batch) });
        this.#watchCalls(batch);
      });
    }
    this.#batch.calls.push({ call, member });
    return new Promise((resolve, reject) => {
      this.#calls.set(call, { id, member, answered, statements, resolve, reject });
      signal.addEventListener('abort', () => {
        if (this.#calls.delete(call)) queueMicrotask(() => this.#send({ type: 'cancel', call }));
        reject(signal.reason);
      });
    });
  }

  /** Fails the open calls of the gather `id`, by default those of all members. */
  failCalls(id: string, reason: string, members?: ReadonlySet<string>): void {
    for (const [call, open] of this.#calls) {
      if (open.id !== id || members?.has(open.member) === false) continue;
      this.#calls.delete(call);
      queueMicrotask(() => this.#send({ type: 'cancel', call }));
      open.reject(new Error(reason));
    }
  }

  endIfTokenRevoked(): void {
    if (!this.#isClosed) this.#remote?.endIfRevoked();
  }

  #watchCalls({ id, contract: type, payload, calls }: AskLine): void {
    if (this.#peer === null || this.#isClosed) return;
    const { guard, clock } = this.#sector;
    this.#callWatch ??= new VetoWatch(guard, clock, (gather, names, reason) =>
      this.failCalls(gather, reason, new Set(names)),
    );
    const names = calls.map(({ member }) => member);
    this.#callWatch.add(id, { id, type, payload }, names, Infinity);
    this.#callWatch.keepWhile(id, () => {
      for (const open of this.#calls.values()) if (open.id === id) return true;
      return false;
    });
  }

  /**
   * Records what members spent on the operation `id`. A report with an idempotency `key` gets a
   * `spent` line once it is durable.
   */
  #spend({ id, key, tokens = 0, usd = 0 }: SpendLine): void {
    const { spending } = this.#sector;
    if (key === undefined) return spending.reports.add(id, { tokens, usd });
    const charging = spending.charge({ id, key, tokens, usd });
    spending.reports.track(
      id,
      charging.then((isDurable) => {
        if (isDurable) this.#send({ type: 'spent', key });
        return this.#remote?.spendEnded(isDurable);
      }),
    );
  }

  /** Returns a promise only for a `key` or `join` line that has to wait for the key registry. */
  #receive(line: ClientLine): void | Promise<void> {
    if (this.#isClosed) return;
    const isFirst = this.#isFirstLine;
    this.#isFirstLine &&= line.type === 'spend' || line.type === 'answer';
    if (this.#remote !== null) return this.#remote.receive(line);
    if (line.type === 'admit' && isFirst) return this.#admit(line);
    if (line.type === 'hello' && isFirst) return this.#welcome(line.host);
    if (line.type !== 'join' || this.#frames !== null) return this.#apply(line);
    return this.#admitNames(line.members, (members) => void this.#apply({ ...line, members }));
  }

  /** Calls `join` with those of the names that the connection's key, or its lack of one, allows. */
  #admitNames(
    names: readonly string[],
    join: (names: readonly string[]) => void,
    enrolment?: Enrolment,
  ): void | Promise<void> {
    const proceed = (allowed: readonly string[]): void =>
      this.#isClosed || allowed.length === 0 ? undefined : join(allowed);
    const admitted = this.#signing.admit(
      names,
      reservedAmong(names, this.#sector.agents),
      enrolment,
    );
    return admitted instanceof Promise ? admitted.then(proceed) : proceed(admitted);
  }

  #admit(credentials: Credentials): void {
    this.#remote = new RemoteSession(credentials, this.#sector, this.#remoteMembers, {
      send: (line) => this.#send(line),
      apply: (line) => this.#apply(line),
      onAdmitted: ({ issuedAt }) => void (this.#signing.issuedAt = issuedAt),
      key: () => this.#signing.key,
      admitNames: (names, join, enrolment) => this.#admitNames(names, join, enrolment),
      end: (code, message) => this.#end(code, message),
    });
    this.#peer = this.#remote;
  }

  #apply(line: ClientLine): void | Promise<void> {
    if (line.type === 'committed') this.#signing.refuseUnsigned('a commit');
    if (line.type === 'answer' && line.error === undefined) {
      this.#signing.refuseUnsigned('an answer');
    }
    if (line.type === 'spend') return this.#spend(line);
    if (line.type === 'answer') return this.#settleCall(line.call, line.value ?? null, line.error);
    if (line.type === 'frame' && this.#frames !== null) return this.#frames.link.send(line.frame);
    if (
      line.type === 'hello' ||
      line.type === 'frame' ||
      line.type === 'admit' ||
      line.type === 'ping' ||
      this.#frames !== null
    ) {
      throw new InvalidDataError(`a ${line.type} line is not expected on this connection`);
    }
    if (line.type === 'identify') return this.#signing.challenge();
    if (line.type === 'key') return this.#signing.identify(line);
    if (line.type === 'signed') return this.#signing.receive(line);
    this.#lines ??= new LineHost(
      this.#sector,
      this.id,
      (sent) => this.#send(sent),
      (reason) => this.#end('invalid-line', reason),
      this.#peer,
      this.#signing,
    );
    if (line.type === 'join') {
      this.#lines.join(line);
    } else if (line.type === 'leave') {
      this.#lines.leave(line.members);
    } else if (line.type !== 'all-prepared') {
      this.#lines.report(line);
    } else {
      for (const member of line.members) {
        this.#lines.report({ type: 'prepared', run: line.run, member });
      }
    }
  }

  #settleCall(call: number, value: Json, error: string | undefined): void {
    const waiting = this.#calls.get(call);
    this.#calls.delete(call);
    waiting?.answered?.push({ name: waiting.member, isFault: error !== undefined });
    if (error === undefined) waiting?.resolve(value);
    else waiting?.reject(new Error(this.#peer === null ? error : truncateReason(error)));
  }

  /**
   * Answers the `hello` of a `joinMesh` client, and from then on forwards frames and vetoes to it.
   */
  #welcome(host: string): void {
    const { guard, clock, labels, agents } = this.#sector;
    const watch = new VetoWatch(guard, clock, (run, members, reason) =>
      this.#send({ type: 'veto', run, members, reason }),
    );
    const receive = (frame: Frame): void => {
      const message = frame.message as SectorToHost | undefined;
      // Check for vetoes first, so that a veto is sent ahead of the frame that it concerns.
      if (message?.type === 'prepare') {
        watch.add(
          message.run,
          { id: message.id, type: message.action, payload: message.payload },
          message.members,
          message.expiresAt,
        );
      }
      if (message?.type === 'decide') {
        if (message.decision === 'commit') watch.check(message.run);
        // After a decision to abort, `-Infinity` ends the watch at once.
        watch.endAt(
          message.run,
          message.decision === 'commit' ? message.at! + WATCH_AFTER_MS : -Infinity,
        );
      }
      this.#send({ type: 'frame', frame });
    };
    this.id = host;
    this.#frames = {
      watch,
      link: this.#sector.attach({
        receive,
        dropped: (reason) => this.#end('invalid-line', reason),
        holder: this.#signing,
      }),
    };
    this.#send({ type: 'welcome', labels, reserved: agents });
  }

  #send(line: NodeLine): void {
    if (this.#socket.writableLength <= UNREAD_BYTES_MAX) return writeLine(this.#socket, line);
    if (!this.#socket.destroyed) {
      this.#sector.warn(
        'a process of the mesh was disconnected, because it does not read its socket',
      );
    }
    this.#socket.destroy();
  }

  /** Handles what a line has thrown. */
  #fail(error: unknown): void {
    const message = errorMessage(error);
    if (error instanceof SignatureError) return this.#end('bad-signature', truncateReason(message));
    if (!(error instanceof SkeinError) || error.code.startsWith('invalid-')) {
      return this.#refuseLine('invalid-line', message);
    }
    this.#end(
      error.code.startsWith('key-') || error.code === 'overloaded' ? error.code : 'unavailable',
      message,
    );
  }

  #refuseLine(code: string, message: string): void {
    if (this.#remote === null) this.#send({ type: 'error', code, message });
    else this.#end(code, truncateReason(message));
  }

  /** Closes the connection. Its members leave at once, so that their names are free. */
  #end(code: string, message: string): void {
    this.#send({ type: 'error', code, message });
    this.#socket.destroySoon();
    this.#handleClose();
  }

  #handleClose(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#remote?.close();
    this.#callWatch?.close();
    this.#lines?.close();
    this.#frames?.watch.close();
    this.#frames?.link.detach();
    for (const waiting of this.#calls.values()) {
      waiting.reject(new Error('its process has left the mesh'));
    }
    this.#calls.clear();
  }
}
