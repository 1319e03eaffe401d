/** The client of a fleet's HTTP API, for any runtime that has `fetch`. It uses no API of Node. */
import { copyJson } from '../../../core/kernel/copy.ts';
import { InvalidOptionError, SkeinError, TimeoutError } from '../../../core/kernel/errors.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { ShownRejection } from '../../../core/structures/rejection-history.ts';
import type {
  MessageId,
  MessageInfo,
  MessageMethods,
  ResultOptions,
  SendOptions,
  UserMethodName,
} from '../engine/index.ts';
import {
  messageStream,
  type StreamEvent,
  type StreamOptions,
} from '../engine/streams/stream-events.ts';
import { type Call, type ClientOptions, messageFailureError, Transport } from './http-transport.ts';
import type { FleetDefinition } from '../types.ts';
import type { MemoryPage, MemoryQuery, UserTokenMethods } from '../users/token-types.ts';

const WAIT_SECONDS = 25; // below the idle timeouts of common proxies

/** A contract's full type, such as `shop.intent.order.v1`, or its short name, `order`. */
type ContractName<C extends Contract> =
  | C['type']
  | (C['type'] extends `${string}.${string}.${infer N}.v${number}` ? N : never);
/** Selects the contract whose name or type is `N` from the union `C`. */
type ContractNamed<C extends Contract, N> = C extends unknown
  ? N extends ContractName<C>
    ? C
    : never
  : never;
type Data<C> = C extends Contract<infer T, unknown, infer I> ? T | I : never;
type Result<C> = C extends Contract<unknown, infer R> ? R : never;

/** A message or tool call that waits for a person. */
export interface PendingApproval {
  /** The id to pass to `approve` or `reject`. */
  readonly id: string;
  /** The id of the input message that led to it. */
  readonly correlation: string;
  /** Why it needs approval. */
  readonly reason: string;
  /** The type of its contract. */
  readonly type: string;
  /** Its end user, if it has one. */
  readonly user?: string;
  /** Its data, unless that is large. */
  readonly data?: unknown;
  /** The rejections that have led up to it, with times in ISO 8601. A user token gets none. */
  readonly rejections?: readonly ShownRejection[];
}

/**
 * The client of a fleet that accepts the contracts `C`. Its methods are those of a fleet in the
 * same process, with two differences: a contract is given by its name or type, and a signal carries
 * only JSON. It retries requests without duplicating their effects, and needs no closing.
 */
export interface HttpClient<C extends Contract = Contract>
  extends Pick<MessageMethods, 'describe' | 'find' | 'stream'>, UserTokenMethods {
  /**
   * Sends a message, and resolves once it is durable.
   *
   * @throws SkeinError with the code `idempotency-conflict` if an earlier message has its id or
   *   key, but different data.
   */
  send<N extends ContractName<C>>(
    contract: N,
    data: Data<ContractNamed<C, N>>,
    key?: string | SendOptions,
  ): Promise<{ readonly id: MessageId<Result<ContractNamed<C, N>>> }>;
  /** `send` followed by `result`. */
  call<N extends ContractName<C>>(
    contract: N,
    data: Data<ContractNamed<C, N>>,
    key?: string | SendOptions,
  ): Promise<Result<ContractNamed<C, N>>>;
  /**
   * Waits for the result of a message. Rejects with `MessageFailedError`, `CancelledError` or
   * `TimeoutError`.
   */
  result<R = unknown>(id: MessageId<R> | string, options?: ResultOptions): Promise<R>;
  /**
   * Delivers a signal, by its name or that of its contract. False if the message has ended or is
   * unknown. Default `data`: `{}`.
   */
  signal(id: string, name: string, data?: unknown, key?: string): Promise<boolean>;
  /** Cancels a message. False if it has ended or is unknown. */
  cancel(id: string): Promise<boolean>;
  /** What waits for approval, oldest first. */
  approvals(): Promise<readonly PendingApproval[]>;
  /** The methods for the messages of one end user. */
  forUser(id: string): Pick<HttpClient<C>, UserMethodName>;
  /** Approves a pending request, in the name of the token's holder. */
  approve(approvalId: string, options?: { readonly comment?: string }): Promise<void>;
  /**
   * Rejects a pending request, with a reason. Only with `tellUser` do the end user and the model
   * get it.
   */
  reject(
    approvalId: string,
    options: { readonly comment: string; readonly tellUser?: boolean },
  ): Promise<void>;
  /**
   * Lists or searches the memories of the user whose token the client has. It needs a user token.
   */
  memories(query?: MemoryQuery): Promise<MemoryPage>;
}

