/** The methods of `Memory` that write, read and erase single entries. */
import { memory } from '../../../core/contracts/index.ts';
import {
  base64,
  checkArgument,
  checkOptions,
  fromBase64,
  InvalidOptionError,
  is,
} from '../../../core/kernel/index.ts';
import {
  looksShortened,
  SHORTENED_ID,
  userHash,
  userKey,
} from '../../../core/protocol/user-key.ts';
import { notAgreedError, Proposals } from '../consensus/agreement.ts';
import type { MemoryParts, Payload } from './client-parts.ts';
import { SharingMethods } from './client-sharing.ts';
import type { Agreement, ConsensusOptions } from '../consensus/consensus-options.ts';
import { isScopeOfUser, isUserScope } from '../core/sharing/access.ts';
import { MemoryRefused, refuseUndefinedUser } from '../errors.ts';
import { type Erasure, erasureReport, forgetMemories, textMatcher } from './forget.ts';
import type { MemoryIdentity } from '../keys.ts';
import {
  pendingDirectory,
  readPendingLearns,
  removeProposals,
  type PendingLearnRequest,
} from '../pending-learns.ts';
import type { MemoryRecords } from '../records.ts';
import { checkCaller, type MemoryCaller, type MemoryRequests } from './requests.ts';
import {
  type ForgetUserOptions,
  UserMemories,
  type UserMemoryErasure,
} from '../users/user-memories.ts';
import { askMemory } from '../ask.ts';

export abstract class EntryMethods extends SharingMethods {
  /** @internal */
  readonly users: UserMemories;
  readonly #records: MemoryRecords;
  readonly #requests: MemoryRequests;
  readonly #scrubbed: () => Promise<void>;
  /** Lists the `ctx.learn` requests of handlers that have not been stored as memories yet. */
  readonly #pendingLearns: () => Promise<readonly PendingLearnRequest[]>;
  readonly #home: string;
  readonly #proposals: Proposals;

  constructor(
    identity: MemoryIdentity,
    agent: string,
    opened: MemoryParts,
    requests: MemoryRequests,
  ) {
    super(identity, agent, opened, requests);
    const { host, stored: records, group, plan: options } = opened;
    this.users = new UserMemories(this, (question) => askMemory(host, question));
    this.#records = records;
    this.#requests = requests;
    this.#scrubbed = opened.scrubbed;
    this.#pendingLearns =
      options.unlearned ?? (() => readPendingLearns(pendingDirectory(options.home, identity.name)));
    this.#home = options.home;
    this.#proposals = new Proposals({ host, records, identity, group, options, requests });
  }

  /**
   * Stores a memory and returns its id. `text` has at most 16,384 characters; `confidence` is 0
   * to 1000.
   */
  async learn(
    content: memory.LearnRequest,
    caller: MemoryCaller = { agent: this.agent },
  ): Promise<string> {
    return this.#requests.requestFor(caller, memory.LearnIntent, content);
  }

  /**
   * Stores a universal memory, which all agents see, and returns its id once a quorum of the
   * consensus group has agreed to it. If several proposals have the same `subject` and `relation`,
   * only one of them is agreed.
   *
   * @throws MemoryRefused with the reason `denied` if another proposal won, or `unavailable` if
   *   there was no quorum in time. Its `agreement` has the proposal's id. A proposal that timed out
   *   may still be agreed later.
   * @example
   * await memory.learnWithConsensus({ text: 'refunds stop at 100', subject: 'refund limit', object: '100' }, { timeoutMs: 5000
   * });
   */
  async learnWithConsensus(
    content: memory.LearnRequest,
    options: ConsensusOptions = {},
  ): Promise<string> {
    refuseUndefinedUser('learnWithConsensus', options);
    const id = await this.propose(content, options, this.agent);
    const agreement = await this.agreement(
      id,
      options.timeoutMs === undefined ? {} : { timeoutMs: options.timeoutMs },
    );
    if (agreement.status !== 'agreed') throw notAgreedError(agreement);
    return id;
  }

  /**
   * Waits up to `timeoutMs` milliseconds (default: 10,000) until a proposal is agreed or has lost,
   * and returns its status.
   */
  agreement(id: string, options: Pick<ConsensusOptions, 'timeoutMs'> = {}): Promise<Agreement> {
    return this.#proposals.agreement(id, options);
  }

  /** @internal */
  propose: Proposals['propose'] = (...args) => this.#proposals.propose(...args);

