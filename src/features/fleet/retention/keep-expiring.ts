/**
 * Periodically deletes the records that a fleet's `retention` makes unnecessary: old outputs and
 * spending, idle states, and entries of the user index.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../../core/kernel/index.ts';
import { pruneIntervalMs } from '../../../runtime/embedded/store/pruning/retention.ts';
import { FLOW_ACTOR, SWEPT_KEY, USER_TABLE } from '../engine/core/index.ts';
import type { FleetDefinition } from '../types.ts';
import { expireIdleStates } from './idle-states.ts';
import { expireOutputs } from './outputs.ts';
import type { ExpiringPartition } from './partition.ts';
import { sweepUserIndex } from './user-index.ts';

const FIRST_DELAY_MS_MAX = 60_000;
/**
 * A pause lasts at least this many times as long as the search before it, however short the
 * retention is.
 */
const PAUSE_FACTOR = 10;

export interface ExpiryContext {
  /**
   * Resolves with all partitions of the fleet, or with none if this process should not search them
   * now.
   */
  readonly partitions: () => Promise<readonly ExpiringPartition[]>;
  readonly warn: (detail: string) => void;
  readonly stopping: AbortSignal;
}

/** Returns a function that stops it, and resolves once nothing is being read. */
export function keepRecordsExpiring(
  definition: Pick<FleetDefinition, 'retention' | 'idleStateMs' | 'expiresOutputs' | 'agents'>,
  { partitions, warn, stopping }: ExpiryContext,
): () => Promise<void> {
  const { retention, idleStateMs, expiresOutputs, agents } = definition;
  const closed = new AbortController();
  const signal = AbortSignal.any([stopping, closed.signal]);
  const repeat = async (
    what: string,
    ageMs: number,
    work: (all: readonly ExpiringPartition[]) => Promise<void>,
  ): Promise<void> => {
    let delay = Math.min(pruneIntervalMs(ageMs), FIRST_DELAY_MS_MAX);
    let failure = '';
    while (await sleep(delay, true, { signal, ref: false }).catch(() => false)) {
      const began = performance.now();
      const problem = await partitions()
        .then((all) => (all.length === 0 ? undefined : work(all)))
        .then(() => '', errorMessage);
      if (problem !== '' && problem !== failure && !signal.aborted) {
        warn(`${what} failed, and will be tried again: ${problem}`);
      }
      delay = Math.max(pruneIntervalMs(ageMs), (performance.now() - began) * PAUSE_FACTOR);
      failure = problem;
    }
  };
  // A search reads the whole history, so it runs twice in a retention period, across restarts.
  const sweepIfDue = async (all: readonly ExpiringPartition[], maxAgeMs: number): Promise<void> => {
    const [swept] = await all[0]!.store.records({
      actor: FLOW_ACTOR,
      table: USER_TABLE,
      keys: [SWEPT_KEY],
    });
    if (Math.abs(Date.now() - Number(swept?.value ?? 0)) < maxAgeMs / 2) return;
    if (await sweepUserIndex(all, signal)) await all[0]!.expire({ isSwept: true });
  };
  const plans = agents.map(({ plan }) => plan);
  const loops: Promise<void>[] = [];
  if (retention !== undefined) {
    loops.push(
      repeat('pruning the user index', retention.maxAgeMs, (all) =>
        sweepIfDue(all, retention.maxAgeMs),
      ),
    );
  }
  if (retention !== undefined) {
    loops.push(
      repeat('expiring daily spending', retention.maxAgeMs, async (all) =>
        (await import('./spending.ts')).expireSpending(all, retention.maxAgeMs),
      ),
    );
  }
  // The first partition has the output log.
  if (retention !== undefined && expiresOutputs) {
    let reported: string | undefined;
    loops.push(
      repeat('expiring outputs', retention.maxAgeMs, async (all) => {
        const holder = await expireOutputs(all[0]!, retention.maxAgeMs);
        if (holder !== undefined && holder !== reported) {
          warn(
            `outputs are kept past the retention period, because the subscription ${holder} has not read them. If it is no longer used, run: skein subscribe ${holder} --delete`,
          );
        }
        reported = holder;
      }),
    );
  }
  if (idleStateMs !== undefined) {
    loops.push(
      repeat('expiring idle states', idleStateMs, (all) =>
        expireIdleStates(all, plans, idleStateMs, signal),
      ),
    );
  }
  return async () => {
    closed.abort();
    await Promise.all(loops);
  };
}
