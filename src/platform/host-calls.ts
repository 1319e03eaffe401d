/**
 * Implements a program's calls into its own host: `say` sends a message, `submit` passes on
 * requests from a running activity, and `run` wraps a query. It copies the caller's data, retries
 * while the host is overloaded or reloading its state, and turns refusals into typed errors.
 */
import { randomBytes } from 'node:crypto';
import type { Acknowledge, Delivered, Host } from '../core/host/index.ts';
import {
  assertCanonical,
  checkArgument,
  ClosedError,
  copyJson,
  type Id,
  InvalidDataError,
  is,
  type Json,
  errorMessage,
  MessageFailedError,
  type OptionRule,
  OverloadedError,
  HighChurnMap,
  type SkeinError,
  StorageError,
} from '../core/kernel/index.ts';
import type { LocalRequest } from '../core/ports/index.ts';
import { StoreError } from '../core/ports/store.ts';
import {
  aContract,
  type Contract,
  type Envelope,
  makeEnvelope,
  type Refusal,
  type EnvelopeFields,
} from '../core/protocol/index.ts';
import { contractName } from '../core/structures/plain-names.ts';

const DATA_BYTES_MAX = 64 * 1024 * 1024; // all tasks of a large run arrive in one message
const RETRIES_MAX = 8; // retries before a busy host's refusal becomes an error
// The first retry delay; it doubles, because a reload on a busy disk takes seconds.
const RETRY_DELAY_MS = 50;

/**
 * The domains of the contracts with which Skein commands its own actors. Their names tell the
 * caller nothing.
 */
const INTERNAL_DOMAINS: ReadonlySet<string> = new Set(['host', 'flow', 'work', 'spine']);

const anId = is.optional(
  is.nullable(is.matching(/^[\da-f]{32}$/, 'an id of 32 hexadecimal digits')),
);
const aString = is.optional(is.string);
const aRequestList = is.listOf(is.object);
/**
 * Validation rules for the message headers that a caller can set. The remaining headers are
 * validated when the message is encoded.
 */
const HEADERS = [
  ['id', anId],
  ['correlation', anId],
  ['causation', anId],
  ['source', aString],
  ['subject', aString],
  ['audience', aString],
  ['idempotencyKey', aString],
  ['priority', is.optional(is.oneOf(0, 1, 2, 3))],
  ['time', is.optional(is.number(0))],
  ['ttl', is.optional(is.rule('a number of milliseconds', (value) => typeof value === 'number'))],
  ['approvals', is.optional(is.listOf(is.string))],
] as const;

/**
 * Checks only the fields without which the envelope encoder would throw. The encoder reports any
 * other problem as a refusal.
 */
export const anEnvelope: OptionRule = is.rule('an envelope from makeEnvelope()', (value) => {
  const { id, type, dataschema, source, subject, audience, approvals, coordination } = (value ??
    {}) as Partial<Envelope>;
  const hasNames = [id, type, dataschema, source, subject, audience].every(
    (field) => typeof field === 'string',
  );
  return hasNames && Array.isArray(approvals) && coordination !== undefined;
});

export class HostCalls {
  readonly #host: Host;
  readonly #address: string;
  readonly #now: () => number;
  readonly #local = new WeakSet<Envelope>();
  /**
   * The `reject` function of each call that awaits its acknowledgement. A failed host never
   * answers, so `fail` calls them.
   */
  readonly #unanswered = new HighChurnMap<(error: Error) => void, true>();
  #failure: SkeinError | null = null;
  #isClosed = false;
  #submissions = 0;

  constructor(host: Host, address: string, now: () => number) {
    this.#host = host;
    this.#address = address;
    this.#now = now;
  }

  /** Why the host has stopped permanently, or null. */
  get failure(): SkeinError | null {
    return this.#failure;
  }

  /** Whether this process sent the message, so that it has no signature to verify. */
  isLocal(envelope: Envelope): boolean {
    return this.#local.has(envelope);
  }

