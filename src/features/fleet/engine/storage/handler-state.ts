/**
 * The state of one run of a handler: loads it under the agent's present definition, and turns the
 * handler's new state into a change for the actor.
 *
 * Each write records which fields of the initial state the new state lacks. Any other missing field
 * has been added to the initial state since, and gets its initial value. A state without that
 * record is read as it is.
 */
import {
  copyJson,
  errorMessage,
  InvalidDataError,
  InvalidOptionError,
  isPlainObject,
  type Json,
  jsonPointer,
  setField,
} from '../../../../core/kernel/index.ts';
import type { Validator } from '../../../../core/protocol/index.ts';
import { readFormerState } from '../../../../migrations/features/fleet/engine/former-state.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import type { AgentPayload, Completed, StateChange, StatePart } from '../core/index.ts';
import type { FlowServices } from '../execution/run-services.ts';
import { asFinal } from '../failures.ts';
import { loadPayload, parseStored, storePayload } from './payloads.ts';
import { NO_STATE, readState, stateChange, type StoredState } from './state-text.ts';
import { decodeValue, encodeValue } from './values.ts';

export interface StateDefinition {
  /** Names the state in errors. */
  readonly name: string;
  /** The stored form of the initial state. */
  readonly initial: Json;
  readonly validator: Validator | null;
  /**
   * By contract type, why its messages may neither read nor write state. An agent can use state
   * without declaring it.
   */
  readonly refusals?: ReadonlyMap<string, string>;
  /** The same, for a user's message whose state another user has written. */
  readonly refusalsIfShared?: ReadonlyMap<string, string>;
}

type StateOutcome = {
  -readonly [K in 'state' | 'stateParts' | 'isFormerState' | 'memory']?: Completed[K];
};

export class HandlerState {
  /** The stored form of what the handler has set, or undefined. */
  next: Json | undefined = undefined;
  readonly #definition: StateDefinition;
  #stored: StoredState = NO_STATE;
  /** Whether `readFormerState` has found the state, which then has to move. */
  #isFormer = false;
  /**
   * Whether a run without a host has got the state as a value, in `memory`, and returns it as one.
   */
  #isGiven = false;
  #refusal: string | undefined;

  constructor(definition: StateDefinition) {
    this.#definition = definition;
  }