interface ResultResponse {
  readonly id: MessageId<never>;
  readonly state: string;
  readonly result: never;
  readonly error?: { readonly message: string; readonly reason: string | null };
}

interface Page<T> {
  readonly items: readonly T[];
  readonly next: string | null;
  readonly unreadable?: readonly string[];
}

/**
 * Makes a client of the HTTP API that `skein up --listen` serves. It does no I/O before its first
 * call. `F` is the type of the fleet's definition, which gives it the names, data and results of
 * the contracts without importing their code.
 *
 * @example
 * import type shop from './fleet.ts';
 * const client = createClient<typeof shop>({ url: 'http://127.0.0.1:4100', fleet: 'shop', token });
 * const total = await client.call('order', { sku: 'kettle' });
 */
export function createClient<F extends Pick<FleetDefinition, 'offers'> = FleetDefinition>(
  options: ClientOptions,
): HttpClient<F['offers'][number]>;
export function createClient(options: ClientOptions): HttpClient {
  checkClientOptions(options);
  return buildClient(new Transport(options), options.fleet);
}

/** With a `user`, every request is limited to that end user. */
function buildClient(transport: Transport, fleet: string, user?: string): HttpClient {
  const limited = (call: Call): Call =>
    user === undefined ? call : { ...call, query: { ...call.query, user } };
  const http = {
    json: <T>(call: Call): Promise<T> => transport.json<T>(limited(call)),
    events: <T>(call: Call): AsyncIterable<T> => transport.events<T>(limited(call)),
  };
  const base = `/fleets/${segment(fleet)}`;
  const messagePath = (id: string, rest = ''): string => `${base}/messages/${segment(id)}${rest}`;
  // Makes a call about a message. Resolves with false if the server answers `not-open`, which means
  // that the message has ended or is unknown.
  const callIfMessageOpen = (call: Call): Promise<boolean> =>
    http.json(call).then(
      () => true,
      (error: unknown) =>
        error instanceof SkeinError && error.code === 'not-open' ? false : Promise.reject(error),
    );
  const decide = async (id: string, decision: string, body: object = {}): Promise<void> =>
    void (await http.json({ path: `/approvals/${segment(id)}/${decision}`, body }));
  async function* events<T>(
    id: string,
    { after, agent, signal }: StreamOptions,
  ): AsyncGenerator<StreamEvent<T>> {
    for await (const event of http.events<StreamEvent<T>>({
      path: messagePath(id, '/stream'),
      query: { after, agent },
      signal,
    })) {
      yield event;
      if (event.type === 'end') return;
    }
  }
  const client: HttpClient = {
    async send(contract, data, how = {}) {
      const {
        key,
        traceparent,
        tracestate,
        at: time,
        onConflict = 'throw',
        ...others
      } = typeof how === 'string' ? ({ key: how } as SendOptions) : how;
      if ('user' in others) {
        throw new InvalidOptionError('send: unknown option "user": use forUser()');
      }
      if (onConflict !== 'throw') {
        throw new InvalidOptionError('send: over HTTP, "onConflict" can only be "throw"');
      }
      // Unknown options are passed on, and the server rejects them.
      const rest = copyJson(
        { ...others, at: time === undefined ? time : Number(time) },
        'the options of send',
      ) as object;
      // The server uses `defaultKey` if the message has no other idempotency key, so that a retried
      // request is not sent twice.
      const body = { ...rest, contract, data: copyJson(data, contract), defaultKey: randomKey() };
      const { id } = await http.json<ResultResponse>({
        path: `${base}/messages`,
        body,
        headers: { ...keyHeader(key), traceparent, tracestate },
      });
      return { id };
    },
    call: async (contract, data, how) => client.result((await client.send(contract, data, how)).id),
    async result(id, { timeoutMs = Infinity, signal } = {}) {
      for (const deadline = Date.now() + timeoutMs; ;) {
        const wait = Math.max(0, Math.min(WAIT_SECONDS, (deadline - Date.now()) / 1000));
        const { state, result, error } = await http.json<ResultResponse>({
          path: messagePath(id, '/result'),
          query: { wait },
          signal,
        });
        if (state === 'completed') return result;
        if (error !== undefined) throw messageFailureError(state, error.message, error.reason);
        if (!(Date.now() < deadline)) {
          throw new TimeoutError(`message ${id} has not ended within ${timeoutMs} ms`);
        }
      }
    },
    signal: async (id, name, data = {}, key = randomKey()) =>
      callIfMessageOpen({
        path: messagePath(id, `/signals/${segment(name)}`),
        body: { data: copyJson(data, `the signal ${name}`) },
        headers: keyHeader(key),
      }),
    cancel: async (id) => callIfMessageOpen({ path: messagePath(id, '/cancel'), body: {} }),
    describe: async (id) => http.json({ path: messagePath(id) }),
    async find({ attributes, ...query }) {
      if ('user' in query) {
        throw new InvalidOptionError('find: unknown option "user": use forUser()');
      }
      // An attribute that is `undefined` by mistake must not widen the search, so it is sent as
      // null, which the server rejects.
      const json = JSON.stringify(attributes, (_, value: unknown) => value ?? null);
      const { items, next } = await http.json<Page<MessageInfo>>({
        path: `${base}/search`,
        query: { ...query, attributes: json },
      });
      return { messages: items, next };
    },
    stream: (id, how = {}) =>
      messageStream(
        () => events(id, how),
        ({ state, error = '' }) => messageFailureError(state, error),
      ),
    async approvals() {
      const all: PendingApproval[] = [];
      for (let cursor: string | undefined; ;) {
        const {
          items,
          next,
          unreadable = [],
        } = await http.json<Page<PendingApproval>>({
          path: '/approvals',
          query: { fleet, cursor },
        });
        if (unreadable.length > 0) {
          throw new SkeinError(
            'storage',
            `the list of approvals is incomplete: ${unreadable.join('; ')}`,
          );
        }
        all.push(...items);
        if (next === null) return all;
        cursor = next;
      }
    },
    forUser(id) {
      // A URL cannot carry a lone surrogate, and its replacement would name another user.
      if (typeof id !== 'string' || id === '' || !id.isWellFormed()) {
        throw new InvalidOptionError('forUser: "id" must be a non-empty, well-formed string');
      }
      const whole = buildClient(transport, fleet, id);
      // oxlint-disable-next-line typescript/unbound-method -- they are only left out
      const { forUser: _forUser, approve: _approve, reject: _reject, ...view } = whole;
      return view;
    },
    approve: (id, how) => decide(id, 'approve', how),
    reject: (id, how) => decide(id, 'reject', how),
    memories: async (query) => http.json({ path: `${base}/memories`, query: { ...query } }),
    createUserToken: async ({ contracts, signals, ...rest }) =>
      http.json({
        path: `${base}/users/tokens`,
        body: { ...rest, contracts: contracts?.map(nameOf), signals: signals?.map(nameOf) },
      }),
    createMemberToken: async ({ contracts, ...rest }) =>
      http.json({
        path: `${base}/members/tokens`,
        body: { ...rest, contracts: contracts?.map(nameOf) },
      }),
  };
  return client;
}

