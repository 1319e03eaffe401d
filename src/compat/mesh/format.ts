/**
 * Formats the output of the commands for a running mesh: the status panel, operation results, jobs, conflicts and incidents. It
 * only formats figures that are computed elsewhere.
 *
 * A *job* is long-running work for a program or a person. A *conflict* is an agent's report that a message contradicts what it
 * knows. A `Line` is one line of output, with a `tone` that selects its style.
 */
import type { mesh } from '../../core/contracts/index.ts';
import type { AgentStatus, ConflictPage, ConflictRecord, Incident, Job, MeshStatus, Sample } from './core/index.ts';
import type { WorkInProgress } from './io/index.ts';
import type { OpenHost } from '../../platform/open-host.ts';
import type { BroadcastHistory } from './broadcasts.ts';
import type { MeshCommandReply, Line } from './commands/types.ts';
import type { MeshFigures, Told } from './live/types.ts';
import { formatDuration } from '../../core/kernel/duration.ts';

export type { Line };

/** Shown with every figure of a mesh whose agents only simulate work instead of running a user's module. */
export const SYNTHETIC = 'synthetic agents: they run none of your code, so these figures measure only Skein';

/** The most items that are listed individually. The rest are given as a count. */
export const ITEMS_SHOWN_MAX = 5;

const integerFormat: Intl.NumberFormat = new Intl.NumberFormat('en');
export const count = (value: number): string => integerFormat.format(Math.round(value));
const percent = (part: number, of: number): string =>
  of === 0 ? '0 %' : part === of ? '100 %' : `${(Math.floor((1_000 * part) / of) / 10).toFixed(1)} %`;
export const pluralize = (value: number, one: string, more = `${one}s`): string => `${count(value)} ${value === 1 ? one : more}`;

/** Builds the reply to a rejected command. `next` tells the user what to do instead. */
export function refused(text: string, next: string): MeshCommandReply {
  return { ok: false, says: [{ text, tone: 'alarm' }], next };
}

export function jobLines(jobs: readonly Job[], now: number): readonly Line[] {
  return jobs.map((job) => {
    const { state, agent, asked, at, ended_at: endedAt, answer_by: answerBy, by } = job;
    const assignee = agent === null ? asked.at(-1) : `agent ${agent}`;
    const stateText: Readonly<Record<Job['state'], string>> = {
      running: `running on ${assignee} for ${formatDuration(now - at)}`,
      waiting: `waiting until someone is on call for ${job.capability}`,
      asked: `waiting for ${asked.join(' and ')} until ${formatClockTime(answerBy)}`,
      done: `done by ${by} in ${formatDuration((endedAt ?? now) - at)}`,
      failed: `failed after ${formatDuration((endedAt ?? now) - at)} (${assignee})`,
      expired: 'not answered in time',
      cancelled: 'cancelled or halted',
    };
    const tone = state === 'failed' || state === 'expired' ? 'alarm' : endedAt === null ? 'plain' : 'dim';
    // While a job waits for a person, its `answer` holds the error if that person could not be notified.
    const notifyError = state === 'asked' && job.answer !== '' ? ` (${job.answer.split('\n')[0]!})` : '';
    return { text: `job ${job.job}  ${stateText[state]}: ${job.text.split('\n')[0]!.slice(0, 80)}${notifyError}`, tone };
  });
}

/** Formats a time as `14:30` for today and otherwise as `Mon 09:00`, in the time zone of the mesh's process. */
export function formatClockTime(at: number): string {
  const isToday = new Date(at).toDateString() === new Date().toDateString();
  const day = isToday ? '' : `${new Date(at).toLocaleDateString('en', { weekday: 'short' })} `;
  return day + new Date(at).toTimeString().slice(0, 5);
}