  /**
   * Loads the state of the message's ordering key. In a run without a host, the payload carries it.
   */
  async load(
    payload: AgentPayload,
    flow: FlowServices | undefined,
    blobs: Blobs,
    onLost: (error: unknown) => never,
  ): Promise<unknown> {
    const { stateOf, stateParts, memory, message } = payload;
    const { name, initial } = this.#definition;
    let parts =
      stateParts ??
      (stateOf === undefined ? undefined : await flow?.readState(stateOf).catch(onLost));
    if (parts?.length === 0 && flow !== undefined) {
      const former = await readFormerState(payload, flow).catch(onLost);
      this.#isFormer = former !== null;
      parts = former ?? parts;
    }

    this.#isGiven = memory !== undefined;
    this.#refusal = this.#definition.refusals?.get(message.type);
    if (parts === undefined || parts.length === 0) {
      return decodeValue(copyJson(memory ?? initial, name));
    }
    const refusalIfShared = this.#definition.refusalsIfShared?.get(message.type);
    if (refusalIfShared !== undefined && message.user !== undefined && stateOf !== undefined) {
      const isShared = await flow?.hasOtherWriter(stateOf, message.user).catch(onLost);
      if (isShared === true) this.#refusal ??= refusalIfShared;
    }
    this.#throwIfRefused();

    const { stored, value } = await readCurrentState(this.#definition, parts, blobs);
    this.#stored = stored;
    return value;
  }

  /** @throws InvalidDataError, InvalidOptionError or PayloadTooLargeError, which are final. */
  set(value: unknown): void {
    if (value !== undefined && value !== null) this.#throwIfRefused();
    try {
      this.next = value === undefined ? undefined : encodeState(this.#definition, value);
    } catch (error) {
      throw asFinal(error as Error);
    }
  }

  /** The fields of a completed handler's outcome that concern its state. */
  async outcome(blobs: Blobs): Promise<StateOutcome> {
    const outcome: StateOutcome = {};
    if (this.#stored.parts > 0) outcome.stateParts = this.#stored.parts;
    if (this.#isFormer) outcome.isFormerState = true;
    if (this.next === undefined) return outcome;

    if (this.#isGiven) {
      outcome.memory = this.next;
    } else {
      outcome.state = await this.#change(
        blobs,
        this.#isFormer ? NO_STATE : this.#stored,
        this.next,
      );
    }
    return outcome;
  }

  /**
   * Replaces the state while the handler runs. `commit` gets the change, and the number of parts
   * that it replaces.
   */
  async checkpoint(
    blobs: Blobs,
    value: unknown,
    commit: (change: StateChange, parts: number) => Promise<void>,
  ): Promise<void> {
    const encoded = encodeState(this.#definition, value);
    await commit(await this.#change(blobs, NO_STATE, encoded), this.#stored.parts);

    const text = JSON.stringify(encoded);
    this.#stored = encoded === null ? NO_STATE : { text, parts: 1, chars: text.length };
  }

  #throwIfRefused(): void {
    if (this.#refusal !== undefined) throw asFinal(new InvalidOptionError(this.#refusal));
  }

  async #change(blobs: Blobs, before: StoredState, encoded: Json): Promise<StateChange> {
    const { name } = this.#definition;
    const { index, part } = await stateChange(blobs, before, encoded, name);
    if (part === undefined) return { index };
    const state = decodeValue(encoded);
    if (!isPlainObject(state)) return { index, part };

    const lacks = missingFields(this.#definition, state);
    return { index, part: { ...part, lacks: await storePayload(blobs, lacks, name) } };
  }
}

/**
 * The stored form of a state that a program has given. Null stands for the initial state.
 *
 * @throws InvalidDataError or PayloadTooLargeError.
 */
export function encodeState(
  { name, validator }: Omit<StateDefinition, 'initial'>,
  value: unknown,
): Json {
  if (validator === null || value === null) return encodeValue(value, name);
  return encodeValue(parseStored(validator, copyJson(value, name), name), name);
}

/**
 * Reads a stored state as a handler gets it: with the fields that its initial value has gained, and
 * parsed with its schema.
 *
 * @throws InvalidDataError, which is final, if the schema rejects it.
 */
export async function readCurrentState(
  { name, initial, validator }: StateDefinition,
  parts: readonly StatePart[],
  blobs: Pick<Blobs, 'get'>,
): Promise<{ readonly stored: StoredState; readonly value: unknown }> {
  const stored = await readState(blobs, parts, name);
  const value = decodeValue(JSON.parse(stored.text!) as Json);

  const { lacks } = parts.at(-1)!;
  const missing = lacks === undefined ? [] : findMissingFields(value, decodeValue(initial));
  if (missing.length > 0) {
    const deleted = new Set((await loadPayload(blobs, lacks!, name)) as readonly string[]);
    // The handler may change what it gets, so the values come from a copy.
    for (const field of findMissingFields(value, decodeValue(copyJson(initial, name)))) {
      if (!deleted.has(field.path)) setField(field.parent, field.key, field.initial);
    }
  }

  try {
    return { stored, value: validator === null ? value : parseStored(validator, value, name) };
  } catch (cause) {
    const advice = 'make stateSchema accept or convert the stored state, and retry the dead letter';
    throw asFinal(new InvalidDataError(`${errorMessage(cause)}; ${advice}`, { cause }));
  }
}

/** The JSON Pointers of the fields of the initial state that a state lacks. */
export function missingFields({ initial }: StateDefinition, state: unknown): string[] {
  return findMissingFields(state, decodeValue(initial)).map(({ path }) => path);
}

interface MissingField {
  /** A JSON Pointer (RFC 6901). */
  readonly path: string;
  readonly parent: Record<string, unknown>;
  readonly key: string;
  readonly initial: unknown;
}

/** The fields of `initial` that `state` lacks, also inside the plain objects that both have. */
function findMissingFields(state: unknown, initial: unknown, prefix = ''): MissingField[] {
  if (!isPlainObject(state) || !isPlainObject(initial)) return [];
  return Object.entries(initial).flatMap(([key, value]) => {
    const isPresent = Object.hasOwn(state, key);
    if (isPresent && !isPlainObject(value)) return [];
    const path = prefix + jsonPointer([key]);
    return isPresent
      ? findMissingFields(state[key], value, path)
      : [{ path, parent: state, key, initial: value }];
  });
}
