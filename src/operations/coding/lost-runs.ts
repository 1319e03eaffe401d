/** Removes the runs on this node whose tasks have started again, or were forgotten, on another node of the cluster. */
import { messageOf } from '../../core/kernel/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { NodeUpkeep } from '../../features/flow/meter.ts';
import { readCaller, updateCaller } from '../../features/run/caller.ts';
import { costSoFar, type TaskState } from './task-state.ts';
import type { Workplace } from './workplace.ts';

/** Other fleets may use the same repository, so only the runs of this cluster are looked at. Throws if one could not be removed. */
export async function removeLostRuns(place: Workplace, contract: Contract, node: NodeUpkeep): Promise<void> {
  const problems: string[] = [];
  for (const { run, task, id, cluster } of place.owned()) {
    if (cluster !== node.cluster || node.signal.aborted) continue;
    try {
      // A run starts after its id was committed, and a task never returns to an earlier one.
      if (((await node.readState(task)) as TaskState | null)?.runId === id) continue;
      if (await reportCost(place, run, id, contract, node))
        await place.ifIdle(task, async () => {
          if (readCaller(place.places, run)?.id === id) await place.drop(run); // its number may have been given again
        });
    } catch (error) {
      problems.push(`run ${run} of ${place.runs.repository} is kept for now: ${messageOf(error)}`);
    }
  }
  if (problems.length > 0) throw new Error(problems[0]! + (problems.length > 1 ? ` (and ${problems.length - 1} more)` : ''));
}

/** An agent goes on for a while after its node has lost the database. Returns false while the run is live, or if it is gone. */
async function reportCost(place: Workplace, run: string, id: string, contract: Contract, node: NodeUpkeep): Promise<boolean> {
  const read = await place.runs.read(run);
  const caller = readCaller(place.places, run);
  if (caller?.id !== id || (read.ok && read.value.state === 'live')) return false;
  const { task, conversation, counted = 0 } = caller;
  const cost = read.ok ? costSoFar(read.value.view) : 0;
  if (cost > counted) {
    await node.send(contract, { task, lostRun: { conversation, id, cost, counted } }, `${id}/${cost}`);
    if (readCaller(place.places, run)?.id === id) updateCaller(place.places, run, { counted: cost });
  }
  return true;
}
