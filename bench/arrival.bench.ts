/**
 * Claims: of the slots of classes A to E, over everybody invited and with 1 % of the agents dead, at least 99.9 % commit within
 * 10 ms of T with at most 5 % extra sends, at 30,000 and at 1,000,000 agents; predictions hold as often as they say; planning is
 * nearly free. Baselines in the same run and on the same draws: the formula of the first design (half a round trip, fixed times,
 * plus the deviation) and our own best estimate, both without a gate at T; one object for each send. The truth is src/features/mesh/simulation/truth.ts.
 */
import {
  CLASSES,
  Estimator,
  planArrival,
  Registry,
  SEED_SERVICE_MS,
  SHAPE,
  TAUS,
  Topology,
} from '../src/features/mesh/core/index.ts';
import { quantile } from '../tools/bench/figures.ts';
import type { Row } from '../tools/bench/row.ts';
import { Fleet, type Round, TAU, WINDOW_MS } from './arrival/fleet.ts';
import { operationRows } from './arrival/operations.ts';

const WARM_ROUNDS = 60;
const ROUNDS = 60;
const MILLION = { sectors: 1_000, clustersPerSector: 34, agentsPerCluster: 30 }; // 1,020,000

const percent = (part: number, of: number): number => (100 * part) / of;

function cpuMs(action: () => unknown): number {
  const start = process.cpuUsage();
  action();
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1_000;
}

function arrivals(fleet: Fleet, name: string, warm: number, rounds: number): { rows: Row[]; sum: Round } {
  fleet.rounds(warm);
  fleet.covered.fill(0);
  fleet.predicted.fill(0);
  const shares: number[] = [];
  let sum: Round | null = null;
  for (let i = 0; i < rounds; i++) {
    const round = fleet.round();
    shares.push(percent(round.hits, round.invited));
    if (sum === null) sum = round;
    else for (const key of Object.keys(sum) as (keyof Round)[]) sum[key] += round[key];
  }
  const all = sum!;
  const hits = percent(all.hits, all.invited);
  const extra = percent(all.extra, all.invited);
  const seed = percent(all.seedHits, all.invited);
  const ungated = percent(all.ungatedHits, all.invited);
  return {
    sum: all,
    rows: [
      {
        claim: `slots of A to E committed within ${WINDOW_MS} ms of T, ${name} agents, over invited (missed ${(100 - hits).toFixed(3)} %, mean hold ${(all.holdMs / all.held).toFixed(0)} ms, tau ${TAU.toFixed(3)})`,
        target: '>= 99.9 %',
        ours: hits,
        unit: '%',
        baseline: `first design ${seed.toFixed(1)} %, best estimate ungated ${ungated.toFixed(1)} %`,
        p50: quantile(shares, 0.5),
        p99: quantile(shares, 0.01),
        met: hits >= 99.9,
      },
      {
        claim: `the same: sends beyond one for each invited`,
        target: '<= 5 %',
        ours: extra,
        unit: '%',
        p50: extra,
        p99: extra,
        met: extra <= 5,
      },
    ],
  };
}

function coverage(fleet: Fleet): Row[] {
  return [0.5, 0.9, 0.99].map((tau) => {
    const at = TAUS.indexOf(tau);
    const off = CLASSES.slice(0, 5).map((_, c) => percent(fleet.covered[c * TAUS.length + at]!, fleet.predicted[c]!) - 100 * tau);
    const worst = Math.max(...off.map(Math.abs));
    return {
      claim: `predictions at tau ${tau} that held, furthest of A to E from it (${off.map((each, c) => `${CLASSES[c]} ${each.toFixed(2)}`).join(', ')})`,
      target: '<= 1 point',
      ours: worst,
      unit: 'points',
      p50: quantile(off.map(Math.abs), 0.5),
      p99: worst,
      met: worst <= 1,
    };
  });
}

/** The first number of observations from which on 95 % are prepared in time, at tau .99 as a new fleet would ask for. */
function coldStart(): Row {
  const fleet = new Fleet(SHAPE, 'bench/arrival/cold');
  const shares = Array.from({ length: 10 }, () => {
    const { prepared, live } = fleet.round({ tau: 0.99 });
    return percent(prepared, live);
  });
  const last = shares.findLastIndex((share) => share < 95);
  return {
    claim: `cold start: observations of an agent until 95 % are prepared by T for good (${shares
      .slice(0, 6)
      .map((each) => each.toFixed(1))
      .join(', ')} %)`,
    target: '<= 5',
    ours: last + 1,
    unit: 'observations',
    p50: last + 1,
    p99: last + 1,
    met: last + 1 <= 5,
  };
}

