/**
 * One actor within one incarnation of a host. Its context and effects objects are created once and
 * reset for each input, so they are valid only while that input is handled.
 */
import type { Id, Millis, Random } from '../kernel/index.ts';
import type { ColdActorInput, Context, LocalInput, Actor, StoredRecord } from '../ports/index.ts';
import type { Batch } from './batch.ts';
import { Collector } from './collector.ts';

export class ActorSlot {
  readonly actor: Actor<ColdActorInput | LocalInput>;
  readonly #context: { -readonly [K in keyof Context]: Context[K] };
  readonly #collector: Collector;
  readonly #journaled: boolean;
  /** The ids that were generated while handling the current input. */
  #ids: Id[] = [];

  /** If `journaled` is set, the ids that each input generates are recorded for the journal. */
  constructor(
    actor: Actor,
    identity: { readonly random: Random; readonly host: string; readonly incarnation: number },
    nextId: () => Id,
    journaled: boolean,
  ) {
    const nextRecordedId = (): Id => {
      const id = nextId();
      this.#ids.push(id);
      return id;
    };
    const generateId = journaled ? nextRecordedId : nextId;

    this.actor = actor;
    this.#context = {
      now: 0,
      random: identity.random,
      nextId: generateId,
      host: identity.host,
      incarnation: identity.incarnation,
      causation: null,
    };
    this.#collector = new Collector(actor.name, actor.recordVersion, generateId);
    this.#journaled = journaled;
  }

  load(records: Iterable<StoredRecord>, now: Millis, batch: Batch): void {
    const out = this.#collector.begin(batch, null, now, true);
    this.actor.load(records, now, out, this.#context.incarnation);
    this.#collector.end();
  }

  /**
   * Passes one input to the actor and collects its effects in `batch`. Returns the ids that the
   * actor generated, or null if the host has no journal. Throws if the actor throws.
   */
  handle(
    input: ColdActorInput | LocalInput,
    causation: Id | null,
    now: Millis,
    batch: Batch,
  ): readonly Id[] | null {
    if (this.#journaled) this.#ids = [];
    this.#context.now = now;
    this.#context.causation = causation;
    this.actor.handle(input, this.#context, this.#collector.begin(batch, causation, now, false));
    this.#collector.end();
    return this.#journaled ? this.#ids : null;
  }
}
