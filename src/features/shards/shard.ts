/**
 * Implements `Shard`, the handle that `openShard` returns: requests, shared entities, status and shutdown. It validates arguments
 * and passes them to the shard's actor.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as after } from 'node:timers/promises';
import { fleet } from '../../core/contracts/index.ts';
import {
  CancelledError,
  checkArgument,
  checkOptions,
  ClosedError,
  copyJson,
  type Id,
  InvalidDataError,
  is,
  isId,
  type Json,
  errorMessage,
  sha256Hex,
} from '../../core/kernel/index.ts';
import type { AnswerTo } from '../../core/kernel/queries.ts';
import type { OpenHost } from '../../platform/open-host.ts';
import { type Contract, isContract } from '../../core/protocol/index.ts';
import { type Askable, actorAsker, askHostActor } from '../../platform/ask.ts';
import type { Activation } from './activation.ts';
import type { Callbacks } from './callbacks.ts';
import type { FleetView, FleetActor } from './core/index.ts';
import { requestChecksum } from './core/request-checksum.ts';
import { ENTITY_CHARS_MAX } from './core/entities.ts';
import { HEALTH_NODE, type HealthNode, type HealthStatus } from './core/health.ts';
import type { Helpers } from './autoscaling.ts';
import { capabilityOf, validateReceived } from './offer.ts';
import { aCapability, anEntityType, anId, FILTER_RULES, HEALTH_RULES, NEED_RULES, SHARE_RULES } from './options.ts';
import type { Outcomes } from './outcomes.ts';
import { SCOPE_FIELD, type SharedState, SharedStateLimitError } from './shared-state.ts';
import type {
  Entity,
  EntityFilter,
  HealthOptions,
  NeedAnswer,
  NeedFailureCode,
  NeedOptions,
  Shard,
  ShareOptions,
} from './types.ts';
import { toStrictJson, type Values } from './values.ts';

const askView: (host: Askable, question: null) => Promise<AnswerTo<FleetActor, 'query'>> = actorAsker(fleet.FLEET_ACTOR);

const DEFAULT_TIMEOUT_MS = 10 * 60_000;
const POLL_MS = 20;
const OUTBOX_DRAIN_MS = 10_000; // how long a retired shard waits for its outbox to drain: enough for two redeliveries
const KEY_CHARS_MAX = 1024; // the limit for an envelope's idempotency key
const REASON_CHARS_MAX = 200;
const SHARED_DEPTH_MAX = 48; // leaves room for the message and the record around a value

/**
 * The components that `openShard` builds. `outcomes` and `state` mirror the actor's committed requests and shared entities, and
 * `values` stores large inputs and results. `activation` decides whether the shard may act, and `helpers` are the shards that
 * autoscaling started for this one.
 */
export interface ShardParts {
  readonly host: OpenHost;
  readonly outcomes: Outcomes;
  readonly state: SharedState;
  readonly values: Values;
  readonly activation: Activation;
  readonly helpers: Helpers;
  readonly callbacks: Callbacks;
  readonly closing: AbortController;
  /** Resolves when the actor has retired. */
  readonly retired: Promise<void>;
  /** Withdraws from the election of the shard that runs autoscaling. */
  readonly resign: () => Promise<void>;
}

/**
 * The actor's reply to a new request: the request's `id`, or the reason in `refused`. For a repeated idempotency key, the host
 * repeats the first reply. So `message` and `checksum` identify the message and the request that were answered first.
 */
interface AskAnswer {
  readonly id?: string;
  readonly refused?: string;
  readonly code?: NeedFailureCode;
  readonly message?: string;
  readonly checksum?: string;
}

export class OpenShard implements Shard {
  readonly name: string;
  readonly address: string;
  readonly closed: Promise<void>;
  readonly #parts: ShardParts;
  readonly #closed = Promise.withResolvers<void>();

