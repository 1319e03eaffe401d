/**
 * Agents that say something else than their peers. Owns who is under suspicion, and how often each contradicted its cluster; it hears what was
 * answered to one question at a time. Two looks, because a sample of a mesh has hardly two members of one cluster, and what is true may
 * depend on where one is:
 *
 *   alone in its class, over all answers ─▶ suspected: asked again, with some of its cluster ─▶ they say the same: trusted
 *                                                                                            └▶ alone there too, five times: guilty
 *
 * Who has a fact of its own stands alone whenever that is asked, and is right: another time is another question, or another answer of all
 * others. Whoever has another context than most knows something else, and contradicts nobody. Soft: after a restart everybody is trusted again.
 */

/** So many of a hundred peers say the same, or there is nothing to contradict. */
const AGREED_PERCENT = 80;
export const PEERS_MIN = 5;
/** So often in a row is no opinion. Three are not enough: who leads, and has a full disk, truly stands alone on three questions. */
const STRIKES = 5;
/** Questions that were asked together are one occasion, and what hosts say of contexts has come by then. */
const APART_MS = 1_000;
/** Older ones are forgotten; who lies is met again. */
const SUSPECTS_MAX = 4_096;
/** Newest suspects: more are not looked at with one question. */
const LOOKED_AT_MAX = 64;

export interface Contradiction {
  readonly agent: number;
  readonly times: number;
  readonly said: string;
  readonly peersSaid: string;
}

/** Each by agent. */
export interface Peers {
  readonly classOf: ArrayLike<number>;
  readonly clusterOf: ArrayLike<number>;
  readonly context: ArrayLike<number>;
}

interface Suspicion {
  readonly times: number;
  readonly at: number;
  /** What it contradicted: the question, and what its peers said. */
  readonly fact: string;
}

const NONE: Suspicion = { times: 0, at: -Infinity, fact: '' };

export class Suspicions {
  /** The newest last: what was just seen is looked at first, and nothing old stands in its way. */
  readonly #suspects = new Map<number, Suspicion>();

  /** To be asked again, the most urgent first. */
  get agents(): readonly number[] {
    return [...this.#suspects.keys()].slice(-LOOKED_AT_MAX).toReversed();
  }

  /** What agents answered to one question, '' for nothing; answers who contradicted its cluster once too often. */
  hear(question: string, answers: ReadonlyMap<number, string>, by: Peers, now: number): readonly Contradiction[] {
    const spoke = [...answers].filter(([, said]) => said !== '').map(([agent]) => agent);
    const known = majorityOf(spoke.map((agent) => by.context[agent])).value;
    const peers = spoke.filter((agent) => by.context[agent] === known);
    const all = agreedOn(peers, answers);
    for (const kind of grouped(peers, by.classOf)) {
      const agreed = kind.length < PEERS_MIN ? all : agreedOn(kind, answers);
      if (agreed === null) continue;
      for (const agent of kind) if (answers.get(agent) !== agreed && !this.#suspects.has(agent)) this.#suspects.set(agent, NONE);
    }
    const guilty: Contradiction[] = [];
    for (const cluster of grouped(peers, by.clusterOf)) {
      const agreed = agreedOn(cluster, answers);
      if (agreed === null) continue; // nothing to contradict: who is suspected stays so
      const fact = `${question}\n${agreed}`;
      for (const agent of cluster) {
        const said = answers.get(agent)!;
        const last = this.#suspects.get(agent) ?? NONE;
        const isAlone = said !== agreed;
        if (isAlone && (last.fact === fact || now - last.at < APART_MS)) continue;
        this.#suspects.delete(agent);
        if (!isAlone) continue;
        const times = last.times + 1;
        if (times === STRIKES) guilty.push({ agent, times, said, peersSaid: agreed });
        else this.#suspects.set(agent, { times, at: now, fact });
      }
    }
    for (const agent of this.#suspects.keys()) {
      if (this.#suspects.size <= SUSPECTS_MAX) break;
      this.#suspects.delete(agent);
    }
    return guilty;
  }
}

function grouped(agents: readonly number[], groupOf: ArrayLike<number>): Iterable<readonly number[]> {
  const groups = new Map<number, number[]>();
  for (const agent of agents) {
    const group = groups.get(groupOf[agent]!);
    if (group === undefined) groups.set(groupOf[agent]!, [agent]);
    else group.push(agent);
  }
  return groups.values();
}

/** What nearly all of them say; null: there is no such thing, or they are too few to tell. */
function agreedOn(agents: readonly number[], answers: ReadonlyMap<number, string>): string | null {
  const { value, count } = majorityOf(agents.map((agent) => answers.get(agent)!));
  return agents.length >= PEERS_MIN && count * 100 >= AGREED_PERCENT * agents.length ? value : null;
}

export function majorityOf<T>(values: Iterable<T>): { readonly value: T | null; readonly count: number } {
  const counts = new Map<T, number>();
  let [value, most] = [null as T | null, 0];
  for (const each of values) {
    const count = (counts.get(each) ?? 0) + 1;
    counts.set(each, count);
    if (count > most) [value, most] = [each, count];
  }
  return { value, count: most };
}
