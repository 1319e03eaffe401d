/**
 * Work ids. A message's own id is new on each arrival. Its *work id* is a hash of what it stands
 * for, such as a topic's record, a tick, or the first payment that an order causes. Idempotency
 * keys derive from it, so work that a restore repeats keeps them.
 *
 * Outside services store these keys, so every derivation is a stored format and must never change.
 */
import { hash } from 'node:crypto';
import { canonicalJson, getField, type Json } from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import { BROKER_AGENT } from '../core/plan.ts';
import type { AgentPayload } from '../core/handlers/run-payload.ts';
import type { Input } from '../client/input.ts';

export const WORK_KEY_PREFIX = 'skein-work/';

const ID_CHARS = 32;
/**
 * The keys that are never reused for other work: those of a handler with a work id, and the id of a
 * shard's request.
 */
const DERIVED_KEY = /^(?:(?:shard\/|id\/)?skein-work\/|shard\/[\da-f]{32}$)/;

/** What Skein's own agents can add to the contract that they pass to `emit` or `call`. */
export interface WorkContract extends Contract {
  /** The work id of the emitted message. */
  readonly workId?: string | undefined;
  /** The contract of the request that the message carries in its field `data`. */
  readonly carries?: Contract;
}

export function deriveWorkId(...parts: Json[]): string {
  return hash('sha256', JSON.stringify(parts)).slice(0, ID_CHARS);
}

export function withWork<C extends Contract>(
  contract: C,
  fields: Pick<WorkContract, 'workId' | 'carries'>,
): C {
  return { ...contract, hash: contract.hash, ...fields };
}

export function inputWorkId(
  flow: string,
  contract: Contract,
  input: Input,
  user: string | undefined,
): string | undefined {
  if (input.workId !== undefined) return input.workId;
  if (contract.stableKeys !== true && !DERIVED_KEY.test(input.idempotencyKey)) return undefined;
  return deriveWorkId('input', flow, input.type, user ?? null, input.idempotencyKey);
}

/**
 * The idempotency key of a handler whose message has a work id. All shards have the same key for a
 * request.
 */
export function workKey(
  agent: string,
  { message: { workId }, requestKey }: AgentPayload,
): string | undefined {
  return (
    workId &&
    `${WORK_KEY_PREFIX}${requestKey === undefined ? agent : BROKER_AGENT}/${workId.slice(0, ID_CHARS)}`
  );
}

/** Derives the work ids of the messages that one run of a handler emits, calls and starts. */
export class CausedWork {
  readonly #key: string;
  readonly #workId: string;
  readonly #callSalts: Json;
  readonly #currentPlace: () => string;
  readonly #counts = new Map<string, number>();

  /**
   * `key` comes from `workKey`. `currentPlace` identifies the running tool call, item of `ctx.map`
   * or branch.
   */
  constructor(
    key: string,
    { message, restart, callSalt }: AgentPayload,
    currentPlace: () => string,
  ) {
    this.#key = key;
    this.#workId = message.workId!;
    this.#callSalts = [this.#workId, restart ?? null, callSalt ?? null];
    this.#currentPlace = currentPlace;
  }

  /**
   * One id for each message. Like the key of a step, it counts only the earlier messages of its
   * kind in its place. Of the data, only the fields that the contract declares as identifying
   * count, because others, such as a time, may differ in a repeat.
   */
  next(verb: 'emit' | 'call' | 'start', contract: WorkContract, list: readonly Json[]): string[] {
    const place = this.#currentPlace();
    const { domain, name, user, orderingKey, idempotencyField } = contract.carries ?? contract;
    const fields = [user ?? null, orderingKey, idempotencyField];
    return list.map((sent) => {
      const data = contract.carries === undefined ? sent : getField(sent, 'data');
      const values = fields.map((field) =>
        field === null ? null : (getField(data, field) ?? null),
      );
      const kind = canonicalJson([verb, place, domain, name, values]);
      // A handler emits only once, when it completes, so a restart has no emitted messages to
      // repeat.
      return deriveWorkId(
        this.#key,
        verb === 'emit' ? null : this.#callSalts,
        kind,
        this.#count(kind),
      );
    });
  }

  /**
   * The id of a request that the broker passes to a shard. The suffix of a reassigned request
   * leaves its steps their keys, but makes its calls new work, because those of the failed shard
   * may have been cancelled and undone.
   */
  forward(): string {
    const count = this.#count('forward');
    return count === 0 ? this.#workId : `${this.#workId}.${count}`;
  }

  #count(kind: string): number {
    const count = this.#counts.get(kind) ?? 0;
    this.#counts.set(kind, count + 1);
    return count;
  }
}