  constructor(name: string, parts: ShardParts) {
    this.name = name;
    this.address = parts.host.address;
    this.closed = this.#closed.promise;
    this.#parts = parts;
    void parts.retired.then(() => this.#drainAndClose());
  }

  hostForErasure(): OpenHost {
    return this.#parts.host;
  }

  get active(): boolean {
    return this.#parts.activation.isActive;
  }

  need<T, R, I = never>(contract: Contract<T, R, I>, input: NoInfer<T | I>, options?: NeedOptions): Promise<NeedAnswer<R>>;
  need(capability: string, input?: unknown, options?: NeedOptions): Promise<NeedAnswer>;
  async need(target: Contract | string, input: unknown = null, options: NeedOptions = {}): Promise<NeedAnswer> {
    const contract = isContract(target) ? target : null;
    const capability = contract === null ? (target as string) : capabilityOf(contract);
    checkArgument('need', 'capability', capability, aCapability);
    checkOptions<NeedOptions>('need', options, NEED_RULES);
    const { urgency = 'medium', entity, scope, withinMs = DEFAULT_TIMEOUT_MS, key, signal, correlation, caller } = options;
    const requestName = contract?.type ?? capability;
    const label = `the input of ${requestName}`;
    const json = toStrictJson(contract === null ? input : contract.parse(input, label), label);
    const optional = copyJson({ entity_id: entity, scope, correlation, caller }, 'the options') as Partial<fleet.Asked>;
    const cancelledError = (): Error =>
      new CancelledError(`the request for ${requestName} was cancelled`, { cause: signal?.reason });
    if (signal?.aborted === true) throw cancelledError();
    if (this.#isClosing) return { ok: false, code: 'closed', detail: `${this.name} is closed: reopen it, or use another shard` };

    // Submit the request, wait for its outcome, and validate the result against the contract, if there is one.
    const { values, outcomes } = this.#parts;
    const stored = await values.store(json, label, withinMs);
    const answer = await this.#submitRequest(
      { need_type: capability, input: stored, urgency, within_ms: withinMs, ...optional },
      key,
    );
    const { id } = answer;
    if (id === undefined) return { ok: false, code: answer.code ?? 'closed', detail: answer.refused! };
    const end = await outcomes.waitForEnd(id, signal);
    if (end === null) {
      // The caller aborted. Cancel the request, unless another caller with the same idempotency key still waits for it.
      if (!outcomes.isAwaited(id)) await this.#sendToActor(fleet.CancelIntent, { request_id: id }).catch(ignoreClosed);
      throw cancelledError();
    }
    if (end.status === 'failed') return { ok: false, code: end.code ?? 'failed', detail: end.detail };
    const result = await values.load(end.result);
    const expected = contract?.result ?? null;
    try {
      return {
        ok: true,
        result: expected === null ? result : validateReceived(expected, result, `the result of ${requestName}`),
        by: end.by,
      };
    } catch (error) {
      return { ok: false, code: 'rejected', detail: errorMessage(error) };
    }
  }

  async share(
    entity: string,
    changes: Readonly<Record<string, Json>> | null,
    options: string | ShareOptions = {},
  ): Promise<void> {
    checkArgument('share', 'entity', entity, anId);
    checkArgument('share', 'changes', changes, is.nullable(is.object));
    if (typeof options === 'string') checkArgument('share', 'type', options, anEntityType);
    else checkOptions<ShareOptions>('share', options, SHARE_RULES);
    const { type = 'entity', scope }: ShareOptions = typeof options === 'string' ? { type: options } : options;
    const what = `the update of ${entity}`;
    const fields = copyJson(changes, what) as Record<string, Json> | null;
    if (nestingDepth(fields) > SHARED_DEPTH_MAX) {
      throw new InvalidDataError(`${what} is nested more than ${SHARED_DEPTH_MAX} levels deep`);
    }
    if (JSON.stringify(fields).length > ENTITY_CHARS_MAX) {
      throw new SharedStateLimitError(`${what} is longer than ${ENTITY_CHARS_MAX} characters, the limit of an entity`);
    }
    if (fields !== null && scope !== undefined) fields[SCOPE_FIELD] = { ...scope };
    const update: fleet.Shared = { entity_type: type, entity_id: entity, ...(fields === null ? {} : { changes: fields }) };
    const { refused } = (await this.#sendToActor(fleet.ShareIntent, update)) as { readonly refused?: string };
    if (refused !== undefined) throw new SharedStateLimitError(refused);
  }

  entity(id: string): Entity | null {
    return this.#parts.state.entity(id);
  }

  entities(filter: EntityFilter = {}): Entity[] {
    checkOptions<EntityFilter>('entities', filter, FILTER_RULES);
    return this.#parts.state.entities(filter);
  }

  subscribe(filter: EntityFilter, listener: (entity: Entity) => unknown): () => void {
    checkOptions<EntityFilter>('subscribe', filter, FILTER_RULES);
    checkArgument('subscribe', 'listener', listener, is.function);
    const { state, callbacks } = this.#parts;
    return state.subscribe(filter, (entity) => void callbacks.call('a subscriber', () => listener(entity)));
  }

  async reportHealth(id: string, status: HealthStatus, options: HealthOptions = {}): Promise<void> {
    checkArgument('reportHealth', 'status', status, is.oneOf('healthy', 'degraded', 'down', 'unknown'));
    checkOptions<HealthOptions>('reportHealth', options, HEALTH_RULES);
    const { type = HEALTH_NODE } = this.entity(id) ?? {};
    if (type !== HEALTH_NODE) {
      throw new InvalidDataError(`${id} is an entity of type ${type}, not ${HEALTH_NODE}: use another id`);
    }
    const { dependsOn, scope } = options;
    const changes = { status, ...(dependsOn === undefined ? {} : { depends_on: dependsOn }) };
    await this.share(id, changes, { type, ...(scope === undefined ? {} : { scope }) });
  }

  health(): readonly HealthNode[] {
    return this.#parts.state.health();
  }

  async status(): Promise<FleetView> {
    return structuredClone(await askView(this.#parts.host, null));
  }

  async retire(reason = 'retired by the program'): Promise<void> {
    checkArgument('retire', 'reason', reason, is.matching(/^.{1,200}$/s, `1 to ${REASON_CHARS_MAX} characters`));
    if (!this.#isClosing) {
      await this.#parts.helpers.retire(reason);
      await this.#sendToActor(fleet.RetireIntent, { reason }).catch(ignoreClosed);
    }
    await this.closed;
  }

  close(): Promise<void> {
    if (!this.#isClosing) void this.#close();
    return this.closed;
  }

  get #isClosing(): boolean {
    return this.#parts.closing.signal.aborted;
  }

  get #pendingDetail(): string {
    return `${this.name} was closed while the request was pending: reopen it and call need() with the same key`;
  }

  async #close(): Promise<void> {
    const { closing, helpers, activation, resign, host, outcomes, callbacks } = this.#parts;
    closing.abort();
    for (const step of [() => activation.close(), () => helpers.close(), resign, () => host.close()]) {
      await callbacks.call('the shutdown', step);
    }
    outcomes.close(this.#pendingDetail);
    this.#closed.resolve();
  }

  /** Sends a message to the shard's actor and returns its reply. Rejects with `ClosedError` as soon as the shard closes. */
  #sendToActor<T>(contract: Contract<T>, data: T, envelopeFields?: Parameters<OpenHost['say']>[2]): Promise<Json> {
    const { host, closing } = this.#parts;
    return new Promise((resolve, reject) => {
      const onClose = (): void => reject(new ClosedError(`${this.name} is closed: reopen it, or use another shard`));
      if (this.#isClosing) return onClose();
      closing.signal.addEventListener('abort', onClose);
      void host
        .say<unknown>(contract, data, envelopeFields)
        .then(resolve, reject)
        .finally(() => closing.signal.removeEventListener('abort', onClose));
    });
  }

  /**
   * Submits a request to the actor. For an idempotency key that it already knows, the host repeats its first answer. But the
   * request must run again if that answer was a refusal, or if the earlier request was halted or cancelled (`isReleased`). This
   * then resubmits it under a derived key: `after <id of the earlier message or request>`. Every caller derives the same keys, so
   * callers with the same original key still share one request.
   */
  async #submitRequest(request: fleet.Asked, key: string | undefined): Promise<AskAnswer> {
    const id = randomBytes(16).toString('hex') as Id;
    const { correlation } = request;
    const envelopeFields = {
      id,
      idempotencyKey: toEnvelopeKey(key ?? id),
      ...(correlation !== undefined && isId(correlation) ? { correlation } : {}),
    };
    // Let the actor learn of a new halt before it gets the request.
    this.#parts.activation.refresh();
    const answer = (await this.#sendToActor(fleet.AskIntent, request, envelopeFields).catch(ignoreClosed)) as
      | AskAnswer
      | undefined;
    if (answer === undefined) return { refused: this.#pendingDetail };
    // The answer is to this very message, so the key was new.
    if (answer.message === id) return answer;
    if (answer.id === undefined) return this.#submitRequest(request, `after ${answer.message}`);
    if (this.#parts.outcomes.isReleased(answer.id)) return this.#submitRequest(request, `after ${answer.id}`);
    if (answer.checksum !== undefined && answer.checksum !== requestChecksum(request)) {
      const why = `request ${answer.id} has its idempotency key, but a different capability, entity or input`;
      return { refused: `the request for ${request.need_type} was not sent: ${why}`, code: 'rejected' };
    }
    return answer;
  }

  async #drainAndClose(): Promise<void> {
    for (const until = Date.now() + OUTBOX_DRAIN_MS; Date.now() < until && (await this.#hasPendingMessages());) {
      await after(POLL_MS);
    }
    await this.close();
  }

  async #hasPendingMessages(): Promise<boolean> {
    // The query fails if the host has closed, and then there is nothing to wait for.
    const { peers } = await askHostActor(this.#parts.host, { kind: 'outbox' }).catch(() => ({ peers: [] }));
    return !this.#isClosing && peers.some(({ pending }) => pending > 0);
  }
}

function ignoreClosed(error: unknown): void {
  if (!(error instanceof ClosedError)) throw error;
}

/** Returns the key, or its hash if it is too long or has characters that an envelope cannot carry. */
function toEnvelopeKey(key: string): string {
  const fits = key.length <= KEY_CHARS_MAX && key.isWellFormed() && !/\p{Cc}/u.test(key);
  return fits ? key : `sha256 ${sha256Hex(JSON.stringify(key))}`;
}

function nestingDepth(value: Json): number {
  if (typeof value !== 'object' || value === null) return 0;
  return 1 + Object.values(value).reduce<number>((most, each) => Math.max(most, nestingDepth(each)), 0);
}
