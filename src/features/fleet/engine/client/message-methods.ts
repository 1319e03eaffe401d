/**
 * Implements `describe`, `find`, `stream`, `callback`, `approve` and `reject` on top of a
 * `MessageAccess`, so that an embedded flow, a cluster and a remote client share them.
 */
import { randomUUID } from 'node:crypto';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  isId,
  type Json,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import {
  type MessageMetadata,
  pickMetadata,
} from '../../../../core/structures/message-metadata.ts';
import type { Operator } from '../../../../runtime/embedded/halt/operator.ts';
import { changeAttributes, someAttributes } from './attributes.ts';
import { parseCallbackToken } from './callbacks.ts';
import type { ApprovalDecision, Attributes, MessageWait } from '../core/index.ts';
import {
  limitToUser,
  type MessageAccess,
  type MessagePart,
  type MessagePhase,
} from './message-access.ts';
import { aMessageId } from './send-options.ts';
import type { MessageStream, StreamOptions } from '../streams/stream-events.ts';
import { openStream, unknownMessage } from '../streams/stream-reader.ts';
import { encodeValue } from '../storage/values.ts';
import { joinSlices, type ReadThreads } from '../storage/thread-queries.ts';

/**
 * The states in order of precedence. If a message has different states at several agents, the
 * earliest in this list is reported.
 */
const PHASES: readonly MessagePhase[] = [
  'running',
  'waiting',
  'queued',
  'delayed',
  'failed',
  'cancelled',
  'completed',
];
const FIND_LIMIT = 50;
const FIND_SCAN_MAX = 2_000;
const COMMENT_CHARS_MAX = 2_000;

/**
 * What `describe` and `find` return. It covers the agents that received the message, not the
 * messages that those emitted.
 */
export interface MessageInfo extends MessageMetadata {
  /** Its own id, as `send` returned it. */
  readonly id: string;
  /** The id that its sender chose, if any. */
  readonly name?: string;
  /** Its end user, as in `ctx.message.user`, if it has one. */
  readonly user?: string;
  /**
   * The type of its contract. After the message has ended, the type is kept only if the message has
   * a user, a chosen id, attributes, a status or a stream. Otherwise it is null.
   */
  readonly type: string | null;
  /** `failed`: it became a dead letter. */
  readonly state: MessagePhase;
  /** The last value of `ctx.setStatus`, or null. */
  readonly status: unknown;
  /** The values by which `find` selects it, as set by its sender or with `ctx.setAttributes`. */
  readonly attributes: Attributes;
  /** What it waits for at present. */
  readonly waitsFor: readonly MessageWait[];
  /** Why it failed or was cancelled. */
  readonly error?: string;
}

/** The argument of `find`. */
export interface FindOptions {
  /**
   * One or more attributes that a message must all have. The first is looked up in an index, so put
   * the rarest first.
   */
  readonly attributes: Attributes;
  /** Only messages in this state. Default: any. */
  readonly state?: MessagePhase | undefined;
  /** The most messages to return: 1 to 1,000. Default: 50. */
  readonly limit?: number | undefined;
  /** The `next` of the previous page. */
  readonly cursor?: string | undefined;
  /** @internal Set by `forUser`. */
  readonly userKey?: string | undefined;
}

/** A page of `find`. */
export interface FoundMessages {
  /** The newest first. */
  readonly messages: readonly MessageInfo[];
  /**
   * The cursor of the next page, or null on the last page. The next page may turn out to be empty.
   */
  readonly next: string | null;
}

/** The options of `approve` and `reject`. */
export interface DecideOptions {
  /**
   * At most 2,000 characters. A handler that waits for the decision gets the comment of a
   * rejection. Default: none.
   */
  readonly comment?: string | undefined;
  /**
   * For `reject`: the end user and the model get the comment too. They never get the name. Default:
   * false.
   */
  readonly tellUser?: boolean | undefined;
  /** The person who decided, for the ledger: at most 100 characters. Default: the login name. */
  readonly by?: string | undefined;
  /** The file of an operator's key to sign with. Default: the key of the state directory. */
  readonly key?: string | undefined;
}

/** Addresses and observes messages. An `id` is the one that `send` returned, or the one that the sender chose. If messages
 * of several end users have a chosen id, it is refused with the code `ambiguous`: use `forUser`. */
