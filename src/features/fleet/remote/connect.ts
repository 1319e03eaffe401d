/**
 * `connectMember`: validates its options, and keeps one `NodeConnection` with some node open until
 * the members leave. The files of this folder use only web-standard APIs.
 */
import { errorMessage, InvalidOptionError, SkeinError } from '../../../core/kernel/errors.ts';
import {
  checkOptions,
  is,
  type OptionRule,
  type OptionRules,
  TIMER_MS_MAX,
} from '../../../core/kernel/options.ts';
import { MemberKey } from '../keys/member-key.ts';
import { SigningKey } from '../keys/signing-key.ts';
import { checkDeclaration, JOIN_RULES, JOIN_TIMEOUT_MS } from '../mesh/members/join-options.ts';
import { CommitLog } from './commit-log.ts';
import { NodeConnection } from './session.ts';
import { PendingSpend } from './pending-spend.ts';
import type { ConnectedMember, ConnectMemberOptions, MemberContract } from './types.ts';
import { UpgradeProbe } from './upgrade-probe.ts';
import type { MemberState } from './work.ts';

const PATH = '/api/v1/members/connect';
const RETRY_MS_MIN = 250;
const RETRY_MS_MAX = 10_000;
/**
 * The backoff starts again only after a connection has lasted this long, so that two clients with
 * one name do not spin.
 */
const STABLE_MS = 10_000;
/** The refusals that the first connection does not retry. */
const PERMANENT: ReadonlySet<string> = new Set([
  'unauthenticated',
  'token-expired',
  'forbidden',
  'name-taken',
  'invalid-line',
  'key-mismatch',
  'key-revoked',
]);

export const aContract: OptionRule = is.rule(
  'a contract, or its type such as app.intent.switch.v1',
  (value) => {
    const type =
      typeof value === 'string' ? value : (value as { readonly type?: unknown } | null)?.type;
    return typeof type === 'string' && /^[^.]+\.[^.]+\.[^.]+\.v\d+$/.test(type);
  },
);
const RULES: OptionRules<ConnectMemberOptions> = {
  url: is.required((value, name) =>
    (Array.isArray(value) ? is.listOf(is.text, 1) : is.text)(value, name),
  ),
  // The rule does not print the value, which may be a secret.
  token: (value, name) =>
    typeof value === 'string' || typeof value === 'function'
      ? null
      : `"${name}" must be a string or a function`,
  members: is.required(is.listOf(is.text, 1)),
  key: is.anything, // `SigningKey.open` checks it
  labels: is.recordOf(is.string),
  actions: is.listOf(aContract),
  offers: is.listOf(aContract),
  ...JOIN_RULES,
};

/**
 * Makes this program one or many members of a fleet's mesh, over a WebSocket to any node. Resolves
 * once they have joined. They reconnect by themselves, and work only while a node renews their
 * lease.
 *
 * @throws SkeinError with the code `unauthenticated`, `token-expired` or `forbidden` for the token,
 *   `name-taken`, `key-mismatch`, `key-revoked`, or `not-running` if no node has admitted them
 *   within `timeoutMs`.
 * @example
 * const joined = await connectMember({ url, token, members: ['sensor-7'], key: 'sensor.key', actions: [Switch], commit });
 */
export async function connectMember<
  const A extends readonly MemberContract[] = readonly [],
  const F extends readonly MemberContract[] = readonly [],
  P = undefined,
>(given: ConnectMemberOptions<A, F, P>): Promise<ConnectedMember> {
  checkOptions<ConnectMemberOptions>('connectMember', given, RULES);
  const options = { ...given, members: [...given.members] } as unknown as ConnectMemberOptions;
  checkDeclaration('connectMember', options);
  if (options.token === undefined && options.key === undefined) {
    throw new InvalidOptionError(
      'connectMember: "token" is required, unless "key" is one that a token has enrolled',
    );
  }
  if (options.commit !== undefined && options.key === undefined) {
    throw new InvalidOptionError(
      'connectMember: actions require "key", a file path or an object like localStorage: the ids of commits are stored beside it, so that none is repeated after a restart',
    );
  }
  const member = new RemoteMember(
    options,
    [options.url].flat().map(endpointUrl),
    await SigningKey.open(options.key),
  );
  await member.start(options.timeoutMs ?? JOIN_TIMEOUT_MS);
  return member;
}

class RemoteMember implements ConnectedMember {
  readonly #state: MemberState;
  readonly #urls: readonly string[];
  /** Includes disconnected sessions that still have work under their lease. */
  readonly #sessions = new Set<NodeConnection>();
  readonly #firstJoin = Promise.withResolvers<void>();
  readonly #probe = new UpgradeProbe();
  #hasJoined = false;
  #hasLeft = false;
  #lastError: Error | null = null;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #attempts = 0;
  #failures = 0;