/** Returns the lines of the status panel. */
export function panel(status: MeshStatus, now: number): readonly Line[] {
  const {
    agents,
    active,
    degraded,
    sectors,
    healthySectors,
    meanImpedanceMs,
    conflictsHour,
    mode,
    restrictions,
    frozen,
    excluded,
    openClusters,
    lastCascadeAt,
    served: { upMs, fullMs },
  } = status;
  const up = active + degraded;
  const row = (name: string, text: string, tone?: Line['tone']): Line => ({
    text: `${name.padEnd(18)}${text}`,
    ...(tone === undefined ? {} : { tone }),
  });
  return [
    row('agents', `${count(up)} of ${count(agents)} active (${percent(up, agents)})`, up < 0.95 * agents ? 'alarm' : 'strong'),
    row(
      'sectors',
      `${healthySectors} of ${sectors} healthy${openClusters > 0 ? `, ${pluralize(openClusters, 'cluster')} with an open circuit breaker` : ''}`,
      healthySectors < sectors ? 'strong' : 'dim',
    ),
    row('mean impedance', `${formatDuration(meanImpedanceMs)} (time an agent needs to be ready)`, 'dim'),
    row('conflicts', `${count(conflictsHour)} in the last hour`, conflictsHour > 0 ? 'conflict' : 'dim'),
    row(
      'availability',
      upMs === 0 ? 'no data yet' : `${percent(fullMs, upMs)} of ${formatDuration(upMs)} with at least 95 % of agents active`,
      'dim',
    ),
    row('mode', mode, mode === 'FULL' ? 'dim' : 'alarm'),
    ...restrictions.map((text) => row('', text, 'dim')),
    ...(frozen.length > 0 ? [row('frozen', frozen.join(', '), 'strong')] : []),
    ...(excluded.length > 0 ? [row('excluded', `class ${excluded.join(', ')}`, 'strong')] : []),
    row('last operation', lastCascadeAt === null ? 'none yet' : `${formatDuration(now - lastCascadeAt)} ago`, 'dim'),
  ];
}

export function alertLines(alerts: OpenHost['alerts']): readonly Line[] {
  // Show only the first alert of each rule, with a count of the others.
  return [...Map.groupBy(alerts, ({ rule }) => rule)].map(([rule, [first, ...others]]) => {
    const more = others.length === 0 ? '' : `, and ${others.length} similar`;
    return { text: `${'alert'.padEnd(18)}${rule}: ${first!.detail}${more}`, tone: 'alarm' };
  });
}

type Escalated = Pick<MeshStatus, 'escalated'>;

/** Describes the critical or overdue conflicts: their number and the most urgent one, then the command that resolves it. */
export function escalatedText({ escalated }: Escalated, now: number): readonly string[] {
  if (escalated === null) return [];
  const { count: all, agent, type, at, resolve_by: due, expected, received } = escalated;
  const first = `${pluralize(all, 'conflict')}, ${all === 1 ? '' : 'first '}agent ${agent}`;
  // A deadline within 1 ms of the conflict marks it as critical.
  const urgency = due <= at + 1 ? 'needs immediate action' : `overdue for ${formatDuration(now - due)}`;
  return [
    `${first}, ${urgency}, open for ${formatDuration(now - at)}: ${type}, ${expected} vs. ${received}`,
    resolveCommand(escalated),
  ];
}

export function escalatedLines(status: Escalated, now: number): readonly Line[] {
  return escalatedText(status, now).map((text, i) => ({
    text: `${(i === 0 ? 'escalated' : '').padEnd(18)}${text}`,
    tone: i === 0 ? 'alarm' : 'plain',
  }));
}

/**
 * Returns the command that resolves a conflict. A hash mismatch (the agent's broadcast history differs from its peers') needs a
 * reload, and all other types need an operator's decision.
 */
export function resolveCommand({ id, agent, type }: Pick<ConflictRecord, 'id' | 'agent' | 'type'>): string {
  return type === 'HASH_MISMATCH' ? `skein heal agent/${agent}` : `skein mesh resolve ${id} "who is right, and why"`;
}

/** Lists the questions that wait for a person, with the command that answers each. */
export function askedLines(asked: readonly Job[]): readonly Line[] {
  return asked.slice(0, ITEMS_SHOWN_MAX).map((job) => ({
    text: `${'waiting for'.padEnd(18)}${job.asked.join(' or ')} until ${formatClockTime(job.answer_by)}: ${job.text.split('\n')[0]!.slice(0, 60)}  skein mesh answer ${job.job} "..."`,
    tone: 'strong',
  }));
}

