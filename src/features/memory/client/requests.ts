/**
 * Sends the requests of a memory's client to the `memory` actor. The actor answers every request at
 * once, with an acceptance or a refusal. Slow requests, such as a recall or a sync, get their
 * result later as an event, which this file matches to the waiting request.
 */
import { randomBytes } from 'node:crypto';
import { memory, memorySync } from '../../../core/contracts/index.ts';
import {
  checkArgument,
  getField,
  type Id,
  is,
  sha256Hex,
  TimeoutError,
  TIMER_MS_MAX,
} from '../../../core/kernel/index.ts';
import { guarded } from '../../../platform/callbacks.ts';
import { type Contract, type Envelope, userHash, userKey } from '../../../core/protocol/index.ts';
import { readAllPages } from '../../../runtime/embedded/pages.ts';
import { awaitWrite, type Consistency } from './consistency.ts';
import type { MemoryQueries } from '../core/index.ts';
import { isUserInstance, userInstance } from '../core/sharing/access.ts';
import { MemoryRefused, refuseUndefinedUser } from '../errors.ts';
import type { MemoryOptions } from '../options.ts';
import type { MemoryHost } from '../shared/link.ts';
import { askMemory } from '../ask.ts';

export const ANSWER_MS = 30_000;

const CREATING: ReadonlySet<string> = new Set(
  [memory.LearnIntent, memory.ExperienceIntent, memory.AttendIntent, memory.RefineIntent].map(
    ({ type }) => type,
  ),
);

const aCaller = is.shape<MemoryCaller>({
  agent: is.text,
  user: is.text,
  userKey: is.text,
  correlation: is.string,
  idempotencyKey: is.string,
  person: is.string,
});

/** On whose behalf a request is made, when several agents use one open memory. */
export interface MemoryCaller {
  /**
   * The agent, as `agent:<realm>/<name>`. It is the author of new memories, the policy principal,
   * and the owner of the scope `agent`. Default: the memory's own agent.
   */
  readonly agent?: string;
  /**
   * The id of an end user. New memories are then theirs unless the request names a common scope,
   * searches include their memories, and an id finds only their memories. If it is present, it must
   * not be undefined.
   */
  readonly user?: string | undefined;
  /**
   * @internal Replaces `user` for a fleet's message. It is the user's id in stored form, in which
   *   long ids are shortened.
   */
  readonly userKey?: string | undefined;
  /** The id of the operation that the request belongs to: 32 hexadecimal digits. */
  readonly correlation?: string;
  /** A repeated request with this key gets the first answer. */
  readonly idempotencyKey?: string;
  /** @internal The person who asks for a revision or an erasure, whom the ledger then names. */
  readonly person?: string;
}

export class MemoryRequests {
  readonly #host: MemoryHost;
  readonly #agent: string;
  readonly #consistency: Consistency;
  readonly #hooks: Pick<MemoryOptions, 'onAsked'>;
  readonly #onResolved: (resolved: memory.Resolved) => void;
  readonly #waiting: Map<string, (data: unknown) => void> = new Map();
  readonly #listening = new Set<string>();

  constructor(
    host: MemoryHost,
    agent: string,
    options: Pick<MemoryOptions, 'consistency' | 'onAsked' | 'onResolved'>,
  ) {
    this.#host = host;
    this.#agent = agent;
    this.#consistency = { ...options.consistency };
    this.#hooks = options;
    this.#onResolved = guarded(`onResolved of the memory of ${agent}`, options.onResolved);
    this.#listenAs(agent);
  }

  /** Sends a request and returns the actor's answer, even if that is a refusal. */
  async say<T>(
    contract: Contract<T>,
    data: T,
    agent: string = this.#agent,
    idempotencyKey?: string,
  ): Promise<memory.MemoryAnswer> {
    refuseUndefinedUser('say', data);
    const headers = { source: agent, ...(idempotencyKey === undefined ? {} : { idempotencyKey }) };
    return this.#host.say(contract, data, headers) as unknown as Promise<memory.MemoryAnswer>;
  }

