/**
 * Consolidates duplicate memories of a scope into one. The new memory lists the duplicates as its sources, so its authority is at
 * most the lowest of theirs, and the duplicates are archived.
 *
 * A scope can be too large for one turn, so the job is a generator that yields the cost of each step. Jobs are not durable: a
 * crash ends them.
 */
import { memory } from '../../../core/contracts/index.ts';
import { mayWrite, wholeName } from './access.ts';
import { LargeMap } from '../../../core/structures/index.ts';
import { gistOf, tagsOf } from './engram.ts';
import type { Engrams } from './engrams.ts';
import { CONSOLIDATED } from './erased-copies.ts';
import { type Data, type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import type { Scopes } from './scopes.ts';

const STEPS = 20; // cost budget of one turn, in memories read: about half a millisecond
const SOURCES_PER_STEP = 8; // checking the authority of this many sources costs one step
const PUT_AWAY = 3; // cost of archiving a memory and deriving its entry again
const SOURCES_MAX = 16; // duplicates per consolidated memory; writing it reads all of them
/** The scan stops after this many distinct memories, which bounds the job's RAM. */
const SEEN_MAX = 200_000;

/** A running consolidation. `turn.at` is updated to the current turn before each step. */
interface Job {
  readonly turn: { at: Turn };
  readonly steps: Generator<number, void>;
}

export class Consolidation implements Part {
  readonly name = 'consolidation';
  readonly #scopes: Scopes;
  readonly #engrams: Engrams;
  readonly #jobs: Map<string, Job> = new Map();

  constructor(scopes: Scopes, engrams: Engrams) {
    this.#scopes = scopes;
    this.#engrams = engrams;
  }

  get handles(): readonly Handling[] {
    return [on(memory.ConsolidateIntent, (data, heard) => this.#begin(data, heard))];
  }

  #begin({ scope: named = 'agent' }: Data<typeof memory.ConsolidateIntent>, heard: Heard): memory.MemoryAnswer {
    const { speaker, envelope, now, out } = heard;
    const name = wholeName(named, speaker);
    if (!mayWrite(speaker, name, this.#scopes.settings(name))) return no('denied', `${speaker.name} may not write to ${name}`);
    const denied = this.#engrams.rights.refusal(heard, name);
    if (denied !== null) return denied;
    if (this.#scopes.get(name) === null) return no('not-found', `scope ${name} is empty`);
    // The merged memory would be only a proposal, yet it would archive the agreed one.
    if (this.#scopes.get(name)!.isGoverned)
      return no('denied', `a consensus group decides ${name}, so it cannot be consolidated`);
    const key = `${this.name}/${name}`;
    if (!this.#jobs.has(key)) {
      const turn = { at: heard as Turn };
      this.#jobs.set(key, { turn, steps: this.#run(name, { speaker, envelope }, turn) });
      out.timer(key, now);
    }
    return { ok: true, scope: name };
  }

  timer(key: string, at: Turn): void {
    const job = this.#jobs.get(key);
    if (job === undefined) return;
    job.turn.at = at;
    for (let left = STEPS; left > 0;) {
      const step = job.steps.next();
      if (step.done === true) return void this.#jobs.delete(key);
      left -= step.value;
    }
    at.out.timer(key, at.now + 1);
  }

  *#run(name: string, heard: Pick<Heard, 'speaker' | 'envelope'>, turn: Job['turn']): Generator<number, void> {
    const alike = new LargeMap<string, string[]>();
    const groups: string[][] = [];
    const note = (engram: memory.EngramRecord): void => {
      const said = gistOf(engram) + tagsOf(engram); // tags may distinguish people or projects
      let ids = alike.get(said);
      if (ids === undefined || ids.length === SOURCES_MAX) alike.set(said, (ids = []));
      ids.push(engram.id);
      if (ids.length === 2) groups.push(ids);
    };
    const scope = this.#scopes.get(name)!;
    for (const record of scope.scope.fold.records()) {
      if (alike.size >= SEEN_MAX) break;
      const engram = scope.engram(record);
      yield 1 + Math.ceil((engram?.sources.length ?? 0) / SOURCES_PER_STEP);
      if (engram === null || engram.archived || engram.contested || engram.relation?.startsWith('trust:') === true) continue;
      if (engram.document !== null) continue; // equal text does not imply equal documents
      if (engram.type === 'semantic' || engram.type === 'episodic') note(engram);
    }
    for (const ids of groups) {
      const sources: memory.EngramRecord[] = [];
      for (const id of ids) {
        const source = this.#engrams.readable(id, heard.speaker);
        if (source?.archived === false) sources.push(source);
        yield 1;
      }
      if (sources.length < 2) continue;
      yield STEPS; // use up the turn, because the next step reads all sources again
      const joined = this.#join(name, sources, { ...turn.at, ...heard });
      if (joined === null) return;
      yield STEPS;
      for (const { id } of sources) {
        yield PUT_AWAY;
        this.#scopes.use(name, turn.at.out).archive(id, true, turn.at.now);
      }
      note({ ...sources[0]!, id: joined }); // the result can be merged again, so hundreds become one in several rounds
    }
  }

  /** Writes the consolidated memory and returns its id, or null if the write is rejected. */
  #join(name: string, all: readonly memory.EngramRecord[], heard: Heard): string | null {
    const { text, subject, relation, object, validFrom, validTo } = all[0]!;
    const tags = [...all[0]!.tags];
    const confidence = Math.max(...all.map((each) => each.confidence));
    const sources = all.map(({ id }) => id);
    const fact = { text, subject, relation, object, validFrom, validTo };
    const links = all.flatMap((each) => each.links).slice(0, 64); // the limit for one write; the sources keep the rest
    const said = { type: 'semantic', ...fact, tags, links, confidence, sources, origin: name + CONSOLIDATED } as const;
    const learned = this.#engrams.learn(heard, name, said);
    return learned.ok ? learned.id! : null;
  }
}
