/**
 * How many simulated agents commit within 10 ms of the target time, when 1 % of them are dead. Latencies are drawn from the model in
 * src/compat/mesh/simulation/latency-model.ts, so the figures describe the scheduling algorithm and no real network. Baseline on the same
 * draws: each message is sent early by its predicted latency, and the agent acts on receipt.
 */
import { CLASSES, SHAPE, TAUS } from '../src/compat/mesh/core/index.ts';
import { PlannerRounds as Fleet, type Round, WINDOW_MS } from '../src/compat/mesh/simulation/planner.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { operationRows } from './arrival/operations.ts';

const MILLION = { sectors: 1_000, clustersPerSector: 34, agentsPerCluster: 30 };

export default function arrivalBench(): Measurement[] {
  const fleet = new Fleet(SHAPE, 'bench/arrival');
  return [
    ...arrivals(fleet, '30,000', 60, 60),
    ...arrivals(new Fleet(MILLION, 'bench/arrival/million'), '1,020,000', 12, 6),
    ...operationRows(SHAPE, '30,000', 3, 12, 4),
    calibration(fleet),
  ];
}

function arrivals(fleet: Fleet, agents: string, warmUp: number, count: number): Measurement[] {
  fleet.rounds(warmUp);
  fleet.covered.fill(0);
  fleet.predicted.fill(0);
  const rounds = Array.from({ length: count }, () => fleet.round());
  const percent = (key: keyof Round): number[] => rounds.map((round) => (100 * round[key]) / round.invited);
  return [
    {
      name: `Within ${WINDOW_MS} ms, ${agents} agents, planner alone`,
      unit: '%',
      better: 'higher',
      samples: percent('hits'),
      baseline: { name: 'prediction alone', samples: percent('ungatedHits') },
      target: { value: 99.9 },
    },
    { name: 'Extra messages to standbys for that', unit: '%', samples: percent('extra'), target: { value: 5 } },
  ];
}

/** How far the share of predictions that held is from the promised one, for each latency class and confidence level. */
function calibration({ covered, predicted }: Fleet): Measurement {
  const samples = [0.5, 0.9, 0.99].flatMap((level) =>
    CLASSES.slice(0, 5).map((_, c) => 100 * Math.abs(covered[c * TAUS.length + TAUS.indexOf(level)]! / predicted[c]! - level)),
  );
  return {
    name: 'Calibration error of the latency predictions',
    unit: 'points',
    samples: [Math.max(...samples)],
    target: { value: 1 },
  };
}