function checkClientOptions(options: Partial<ClientOptions> = {}): void {
  const { url, fleet, token, retryMs = 0, fetch, ...unknown } = options;
  const problem = [
    Object.keys(unknown).length > 0 && `unknown option "${Object.keys(unknown)[0]!}"`,
    !/^(?:https?:\/)?\//.test(String(url)) && '"url" must start with http://, https:// or /',
    typeof fleet !== 'string' && '"fleet" must be the name of the fleet',
    !['undefined', 'string', 'function'].includes(typeof token) &&
      '"token" must be a string or a function',
    !(typeof retryMs === 'number' && retryMs >= 0) && '"retryMs" must be a number of milliseconds',
    !['undefined', 'function'].includes(typeof fetch) && '"fetch" must be a function',
  ].find(Boolean);
  if (problem) throw new InvalidOptionError(`createClient: ${problem}`);
}

function nameOf(contract: Contract | string): string {
  return typeof contract === 'string' ? contract : contract.type;
}

/**
 * Encodes one segment of a URL path. It rejects `.` and `..`, which `fetch` would resolve to
 * another route.
 */
function segment(value: string): string {
  if (typeof value === 'string' && !/^\.{0,2}$/.test(value) && value.isWellFormed()) {
    return encodeURIComponent(value);
  }
  throw new InvalidOptionError(`${JSON.stringify(value)} cannot be an id or a name in a URL`);
}

function keyHeader(key: string | undefined): Readonly<Record<string, string>> {
  if (key === undefined) return {};
  if (!/^[ -~]+$/.test(key)) {
    throw new InvalidOptionError(
      'over HTTP, an idempotency key must be printable ASCII: pass it as "id" instead',
    );
  }
  return { 'idempotency-key': `"${key}"` }; // the quotes preserve leading and trailing spaces
}

/** Avoids `crypto.randomUUID`, which browsers offer only to pages served over HTTPS. */
function randomKey(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join('-');
}
