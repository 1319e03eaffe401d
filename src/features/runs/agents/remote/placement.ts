/**
 * Decides on which machine an attempt's agent runs: this machine, or a remote "worker". Each
 * machine has a number of slots for agents. An attempt takes the first free slot anywhere, and is
 * bound to that machine only when its agent starts. If a worker is slow to prepare the attempt's
 * clone and another machine is idle, the attempt is moved ("stolen").
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { abortsWork } from '../../../../core/protocol/halts/halt-levels.ts';
import type { work } from '../../contracts/index.ts';
import type { StagedAgents } from '../../../../platform/halt/halt-watch.ts';
import { haltId } from '../../../../core/protocol/index.ts';
import type {
  ActivityFunction,
  ActivityIo,
  HaltRegister,
} from '../../../../runtime/embedded/index.ts';
import type { AskMemory } from '../io/activity-dependencies.ts';
import { hasAttachments } from '../io/attachments.ts';
import type { CostPool } from '../io/cost-pool.ts';
import {
  excludeRules,
  importPack,
  repositoryAt,
  saveRemoteLeftOut,
} from '../../workspace/io/index.ts';
import type { WorkTable } from '../../activities.ts';
import type { OnUsage } from '../../activity-options.ts';
import { agentScopes } from '../core/halted-agents.ts';
import { keepTranscript } from '../../history/transcripts.ts';
import type { Machine, Machines } from './remote-workers.ts';

const SLOT_POLL_MS = 100;
/**
 * A worker has this long to prepare a clone, plus `PREPARE_FACTOR` times the local duration, before
 * an idle machine may steal the attempt.
 */
const PREPARE_MS = 15_000;
const PREPARE_FACTOR = 2;

export interface PlacementOptions {
  readonly halts: HaltRegister;
  /** The run's halt scopes, in addition to `global`. */
  readonly scopes: readonly string[];
  readonly limits: work.Limits;
  readonly pool: CostPool;
  /**
   * Tells whether this machine has a free slot for an agent, and whether a staged resume limits it.
   */
  readonly staged: Pick<StagedAgents, 'hasSlot' | 'isStaged'>;
  readonly onUsage: OnUsage;
  readonly askMemory: AskMemory;
  /** Reports why an attempt is waiting. An empty `why` means that the wait has ended. */
  readonly onWait: (wait: work.Wait) => Promise<void>;
}

/**
 * A clone on this machine. `request` is the request that created it, which a worker needs to make
 * its own clone. `ms` is how long it took to prepare here.
 */
interface Clone {
  readonly request: work.WorkspacePayload;
  readonly ms: number;
}

/**
 * Wraps the activities in `table` so that agents run wherever a slot is free. Remote machines are
 * preferred, because this machine also runs the checks. `wrapLocal` is applied to the activities
 * that run here.
 */
