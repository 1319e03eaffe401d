/**
 * Consolidates duplicate memories of a scope into one new memory, and archives the duplicates. The
 * new memory lists the duplicates as its sources. Its authority (the cap on its confidence) is
 * therefore at most the lowest authority among them.
 *
 * A scope can be too large for one turn, so the job is a generator that yields the cost of each
 * step. Jobs are not durable: a crash ends them.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { canonicalJson } from '../../../../core/kernel/index.ts';
import { mayActOn, mayWrite, resolveScopeName } from '../sharing/access.ts';
import { LargeMap } from '../../../../core/structures/large-map.ts';
import { contentKey, tagsKey } from './entry-derivation.ts';
import type { EntryRequests } from './entry-requests.ts';
import { CONSOLIDATED } from './copy-index.ts';
import {
  type Data,
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';

const TURN_BUDGET = 20; // cost budget of one turn, in memories read: about half a millisecond
const SOURCES_PER_STEP = 8; // checking the authority of this many sources costs one step
const ARCHIVE_COST = 3; // cost of archiving a memory and deriving its entry again
const SOURCES_MAX = 16; // duplicates per consolidated memory; writing it reads all of them
/** The scan stops after this many distinct memories, which bounds the job's RAM. */
const SEEN_MAX = 200_000;

/** A running consolidation. `turn.at` is updated to the current turn before each step. */
interface Job {
  readonly turn: { at: Turn };
  readonly steps: Generator<number, void>;
}

export class Consolidation implements MemoryPart {
  readonly name = 'consolidation';
  readonly #scopes: ScopeRegistry;
  readonly #entries: EntryRequests;
  readonly #jobs: Map<string, Job> = new Map();

  constructor(scopes: ScopeRegistry, entries: EntryRequests) {
    this.#scopes = scopes;
    this.#entries = entries;
  }

  get handles(): readonly MessageHandler[] {
    return [on(memory.ConsolidateIntent, (data, incoming) => this.#begin(data, incoming))];
  }

  #begin(
    { scope: requestedScope = 'agent' }: Data<typeof memory.ConsolidateIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker, envelope, now, out } = incoming;
    const name = resolveScopeName(requestedScope, speaker);
    if (!mayWrite(speaker, name, this.#scopes.settings(name)) || !mayActOn(speaker, name)) {
      return errorAnswer('denied', `${speaker.name} may not write to ${name}`);
    }
    const denied = this.#entries.rights.refusal(incoming, name);
    if (denied !== null) return denied;
    if (this.#scopes.get(name) === null) return errorAnswer('not-found', `scope ${name} is empty`);
    // Refuse a scope that a consensus group decides: the agreed duplicates would be archived, while
    // the merged memory would be only a proposal.
    if (this.#scopes.get(name)!.isGoverned) {
      return errorAnswer(
        'denied',
        `a consensus group decides ${name}, so it cannot be consolidated`,
      );
    }
    const key = `${this.name}/${name}`;
    if (!this.#jobs.has(key)) {
      const turn = { at: incoming as Turn };
      this.#jobs.set(key, { turn, steps: this.#run(name, { speaker, envelope }, turn) });
      out.timer(key, now);
    }
    return { ok: true, scope: name };
  }

  timer(key: string, at: Turn): void {
    const job = this.#jobs.get(key);
    if (job === undefined) return;
    job.turn.at = at;
    for (let left = TURN_BUDGET; left > 0;) {
      const step = job.steps.next();
      if (step.done === true) return void this.#jobs.delete(key);
      left -= step.value;
    }
    at.out.timer(key, at.now + 1);
  }

  /**
   * Scans the scope and groups the memories with equal content. Then replaces each group of two or
   * more with one memory.
   */
  *#run(
    name: string,
    incoming: Pick<MessageTurn, 'speaker' | 'envelope'>,
    turn: Job['turn'],
  ): Generator<number, void> {
    const idsByContent = new LargeMap<string, string[]>();
    const groups: string[][] = [];
    const addToGroup = (entry: memory.EngramRecord): void => {
      // These may distinguish people or projects.
      const groupKey = contentKey(entry) + tagsKey(entry) + canonicalJson(entry.metadata ?? {});
      let ids = idsByContent.get(groupKey);
      if (ids === undefined || ids.length === SOURCES_MAX) idsByContent.set(groupKey, (ids = []));
      ids.push(entry.id);
      if (ids.length === 2) groups.push(ids);
    };
    const scope = this.#scopes.get(name)!;
    for (const record of scope.scope.fold.records()) {
      if (idsByContent.size >= SEEN_MAX) break;
      const entry = scope.readRecord(record);
      yield 1 + Math.ceil((entry?.sources.length ?? 0) / SOURCES_PER_STEP);
      // Skip memories that are archived or in an open conflict, and records of trust between
      // agents.
      if (
        entry === null ||
        entry.archived ||
        entry.contested ||
        entry.relation?.startsWith('trust:') === true
      ) {
        continue;
      }
      // A memory can have an attached document, which may differ even if the text is equal.
      if (entry.document !== null) continue;
      if (entry.type === 'semantic' || entry.type === 'episodic') addToGroup(entry);
    }
    for (const ids of groups) {
      const sources: memory.EngramRecord[] = [];
      for (const id of ids) {
        const source = this.#entries.readIfAllowed(id, incoming.speaker);
        if (source?.archived === false) sources.push(source);
        yield 1;
      }
      if (sources.length < 2) continue;
      yield TURN_BUDGET; // end this turn, because the next step reads all sources again
      const mergedId = this.#writeMerged(name, sources, { ...turn.at, ...incoming });
      if (mergedId === null) return;
      yield TURN_BUDGET;
      for (const { id } of sources) {
        yield ARCHIVE_COST;
        this.#scopes.getForWrite(name, turn.at.out).archive(id, true, turn.at.now);
      }
      // The result can be merged again, so hundreds become one in several rounds.
      addToGroup({ ...sources[0]!, id: mergedId });
    }
  }

  /** Writes the consolidated memory and returns its id, or null if the write is rejected. */
  #writeMerged(
    name: string,
    duplicates: readonly memory.EngramRecord[],
    incoming: MessageTurn,
  ): string | null {
    const { text, subject, relation, object, validFrom, validTo, metadata } = duplicates[0]!;
    const tags = [...duplicates[0]!.tags];
    const confidence = Math.max(...duplicates.map((each) => each.confidence));
    const sources = duplicates.map(({ id }) => id);
    const fact = {
      text,
      subject,
      relation,
      object,
      validFrom,
      validTo,
      ...(metadata && { metadata }),
    };
    // 64 is the most links that one write may have; the other links stay on the archived
    // duplicates.
    const links = duplicates.flatMap((each) => each.links).slice(0, 64);
    const draft = {
      type: 'semantic',
      ...fact,
      tags,
      links,
      confidence,
      sources,
      origin: name + CONSOLIDATED,
    } as const;
    const learned = this.#entries.learn(incoming, name, draft);
    return learned.ok ? learned.id! : null;
  }
}
