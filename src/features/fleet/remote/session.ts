/**
 * One WebSocket connection of a remote member: admission, pings, and joining. Its `Work` runs the
 * user's functions under the connection's lease, which may outlast the connection itself.
 */
import { errorMessage, SkeinError } from '../../../core/kernel/errors.ts';
import { LineSigner } from '../keys/line-signer.ts';
import type { ClientLine, NodeLine } from '../mesh/members/member-lines.ts';
import { LeaseClock } from './lease.ts';
import { declaration, type MemberState, Work } from './work.ts';

const ADMISSION_MS = 10_000;
const SAMPLES_BEFORE_JOIN = 4;
const PINGS_PER_LEASE = 5;
/**
 * A message is sent once it is this long, so that many answers together do not exceed the node's
 * limit.
 */
const MESSAGE_CHARS = 2 ** 20;
/** How long `leave` waits for running functions, unconfirmed spending and the node. */
const LEAVE_MS = 2_000;
const NOT_OPENED =
  'it cannot be reached, its certificate is not trusted, or it refuses this origin or WebSockets';

export class NodeConnection {
  isJoined = false;
  /** Whether the WebSocket has failed without opening. */
  wasRefused = false;
  readonly #disconnected = Promise.withResolvers<SkeinError>();
  readonly #finished = Promise.withResolvers<void>();
  readonly #socketClosed = Promise.withResolvers<void>();
  /** Resolves with the reason when the connection has ended. */
  readonly disconnected: Promise<SkeinError> = this.#disconnected.promise;
  /** Resolves when no more work starts under its lease. */
  readonly finished: Promise<void> = this.#finished.promise;
  readonly #origin: string;
  readonly #state: MemberState;
  readonly #onJoined: () => void;
  readonly #socket: WebSocket;
  readonly #lease = new LeaseClock(() => this.#ping());
  readonly #work: Work;
  readonly #signer: LineSigner;
  /** The clock must be measured, and the key accepted. */
  #stepsBeforeJoin = 2;
  #unjoined: number;
  #outgoing = '';
  /** Consecutive votes of one run, which follow `#outgoing` as one line. */
  #votes: {
    readonly type: 'all-prepared';
    readonly run: string;
    readonly members: string[];
  } | null = null;
  #isOpen = true;
  #pingTimer: ReturnType<typeof setInterval> | undefined;
  /** Ends the admission at first, and then the lease. */
  #deadline: ReturnType<typeof setTimeout>;

  constructor(url: string, token: string | undefined, state: MemberState, onJoined: () => void) {
    this.#origin = new URL(url).origin;
    this.#state = state;
    this.#onJoined = onJoined;
    this.#unjoined = state.options.members.length;
    this.#signer = new LineSigner(state.key, {
      send: (line) => this.#send(line),
      onIdentified: () => this.#joinWhenReady(),
      fail: (error) => this.#end('unavailable', `signing failed: ${errorMessage(error)}`),
    });
    this.#work = new Work(state, this.#lease, (line) => this.#signer.send(line));
    const socket = (this.#socket = new WebSocket(url));
    this.#deadline = setTimeout(
      () => this.#end('unavailable', `no answer within ${ADMISSION_MS} ms`),
      ADMISSION_MS,
    );
    let hasOpened = false;
    const onClosed = (): void => {
      this.#socketClosed.resolve();
      if (this.#isOpen) this.wasRefused = !hasOpened;
      this.#disconnect('unavailable', hasOpened ? 'the connection was closed' : NOT_OPENED);
    };
    socket.addEventListener('open', () => {
      hasOpened = true;
      socket.send(
        `${JSON.stringify({ type: 'admit', token, keys: state.key.current.publicKeys })}\n`,
      );
    });
    socket.addEventListener('message', ({ data }) => this.#read(String(data)));
    socket.addEventListener('error', onClosed);
    socket.addEventListener('close', onClosed);
  }

  async leave(): Promise<void> {
    const { options, spending } = this.#state;
    const limit = Promise.withResolvers<void>();
    const timer = setTimeout(limit.resolve, LEAVE_MS);
    await Promise.race([
      this.#work
        .stop('the member left')
        .then(() => Promise.all([spending.pending(), this.#signer.idle()])),
      limit.promise,
    ]);
    if (this.isJoined) this.#send({ type: 'leave', members: options.members });
    this.#end('closed', 'the member left');
    await Promise.race([this.#socketClosed.promise, limit.promise]);
    clearTimeout(timer);
  }

  #read(text: string): void {
    try {
      for (const line of text.split('\n')) {
        if (this.#isOpen && line !== '') this.#receive(JSON.parse(line) as NodeLine);
      }
    } catch (error) {
      this.#end('unavailable', `it does not speak the member protocol: ${errorMessage(error)}`);
    }
  }

  #receive(line: NodeLine): void {
    const { spending, report, key } = this.#state;
    this.#signer.receive(line);
    if (line.type === 'admitted') {
      key.onRotated = () => this.#signer.identify();
      this.#signer.identify();
      this.#pingTimer = setInterval(() => this.#ping(), line.leaseMs / PINGS_PER_LEASE);
      this.#ping();
    } else if (line.type === 'pong') {
      this.#renew(line);
    } else if (line.type === 'joined') {
      this.#unjoined -= line.members.length;
      this.isJoined = this.#unjoined === 0;
      if (this.isJoined) this.#onJoined();
    } else if (line.type === 'spent') {
      spending.settle(line.key);
    } else if (line.type !== 'error') {
      this.#work.receive(line);
    } else if (line.code === 'invalid-spend') {
      spending.settle(line.key ?? '');
      report(new SkeinError(line.code, line.message));
    } else {
      this.#end(line.code, line.message);
    } // the node is there and has dropped the members, so the lease ends too
  }

  #renew(pong: Extract<NodeLine, { type: 'pong' }>): void {
    const lease = this.#lease;
    // After a stall, this line may be read before the timer fires. A lease that has ended is not
    // revived.
    if (lease.until > -Infinity && performance.now() >= lease.until) return this.#endLease();
    lease.pong(pong);
    if (pong.leaseMs > 0) {
      clearTimeout(this.#deadline);
      this.#deadline = setTimeout(() => this.#endLease(), lease.until - performance.now());
    }
    if (lease.samples <= SAMPLES_BEFORE_JOIN) this.#ping();
    if (lease.samples === SAMPLES_BEFORE_JOIN) this.#joinWhenReady();
    this.#state.key.rotateIfDue();
  }

  #joinWhenReady(): void {
    if (--this.#stepsBeforeJoin > 0) return;
    const { options } = this.#state;
    this.#state.spending.connect((line) => this.#send(line));
    this.#send({ type: 'join', members: options.members, ...declaration(options) });
  }

  #ping(): void {
    this.#send(this.#lease.ping());
    this.#flush();
  }

  #send(line: ClientLine): void {
    if (!this.#isOpen) return;
    if (this.#outgoing === '' && this.#votes === null) queueMicrotask(() => this.#flush());
    if (line.type === 'prepared' && line.run === this.#votes?.run) {
      return void this.#votes.members.push(line.member);
    }
    this.#appendVotes();
    if (line.type === 'prepared') {
      this.#votes = { type: 'all-prepared', run: line.run, members: [line.member] };
    } else {
      this.#outgoing += `${JSON.stringify(line)}\n`;
    }
    if (this.#outgoing.length >= MESSAGE_CHARS) this.#flush();
  }

  #appendVotes(): void {
    if (this.#votes !== null) this.#outgoing += `${JSON.stringify(this.#votes)}\n`;
    this.#votes = null;
  }

  #flush(): void {
    this.#appendVotes();
    if (this.#outgoing !== '' && this.#socket.readyState === WebSocket.OPEN) {
      this.#socket.send(this.#outgoing);
    }
    this.#outgoing = '';
  }

  #endLease(): void {
    this.#end('lease-ended', 'the lease was not renewed in time, or the token has expired');
  }

  /** Ends the connection, the lease and all work. */
  #end(code: string, message: string): void {
    this.#lease.end();
    void this.#work.stop(message);
    this.#disconnect(code, message);
    clearTimeout(this.#deadline);
    this.#finished.resolve();
  }

  /** Ends the connection. What has its decision goes on until the lease ends. */
  #disconnect(code: string, message: string): void {
    if (!this.#isOpen) return;
    this.#flush();
    this.#isOpen = this.isJoined = false;
    clearInterval(this.#pingTimer);
    this.#state.spending.connect(null);
    this.#socket.close();
    this.#disconnected.resolve(new SkeinError(code, `${this.#origin}: ${message}`));
    if (!this.#work.keepDecided(message)) this.#end(code, message);
  }
}
