/**
 * The node's side of keys on one member connection. It challenges the client, registers its key for
 * the names that it joins, and turns its signed lines into answers and commits. See
 * design/formats/member-statements.md.
 */
import { randomUUID } from 'node:crypto';
import { parseExactJson } from '../../../core/kernel/exact-json.ts';
import { InvalidDataError, type Json, SkeinError } from '../../../core/kernel/index.ts';
import {
  type AskLine,
  type KeyLine,
  nameTakenMessage,
  type NodeLine,
  type SignedLine,
} from '../mesh/members/member-lines.ts';
import type { Enrolment } from './key-rows.ts';
import type { KeyRefusal } from './key-state.ts';
import type { KeyHolder, SectorKeys } from './sector-keys.ts';
import type {
  AnswersStatement,
  CommitsStatement,
  RequestFields,
  SignedStatement,
  SigningContext,
} from './statement.ts';
import {
  requireContext,
  SignatureError,
  signingContext,
  textHash,
  type VerifiedKey,
  verifyPresented,
  verifyStatement,
} from './verify.ts';

/**
 * How many finished `ask` lines are remembered, so that a second answer to one of their calls is
 * noticed.
 */
const ASKS_KEPT = 32;
/** The room in a statement's text: for its context, and for each answer or commit that it adds. */
const CONTEXT_CHARS = 4_096;
const ENTRY_CHARS = 512;

export interface SigningConnection {
  send(line: NodeLine): void;
  /** Sends an error and closes the connection. */
  end(code: string, message: string): void;
  isOpenCall(call: number): boolean;
  answer(call: number, value: Json, statement: SignedStatement): void;
  commit(run: string, member: string, at: number): void;
}

/**
 * `key` is the connection's key when the request was sent. It stays valid for that request through
 * a rotation.
 */
interface Request {
  readonly context: SigningContext;
  readonly key: string;
}

interface Call {
  readonly member: string;
  first?: { readonly sha256: string; readonly signed: SignedStatement };
  isContradicted?: true;
}

export class SignedConnection implements KeyHolder {
  /** When the client's token was created. A local client needs none. */
  issuedAt: number = Infinity;
  /** For the relay of a function member: the id under which it holds its name. */
  registration: string | null = null;
  readonly #keys: SectorKeys;
  readonly #connection: SigningConnection;
  /** By salt. */
  readonly #asks = new Map<string, Request & { readonly calls: ReadonlyMap<number, Call> }>();
  /** By run. `members` are those that were invited and have not committed. */
  readonly #runs = new Map<string, Request & { readonly members: Set<string> }>();
  #verified: VerifiedKey | null = null;
  /** The key that the registry is rotating to. */
  #next: string | null = null;
  #nonce: string | null = null;
  #hasJoined = false;

  constructor(keys: SectorKeys, connection: SigningConnection) {
    this.#keys = keys;
    this.#connection = connection;
  }

  /** The key that the client has proved to have. */
  get key(): string | null {
    return this.#verified?.key ?? null;
  }

