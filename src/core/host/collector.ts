/**
 * The `Effects` object that an actor is given. It checks each effect and adds it to the batch of
 * the current input.
 */
import { host } from '../contracts/index.ts';
import { assert, assertCanonical, canonicalJson, type Id, type Millis } from '../kernel/index.ts';
import { queryProblem } from '../ports/cold-records.ts';
import type { ColdEffects } from '../ports/index.ts';
import type { Batch } from './batch.ts';
import { flightKey } from './in-flight.ts';

const SCOPES_MAX = 16;

export class Collector {
  readonly effects: ColdEffects;
  readonly #actor: string;
  #batch: Batch | null = null;
  #causation: Id | null = null;
  #now: Millis = 0;
  /**
   * True while the actor loads its records, when only `timer`, `put`, `read` and `measure` are
   * allowed.
   */
  #loading = false;

  constructor(actor: string, version: number, nextId: () => Id) {
    this.#actor = actor;

    // These are plain properties instead of class methods, because code that wraps an actor copies
    // this object with `...`.
    this.effects = {
      put: (table, key, value) => this.#current().put(actor, version, table, key, value),
      read: (key, query) => {
        const problem = queryProblem(query);
        if (problem !== null) assert(false, `read ${key} of actor ${actor}: ${problem}`);
        const copy =
          'keys' in query
            ? { actor, table: query.table, keys: [...query.keys] }
            : { ...query, actor };
        this.#current().reads.push({ key, query: copy, causation: this.#causation });
      },

      send: (draft) => {
        const { sends } = this.#unlessLoading('send');
        // Serialize now, so that an error for a value that is not JSON is attributed to the current
        // input. `perform` does the same with its payload.
        let data: string | null = null;
        if (draft.contract.durability === 'durable') data = canonicalJson(draft.data);
        else assertCanonical(draft.data);
        const causation = this.#causation;
        sends.push({
          actor,
          draft,
          data,
          causation,
          isRouted: false,
          local: null,
          ephemeral: null,
          pending: null,
        });
      },
      timer: (key, when) =>
        void this.#current().timers.push({ key: `${actor}\u0000${key}`, at: when }),

      perform: (key, activity) => {
        const { orders } = this.#unlessLoading('perform');
        assert(
          (activity.scopes?.length ?? 0) <= SCOPES_MAX,
          `activity ${actor}/${key} names more than ${SCOPES_MAX} scopes`,
        );
        const payload = canonicalJson(activity.payload);
        const { causation = this.#causation } = activity;
        orders.push({
          kind: 'perform',
          actor,
          key,
          at: flightKey(actor, key),
          activity,
          payload,
          causation,
        });
      },
      cancel: (key) =>
        void this.#unlessLoading('cancel').orders.push({
          kind: 'cancel',
          actor,
          key,
          at: flightKey(actor, key),
        }),

      answer: (value) => {
        const batch = this.#unlessLoading('answer');
        const text = canonicalJson(value);
        assert(
          text.length <= host.RESULT_CHARS_MAX,
          `the answer of actor ${actor} has ${text.length} characters, the limit is ${host.RESULT_CHARS_MAX}: answer with a reference instead`,
        );
        batch.answer = text;
      },

      releaseKey: () => void (this.#unlessLoading('releaseKey').isKeyReleased = true),
      audit: (entry) =>
        this.#unlessLoading('audit').audit(entry, nextId(), this.#causation, this.#now),
      bury: (envelope, refusal, tries, diagnosis) =>
        void this.#unlessLoading('bury').buried.push({
          actor,
          envelope,
          refusal,
          tries,
          diagnosis,
        }),
      settleLetter: (key) =>
        void (this.#unlessLoading('settleLetter').settledLetters ??= []).push(key),
      measure: (name, value) => void this.#current().measures.push({ name, value }),
    };
  }

  begin(batch: Batch, causation: Id | null, now: Millis, loading: boolean): ColdEffects {
    this.#batch = batch;
    this.#causation = causation;
    this.#now = now;
    this.#loading = loading;
    return this.effects;
  }

  end(): void {
    this.#batch = null;
  }

  #current(): Batch {
    if (this.#batch === null) {
      assert(false, `actor ${this.#actor} used its Effects object after the handler returned`);
    }
    return this.#batch;
  }

  #unlessLoading(what: string): Batch {
    if (this.#loading) {
      assert(
        false,
        `actor ${this.#actor} called ${what} while loading; only timer, put, read and measure are allowed there`,
      );
    }
    return this.#current();
  }
}
