/**
 * Lists what the runs of a state directory have spent, attempt by attempt. While a run exists, that
 * is derived from its records. Before it is deleted it is saved as an extract (see `archive.ts`),
 * as is the cost of drafting a task file, which has no records.
 */
import { existsSync, statSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { work } from '../contracts/index.ts';
import { errorMessage } from '../../../core/kernel/errors.ts';
import type { Places } from '../../../runtime/embedded/places.ts';
import { EmptyStoreError, readStore } from '../../../runtime/embedded/store/reading.ts';
import { readCaller } from '../caller.ts';
import { agentModels, runningUsage, viewFromRecords, withRunningLanes } from '../projection.ts';
import type { RunView } from '../types.ts';
import { readRecords, storeVersion, writeExtract } from './reputation/archive.ts';
import { runCache } from './run-cache.ts';

export interface RunCharge {
  /**
   * The same in a fork that has inherited the charge, and in the extract of a run that is being
   * deleted.
   */
  readonly id: string;
  /** When the attempt started. */
  readonly at: number;
  readonly agent: string;
  readonly model: string | null;
  /** In millionths of a USD. */
  readonly cost: number;
  readonly tokens: number;
  readonly isEstimate: boolean;
  readonly unknownAttempts: number;
  /** Set if a fleet has recorded the charge, so that no run counts it. */
  readonly isOfFleet?: true;
}

export interface RunSpending {
  readonly charges: readonly RunCharge[];
  /** One line for each run or file that was left out, with the cause. */
  readonly unreadable: readonly string[];
}

/** The charges of the runs that were read last, by the path and version of their store. */
let cache = new Map<string, readonly RunCharge[]>();

/**
 * Reads the charges since `from`, without opening the runs that have not changed since then. The
 * runs of a fleet's coding tasks are left out, because the fleet records their cost.
 */
export async function readRunSpending(places: Places, from: number): Promise<RunSpending> {
  const names = await readdir(join(places.home, 'runs')).catch(() => [] as string[]);
  const found = new Map<string, readonly RunCharge[]>();
  const unreadable: string[] = [];
  for (const run of names.filter((name) => /^[1-9]\d{0,8}$/.test(name))) {
    const store = places.store(run);
    try {
      const changes = ['', '-wal'].map((suffix) =>
        statSync(store + suffix, { throwIfNoEntry: false }),
      );
      if (!changes.some((file) => file !== undefined && file.size > 0 && file.mtimeMs >= from)) {
        continue;
      }
      const key = `${store} ${storeVersion(store)}`;
      const stored = runCache<RunCharge[]>(places, run, 'charges', key);
      const read = (): RunCharge[] => {
        const view =
          readCaller(places, run) === null ? viewFromRecords(readStore(store).records) : null;
        const charges = view === null ? [] : runCharges(view);
        if (view?.run.endedAt != null) stored.put(charges);
        return charges;
      };
      found.set(key, cache.get(key) ?? stored.get() ?? read());
    } catch (error) {
      if (!(error instanceof EmptyStoreError) && existsSync(store)) {
        unreadable.push(`run ${run}: ${errorMessage(error)}`);
      }
    }
    await nextTurn();
  }
  cache = found;
  // The extracts are read last, so that a run which is deleted meanwhile is found in one of the two
  // places.
  const isRecent = (name: string): boolean =>
    name.endsWith('.json') && Number.parseInt(name, 10) >= from;
  const saved = await readRecords(extractDirectory(places), isRecent, isExtract);
  const charges = new Map<string, RunCharge>();
  const all = [...found.values(), ...saved.items.map((extract) => extract.charges)].flat();
  for (const charge of all) {
    const known = charges.get(charge.id);
    if (charge.at >= from && (known === undefined || charge.cost > known.cost)) {
      charges.set(charge.id, charge);
    }
  }
  for (const { id, isOfFleet } of all) if (isOfFleet === true) charges.delete(id);
  return { charges: [...charges.values()], unreadable: [...unreadable, ...saved.unreadable] };
}

/** Saves the charges of a run that is about to be deleted. */
export async function keepSpending(places: Places, view: RunView): Promise<void> {
  const { run } = view.run.spec;
  if (readCaller(places, run) === null) await saveCharges(places, run, runCharges(view));
}

/**
 * Call it before a run is forked. If the run is a fleet's, the fork must not count what it
 * inherits.
 */
export async function noteFork(places: Places, from: string, view: RunView): Promise<void> {
  const inherited = readCaller(places, from) === null ? [] : runCharges(view);
  await saveCharges(
    places,
    from,
    inherited.map((charge) => ({ ...charge, isOfFleet: true })),
  );
}

/** Saves charges for a year. A later call with the same number and times replaces them. */
export async function saveCharges(
  places: Places,
  number: string,
  charges: readonly RunCharge[],
): Promise<void> {
  const last = charges.reduce((latest, { at }) => Math.max(latest, at), 0);
  if (charges.length > 0) await writeExtract(extractDirectory(places), number, last, { charges });
}

/** Splits a run's cost into charges, which add up to `runCost`. */
export function runCharges(view: RunView): RunCharge[] {
  const { run, tasks } = view;
  const { agents, reviewer } = run.spec;
  const models = agentModels(view);
  const charge = (
    id: string,
    at: number,
    agent: string,
    cost: number | null,
    isEstimate = false,
    named?: string,
  ): RunCharge => {
    const model = named ?? models.get(agent) ?? null;
    const unknownAttempts = cost === null ? 1 : 0;
    return {
      id: `${run.startedAt}/${id}`,
      at,
      agent,
      model,
      cost: cost ?? 0,
      tokens: 0,
      isEstimate,
      unknownAttempts,
    };
  };
  const attemptId = (
    task: work.TaskRecord,
    { fence: attemptNumber, startedAt }: work.AttemptRecord,
    agent: string,
  ): string => `${task.spec.id}/${attemptNumber}/${startedAt}/${agent}`;

  const ended: RunCharge[] = [];
  const running: RunCharge[] = [];
  let unknown = run.unknownCosts;
  for (const task of tasks) {
    for (const attempt of task.attempts) {
      const { startedAt, agent, cost, reviewCost = 0 } = attempt;
      const hasEnded = attempt.endedAt !== null || attempt.durationMs !== null;
      if (
        cost === null
          ? hasEnded && (unknown -= 1) >= 0
          : attempt.editedBy === undefined && attempt.automatic === undefined
      ) {
        ended.push(
          charge(
            attemptId(task, attempt, agent),
            startedAt,
            agent,
            cost,
            attempt.isEstimate,
            attempt.model,
          ),
        );
      }
      if (reviewer !== undefined && reviewCost > 0) {
        const isEstimate = run.used?.[reviewer.name]?.isEstimate;
        const id = `${attemptId(task, attempt, reviewer.name)}/review`;
        ended.push(
          charge(id, startedAt, reviewer.name, reviewCost, isEstimate, attempt.reviewModel),
        );
      }
    }

    for (const lane of withRunningLanes(task)) {
      const usage = runningUsage(view, lane);
      if (usage === null) continue;
      const last = lane.attempts.at(-1)!;
      const id =
        attemptId(task, last, usage.agent) + (lane.state === 'working' ? '' : '/reviewing');
      running.push({
        ...charge(
          id,
          last.startedAt,
          usage.agent,
          usage.cost,
          usage.isEstimate,
          lane.metered?.model,
        ),
        tokens: usage.tokens,
      });
    }
  }

  const lastAt = ended.reduce((latest, { at }) => Math.max(latest, at), run.startedAt);
  // A run stores the tokens of each agent, not of each attempt, and of an attempt's reviews only
  // the most expensive.
  const charges = [
    ...new Set([...ended.map(({ agent }) => agent), ...Object.keys(run.used ?? {})]),
  ].flatMap((agent) => {
    const own = ended.filter((one) => one.agent === agent);
    const { cost = 0, tokens = 0, isEstimate } = run.used?.[agent] ?? {};
    const rest = cost - sumCosts(own);
    if (rest > 0 || own.length === 0) {
      own.push(charge(`rest/${agent}`, lastAt, agent, rest, isEstimate));
    }
    return own.map((one, i) => ({ ...one, tokens: Math.floor((tokens + i) / own.length) }));
  });

  const rest = run.spent - sumCosts(charges);
  const agent = (reviewer ?? agents[0])?.name ?? '';
  if (rest > 0 || unknown > 0) {
    charges.push({
      ...charge('rest', lastAt, agent, Math.max(0, rest)),
      unknownAttempts: Math.max(0, unknown),
    });
  }

  return [...charges, ...running].filter(
    ({ cost, tokens, unknownAttempts }) => cost + tokens + unknownAttempts > 0,
  );
}

function sumCosts(charges: readonly RunCharge[]): number {
  return charges.reduce((sum, { cost }) => sum + cost, 0);
}

function extractDirectory({ home }: Places): string {
  return join(home, 'spending', 'runs');
}

function isExtract(value: unknown): value is { readonly charges: readonly RunCharge[] } {
  const { charges } = (value ?? {}) as {
    readonly charges?: readonly (Partial<RunCharge> | null)[];
  };
  const isCharge = (one: Partial<RunCharge> | null): boolean =>
    typeof one?.agent === 'string' &&
    [one.at, one.cost, one.tokens, one.unknownAttempts].every((n) => Number.isFinite(n));
  return Array.isArray(charges) && charges.every(isCharge);
}