export interface MessageMethods {
  /**
   * The state, status and attributes of a message, also while its handler runs or waits.
   *
   * @throws SkeinError with the code `not-found` if it is unknown, or ended longer than
   *   `keepResultsMs` ago.
   */
  describe(id: string): Promise<MessageInfo>;
  /** Finds the open and recently finished messages that have some attributes. */
  find(options: FindOptions): Promise<FoundMessages>;
  /**
   * Reads what the handler of a message writes with `ctx.write`, live and from the start.
   *
   * @example
   * for await (const text of app.stream('chat-7').texts()) render(text);
   */
  stream<T = unknown>(id: string, options?: StreamOptions): MessageStream<T>;
  /**
   * Completes the `ctx.callback` with this token. False if the token is unknown or used, or its
   * wait has ended.
   *
   * @throws SkeinError with the code `unavailable` while the message is a dead letter, which may
   *   yet be retried.
   */
  callback(token: string, data?: unknown): Promise<boolean>;
  /**
   * Releases a message from `approvals()`, signed with an operator's key.
   *
   * @throws SkeinError with the code `not-found` if it is not waiting, or `denied` if the key is
   *   not an operator's.
   */
  approve(approvalId: string, options?: DecideOptions): Promise<void>;
  /**
   * Rejects a message from `approvals()`. A call fails in its caller, and any other message becomes
   * a dead letter.
   */
  reject(approvalId: string, options?: DecideOptions): Promise<void>;
}

/** The `describe` of every fleet, with its internal argument that limits it to a user. */
export interface DescribesForUser {
  describe(id: string, limit?: { readonly userKey: string | undefined }): Promise<MessageInfo>;
}

/** Builds the methods. `signer` opens the operator key in a file, or the default key for null. */
export function messageMethods(
  access: MessageAccess,
  signer: (file: string | null) => Operator | Promise<Operator>,
): DescribesForUser & MessageMethods & { readonly readThreads: ReadThreads } {
  const decide = async (
    decision: ApprovalDecision['decision'],
    id: string,
    options: DecideOptions = {},
  ): Promise<void> => {
    checkArgument(decision, 'approvalId', id, is.text);
    checkOptions<DecideOptions>(decision, options, {
      comment: aText(0, COMMENT_CHARS_MAX),
      tellUser: is.boolean,
      by: aText(1, 100),
      key: is.path,
    });
    const { comment = '', tellUser = false, by, key = null } = options;
    if (tellUser && decision === 'approve') {
      throw new InvalidOptionError('approve: "tellUser" is only for reject');
    }
    const [request] = await access.approvals(id);
    if (request === undefined) {
      throw new SkeinError(
        'not-found',
        `${id} is not waiting: it was already decided, or there is no such request`,
      );
    }
    const { signDecision } = await import('../approvals/approval-signature.ts');
    const fields = {
      message: request.messageId,
      hash: request.hash,
      decision,
      comment,
      ...(tellUser && { tellUser }),
      at: Date.now(),
    };
    await access.decide(
      signDecision(fields, await signer(key), 'operator', by),
      request.correlation,
    );
  };
  return {
    async describe(id: string, limit?: { readonly userKey: string | undefined }) {
      checkArgument('describe', 'id', id, aMessageId);
      const parts = await limitToUser(access, limit?.userKey).parts(id);
      if (parts.length === 0) throw unknownMessage(id);
      return toMessageInfo(parts);
    },
    find: (options) => find(limitToUser(access, options?.userKey), options),
    stream: (id, options) => openStream(access, id, options),
    readThreads: async (query) => {
      checkArgument('readThreads', 'query.read', query?.read, is.oneOf('list', 'thread', 'stream'));
      return joinSlices((from) => access.threads(query, from));
    },
    callback: (token, data) => callback(access, token, data),
    approve: (id, options) => decide('approve', id, options),
    reject: (id, options) => decide('reject', id, options),
  };
}

/**
 * Calls `use` with the id of a message. `given` is either the id that Skein assigned or one that
 * the sender chose, and the two can have the same format. It is tried as it is first. If that finds
 * nothing, `resolve` maps it from a chosen id to the assigned id, and `use` is called again.
 * `resolve` returns null for an unknown id.
 */
export async function withMessageId<T>(
  given: string,
  resolve: (name: string) => Promise<string | null>,
  use: (id: string) => Promise<T>,
): Promise<T> {
  const outcome = use(given);
  const isMissing = await outcome.then(
    (value) => value === false,
    (error: unknown) => error instanceof SkeinError && error.code === 'not-found',
  );
  const id = isMissing && isId(given) ? await resolve(given) : null;
  return id === null ? outcome : use(id);
}

function aText(min: number, max: number): ReturnType<typeof is.rule> {
  const fits = (value: unknown): boolean =>
    typeof value === 'string' && value.length >= min && value.length <= max && value.isWellFormed();
  return is.rule(`a text of ${min} to ${max} characters`, fits);
}