/** Describes the mesh's load, and lists the work that agents have in progress. */
export function activityLines(
  { rootLagP99Ms, hosts, memoryBytes, acknowledged, shed }: MeshFigures,
  inHand: readonly WorkInProgress[],
): readonly Line[] {
  const lags = hosts.map(({ lagP99Ms }) => formatDuration(lagP99Ms)).join(', ');
  return [
    { text: `event loop lag    main thread ${formatDuration(rootLagP99Ms)}, hosts ${lags} (p99)`, tone: 'dim' },
    { text: `memory            ${Math.round(memoryBytes / 1e6)} MB, all threads`, tone: 'dim' },
    { text: `acknowledgements  ${count(acknowledged)} since start-up`, tone: 'dim' },
    ...(shed === 0 ? [] : [{ text: `dropped           ${pluralize(shed, 'message')} under overload`, tone: 'alarm' } as const]),
    ...inHand.map(({ agent, text, waitingOn, sinceMs }) => ({
      text: `agent ${String(agent).padEnd(11)} ${text.slice(0, 40)}, waiting on ${waitingOn}, ${formatDuration(sinceMs)}`,
    })),
  ];
}

/**
 * Describes how many agents received an operation. `picture` has the timing details of its last phase, and `timed` is false if
 * the operation had no T.
 */
export function arrivalLines({ result, picture, timed }: Told): readonly Line[] {
  if (picture === null) return [];
  const invited = sum(result, (phase) => phase.invited);
  const { committed, inWindow, windowMs, offUs, target, at, conflicts } = picture;
  const rejected: Line[] =
    conflicts === 0
      ? []
      : [{ text: `${pluralize(conflicts, 'agent')} rejected it; see \`skein mesh conflicts\``, tone: 'conflict' }];
  if (!timed) {
    const done = sum(result, (phase) => phase.committed);
    const text = `${count(done)} of ${count(invited)} received it in ${formatDuration(result.took_ms)} (${percent(done, invited)})`;
    return [{ text, tone: 'strong' }, ...rejected];
  }
  if (result.status === 'ABORTED' && committed === 0) return rejected;
  return [
    {
      text: `${count(inWindow)} of ${count(invited)} received it within ${windowMs} ms of the target time T (${percent(inWindow, invited)})`,
      tone: 'strong',
    },
    {
      text: `sent ${formatDuration(target - at)} before T; ${count(committed)} acknowledged${offUs === null ? '' : `; commit delay after T: p50 ${formatDuration(offUs.p50 / 1_000)}, p99 ${formatDuration(offUs.p99 / 1_000)}`}`,
      tone: 'dim',
    },
    ...rejected,
  ];
}

/** Summarizes the outcomes of a module's `prepare`, `commit` and `abort` calls. */
export function outcomeLines({ phases }: mesh.Result): readonly Line[] {
  return phases.flatMap(({ name, outcomes }) => {
    if (outcomes === undefined) return [];
    const counts = Object.entries(outcomes).filter(([outcome, agents]) => agents > 0 || outcome === 'committed');
    const text = counts.map(([outcome, agents]) => `${count(agents)} ${outcome}`).join(', ');
    return [{ text: phases.length === 1 ? text : `${name}: ${text}` }];
  });
}

/** Reports the running agents that have missed broadcasts. */
export function behindLines(behind: number): readonly Line[] {
  if (behind === 0) return [];
  return [
    {
      text: `${pluralize(behind, 'agent')} missed earlier broadcasts: not counted until caught up`,
      tone: 'conflict',
    },
  ];
}

/**
 * Reports how many broadcasts are replayed to restarted agents (`kept`), and how many are too old for that (`leftOut`). `behind`
 * is the number of agents that have missed broadcasts.
 */
export function replayLines({
  said: { kept, leftOut },
  behind,
}: {
  readonly said: BroadcastHistory;
  readonly behind: number;
}): readonly Line[] {
  if (kept.length === 0) return [];
  const older = leftOut === 0 ? '' : `; ${pluralize(leftOut, 'older broadcast')} no longer retained and not replayed`;
  return [
    { text: `replaying ${pluralize(kept.length, 'broadcast')} to restarted agents${older}`, tone: 'dim' },
    ...behindLines(behind),
  ];
}