  /** The memory with this id, or null if there is none or it was erased. */
  get(id: string, caller: Pick<MemoryCaller, 'user'> = {}): memory.EngramRecord | null {
    checkArgument('get', 'id', id, is.string);
    const user = userOfRead('get', caller);
    const record = this.#records.engram(id);
    return user === null || isScopeOfUser(record?.scope ?? '', user) ? record : null;
  }

  /** Records events as a new episode, or appends them to `episode`. Returns the episode's id. */
  async experience(
    episode: Payload<typeof memory.ExperienceIntent>,
    caller: MemoryCaller = {},
  ): Promise<string> {
    return this.#requests.requestFor(caller, memory.ExperienceIntent, episode);
  }

  /**
   * Adds a short-lived note that comes first in every prompt that `buildContext` builds. It expires
   * after `keep` milliseconds (default: 10 minutes).
   */
  async attend(
    to: Payload<typeof memory.AttendIntent>,
    caller: MemoryCaller = {},
  ): Promise<string> {
    return this.#requests.requestFor(caller, memory.AttendIntent, to);
  }

  /** Replaces the given fields of a memory. */
  async revise(
    id: string,
    content: Omit<Payload<typeof memory.ReviseIntent>, 'id'>,
    caller: MemoryCaller = {},
  ): Promise<void> {
    checkArgument('revise', 'said', content, is.object);
    await this.#requests.requestFor(caller, memory.ReviseIntent, { ...content, id });
  }