  constructor(options: ConnectMemberOptions, urls: readonly string[], key: SigningKey) {
    const report = (error: Error): void => {
      try {
        if (options.onError === undefined) console.warn(`skein: ${error.message}`);
        else options.onError(error);
      } catch (thrown) {
        console.warn(`skein: onError failed: ${errorMessage(thrown)}`);
      }
    };
    const commits = new CommitLog(options.commit === undefined ? undefined : options.key);
    this.#state = {
      options,
      report,
      key: new MemberKey(key, report),
      spending: new PendingSpend(),
      commits,
    };
    this.#urls = urls;
  }

  get isConnected(): boolean {
    return [...this.#sessions].some((session) => session.isJoined);
  }

  get publicKey(): string {
    return this.#state.key.current.publicKey;
  }

  async rotateKey(): Promise<void> {
    if (this.#hasLeft) throw new SkeinError('closed', 'rotateKey: the members have left');
    await this.#state.key.rotate();
  }

  async start(timeoutMs: number): Promise<void> {
    const giveUp = (): void => {
      const cause = this.#lastError === null ? '' : `: ${this.#lastError.message}`;
      const message = `connectMember: no node admitted the members within ${timeoutMs} ms${cause}`;
      this.#firstJoin.reject(new SkeinError('not-running', message, { retryable: true }));
    };
    const timer = setTimeout(giveUp, Math.min(timeoutMs, TIMER_MS_MAX));
    void this.#connect();
    try {
      await this.#firstJoin.promise;
    } catch (error) {
      await this.leave();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  async leave(): Promise<void> {
    this.#hasLeft = true;
    clearTimeout(this.#retryTimer);
    await Promise.all([...this.#sessions].map((session) => session.leave()));
    this.#state.key.close();
    if (this.#state.spending.pending() !== null) {
      this.#state.report(
        new SkeinError('lost', 'the members left before a node had confirmed what they spent'),
      );
    }
  }

  /** Runs one connection to the next node, and then schedules the one after. It never rejects. */
  async #connect(): Promise<void> {
    let joinedAt = Infinity;
    const onJoined = (): void => {
      joinedAt = performance.now();
      this.#hasJoined = true;
      this.#lastError = null;
      this.#firstJoin.resolve();
    };
    const error = await this.#runSession(
      this.#urls[this.#attempts++ % this.#urls.length]!,
      onJoined,
    ).catch(
      (cause: unknown) =>
        new SkeinError('unavailable', `no connection was made: ${errorMessage(cause)}`, { cause }),
    );
    if (this.#hasLeft || error === null) return;
    if (!this.#hasJoined && PERMANENT.has(error.code)) return this.#firstJoin.reject(error);
    if (this.#hasJoined && error.message !== this.#lastError?.message) this.#state.report(error);
    if (error.code === 'key-revoked') return this.leave();
    this.#lastError = error;
    if (performance.now() - joinedAt >= STABLE_MS) this.#failures = 0;
    // The delay grows once per round of all nodes.
    const rounds = Math.floor(this.#failures++ / this.#urls.length);
    const delayMs = Math.min(RETRY_MS_MAX, RETRY_MS_MIN * 2 ** Math.min(rounds, 16));
    this.#retry(delayMs * Math.random());
  }

  #retry(delayMs: number): void {
    // `onError` may have called `leave`.
    if (!this.#hasLeft) this.#retryTimer = setTimeout(() => void this.#connect(), delayMs);
  }

  /**
   * Resolves with the reason why the connection ended, or with null if none was opened because the
   * members have left.
   */
  async #runSession(url: string, onJoined: () => void): Promise<SkeinError | null> {
    const { token: source } = this.#state.options;
    const token = typeof source === 'function' ? await source() : source;
    await Promise.all([this.#state.key.reload(), this.#state.commits.reload()]);
    if (this.#hasLeft) return null;
    const session = new NodeConnection(url, token, this.#state, onJoined);
    this.#sessions.add(session);
    void session.finished.then(() => this.#sessions.delete(session));
    const error = await session.disconnected;
    return (await this.#probe.explain(url, session.wasRefused)) ?? error;
  }
}

function endpointUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (
    url === null ||
    !/^(?:http|ws)s?:$/.test(url.protocol) ||
    url.username + url.password + url.search + url.hash !== ''
  ) {
    throw new InvalidOptionError(
      'connectMember: "url" must be like https://fleet.example.com, without a login or a query',
    );
  }
  const isSecure = url.protocol.endsWith('s:') && url.protocol !== 'ws:';
  if (!isSecure && !/^(?:localhost|\[::1\]|127(?:\.\d+){3})$/.test(url.hostname)) {
    throw new InvalidOptionError(
      `connectMember: ${url.origin} would send the token unencrypted: use https:// or wss://`,
    );
  }
  const base = url.pathname.replace(/\/$/, '');
  return `${isSecure ? 'wss' : 'ws'}://${url.host}${base.endsWith(PATH) ? base : base + PATH}`;
}