  /** Like `say`, for a caller. */
  async sayFor<T>(
    caller: MemoryCaller,
    contract: Contract<T>,
    data: T,
  ): Promise<memory.MemoryAnswer> {
    const request = forCaller(contract, data, caller);
    const { agent = this.#agent, user, idempotencyKey } = caller;
    const headers = { ...this.#callerHeaders(caller), ...ownerHeader(contract, data, caller) };
    const send = async (key?: string): Promise<memory.MemoryAnswer> =>
      (await this.#host.say(
        contract,
        request,
        key === undefined ? headers : { ...headers, idempotencyKey: key },
      )) as unknown as memory.MemoryAnswer;
    if (
      contract.type !== memory.LearnIntent.type ||
      user === undefined ||
      idempotencyKey === undefined
    ) {
      return send();
    }
    const sender = {
      agent,
      user: userHash(userKey(user)),
      idempotencyKey,
      scopedKey: keyForUser(idempotencyKey, user),
    };
    return (
      await import('../../../migrations/features/memory/users/unscoped-keys.ts')
    ).learnForUser(this.#host, request, sender, send);
  }

  /**
   * Sends a write request for a caller, waits until as many replicas have the write as the
   * consistency level requires, and returns the id of the memory.
   */
  async requestFor<T>(caller: MemoryCaller, contract: Contract<T>, data: T): Promise<string> {
    const answer = await this.sayFor(caller, contract, data);
    if (!answer.ok) throw new MemoryRefused(answer.reason, answer.message);
    await awaitWrite(this.#consistency, answer, (...args) => this.held(...args));
    return answer.id!;
  }

  /**
   * Waits up to `within` milliseconds until as many replicas hold the write `id` as `level`
   * requires.
   */
  held(
    id: string,
    level: memory.ConsistencyLevel,
    within: number = ANSWER_MS,
  ): Promise<memory.Reached> {
    return this.requestEvent(
      memory.AwaitIntent,
      { token: id, level, within },
      undefined,
      within + ANSWER_MS,
    );
  }

  /** Like `requestFor`, but sends the request as the agent `by`, and returns the whole answer. */
  async request<T>(
    contract: Contract<T>,
    data: T,
    by: string = this.#agent,
    subject: string = '',
  ): Promise<Extract<memory.MemoryAnswer, { ok: true }>> {
    refuseUndefinedUser(verbOf(contract), data);
    const answer = (await this.#host.say(contract, data, {
      source: by,
      subject,
    })) as unknown as memory.MemoryAnswer;
    if (!answer.ok) throw new MemoryRefused(answer.reason, answer.message);
    await awaitWrite(this.#consistency, answer, (...args) => this.held(...args));
    return answer;
  }

  /**
   * Reads a whole list from the actor, page by page. `ask` names the list, and `getKey` returns an
   * item's cursor.
   */
  allPages<Name extends PagedQuery>(
    ask: Name,
    getKey: (each: Listed<Name>) => string,
  ): Promise<readonly Listed<Name>[]> {
    return readAllPages<Listed<Name>>((last) =>
      askMemory<PagedQuery>(this.#host, { ask, after: last === undefined ? '' : getKey(last) }),
    );
  }

  /**
   * Sends a request and waits up to `within` milliseconds for the event that answers it.
   *
   * By default, the event is matched by the request's id. For events that lack that id,
   * `getReplyKey` returns the key to match (see `replyKey`). It is called both before sending and
   * with the actor's acceptance, because the key may depend on the latter.
   */
  async requestEvent<T>(
    contract: Contract,
    data: unknown,
    getReplyKey?: (answer: Extract<memory.MemoryAnswer, { ok: true }>) => string,
    within: number = ANSWER_MS,
    caller: MemoryCaller = { agent: this.#agent },
  ): Promise<T> {
    const request = forCaller(contract, data, caller);
    this.#listenAs(caller.agent ?? this.#agent);
    const id = randomBytes(16).toString('hex') as Id;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const expire = (): void =>
      reject(new TimeoutError(`${contract.type} got no answer within ${within / 1000} s`));
    const timer = setTimeout(expire, Math.min(within, TIMER_MS_MAX));
    let key = getReplyKey?.({ ok: true }) ?? id;
    this.#waiting.set(key, resolve);
    try {
      const answer = (await this.#host.say(contract, request, {
        ...this.#callerHeaders(caller),
        id,
      })) as unknown as memory.MemoryAnswer;
      if (!answer.ok) throw new MemoryRefused(answer.reason, answer.message);
      key = getReplyKey?.(answer) ?? id;
      this.#waiting.set(key, resolve);
      return (await promise) as T;
    } finally {
      clearTimeout(timer);
      this.#waiting.delete(key);
      promise.catch(() => {});
    }
  }

  #callerHeaders({ agent, user, correlation, idempotencyKey, person }: MemoryCaller): {
    source: string;
    subject?: string;
    correlation?: Id;
    idempotencyKey?: string;
  } {
    return {
      source: agent ?? this.#agent,
      ...(person === undefined ? {} : { subject: person }),
      ...(correlation === undefined ? {} : { correlation: correlation as Id }),
      ...(idempotencyKey === undefined ? {} : { idempotencyKey: keyForUser(idempotencyKey, user) }),
    };
  }

  /** Subscribes, once for each agent, to the events that the actor addresses to that agent. */
  #listenAs(agent: string): void {
    if (this.#listening.has(agent)) return;
    this.#listening.add(agent);
    this.#host.bus.attach(`${this.#host.address}/${agent}`, (envelope) => {
      this.#receive(envelope);
      return true;
    });
  }

  #receive({ type, data, correlation }: Envelope): void {
    if (type === memory.ResolvedEvent.type) return this.#onResolved(data as memory.Resolved);
    // A `HeardEvent` is a message from another agent, and `question` is the id of the question that
    // it concerns.
    // - With a deadline (`until`), the other agent is asking, so reply.
    // - Without one, it may be the answer that a local request is waiting for.
    if (type === memory.HeardEvent.type) {
      const { from, text, question, until } = data as memory.Heard;
      if (until !== null && question !== null && text !== null) {
        // On failure, the other agent's `ask` times out.
        void this.#reply(from, question, text).catch(() => {});
        return;
      }
    }
    this.#waiting.get(replyKey(type, data) ?? correlation ?? '')?.(data);
  }

  async #reply(from: string, question: string, text: string): Promise<void> {
    const replyText = await this.#hooks.onAsked?.(from, text);
    if (replyText !== undefined) {
      await this.say(memory.TellIntent, { to: from, text: replyText, question });
    }
  }
}