/** A fifth of the agents gets a network of 1.8 and a service of 1.3 times: how long until all together hold within a point again. */
function recovery(fleet: Fleet): Row {
  fleet.changed = fleet.truth.change(0.2, 1.8, 1.3);
  const rounds = Array.from({ length: 10 }, () => fleet.round());
  const last = rounds.findLastIndex(({ prepared, live }) => prepared / live < TAU - 0.01);
  const own = rounds.map(({ changed, changedLate }) => percent(changed - changedLate, changed).toFixed(1));
  fleet.changed = null;
  return {
    claim: 'recovery: observations until the fleet is within a point of tau again, a fifth of it 1.8 and 1.3 times slower',
    target: '<= 3',
    ours: last + 1,
    unit: 'observations',
    baseline: `the changed fifth alone: ${own.slice(0, 6).join(', ')} %`,
    p50: last + 1,
    p99: last + 1,
    met: last + 1 <= 3,
  };
}

function planning(fleet: Fleet): Row[] {
  const { estimator, registry, topology, truth } = fleet;
  const tau = CLASSES.map(() => TAU);
  const request = { now: truth.now, target: truth.now + 2_000, windowMs: WINDOW_MS, units: truth.units, tau };
  const plan = (hedge: boolean) => (): unknown => planArrival(estimator, { ...request, hedge });
  // The first design: one object for each agent in a map.
  const objects = (): unknown => {
    const schedule = new Map<string, object>();
    for (let agent = 0; agent < topology.agents; agent++) {
      const c = topology.classOf[agent]!;
      const lead = registry.forwardMs[agent]! + SEED_SERVICE_MS[c]! * (1 + 0.1 * registry.queueDepth[agent]!);
      schedule.set(`agent-${agent}`, { status: 'SCHEDULED', sendAt: request.target - lead, lead, confidence: 0.7 });
    }
    return [...schedule.values()].toSorted((a, b) => (a as { sendAt: number }).sendAt - (b as { sendAt: number }).sendAt);
  };
  // The clock of a process may tick in milliseconds, and what is left to collect belongs to it: so many at once.
  const AT_ONCE = 20;
  const many = (action: () => unknown) => (): void => {
    for (let i = 0; i < AT_ONCE; i++) action();
  };
  const times = (action: () => unknown): number[] => Array.from({ length: 15 }, () => cpuMs(many(action)) / AT_ONCE).slice(5);
  const baseline = quantile(times(objects), 0.5);
  return [false, true].map((hedge) => {
    const ours = times(plan(hedge));
    const p50 = quantile(ours, 0.5);
    return {
      claim: `planning ${topology.agents} sends${hedge ? ', with a standby for each' : ''}, CPU`,
      target: hedge ? '<= 5 ms' : '<= 1 ms',
      ours: p50,
      unit: 'ms',
      baseline,
      ratio: baseline / p50,
      p50,
      p99: quantile(ours, 0.99),
      met: p50 <= (hedge ? 5 : 1),
    };
  });
}

function reading({ registry, topology, truth }: Fleet): Row {
  const all = cpuMs(() => {
    let sum = 0;
    for (let agent = 0; agent < topology.agents; agent++) sum += registry.read(agent, truth.now).impedanceScore;
    return sum;
  });
  const each = all / topology.agents;
  return {
    claim: 'one row of the registry read',
    target: '<= 0.1 ms',
    ours: each,
    unit: 'ms',
    p50: each,
    p99: each,
    met: each <= 0.1,
  };
}

/** Asked first, before there is garbage that a collection in between would count against it. */
function memory(): Row {
  const before = process.memoryUsage();
  const { registry } = new Estimator(new Registry(new Topology(MILLION)));
  const after = process.memoryUsage();
  const bytes = (after.arrayBuffers + after.heapUsed - before.arrayBuffers - before.heapUsed) / registry.size;
  return {
    claim: 'memory of an idle agent in topology, registry and estimator',
    target: '<= 1,024 B',
    ours: bytes,
    unit: 'B',
    p50: bytes,
    p99: bytes,
    met: bytes <= 1_024,
  };
}

export default async function arrivalBench(): Promise<Row[]> {
  const held = memory();
  const fleet = new Fleet(SHAPE, 'bench/arrival');
  const { rows } = arrivals(fleet, '30,000', WARM_ROUNDS, ROUNDS);
  const own = [...coverage(fleet), coldStart(), recovery(fleet), ...planning(fleet), reading(fleet), held];
  const million = arrivals(new Fleet(MILLION, 'bench/arrival/million'), '1,020,000', 12, 6);
  const rooms = [...operationRows(SHAPE, '30,000', 3, 12, 4), ...operationRows(MILLION, '1,020,000', 1, 1, 32)];
  return [...rows, ...million.rows, ...rooms, ...own];
}