export function withRemoteAgents(
  table: WorkTable,
  machines: Machines | null,
  { halts, scopes, limits, pool, staged, onUsage, askMemory, onWait }: PlacementOptions,
  wrapLocal: (table: WorkTable) => WorkTable,
): WorkTable {
  const local = wrapLocal(table);
  if (machines === null) return local;

  const clones = new Map<string, Clone>();
  const haltScopesFor = ({ agent }: work.AgentPayload): string[] => [
    'global',
    ...scopes,
    ...agentScopes(agent),
  ];

  /**
   * Runs the agent on a remote machine and applies its change to the local clone. Returns null if
   * the attempt was stolen.
   */
  const runOn = async (
    machine: Machine,
    payload: work.AgentPayload,
    { request, ms }: Clone,
    io: ActivityIo,
    hasIdleMachine: () => boolean,
  ): Promise<work.AgentResult | null> => {
    const describeHalt = (): string => {
      const [halt] = halts.read().inForce(haltScopesFor(payload));
      return halt === undefined || !abortsWork(halt)
        ? ''
        : `${haltId(halt.order.epoch)} (${halt.level} ${halt.order.scope})`;
    };

    const stealableAt = performance.now() + PREPARE_MS + PREPARE_FACTOR * ms;
    const isStolen = (): boolean => performance.now() >= stealableAt && hasIdleMachine();
    const excludes = await excludeRules(io, await repositoryAt(io, payload.repository));

    const pooled = pool.join(payload);
    const usageReports: Promise<void>[] = [];
    // Report the usage without the id of the agent program's conversation (`session`), so that no
    // later attempt resumes it. The edits of an interrupted attempt stay on the remote machine.
    const recordUsage = (usage: work.AgentUsage): work.Over | null => {
      usageReports.push(onUsage(payload, { ...usage, session: null }));
      return pooled.at(usage.cost);
    };

    const { attachments: _localPath, ...remotePayload } = payload;
    const remoteAttempt = machine.runAttempt(
      { workspace: { ...request, excludes }, agent: remotePayload, limits },
      io,
      {
        halted: describeHalt,
        isStolen,
        onUsage: recordUsage,
        askMemory: (memoryRequest) => askMemory(payload, memoryRequest),
      },
    );

    await Promise.allSettled([remoteAttempt]);
    await Promise.all(usageReports);
    pooled.end();
    const remoteResult = await remoteAttempt;
    if (remoteResult === null) return null;

    const { body, done } = remoteResult;
    // `body` holds the agent's output (`printed` bytes), then its transcript (`transcript` bytes),
    // then a git pack with the commit `change`.
    const { result, change, violations, leftOut, printed, transcript = 0 } = done;
    keepTranscript(payload, body.subarray(printed, printed + transcript));
    await importPack(io, payload.repository, body.subarray(printed + transcript));

    // Prepare the local clone again, with the worker's commit applied.
    await table['work.workspace']({ ...request, from: change }, io);
    if (leftOut !== undefined) saveRemoteLeftOut(payload.workspace, leftOut);

    const output = result.output === null ? null : await io.blobs.put(body.subarray(0, printed));
    return {
      ...result,
      output,
      machine: machine.name,
      ...(violations.length === 0 ? {} : { violations }),
    };
  };

  const agent: ActivityFunction<work.AgentPayload, work.AgentResult> = async (payload, io) => {
    const clone = clones.get(payload.workspace);
    // Agents that belong to a goal (`only` names it) need files on this machine. So do recorded
    // agents, which apply stored patches. A reproduction stays here because a worker returns its
    // edits as git objects, which other agents can read. Attachments are files on this machine too.
    if (
      clone === undefined ||
      payload.agent.only !== null ||
      payload.agent.kind === 'recorded' ||
      payload.role === 'reproduction' ||
      payload.images !== undefined ||
      (await hasAttachments(payload.attachments))
    ) {
      return local['work.agent'](payload, io);
    }

    const reportWait = (why: string): Promise<void> =>
      onWait({ run: payload.run, task: payload.task.id, fence: payload.fence, why });
    // The workers that this attempt has already tried and left because they were too slow.
    const triedMachines = new Set<Machine>();
    const hasLocalSlot = (): boolean => staged.hasSlot(agentScopes(payload.agent));
    const isHalted = (): boolean => halts.read().inForce(haltScopesFor(payload)).length > 0;
    const hasIdleMachine = (): boolean =>
      !isHalted() && (hasLocalSlot() || machines.free(triedMachines) !== null);

    for (let isWaiting = false; ;) {
      io.signal.throwIfAborted();
      // After a halt, work may resume in stages, each of which allows a percentage of the agents.
      // During those stages agents run only on this machine, which enforces them.
      const isStaged = staged.isStaged(agentScopes(payload.agent));
      const machine = isStaged ? null : machines.free(isWaiting ? new Set() : triedMachines);

      // Wait in two cases:
      // - No machine has a free slot.
      // - The attempt is already waiting and a halt is in force. The halt frees the slots of the
      //   agents that it stops, but an attempt that took such a slot would be charged and then
      //   stopped.
      if ((machine === null && !isStaged && !hasLocalSlot()) || (isWaiting && isHalted())) {
        if (!isWaiting) await reportWait('waits for its turn: no machine has a free slot');
        isWaiting = true;
        await sleep(SLOT_POLL_MS, undefined, { signal: io.signal });
      } else if (isWaiting) {
        // Ends the wait; another attempt may take the slot during this await, so loop and look
        // again.
        await reportWait('');
        isWaiting = false;
        triedMachines.clear();
      } else if (machine === null) {
        return local['work.agent'](payload, io);
      } else {
        triedMachines.add(machine);
        const result = await runOn(machine, payload, clone, io, hasIdleMachine);
        if (result !== null) return result;
      }
    }
  };

  return {
    ...local,
    'work.workspace': async (request, io) => {
      const result = await local['work.workspace'](request, io);
      clones.set(result.path, { request, ms: result.ms });
      return result;
    },
    'work.agent': agent,
    'work.discard': (payload, io) => {
      for (const [path, { request }] of clones) {
        if (request.task === payload.task && request.fence === payload.fence) clones.delete(path);
      }
      return local['work.discard'](payload, io);
    },
  };
}
