/**
 * Detects faulty mesh agents, whose answers keep contradicting their peers'. It receives the answers to one question at a time,
 * and works in two stages:
 *
 * 1. A question usually goes to a sample that rarely has two agents of one cluster, so an agent is first compared with its class
 * (agents of the same kind). The right answer may depend on the cluster, so a disagreement only makes it a *suspect*.
 * 2. A suspect is asked again, together with peers from its cluster. If it agrees with them, it is trusted again. If it disagrees
 * five times in a row, it is reported.
 *
 * An agent may correctly differ on one local fact, so a repeated disagreement counts only if the question or the peers' answer
 * has changed. An agent is not compared if its context (the broadcasts that it received) differs from the majority's. Nothing is
 * stored, so all agents are trusted again after a restart.
 */

/** The share of peers that must agree before an answer can be contradicted. */
const AGREED_PERCENT = 80;
export const PEERS_MIN = 5;
/**
 * Consecutive contradictions before an agent is reported. Three would be too few, because one real difference, such as a full
 * disk, can correctly change an agent's answers to three questions.
 */
const STRIKES = 5;
/** Contradictions within this time count once. The pause also gives hosts time to report changed contexts. */
const CONTRADICTION_GAP_MS = 1_000;
/** The oldest suspects beyond this are forgotten. A faulty agent will be found again. */
const SUSPECTS_MAX = 4_096;
/** The most suspects that are asked again with one question, newest first. */
const RECHECKED_MAX = 64;

export interface Contradiction {
  readonly agent: number;
  readonly times: number;
  readonly said: string;
  readonly peersSaid: string;
}

/** Arrays indexed by agent number. */
export interface Peers {
  readonly classOf: ArrayLike<number>;
  readonly clusterOf: ArrayLike<number>;
  readonly context: ArrayLike<number>;
}

/** A suspect's number of consecutive contradictions (`times`), and when the last one happened (`at`). */
interface Suspicion {
  readonly times: number;
  readonly at: number;
  /** The last contradiction: the question and the peers' answer. */
  readonly fact: string;
}

const NO_CONTRADICTIONS: Suspicion = { times: 0, at: -Infinity, fact: '' };

export class Suspicions {
  /** In insertion order, newest last. The newest are asked again first, so that old entries cannot crowd them out. */
  readonly #suspects = new Map<number, Suspicion>();

  /** The suspects to ask again, newest first. */
  get agents(): readonly number[] {
    return [...this.#suspects.keys()].slice(-RECHECKED_MAX).toReversed();
  }

  /**
   * Processes the answers to one question, where '' means no answer. Returns the agents that reached `STRIKES` contradictions.
   */
  checkAnswers(
    question: string,
    answers: ReadonlyMap<number, string>,
    agentTraits: Peers,
    now: number,
  ): readonly Contradiction[] {
    const responders = [...answers].filter(([, said]) => said !== '').map(([agent]) => agent);
    const majorityContext = mostCommonValue(responders.map((agent) => agentTraits.context[agent])).value;
    const peers = responders.filter((agent) => agentTraits.context[agent] === majorityContext);
    const overallConsensus = consensusAnswer(peers, answers);
    // Stage 1: compare each agent with its class, or with all agents if too few of its class answered.
    for (const sameClass of grouped(peers, agentTraits.classOf)) {
      const consensus = sameClass.length < PEERS_MIN ? overallConsensus : consensusAnswer(sameClass, answers);
      if (consensus === null) continue;
      for (const agent of sameClass) {
        if (answers.get(agent) !== consensus && !this.#suspects.has(agent)) this.#suspects.set(agent, NO_CONTRADICTIONS);
      }
    }
    // Stage 2: compare each agent with its cluster.
    const faulty: Contradiction[] = [];
    for (const cluster of grouped(peers, agentTraits.clusterOf)) {
      const consensus = consensusAnswer(cluster, answers);
      if (consensus === null) continue; // no consensus, so suspects stay suspects
      const fact = `${question}\n${consensus}`;
      for (const agent of cluster) {
        const said = answers.get(agent)!;
        const last = this.#suspects.get(agent) ?? NO_CONTRADICTIONS;
        const disagrees = said !== consensus;
        if (disagrees && (last.fact === fact || now - last.at < CONTRADICTION_GAP_MS)) continue;
        this.#suspects.delete(agent);
        if (!disagrees) continue;
        const times = last.times + 1;
        if (times === STRIKES) faulty.push({ agent, times, said, peersSaid: consensus });
        else this.#suspects.set(agent, { times, at: now, fact });
      }
    }
    for (const agent of this.#suspects.keys()) {
      if (this.#suspects.size <= SUSPECTS_MAX) break;
      this.#suspects.delete(agent);
    }
    return faulty;
  }
}

function grouped(agents: readonly number[], groupByAgent: ArrayLike<number>): Iterable<readonly number[]> {
  const groups = new Map<number, number[]>();
  for (const agent of agents) {
    const group = groups.get(groupByAgent[agent]!);
    if (group === undefined) groups.set(groupByAgent[agent]!, [agent]);
    else group.push(agent);
  }
  return groups.values();
}

/** Returns the answer that nearly all of the agents gave, or null if there is none or they are too few. */
function consensusAnswer(agents: readonly number[], answers: ReadonlyMap<number, string>): string | null {
  const { value, count } = mostCommonValue(agents.map((agent) => answers.get(agent)!));
  return agents.length >= PEERS_MIN && count * 100 >= AGREED_PERCENT * agents.length ? value : null;
}

export function mostCommonValue<T>(values: Iterable<T>): { readonly value: T | null; readonly count: number } {
  const counts = new Map<T, number>();
  let value = null as T | null;
  let most = 0;
  for (const each of values) {
    const count = (counts.get(each) ?? 0) + 1;
    counts.set(each, count);
    if (count > most) {
      value = each;
      most = count;
    }
  }
  return { value, count: most };
}
