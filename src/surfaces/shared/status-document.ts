/**
 * The JSON documents of `skein status`. There are three: for a run, for a state directory without a
 * run, and for a cluster. In them, `attention` lists what needs an operator, and the state `stored`
 * means that no process has the run or flow open.
 */
import type { DirectoryStatus, Flows, HostsStatus, Status } from '../../operations/index.ts';
import type { TaskList } from '../../operations/repo/index.ts';
import { listTasks } from '../../operations/repo/open.ts';
import { readRunOrEarlier } from '../../operations/run-names.ts';
import type { HaltRow } from '../../platform/index.ts';
import { unwrap } from '../../platform/problem.ts';
import { type Activity, ActivityWatch } from './agent-activity.ts';
import type { RunStatus } from './reading.ts';
import { iso } from './iso-time.ts';
import type { Surface } from './surface.ts';
import { type WaitingDocument, waitingDocuments } from './waiting-tasks.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';

export async function statusDocument(status: Status, surface: Surface): Promise<object> {
  if (status.kind === 'postgres') {
    const {
      flow,
      database,
      leaseMs,
      attention,
      nodes,
      partitions,
      unreached,
      halts,
      policy,
      vitals,
    } = status;
    const fields = {
      database,
      leaseMs,
      attention,
      nodes,
      partitions,
      unreached,
      flows: [{ ...flowDocument(flow), ...vitals }],
    };
    return {
      schema: 'skein.cluster-status.v1',
      fleet: flow.name,
      ...fields,
      halts: halts.map(withIsoTime),
      policy,
    };
  }
  const { runs, hosts } = status;
  const read = await readShownRun(status, surface);
  if (read !== null) return runStatusDocument(status, read.value, await listTasks(runs));
  return {
    schema: 'skein.home-status.v1',
    halts: hosts!.halts.map(withIsoTime),
    ...hostFields(hosts!),
  };
}

/** Null if the status has only hosts to show. */
export async function readShownRun(
  { runs, run, hosts }: DirectoryStatus,
  surface: Surface,
): Promise<{ readonly run: string; readonly value: RunStatus } | null> {
  if (run === null) return null;
  const { readRun } = await import('./reading.ts');
  if (hosts === null) return { run, value: unwrap(await readRun(runs, run, surface)) };
  return unwrap(await readRunOrEarlier(runs, run, (one) => readRun(runs, one, surface)));
}

/** `inbox` has the tasks that need a person: those of all runs, or of the named one. */
export function runStatusDocument(
  { runs, hosts, isNamed }: DirectoryStatus,
  read: RunStatus,
  list: TaskList,
): { readonly agents: readonly Activity[]; readonly inbox: readonly WaitingDocument[] } {
  const { reading, summary, halts } = read;
  const processes = reading.processes.map(({ task, pid, command, startedAt, memoryBytes }) => ({
    task,
    pid,
    command,
    startedAt: iso(startedAt),
    memoryBytes: memoryBytes ?? 'unknown',
  }));
  const disk = {
    usedBytes: reading.disk.usedBytes ?? 'unknown',
    freeBytes: reading.disk.freeBytes ?? 'unknown',
  };
  const head = {
    schema: 'skein.status.v1',
    state: reading.state,
    asOf: iso(reading.asOf),
    halts: halts.map(withIsoTime),
  };
  const document = {
    ...head,
    processes,
    agents: agentActivities(runs.repository, read),
    disk,
    summary,
  };
  const inbox = waitingDocuments(list).filter(({ run }) => !isNamed || run === summary.run);
  const unreadable =
    isNamed || list.unreadable.length === 0 ? {} : { unreadableRuns: list.unreadable };
  return { ...document, inbox, ...unreadable, ...(hosts && hostFields(hosts)) };
}

/** The status of one fleet or flow. `letters` is the number of dead letters of each agent. */
export function flowDocument({
  name,
  pid,
  nodes,
  halt,
  asOf,
  status,
  letters,
}: Flows['flows'][number]): object {
  const agents = status.agents.map((agent) => ({
    ...agent,
    dead_letters: letters[agent.name] ?? 0,
  }));
  const state = pid === null && (nodes ?? []).length === 0 ? 'stored' : 'live';
  return { name, state, pid, ...(nodes && { nodes }), halt, as_of: iso(asOf), ...status, agents };
}

function hostFields({ home, attention, flows, vitals, memories, hosts }: HostsStatus): object {
  const documents = flows.map((flow) => ({ ...flowDocument(flow), ...vitals.get(flow.name) }));
  return { home, attention, flows: documents, memories, hosts };
}

function withIsoTime(halt: HaltRow): object {
  return { ...halt, at: iso(halt.at) };
}

/**
 * For each task that is not ready: what its agent is doing now (`doing`), or else the agent's
 * last message (`said`).
 */
function agentActivities(repository: string, { reading: { view, state } }: RunStatus): Activity[] {
  const watch = new ActivityWatch(repository, view.run.spec.run);
  watch.poll(view);
  return view.tasks.flatMap((task): Activity[] => {
    const activity = watch.forTask(task);
    if (activity !== null) return [state === 'live' ? activity : { ...activity, doing: null }];
    const { fence: attemptNumber = 0, said = '' } = task.attempts.at(-1) ?? {};
    return task.state === READY || said === ''
      ? []
      : [{ task: task.spec.id, fence: attemptNumber, role: 'agent', doing: null, said }];
  });
}