  mayHold(name: string): boolean {
    const { state } = this.#keys.registry;
    const allows = (key: string | null): boolean =>
      state.refuseName(name, key, this.issuedAt) === null;
    return allows(this.key ?? this.registration) || (this.#next !== null && allows(this.#next));
  }

  evict(name: string): void {
    const key = this.#verified?.key;
    const isRevoked = key !== undefined && this.#keys.registry.state.revokedAt(key) !== null;
    const { code, message } = isRevoked
      ? refusedKey('key-revoked', key)
      : refusedName('key-mismatch', name);
    this.#connection.end(code, message);
  }

  challenge(): void {
    this.#nonce = randomUUID();
    this.#connection.send({
      type: 'challenge',
      fleet: this.#keys.sector.fleet,
      nonce: this.#nonce,
    });
  }

  /**
   * Accepts the connection's first key, or its rotation. Rejects with a `SkeinError` or a
   * `SignatureError`.
   */
  async identify(line: KeyLine): Promise<void> {
    const { type: _type, ...presented } = line;
    const { statement, key, earlier, isTemporary } = verifyPresented(presented, 'possession');
    if (statement.nonce !== this.#nonce || statement.fleet !== this.#keys.sector.fleet) {
      throw new SignatureError('the statement does not answer the last challenge');
    }
    this.#nonce = null;
    const verified = { key, earlier, isTemporary };
    const current = this.#verified?.key;
    if (current === undefined ? this.#hasJoined : ![key, ...earlier].includes(current)) {
      throw new InvalidDataError(
        "a connection's key must be presented before its first join, and can then only be rotated",
      );
    }
    this.#next = key;
    const refusal = await this.#keys.registry.identify(verified).finally(() => (this.#next = null));
    if (refusal !== null) throw refusedKey(refusal, key);
    this.#verified = verified;
    this.#connection.send({ type: 'identified', key });
  }

  /**
   * Returns the names that may join, once the key is registered for them. For a local client
   * without a key, that needs no I/O. `reserved` are the names of the fleet's agents, which are
   * refused later and must not be registered.
   *
   * @throws SkeinError if a name belongs to another key.
   */
  admit(
    names: readonly string[],
    reserved: readonly string[],
    enrolment?: Enrolment,
  ): readonly string[] | Promise<readonly string[]> {
    this.#hasJoined = true;
    const { registry } = this.#keys;
    const excluded = new Set(reserved);
    const unreserved = [...new Set(names)].filter((name) => !excluded.has(name));
    if (this.#verified !== null) {
      return this.#register(this.#verified, names, unreserved, enrolment);
    }
    const requireNoKey = (): readonly string[] => {
      for (const name of unreserved) {
        const refusal = registry.state.refuseName(name, this.registration, this.issuedAt);
        if (refusal !== null) throw refusedName(refusal, name);
      }
      return names;
    };
    return this.issuedAt === Infinity ? requireNoKey() : registry.refresh().then(requireNoKey);
  }

  /**
   * Remembers an `ask` line, and returns the fields that the client needs in order to sign its
   * answers.
   */
  signAsk({ id, contract, payload, calls }: AskLine): RequestFields | null {
    if (this.#verified === null) return null;
    for (const [salt, ask] of [...this.#asks].slice(0, -ASKS_KEPT)) {
      if (![...ask.calls.keys()].some((call) => this.#connection.isOpenCall(call))) {
        this.#asks.delete(salt);
      }
    }
    const context = signingContext(this.#keys.sector.fleet, id, contract, payload);
    this.#asks.set(context.salt, {
      context,
      key: this.#verified.key,
      calls: new Map(calls.map(({ call, member }) => [call, { member }])),
    });
    return requestFields(context);
  }

  /** Like `signAsk`, for a `prepare` line. Call `endRun` when the run has finished. */
  signPrepare({
    run,
    id,
    contract,
    payload,
    members,
  }: Extract<NodeLine, { type: 'prepare' }>): RequestFields | null {
    if (this.#verified === null) return null;
    const request = this.#runs.get(run) ?? {
      context: signingContext(this.#keys.sector.fleet, id, contract, payload),
      key: this.#verified.key,
      members: new Set<string>(),
    };
    this.#runs.set(run, request);
    for (const member of members) request.members.add(member);
    return requestFields(request.context);
  }

  endRun(run: string): void {
    this.#runs.delete(run);
  }

  /** @throws SignatureError if the connection has a key, with which it has to sign `what`. */
  refuseUnsigned(what: string): void {
    if (this.#verified !== null) {
      throw new SignatureError(`${what} must be signed, because this connection has a key`);
    }
  }

  /** @throws SignatureError, before any part of the line has taken effect. */
  receive(line: SignedLine): void {
    const { type: _type, values = [], ...signed } = line;
    if (this.#verified === null) throw new SignatureError('this connection has presented no key');
    const statement = verifyStatement(signed, 'answers', 'commits');
    if (statement.type === 'answers') this.#receiveAnswers(statement, signed, values);
    else this.#receiveCommits(statement, signed);
  }

  async #register(
    verified: VerifiedKey,
    names: readonly string[],
    unreserved: readonly string[],
    enrolment?: Enrolment,
  ): Promise<readonly string[]> {
    const { registry } = this.#keys;
    await registry.refresh();
    const present = new Map(
      unreserved.flatMap((name) =>
        registry.state.names.has(name)
          ? [[name, registry.state.names.get(name)!.key] as const]
          : [],
      ),
    );
    const changing = unreserved.filter((name) => present.get(name) !== verified.key);
    for (const name of changing) {
      const refusal = registry.state.refuseName(
        name,
        verified.key,
        this.issuedAt,
        present.get(name),
      );
      if (refusal !== null) throw refusedName(refusal, name);
    }
    // A new key never takes the name of a member that is connected.
    const taken = new Set(changing.length === 0 ? [] : await this.#keys.findConnected(changing));
    const inUse = [...taken].find((name) => present.has(name));
    if (inUse !== undefined) {
      throw new SkeinError(
        'key-in-use',
        `${inUse} is connected with another temporary key: wait until that connection has ended`,
      );
    }
    const [refused] = await registry.register(
      verified,
      unreserved.filter((name) => !taken.has(name)),
      this.issuedAt,
      present,
      enrolment,
    );
    if (refused !== undefined) throw refusedName(refused[1], refused[0]);
    if (taken.size > 0) {
      this.#connection.send({
        type: 'error',
        code: 'name-taken',
        message: nameTakenMessage([...taken]),
        members: [...taken],
      });
    }
    return names.filter((name) => !taken.has(name));
  }

  #receiveAnswers(
    statement: AnswersStatement,
    signed: SignedStatement,
    texts: readonly string[],
  ): void {
    const { salt, answers } = statement;
    const ask = this.#asks.get(salt);
    if (ask === undefined) return; // too late to matter
    this.#requireRequest(statement, signed, ask);
    if (texts.length !== answers.length) {
      throw new SignatureError('"values" must have one text for each answer');
    }
    const values = answers.map(([call, member, sha256], index) => {
      const text = texts[index]!;
      if (ask.calls.get(call)?.member !== member) {
        throw new SignatureError(`the request has no call ${call} of ${member}`);
      }
      const isChecked = text === texts[index - 1] && sha256 === answers[index - 1]![2];
      if (!isChecked && (!text.isWellFormed() || textHash(salt, text) !== sha256)) {
        throw new SignatureError(`the value for call ${call} is not the one that was signed`);
      }
      return parseExactJson(text) as Json;
    });
    const added = answers.filter(([number, , sha256]) => {
      const { first, isContradicted } = ask.calls.get(number)!;
      return first?.sha256 !== sha256 && isContradicted === undefined;
    });
    if (added.length === 0) return;
    requireCompact(signed, new Set(added.map(([number]) => number)).size);
    const contradicted = new Set<string>();
    const evidence = new Set([signed]);
    for (const [index, [number, member, sha256]] of answers.entries()) {
      const call = ask.calls.get(number)!;
      if (call.first === undefined) {
        call.first = { sha256, signed };
        this.#connection.answer(number, values[index]!, signed);
      } else if (call.first.sha256 !== sha256 && call.isContradicted === undefined) {
        call.isContradicted = true;
        contradicted.add(member);
        evidence.add(call.first.signed);
      }
    }
    if (contradicted.size === 0) return;
    const { id, contract: type } = ask.context;
    this.#keys.sector.accounts.attest({
      id,
      type,
      kind: 'answer',
      replies: [],
      statements: [...evidence],
      contradicted: [...contradicted],
    });
    for (const member of contradicted) {
      this.#keys.quarantine(
        member,
        `it signed two different answers to one call: see skein proof ${id}`,
      );
    }
  }

  #receiveCommits(statement: CommitsStatement, signed: SignedStatement): void {
    const { run, commits } = statement;
    const request = this.#runs.get(run);
    if (request === undefined) return; // like an unsigned report that comes too late
    this.#requireRequest(statement, signed, request);
    const stray = commits.find(
      ([member, at]) => !request.members.has(member) || !(at >= 0 && at <= 1e15),
    );
    if (stray !== undefined) {
      throw new SignatureError(`no commit of ${stray[0]} at ${stray[1]} is expected`);
    }
    requireCompact(signed, new Set(commits.map(([member]) => member)).size);
    this.#keys.addCommits(request.context.id, run, signed);
    for (const [member, at] of commits) {
      if (request.members.delete(member)) this.#connection.commit(run, member, at);
    }
  }

  #requireRequest(statement: SigningContext, { key }: SignedStatement, request: Request): void {
    if (
      (key !== request.key && key !== this.#verified!.key) ||
      this.#keys.registry.state.revokedAt(key) !== null
    ) {
      throw new SignatureError(`${key} is not the key of this connection`);
    }
    requireContext(statement, request.context);
  }
}

/**
 * Statements are stored whole in the node's report, so padding would let one member fill the memory
 * and the disk.
 */
function requireCompact({ text }: SignedStatement, entries: number): void {
  const limit = CONTEXT_CHARS + entries * ENTRY_CHARS;
  if (text.length > limit) {
    throw new SignatureError(
      `the statement has ${text.length} characters, and its limit is ${limit}`,
    );
  }
}

function requestFields({ fleet, salt, digest }: SigningContext): RequestFields {
  return { fleet, salt, digest };
}

function refusedKey(code: KeyRefusal, key: string): SkeinError {
  return new SkeinError(
    code,
    code === 'key-revoked'
      ? `the key ${key} is revoked: delete it, and join with a new token`
      : `the key ${key} was rotated: use its successor or, if that is lost, run skein mesh revoke NAME`,
  );
}

function refusedName(code: KeyRefusal, name: string): SkeinError {
  return new SkeinError(
    code,
    code === 'key-revoked'
      ? `a key of ${name} was revoked: join with a new key, and a token that was created after the revocation`
      : `the name ${name} belongs to another key: if that is lost, run skein mesh revoke ${name} and create a new token`,
  );
}