export function agentLines(row: AgentStatus): readonly Line[] {
  const { agent, agentClass, cluster, sector, state, impedanceMs, impedanceScore, forwardMs, reverseMs, serviceMs } = row;
  const { queueDepth, reliability, skills, anomalies, clock, context, observations } = row;
  const reliabilityText =
    reliability === null ? 'no requests in the last hour' : `${percent(reliability, 1)} answered in the last hour`;
  return [
    { text: `agent ${agent}, class ${agentClass}, cluster ${cluster}, sector ${sector}: ${state}`, tone: 'strong' },
    {
      text: `needs ${formatDuration(impedanceMs)} to be ready (impedance score ${impedanceScore}), based on ${pluralize(observations, 'measurement')}`,
    },
    {
      text: `outbound ${formatDuration(forwardMs)}, work ${formatDuration(serviceMs)}, return ${formatDuration(reverseMs)}, ${count(queueDepth)} queued; clock error at most ${formatDuration(clock.boundMs)}`,
      tone: 'dim',
    },
    { text: `${reliabilityText}; context hash ${context.toString(16).padStart(8, '0')}`, tone: 'dim' },
    { text: `capabilities: ${skills.map(({ capability }) => capability).join(', ') || 'none'}`, tone: 'dim' },
    ...anomalies.map((each): Line => ({
      text: each === 'spike' ? 'latency is more than twice its normal value' : 'latency is unpredictable',
      tone: 'conflict',
    })),
  ];
}

/** Describes an open conflict of high priority, for a sector's status. */
export function urgentLine({ agent, type, priority, resolveBy }: ConflictRecord): Line {
  return { text: `agent ${agent}: ${type}, priority ${priority}, resolve by ${formatClockTime(resolveBy)}`, tone: 'conflict' };
}

/** Describes the trend of the last hour, if there are at least two samples. `active` is the current share of active agents. */
export function trendLines(samples: readonly Sample[], now: number, active: number): readonly Line[] {
  const [first] = samples;
  if (first === undefined || samples.length === 1) return [];
  const lowestActivePermille = Math.min(1_000 * active, ...samples.map(({ activePermille }) => activePermille));
  const text = `mean impedance ${formatDuration(now - first.at)} ago: ${formatDuration(first.impedanceMs)}; at least ${percent(lowestActivePermille, 1_000)} active since then`;
  return [{ text, tone: 'dim' }];
}

/** Lists conflicts, newest first. An open one is shown with the id that an operator needs to resolve it. */
export function conflictLines({ conflicts, open, total, next }: ConflictPage): readonly Line[] {
  if (total === 0) return [{ text: 'no conflicts so far', tone: 'dim' }];
  const lines = conflicts.map(({ id, at, agent, type, priority, resolveBy, expected, received, settled }): Line => {
    const resolution =
      settled === null
        ? `open, priority ${priority}${resolveBy > at + 1 ? `, until ${formatClockTime(resolveBy)}` : ''}  ${id}`
        : `${settled.by}: ${settled.how}`;
    const text = `${formatClockTime(at)}  agent ${agent}  ${type}  ${expected} vs. ${received}  ${resolution}`;
    return { text, tone: settled === null ? 'conflict' : 'dim' };
  });
  const more = next === null ? '' : `, older ones: --before ${next}`;
  return [...lines, { text: `${pluralize(total, 'conflict')} so far, ${count(open)} open${more}`, tone: 'dim' }];
}

export function incidentLines(incidents: readonly Incident[]): readonly Line[] {
  if (incidents.length === 0) return [{ text: 'no incidents in the last week', tone: 'dim' }];
  return incidents.map(({ at, failure, where, agents, done, escalated, times = 1 }) => ({
    text: `${formatClockTime(at)}  ${where}  ${failure}, ${pluralize(agents, 'agent')}: ${done}${times > 1 ? `, ${times} times in a day` : ''}`,
    tone: escalated ? 'strong' : 'dim',
  }));
}

function sum({ phases }: mesh.Result, of: (phase: mesh.Phase) => number): number {
  return phases.reduce((total, phase) => total + of(phase), 0);
}

export function incidentText(incidents: readonly Incident[]): string {
  const kinds = Map.groupBy(incidents, ({ failure }) => failure);
  return [...kinds].map(([failure, each]) => `${failure} ${each.length}`).join(', ');
}
