/**
 * The queries and record reads that a host has not answered yet. An answer is held back until the
 * state that it reflects is durable. If the host reloads its actors in the meantime, the query is
 * asked again.
 */
import { host as own } from '../contracts/index.ts';
import { assert, ClosedError } from '../kernel/index.ts';
import type { StoredWrite, StoreQuery } from '../ports/index.ts';
import type { Commits } from './commits.ts';
import { LETTERS, parseLetter, storedKey } from './dead-letters.ts';
import { parseHandledKeys, parseReply } from './dedupe.ts';
import type { Incarnation } from './incarnation.ts';
import type { HostOptions } from './options.ts';
import { parseRecord } from './records.ts';

const LETTERS_PAGE_CHARS_MAX = 256 * 1024;
const COUNT_PAGE = 500;

export interface Query {
  readonly actor: string;
  readonly asked: unknown;
  /** Set if the store answers instead of the actor. */
  readonly read: StoreQuery | null;
  /**
   * Set while the query waits for the store. A closed store never answers, so `failReads` must fail
   * such queries.
   */
  isReading?: true;
  readonly done: (answer: unknown) => void;
  readonly failed: (error: unknown) => void;
}

export class Queries {
  readonly #options: HostOptions;
  readonly #commits: Commits;
  readonly #phase: () => string;
  readonly #open = new Set<Query>();

  constructor(options: HostOptions, commits: Commits, phase: () => string) {
    this.#options = options;
    this.#commits = commits;
    this.#phase = phase;
  }

  /**
   * Adds a query. `loaded` is null while the host has not loaded its actors, and the query then
   * waits for `answerAll` or `failAll`.
   */
  add(query: Query, loaded: Incarnation | null): void {
    this.#open.add(query);
    if (loaded !== null) this.#answer(query, loaded);
  }

  answerAll(loaded: Incarnation): void {
    for (const query of this.#open) this.#answer(query, loaded);
  }

  /** Without a cause, the error says that the host is not open. */
  failAll(cause: Error | null): void {
    for (const query of this.#open) {
      this.#fail(
        query,
        cause ??
          new ClosedError(
            `host ${this.#options.host} is ${this.#phase()}: reopen it to query ${query.actor}`,
          ),
      );
    }
  }

