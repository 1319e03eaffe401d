/**
 * Cleans up a coding agent's lost runs: runs on this node whose tasks were restarted or forgotten
 * on another node of the cluster.
 */
import { errorMessage } from '../../core/kernel/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { NodeUpkeep } from '../../features/fleet/engine/operations/meter.ts';
import { readCaller, updateCaller } from '../../features/runs/caller.ts';
import { costSoFar, type TaskState } from './task-state.ts';
import type { Workplace } from './workplace.ts';

/**
 * Reports each lost run's cost to the fleet, and releases the run. A run that worked for an end
 * user is removed once that user is erased. `workplace` is the coding agent's repository on this
 * machine. Other fleets may use the repository, so only this cluster's runs are checked. Throws if
 * a run could not be released or removed.
 */
export async function removeLostRuns(
  workplace: Workplace,
  contract: Contract,
  node: NodeUpkeep,
): Promise<void> {
  const problems: string[] = [];
  for (const {
    run,
    task,
    conversation,
    id,
    cluster,
    user,
    calls,
    isReleased,
  } of workplace.allRuns()) {
    if (cluster !== node.cluster || node.signal.aborted) continue;
    const isUserErased = user !== undefined && node.isErased(user, calls?.[0]?.at ?? 0);
    if (isReleased === true && !isUserErased) continue;
    try {
      // A run is lost unless the task's stored state names it as the current run. This test is safe
      // because a run starts only after its id is committed, and ids are never reused.
      const state = (await node.readState(task)) as TaskState | null;
      if (state?.runId === id) continue;
      const isErased = isUserErased && state?.conversation !== conversation;
      if (isReleased === true && !isErased) continue;

      if (!(await reportCost(workplace, run, id, contract, node))) continue;
      await workplace.ifIdle(task, async () => {
        // The run has been removed meanwhile.
        if (readCaller(workplace.places, run)?.id !== id) return;
        if (isReleased !== true) await workplace.drop(run);
        if (isErased) await workplace.removeProof(conversation, workplace.runs);
      });
    } catch (error) {
      problems.push(
        `run ${run} of ${workplace.runs.repository} is kept for now: ${errorMessage(error)}`,
      );
    }
  }

  if (problems.length > 0) {
    throw new Error(
      problems[0]! + (problems.length > 1 ? ` (and ${problems.length - 1} more)` : ''),
    );
  }
}

/**
 * Sends the fleet the part of a run's cost that it has not charged yet. There can be such a part
 * because an agent keeps working for a while after its node has lost the database. The run's
 * "caller" file names its task, and has the amount already charged (`counted`). Returns false if
 * the run is still in progress or is gone.
 */
async function reportCost(
  workplace: Workplace,
  run: string,
  id: string,
  contract: Contract,
  node: NodeUpkeep,
): Promise<boolean> {
  const read = await workplace.runs.read(run);
  const caller = readCaller(workplace.places, run);
  if (caller?.id !== id || (read.ok && read.value.state === 'live')) return false;
  const { task, conversation, counted = 0 } = caller;
  const cost = read.ok ? costSoFar(read.value.view) : 0;
  if (cost > counted) {
    await node.send(
      contract,
      { task, lostRun: { conversation, id, cost, counted } },
      `${id}/${cost}`,
    );
    if (readCaller(workplace.places, run)?.id === id) {
      updateCaller(workplace.places, run, { counted: cost });
    }
  }
  return true;
}