/** Validates a caller, and returns the hash of its end user, or null if it has none. */
export function checkCaller(method: string, caller: MemoryCaller): string | null {
  checkArgument(method, 'caller', caller, aCaller);
  refuseUndefinedUser(method, caller);
  const key = userKeyOf(caller);
  return key === undefined ? null : userHash(key);
}

function userKeyOf(caller: MemoryCaller): string | undefined {
  return caller.user === undefined ? caller.userKey : userKey(caller.user);
}

/**
 * The header that carries the user's id to a new memory of theirs, for listings. Other requests
 * have only its hash, so that the id is stored nowhere but beside text that the user's erasure
 * removes.
 */
function ownerHeader(
  { type }: Pick<Contract, 'type'>,
  data: unknown,
  caller: MemoryCaller,
): { session?: string } {
  const user = userKeyOf(caller);
  const given = getField(data, 'scope');
  const scope = given === undefined ? 'instance' : given;
  const isOwn =
    CREATING.has(type) && typeof scope === 'string' && /^(?:instance|agent)/.test(scope);
  return user !== undefined && isOwn ? { session: JSON.stringify(user) } : {};
}

/**
 * Gives each end user their own idempotency keys. A fleet's keys (with `userKey`) are already
 * unique to a message.
 */
function keyForUser(key: string, user: string | undefined): string {
  return user === undefined ? key : sha256Hex(JSON.stringify([userKey(user), key]));
}

/** Returns `learn` for `memory.intent.learn.v1`. */
function verbOf({ type }: Pick<Contract, 'type'>): string {
  return type.split('.')[2] ?? type;
}

/**
 * Adds the caller's end user to a request, in its field `instance`. That field normally names one
 * running instance of an agent, and so selects that instance's scope. End users reuse the
 * mechanism: each has a reserved instance name, which all agents share.
 */
function forCaller<T>(contract: Pick<Contract, 'type'>, request: T, caller: MemoryCaller): T {
  checkCaller(verbOf(contract), caller);
  refuseUndefinedUser(verbOf(contract), request);
  const user = userKeyOf(caller);
  const instance = getField(request, 'instance');
  if (typeof instance === 'string' && isUserInstance(instance)) {
    throw new MemoryRefused('invalid', 'this "instance" is reserved for end users');
  }
  if (user === undefined) return request;
  if (instance === undefined) return { ...request, instance: userInstance(user) };
  throw new MemoryRefused(
    'invalid',
    'a request for an end user cannot have "instance": tell their conversations apart by "tags"',
  );
}

type PagedQuery = 'conflicts' | 'scopes' | 'peers' | 'offers';
type Listed<Name extends PagedQuery> = ReturnType<MemoryQueries[Name]>[number];

/**
 * Returns the key on which to match an event that does not carry its request's id, or null for
 * other events.
 */
function replyKey(type: string, data: unknown): string | null {
  if (type === memory.AdmittedEvent.type) return `join ${(data as memory.Joined).federation}`;
  if (type === memory.HeardEvent.type) return (data as memory.Heard).question;
  if (type !== memorySync.SyncedEvent.type) return null;
  const { peer, scope } = data as memorySync.Synced;
  return `sync ${peer} ${scope}`;
}