  /** Fails the queries that wait for a store that is being closed. */
  failReads(): void {
    for (const query of this.#open) {
      if (query.isReading === true) {
        this.#fail(
          query,
          new ClosedError(`host ${this.#options.host} was closed before ${query.actor} answered`),
        );
      }
    }
  }

  #answer(query: Query, loaded: Incarnation): void {
    const { actor, asked, read } = query;
    const slot = loaded.actors.get(actor);
    let answer: unknown;
    try {
      assert(
        slot !== undefined || actor === own.HOST_ACTOR,
        `host ${this.#options.host} has no actor named ${actor}`,
      );
      if (read !== null) {
        return this.#read(query, loaded, read, (records) => records.map(parseRecord));
      }

      // If there is no actor (`slot`), the query is for the host itself. The host answers from
      // memory, except for the questions about idempotency keys and dead letters, which it reads
      // from the store.
      const question = asked as own.HostQuestion;
      if (slot !== undefined) {
        answer = slot.actor.query(asked);
      } else if (question.kind === 'retrying') {
        answer = {
          kind: 'retrying',
          isRetrying: loaded.intake.isRetrying(question.key, loaded.urgent),
        } satisfies own.HostAnswer;
      } else if (question.kind === 'dead-letters' || question.kind === 'dead-letter') {
        return this.#readLetters(query, loaded, question);
      } else if (question.kind === 'reply') {
        const decode = (records: readonly StoredWrite[]): own.HostAnswer => ({
          kind: 'reply',
          reply: parseReply(records, this.#options.clock.now()),
        });
        const key = loaded.dedupe.keyQuery(question.key);
        if (key !== null) return this.#read(query, loaded, key, decode);
        answer = decode([]);
      } else if (question.kind !== 'handled') {
        answer = loaded.hostActor.answer(question);
      } else {
        const keys = loaded.dedupe.handledQuery(question.agent, question.after);
        return this.#read(query, loaded, keys, (records): own.HostAnswer => ({
          kind: 'handled',
          handled: parseHandledKeys(records),
        }));
      }
    } catch (error) {
      return this.#fail(query, error);
    }

    this.#commits.whenDurable(() => this.#open.delete(query) && query.done(answer));
  }

  /**
   * Reads once the commits that were issued so far are durable, so that the answer has every letter
   * of those.
   */
  #readLetters(
    query: Query,
    loaded: Incarnation,
    question: Extract<own.HostQuestion, { kind: `dead-${string}` }>,
  ): void {
    this.#checkOpen(own.HOST_ACTOR);
    const { letters } = loaded;
    const { changes } = loaded.letters;

    const readPage = (after: string | null, total: number): void =>
      this.#fetch(query, loaded, letterRange(after, own.LETTERS_PAGE), (records) => {
        let chars = 0;
        const page = records.filter(
          ({ value }, i) => (chars += value.length) <= LETTERS_PAGE_CHARS_MAX || i === 0,
        );
        this.#finish(query, (): own.HostAnswer => ({
          kind: 'dead-letters',
          letters: page.map(parseLetter),
          total,
        }));
      });

    const count = (after: string | null, counted: number, then: (total: number) => void): void =>
      this.#fetch(query, loaded, letterRange(after, COUNT_PAGE), (records) => {
        if (records.length === COUNT_PAGE) {
          return count(records.at(-1)!.key, counted + COUNT_PAGE, then);
        }
        if (letters.changes === changes) letters.total = counted + records.length;
        then(counted + records.length);
      });

    query.isReading = true;
    this.#commits.whenDurable(() => {
      if (question.kind === 'dead-letter') {
        return this.#fetch(
          query,
          loaded,
          { ...LETTERS, keys: [storedKey(question.key)] },
          ([record]) =>
            this.#finish(query, (): own.HostAnswer => ({
              kind: 'dead-letter',
              letter: record === undefined ? null : parseLetter(record),
            })),
        );
      }
      if (letters.total === null) count(null, 0, (total) => readPage(question.after, total));
      else readPage(question.after, letters.total);
    });
  }

  #read(
    query: Query,
    loaded: Incarnation,
    read: StoreQuery,
    decode: (records: readonly StoredWrite[]) => unknown,
  ): void {
    this.#checkOpen(read.actor);
    this.#fetch(query, loaded, read, (records) => this.#finish(query, () => decode(records)));
  }

  #checkOpen(actor: string): void {
    if (this.#phase() !== 'open') {
      throw new ClosedError(
        `host ${this.#options.host} is ${this.#phase()}: reopen it to read ${actor}`,
      );
    }
  }

  #fetch(
    query: Query,
    loaded: Incarnation,
    read: StoreQuery,
    onRecords: (records: readonly StoredWrite[]) => void,
  ): void {
    query.isReading = true;
    this.#options.store.readRecords([read], (error, [records]) => {
      if (loaded.hasEnded) return; // it is asked again after a reload
      if (error !== null) return this.#fail(query, error);
      onRecords(records!);
    });
  }

  #finish(query: Query, decode: () => unknown): void {
    this.#commits.whenDurable(() => {
      let answer: unknown;
      try {
        answer = decode();
      } catch (error) {
        return this.#fail(query, error);
      }
      if (this.#open.delete(query)) query.done(answer);
    });
  }

  #fail(query: Query, error: unknown): void {
    if (this.#open.delete(query)) query.failed(error);
  }
}

function letterRange(after: string | null, limit: number): StoreQuery {
  return {
    ...LETTERS,
    prefix: '',
    limit,
    ...(typeof after === 'string' ? { after: storedKey(after) } : {}),
  };
}
