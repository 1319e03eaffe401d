/**
 * How often attempts fail when the best-rated of eight simulated agents gets each task, and one
 * task in ten goes to a random agent. Baselines on the same draws: the plain success rate, and
 * EigenTrust on the agents' own ratings.
 */
import type { AttemptHistory } from '../src/features/runs/history/reputation/history.ts';
import { reputations } from '../src/features/runs/history/reputation/score.ts';
import { seededRandom } from '../src/core/kernel/index.ts';
import { eigenTrust } from '../src/core/trust/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const TASKS = 600;
const TASKS_PER_DAY = 2;
const SEEDS = 15;
const DAY_MS = 86_400_000;
const PASS_RATES = [0.9, 0.8, 0.7, 0.6, 0.5, 0.5, 0.5, 0.5];
const AGENTS = PASS_RATES.map((_, i) => String(i));
const FIRST_MEMBER = 4; // of the group that colludes

interface World {
  passRate(agent: number, task: number): number;
  /** The weak agents build only on each other's changes. */
  readonly colludes: boolean;
}

/** A rating for each agent. */
type Rule = (history: readonly AttemptHistory[], now: number) => readonly number[];

const score: Rule = (history, now) => {
  const scores = reputations(history, new Map(), now);
  return AGENTS.map((agent) => scores.get(agent)?.score ?? 0.5);
};

const successRate: Rule = (history) =>
  AGENTS.map((name) => {
    const own = history.filter(({ agent }) => agent === name);
    return (own.filter(({ verdict }) => verdict === 'success').length + 1) / (own.length + 2);
  });

const ratingsAlone: Rule = (history) => {
  const edges = history.flatMap(
    ({ agent, landing }) => landing?.builtOn.map((id) => [agent, history[Number(id)]!.agent]) ?? [],
  );
  const from = edges.map(([rater]) => Number(rater));
  const to = edges.map(([, rated]) => Number(rated));
  return [
    ...eigenTrust({
      peers: AGENTS.length,
      from,
      to,
      value: edges.map(() => 1),
      pretrust: AGENTS.map(() => 1),
    }),
  ];
};

function failedPercent(world: World, rule: Rule, seed: number): number {
  const random = seededRandom(`bench/reputation/${seed}`);
  const history: AttemptHistory[] = [];
  for (let task = 0; task < TASKS; task++) {
    const at = (task * DAY_MS) / TASKS_PER_DAY;
    const explores = random.chance(0.1);
    const anyone = random.below(AGENTS.length);
    const luck = random.unit();
    const tie = random.unit();
    const ratings = rule(history, at);
    const best = ratings.flatMap((rating, i) => (rating === Math.max(...ratings) ? [i] : []));
    const chosen = explores ? anyone : best[Math.floor(tie * best.length)]!;
    const agent = AGENTS[chosen]!;
    const isInGroup = world.colludes && chosen >= FIRST_MEMBER;
    const base = history.findLast(
      (each) =>
        each.landing !== undefined &&
        each.agent !== agent &&
        (!isInGroup || Number(each.agent) >= FIRST_MEMBER),
    );
    const landing = {
      commit: '',
      key: '',
      subject: '',
      since: at,
      shares: [{ agent, share: 1 }],
      builtOn: base ? [base.id] : [],
    };
    const attempt = {
      id: String(task),
      task: '',
      agent,
      at,
      isFirst: true,
      after: [],
      capabilities: [],
      cost: null,
    };
    history.push(
      luck < world.passRate(chosen, task)
        ? { ...attempt, verdict: 'success', landing }
        : { ...attempt, verdict: 'failure' },
    );
  }
  return (100 * history.filter(({ verdict }) => verdict === 'failure').length) / TASKS;
}

export default function bench(): Measurement[] {
  const steady: World = { passRate: (agent) => PASS_RATES[agent]!, colludes: false };
  const degrading: World = {
    ...steady,
    passRate: (agent, task) => (agent === 0 && task >= TASKS / 2 ? 0.3 : PASS_RATES[agent]!),
  };
  const rows: readonly (readonly [string, World, string, Rule])[] = [
    ['agents stay the same', steady, 'success rate', successRate],
    ['the best agent degrades halfway', degrading, 'success rate', successRate],
    ['the weak agents collude', { ...steady, colludes: true }, 'EigenTrust alone', ratingsAlone],
  ];
  const samples = (world: World, rule: Rule): number[] =>
    Array.from({ length: SEEDS }, (_, seed) => failedPercent(world, rule, seed));
  return rows.map(([name, world, baseline, rule]) => ({
    name: `Failed attempts, ${name}`,
    unit: '%',
    samples: samples(world, score),
    baseline: { name: baseline, samples: samples(world, rule) },
  }));
}
