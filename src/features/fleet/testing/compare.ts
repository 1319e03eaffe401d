/**
 * Implements `skein simulate fleet.ts`: sends the same inputs to a simulated fleet with and without
 * faults, and reports where the results differ.
 */
import type { DeadLetter } from '../../../core/contracts/host.ts';
import { canonicalJson, type Json, seededRandom } from '../../../core/kernel/index.ts';
import { type Contract, sampleDocuments } from '../../../core/protocol/index.ts';
import { readAllPages } from '../../../runtime/embedded/pages.ts';
import { findAmbiguity, offerersByType } from '../engine/core/plan.ts';
import type { FlowOutput } from '../engine/index.ts';
import type { FleetDefinition } from '../types.ts';
import { simulateFleet } from './simulate-fleet.ts';
import type { SimulatedFleet } from './types.ts';

export interface SimulatedInput {
  readonly contract: Contract;
  readonly data: unknown;
}

/**
 * How a simulation ended. The lists are sorted, because concurrent work may finish in any order.
 */
export interface RunSummary {
  readonly outputs: readonly string[];
  /** The results of the inputs that are calls, that is, whose contract an agent offers. */
  readonly results: readonly string[];
  readonly deadLetters: readonly string[];
  readonly approvals: number;
  /** Messages that still wait, for a signal or a budget. */
  readonly waiting: number;
}

export interface Comparison {
  readonly inputs: number;
  readonly expected: RunSummary;
  readonly seeds: number;
  readonly crashes: number;
  readonly duplicates: number;
  readonly failures: readonly { readonly seed: number; readonly differences: readonly string[] }[];
}

const SAMPLES = 200;
const PAGE = 1_000;
const STEP_MS = 3_600_000;
/**
 * How far virtual time is advanced for open messages, so that sleeps and signal deadlines up to
 * this long complete.
 */
const HORIZON_MS = 31 * 86_400_000;

/**
 * Generates valid inputs from the schemas of the fleet's inputs and offers. Empty if none can be
 * generated.
 */
export function generateInputs(
  { agents, inputs, offers }: FleetDefinition,
  count: number,
): readonly SimulatedInput[] {
  const random = seededRandom('fleet inputs');
  const offerers = offerersByType(agents.map(({ plan }) => plan));
  const pools = [...new Set([...inputs, ...offers])]
    // A contract that several agents offer cannot be sent, because it would have no single result.
    .filter(({ type }) => findAmbiguity(type, offerers.get(type)) === null)
    .map((contract) => ({
      contract,
      documents: sampleDocuments(contract.schema, SAMPLES).filter(contract.check),
    }))
    .filter(({ documents }) => documents.length > 0);
  return Array.from({ length: pools.length === 0 ? 0 : count }, (_, i) => {
    const { contract, documents } = pools[i % pools.length]!;
    return { contract, data: documents[random.below(documents.length)] };
  });
}

export async function compareUnderFaults(
  definition: FleetDefinition,
  inputs: readonly SimulatedInput[],
  { seed, seeds }: { readonly seed: number; readonly seeds: number },
): Promise<Comparison> {
  // Schedules are removed, because their number of ticks depends on how long a run takes, which
  // faults change.
  const unscheduled: FleetDefinition = { ...definition, timetables: [] };
  const scenario = (app: SimulatedFleet): Promise<RunSummary> =>
    runScenario(app, inputs, definition.offers);
  const expected = (await simulateFleet(unscheduled, { seed, faults: false }, scenario))[0]!.value;
  const runs = await simulateFleet(unscheduled, { seed, seeds }, scenario);
  return {
    inputs: inputs.length,
    expected,
    seeds,
    crashes: runs.reduce((sum, run) => sum + run.crashes, 0),
    duplicates: runs.reduce((sum, run) => sum + run.duplicates, 0),
    failures: runs
      .map((run) => ({ seed: run.seed, differences: describeDifferences(expected, run.value) }))
      .filter(({ differences }) => differences.length > 0),
  };
}

/**
 * Sends one input at a time, so that a correct fleet ends in the same state under any timing. Every
 * approval is granted.
 */
async function runScenario(
  app: SimulatedFleet,
  inputs: readonly SimulatedInput[],
  offers: readonly Contract[],
): Promise<RunSummary> {
  let approvals = 0;
  const results: string[] = [];
  const unanswered = new Map<string, string>();
  const runUntilIdle = async (): Promise<void> => {
    for (await app.idle(); (await app.approvals()).length > 0; await app.idle()) {
      await app.approve((await app.approvals())[0]!.id);
      approvals += 1;
    }
    // Collect results as they arrive, because they expire.
    for (const [id, label] of unanswered) {
      if (await app.isPending(id)) continue;
      unanswered.delete(id);
      await app.result(id).then(
        (result) => results.push(`${label} ${canonicalJson(result as Json)}`),
        () => {}, // a failure is compared as a dead letter
      );
    }
  };
  for (const [index, { contract, data }] of inputs.entries()) {
    const { id } = await app.send(contract, data);
    if (offers.some(({ type }) => type === contract.type)) {
      unanswered.set(id, `input ${index + 1} (${contract.type})`);
    }
    await runUntilIdle();
  }
  const open = async (): Promise<number> => (await app.status()).open;
  for (
    const end = app.now + HORIZON_MS;
    app.now < end && (await open()) > 0;
    await runUntilIdle()
  ) {
    await app.advance(STEP_MS);
  }
  const stored = await readAllPages<FlowOutput>((last) => app.outputs(last?.number, PAGE));
  const outputs = stored.map(({ message }) => `${message.type} ${canonicalJson(message.data)}`);
  const letters = await readAllPages<DeadLetter>((last) => app.deadLetters(last?.key));
  const deadLetters = letters.map(({ type, reason, detail }) => `${type} (${reason}): ${detail}`);
  return {
    outputs: outputs.toSorted(),
    results: results.toSorted(),
    deadLetters: deadLetters.toSorted(),
    approvals,
    waiting: await open(),
  };
}

function describeDifferences(expected: RunSummary, actual: RunSummary): string[] {
  const lists = (what: string, a: readonly string[], b: readonly string[]): string[] => [
    ...without(a, b).map((one) => `missing ${what}: ${one}`),
    ...without(b, a).map((one) => `unexpected ${what}: ${one}`),
  ];
  return [
    ...lists('output', expected.outputs, actual.outputs),
    ...lists('result', expected.results, actual.results),
    ...lists('dead letter', expected.deadLetters, actual.deadLetters),
    ...(['approvals', 'waiting'] as const).flatMap((key) =>
      expected[key] === actual[key] ? [] : `${key}: ${actual[key]} instead of ${expected[key]}`,
    ),
  ];
}

/** The difference of two multisets. */
function without(all: readonly string[], removed: readonly string[]): string[] {
  const counts = new Map<string, number>();
  for (const one of removed) counts.set(one, (counts.get(one) ?? 0) + 1);
  return all.filter((one) => counts.set(one, (counts.get(one) ?? 0) - 1).get(one)! < 0);
}