  /** @internal Revises a memory for a caller, or erases it if `content` is null. */
  async change(id: string, content: memory.Revision | null, caller: MemoryCaller): Promise<void> {
    checkArgument('change', 'caller', caller, is.object);
    if (content !== null) {
      return void (await this.#requests.requestFor(caller, memory.ReviseIntent, {
        ...content,
        id,
      }));
    }
    const kept = await this.#erase(id, () =>
      this.#requests.requestFor(caller, memory.EraseIntent, { id }),
    );
    const copies = kept.map((one) => `${one.id} (${one.message})`).join(', ');
    if (copies !== '') {
      throw new MemoryRefused(
        'denied',
        `the memory ${id} was erased, but these copies were kept: ${copies}`,
      );
    }
  }

  /**
   * The collaboratively edited document that is attached to a memory, as a Yjs V2 update, or null
   * if it has none.
   */
  document(id: string, caller: Pick<MemoryCaller, 'user'> = {}): Uint8Array | null {
    checkArgument('document', 'id', id, is.string);
    const document = this.get(id, caller)?.document ?? null;
    return document === null ? null : fromBase64(document);
  }

  /**
   * Stores this agent's full state of the document. Concurrent edits are merged on every replica.
   */
  async write(id: string, document: Uint8Array, caller: MemoryCaller = {}): Promise<void> {
    checkArgument(
      'write',
      'document',
      document,
      is.rule('a Uint8Array', (value) => value instanceof Uint8Array),
    );
    await this.revise(id, { document: base64(document) }, caller);
  }

  /**
   * Adds a new version of a procedural memory and returns its id. The new version is preferred
   * until its success rate falls below the old one's.
   */
  async refine(
    skill: string,
    content: Omit<Payload<typeof memory.RefineIntent>, 'skill'>,
    caller: MemoryCaller = {},
  ): Promise<string> {
    checkArgument('refine', 'said', content, is.object);
    return this.#requests.requestFor(caller, memory.RefineIntent, { skill, ...content });
  }

  /** Records whether using a procedural memory succeeded. */
  async tried(skill: string, succeeded: boolean, caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.TriedIntent, { skill, succeeded });
  }

  /**
   * Records whether another agent's memory is correct, and how that was checked. This affects the
   * author's reputation.
   */
  async verify(
    id: string,
    holds: boolean,
    check: string,
    caller: MemoryCaller = {},
  ): Promise<void> {
    await this.#requests.requestFor(caller, memory.VerifyIntent, { id, holds, check });
  }

  /**
   * Copies a memory to a wider scope, without what `transform` redacts. Returns the id of the copy,
   * which records its origin.
   */
  async promote(
    id: string,
    scope: string,
    transform?: memory.Transform,
    caller: MemoryCaller = {},
  ): Promise<string> {
    refuseUndefinedUser('promote', transform);
    return this.#requests.requestFor(caller, memory.PromoteIntent, {
      id,
      scope,
      ...(transform === undefined ? {} : { transform }),
    });
  }

  /** Hides a memory from `recall`, unless the request has `archived: true`. */
  async archive(id: string, archived = true, caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.ArchiveIntent, { id, archived });
  }

  /**
   * Withdraws a memory on every replica. Its text stays in the log; use `erase` to remove that too.
   */
  async retract(id: string, caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.RetractIntent, { id });
  }

  /** Starts merging the repeated memories of a scope. */
  async consolidate(scope = 'agent', caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.ConsolidateIntent, { scope });
  }

  /**
   * Erases a memory from this replica's files, along with the copies that were made of it, for
   * example by `promote`. Returns the ids of copies that could not be erased. Other replicas erase
   * it at the next sync, and encryption keys are rotated on `close`. `reason` stays in the ledger.
   * The caller may take its place: `erase(id, { user })`.
   */
  async erase(id: string, ...rest: ReasonAndCaller): Promise<readonly string[]> {
    const [reason, caller] = splitReason(rest);
    const request = { id, ...(reason === undefined ? {} : { reason }) };
    return (
      await this.#erase(id, () => this.#requests.requestFor(caller, memory.EraseIntent, request))
    ).map((each) => each.id);
  }

  /**
   * Runs the erase request and waits until the text has left the files. Returns the copies that
   * could not be erased.
   */
  async #erase(id: string, request: () => Promise<unknown>): Promise<Erasure['kept']> {
    const text = typeof id === 'string' ? this.#records.engram(id)?.text : undefined;
    await request();
    // Memories that coding agents have proposed during a run would otherwise bring the text back
    // when their change lands.
    if (text !== undefined) await removeProposals(this.#home, textMatcher([text]));
    await this.settled().then(this.#scrubbed);
    return erasureReport(this.#records, id).kept;
  }

  /**
   * Erases several memories as `erase` does. An id that is unknown or cannot be erased is reported,
   * and does not stop the others.
   */
  async forget(ids: readonly string[], ...rest: ReasonAndCaller): Promise<Erasure> {
    const [reason, caller] = splitReason(rest);
    const user = checkCaller('forget', caller);
    if (caller.idempotencyKey !== undefined) {
      throw new InvalidOptionError('forget: it takes no "idempotencyKey", and can be repeated');
    }
    const finished = (): Promise<void> => this.settled().then(this.#scrubbed);
    const say = (data: Payload<typeof memory.EraseIntent>): Promise<memory.MemoryAnswer> =>
      this.#requests.sayFor(caller, memory.EraseIntent, data);
    const erasure = await forgetMemories(
      { home: this.#home, records: this.#records, say, finished, unlearned: this.#pendingLearns },
      ids,
      reason,
    );
    if (user === null) return erasure;
    // Do not reveal that another user has the same text.
    const isVisible = (scope = ''): boolean => !isUserScope(scope) || isScopeOfUser(scope, user);
    const sameText = erasure.sameText.filter((id) => isVisible(this.get(id)?.scope));
    return {
      ...erasure,
      sameText,
      kept: erasure.kept.filter(({ reason: why }) => why !== 'pending'),
    };
  }

  /**
   * Erases all memories of an end user, as `forget` does. Their messages are not erased. In the
   * result, `common` lists the common memories that were written for them, unless `options.common`
   * has erased those too. `sameText` lists other remaining memories that have the erased text,
   * except those of other users.
   */
  async forgetUser(
    user: string,
    reason?: string,
    options: ForgetUserOptions = {},
  ): Promise<UserMemoryErasure> {
    checkArgument('forgetUser', 'user', user, is.text);
    checkArgument('forgetUser', 'reason', reason, is.optional(is.nullable(is.string)));
    checkOptions<ForgetUserOptions>('forgetUser', options, { common: is.boolean });
    const erasure = await this.users.forget(userHash(userKey(user)), reason ?? undefined, options);
    if (erasure.erased.length + erasure.common.length === 0 && looksShortened(user)) {
      throw new MemoryRefused('invalid', SHORTENED_ID);
    }
    return erasure;
  }
}

/** The last arguments of an erasure. */
type ReasonAndCaller =
  | [reason?: string | undefined, caller?: MemoryCaller]
  | [caller: MemoryCaller];

function splitReason([first, second]: ReasonAndCaller): [
  reason: string | undefined,
  caller: MemoryCaller,
] {
  if (typeof first === 'object' && first !== null) return [undefined, first];
  // A remote call has null in place of an undefined argument that another one follows.
  return [second === undefined ? first : (first ?? undefined), second === undefined ? {} : second];
}

/**
 * The hash of the user to whom a read is limited. `ids.map(memory.get, memory)` passes an index in
 * place of the caller.
 */
function userOfRead(method: string, caller: MemoryCaller | number): string | null {
  return typeof caller === 'number' ? null : checkCaller(method, caller);
}