  fail(cause: Error): void {
    const message = `${this.#address} has stopped: ${cause.message}; close it and open it again`;
    this.#failure =
      cause instanceof StoreError
        ? new StorageError(message, { cause })
        : new ClosedError(message, { cause });
    for (const reject of this.#unanswered.keys()) reject(this.#failure);
    this.#unanswered.clear();
  }

  close(): void {
    this.#isClosed = true;
  }

  /**
   * Runs a callback-style query as a promise. If the host has failed or closed, that error replaces
   * the query's own.
   */
  run<T>(
    call: (resolve: (value: T) => void, reject: (error: unknown) => void) => void,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const terminalError = this.#terminalError();
      if (terminalError === null) call(resolve, reject);
      else reject(terminalError);
    }).catch((cause: unknown) => {
      throw (
        this.#terminalError() ??
        (cause instanceof StoreError ? new StorageError(cause.message, { cause }) : cause)
      );
    });
  }

  /**
   * Sends a message to the host's actors, and resolves with the reply once the message is durably
   * handled.
   */
  say<T>(contract: Contract<T>, data: T, headers: Partial<EnvelopeFields<T>> = {}): Promise<Json> {
    return new Promise((resolve, reject) => {
      const envelope = this.#buildEnvelope(contract, data, headers);
      this.#deliverWithRetries(
        describeMessage(contract),
        (acknowledge) => this.#host.deliver(envelope, acknowledge),
        resolve,
        reject,
      );
    });
  }

  /**
   * Passes requests from running activities, such as a handler's step results, to `actor`.
   * Resolves once the actor has durably handled them. The requests are not copied, so the caller
   * must not modify them afterwards.
   */
  submit(actor: string, requests: readonly LocalRequest[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      checkArgument('submit', 'actor', actor, is.string);
      checkArgument('submit', 'requests', requests, aRequestList);
      try {
        // Checked here, because an exception inside the actor would make the host reload.
        assertCanonical(requests);
      } catch (cause) {
        throw new InvalidDataError(
          `a request of a handler cannot be stored: ${errorMessage(cause)}`,
          { cause },
        );
      }
      const submission = { number: (this.#submissions += 1), actor, requests };
      this.#deliverWithRetries(
        'a request of a handler',
        (acknowledge) => this.#host.submit(submission, acknowledge),
        resolve,
        reject,
      );
    });
  }

  /**
   * Delivers an input, and retries with exponential backoff while the host is overloaded or
   * reloading.
   */
  #deliverWithRetries(
    what: string,
    deliver: (acknowledge: Acknowledge) => Delivered,
    resolve: (result: Json) => void,
    reject: (error: unknown) => void,
    retriesLeft = RETRIES_MAX,
  ): void {
    const terminalError = this.#terminalError();
    if (terminalError !== null) return reject(terminalError);
    const onAcknowledged = (refusal: Refusal | null, result: Json = null): void => {
      this.#unanswered.delete(reject);
      if (refusal === null || refusal.reason === 'duplicate') return resolve(result);
      if (refusal.isDiskFull === true) {
        return reject(new StorageError(refusal.detail, { code: 'disk-full' }));
      }
      const isBusy = refusal.reason === 'unavailable' || refusal.reason === 'overloaded';
      const end = isBusy ? this.#terminalError() : null;
      if (!isBusy || end !== null || retriesLeft === 0) {
        return reject(end ?? refusalError(what, refusal));
      }
      setTimeout(
        () => this.#deliverWithRetries(what, deliver, resolve, reject, retriesLeft - 1),
        RETRY_DELAY_MS * 2 ** (RETRIES_MAX - retriesLeft),
      );
    };
    try {
      const delivered = deliver(onAcknowledged);
      if (delivered.ok) this.#unanswered.set(reject, true);
      else onAcknowledged(delivered.refusal, delivered.result);
    } catch (error) {
      reject(error);
    }
  }

  #buildEnvelope<T>(contract: Contract<T>, data: T, headers: Partial<EnvelopeFields<T>>): Envelope {
    checkArgument('say', 'contract', contract, aContract);
    checkArgument('say', 'spoken', headers, is.object);
    for (const [key, rule] of HEADERS) checkArgument('say', key, headers[key], rule);
    const copy = copyJson(
      data,
      `${contract.type} was rejected (invalid): its data`,
      DATA_BYTES_MAX,
    ) as T;
    const id = headers.id ?? (randomBytes(16).toString('hex') as Id);
    const defaultHeaders = {
      id,
      source: this.#address,
      time: this.#now(),
      subject: '',
      audience: this.#address,
    };
    const approvals = headers.approvals === undefined ? {} : { approvals: [...headers.approvals] };
    const envelope = makeEnvelope(contract, copy, {
      ...defaultHeaders,
      ...withoutUndefined(headers),
      ...approvals,
    });
    this.#local.add(envelope);
    return envelope;
  }

  #terminalError(): SkeinError | null {
    return this.#failure ?? (this.#isClosed ? new ClosedError(`${this.#address} is closed`) : null);
  }
}

function withoutUndefined<T extends object>(headers: T): T {
  return Object.values(headers).includes(undefined)
    ? (Object.fromEntries(Object.entries(headers).filter(([, value]) => value !== undefined)) as T)
    : headers;
}

function describeMessage({ type }: Pick<Contract, 'type'>): string {
  return INTERNAL_DOMAINS.has(type.split('.')[0]!) ? 'the request' : contractName(type);
}

function refusalError(what: string, { reason, detail }: Refusal): SkeinError {
  const message = `${what} was rejected (${reason}): ${detail}`;
  if (reason === 'invalid') return new InvalidDataError(message);
  return reason === 'overloaded' || reason === 'unavailable'
    ? new OverloadedError(message)
    : new MessageFailedError(message, { reason });
}