/**
 * Merges the states of a message at each of its agents (its parts). Where they differ, the values
 * of the agent that can be called with the message's contract take precedence.
 */
function toMessageInfo(given: readonly MessagePart[]): MessageInfo {
  const parts = given.toSorted((a, b) => Number(b.isOffered) - Number(a.isOffered));
  const first = <T>(pick: (part: MessagePart) => T | null | undefined): T | undefined =>
    parts.map(pick).find((one) => one != null) ?? undefined;
  const name = first((part) => part.name);
  const error = first((part) => part.error?.message);
  const user = first((part) => part.user);
  return {
    id: parts[0]!.id,
    ...(name === undefined ? {} : { name }),
    ...(user === undefined ? {} : { user }),
    type: first((part) => part.type) ?? null,
    state: PHASES.find((phase) => parts.some(({ state }) => state === phase))!,
    status: first((part) => part.status) ?? null,
    ...first(pickMetadata),
    // Each handler can change the attributes of its own part.
    attributes: Object.fromEntries(
      parts.toReversed().flatMap(({ attributes = {} }) => Object.entries(attributes)),
    ),
    waitsFor: parts.flatMap(({ waitsFor }) => waitsFor),
    ...(error === undefined ? {} : { error }),
  };
}

/**
 * Looks up the first attribute in the index, and filters the results by the other attributes and
 * the state. A cursor is an index position: 13 hexadecimal digits of inverted time, followed by the
 * message id.
 */
async function find(access: MessageAccess, options: FindOptions): Promise<FoundMessages> {
  checkOptions<FindOptions>('find', options, {
    attributes: is.required(someAttributes),
    state: is.oneOf(...PHASES),
    userKey: is.text,
    limit: is.integer(1, 1_000),
    cursor: is.matching(/^[0-9a-f]{13}[0-9a-f]{32}$/, 'the "next" of an earlier page'),
  });
  const { state, limit = FIND_LIMIT, cursor } = options;
  const wanted = Object.entries(changeAttributes('find', {}, options.attributes));
  // An attribute whose value is missing by mistake must not widen the search, for example to other
  // customers' messages.
  if (wanted.length === 0 || wanted.length < Object.keys(options.attributes).length) {
    throw new InvalidOptionError(
      'find: "attributes" needs at least one attribute, and a value for each',
    );
  }
  const [name, value] = wanted[0]!;
  const matches = (info: MessageInfo): boolean =>
    (state ?? info.state) === info.state &&
    wanted.every(([key, one]) => info.attributes[key] === one);
  const messages: MessageInfo[] = [];
  let next = cursor ?? null;
  for (let scanned = 0; messages.length < limit && scanned < FIND_SCAN_MAX;) {
    const count = limit - messages.length;
    // A position has the form `<time>/<id>/<agent>`. `~` sorts after every agent name, so this
    // skips the rest of that message.
    const after = next === null ? '' : `${next.slice(0, 13)}/${next.slice(13)}/~`;
    const positions = await access.search({ name, value, after, limit: count });
    const found = [...new Set(positions.map((position) => position.split('/', 2).join('')))];
    const described = await Promise.all(found.map((one) => access.parts(one.slice(13))));
    messages.push(
      ...described
        .filter((parts) => parts.length > 0)
        .map(toMessageInfo)
        .filter(matches),
    );
    if (positions.length < count) return { messages, next: null };
    next = found.at(-1)!;
    scanned += count;
  }
  return { messages, next };
}

/**
 * Completes a callback. It checks that a handler waits for the token before it sends anything, so
 * that a guessed token is never stored.
 */
async function callback(
  access: MessageAccess,
  token: string,
  data: unknown = null,
): Promise<boolean> {
  checkArgument('callback', 'token', token, is.string);
  const value: Json = encodeValue(data, 'the data of the callback');
  const parsed = parseCallbackToken(token);
  if (parsed === null) return false;
  const parts = await access.parts(parsed.id);
  const part = parts.find(({ waitsFor }) =>
    waitsFor.some(({ kind, name }) => kind === 'signal' && name === parsed.signal),
  );
  if (part !== undefined) {
    return access.deliver(
      { id: part.id, agent: part.agent, partition: part.partition },
      parsed.signal,
      value,
      randomUUID(),
    );
  }
  if (!parts.some(({ state, isResuming }) => state === 'failed' || isResuming === true)) {
    return false;
  }
  throw new SkeinError(
    'unavailable',
    'the message of this callback has failed: send it again once its dead letter has been retried',
    { retryable: true },
  );
}
