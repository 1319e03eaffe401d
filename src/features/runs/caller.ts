/**
 * A fleet's agent can start a run to carry out one of the fleet's tasks. This file records in the
 * run's `caller.json` which agent and task that was. Such a run is not pruned while the fleet uses
 * it, and `skein explain` names the fleet's messages that called it.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeAtomicSync } from '../../runtime/embedded/atomic-file.ts';
import type { Places } from '../../runtime/embedded/places.ts';

export interface RunCaller {
  readonly agent: string;
  readonly task: string;
  /** Identifies the fleet's task for as long as the fleet stores it. */
  readonly conversation: string;
  /** Identifies this run across machines. */
  readonly id: string;
  /**
   * The id of the fleet's cluster, whose nodes release the run once the task no longer refers to
   * it.
   */
  readonly cluster?: string;
  /** In a cluster: the hash of the end user for whom it has worked, whose erasure removes it. */
  readonly user?: string;
  /**
   * In a cluster: a lower bound on the cost that the fleet has charged for this run, in micro-USD.
   */
  readonly counted?: number;
  /**
   * Whether the decisions of its ready tasks outlast the run, because other tasks may depend on
   * them.
   */
  readonly keepsDecisions?: true;
  /** Whether every failure of a model provider pauses the agent, instead of stopping the run. */
  readonly waitsForProvider?: true;
  /** The remote branch that the run's work was pushed to. */
  readonly branch?: string;
  /** The fleet no longer uses the run, which is kept as proof until a person prunes it. */
  readonly isReleased?: true;
  readonly calls?: readonly { readonly message: string; readonly at: number }[];
}

export function readCaller(places: Places, run: string): RunCaller | null {
  try {
    return JSON.parse(readFileSync(callerFile(places, run), 'utf8')) as RunCaller;
  } catch (error) {
    if (
      error instanceof SyntaxError ||
      ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code!)
    ) {
      return null;
    }
    throw error;
  }
}

export function writeCaller(places: Places, run: string, caller: RunCaller): void {
  writeAtomicSync(callerFile(places, run), JSON.stringify(caller), { flush: true });
}

export function noteCall(places: Places, run: string, message: string): void {
  const { calls = [], ...caller } = readCaller(places, run)!;
  if (calls.every((call) => call.message !== message)) {
    writeCaller(places, run, { ...caller, calls: [...calls, { message, at: Date.now() }] });
  }
}

export function updateCaller(
  places: Places,
  run: string,
  change: Pick<
    RunCaller,
    'cluster' | 'user' | 'counted' | 'branch' | 'waitsForProvider' | 'isReleased'
  >,
): void {
  const before = readCaller(places, run)!;
  const after = { ...before, ...change };
  if (JSON.stringify(after) !== JSON.stringify(before)) writeCaller(places, run, after);
}

function callerFile(places: Places, run: string): string {
  return join(places.runDirectory(run), 'caller.json');
}
