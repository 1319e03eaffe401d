/**
 * Reads the tasks of a fleet's coding agents from the fleet's committed state. It needs neither a
 * running node nor the repository. A task may have a "ticket": the issue in a tracker from which
 * `skein watch` created it. A task's "verdict" is the result of the last call to its coding agent.
 */
import type { work } from '../features/runs/contracts/index.ts';
import { SkeinError } from '../core/kernel/index.ts';
import { completionLabel } from '../features/runs/contracts/completion.ts';
import { type AgentState, listStates } from '../features/fleet/inspect/states.ts';
import { ProblemError } from '../platform/problem.ts';
import type { CodingRequest } from './coding/contract.ts';
import type { TaskState } from './coding/task-state.ts';
import type { StoredFleet } from './deployment.ts';
import { FROM_PERSON, Work, Worked } from './watch/messages.ts';
import { taskKey } from './watch/observation.ts';
import type { TicketState } from './watch/ticket-state.ts';

/** A ticket with its status for the console's task board (`card`) and its pull request (`pull`). */
export interface TicketSummary extends Pick<TicketState, 'card' | 'pull'> {
  readonly id: string;
  /** Whether the ticket is neither closed nor merged. */
  readonly isOpen: boolean;
}

export interface TaskSummary {
  readonly task: string;
  readonly title: string;
  /** The state of its verdict, or `working` if it has none yet. */
  readonly state: string;
  readonly message: string;
  readonly at: number;
  readonly run: string;
  readonly runId: string | null;
  /** The version of the run that the verdict is for. */
  readonly version: string | null;
  /** The label of its held change or its ready work. Null in any other state. */
  readonly label: work.EvidenceLabel | null;
  /** The record behind `label`, if there is one. */
  readonly evidence: work.Evidence | undefined;
  /** The remote branch that its work is pushed to, if any. */
  readonly branch: string | null;
  /** Whether that branch also has commits from someone else, which the evidence does not cover. */
  readonly hasPushes: boolean;
  readonly change: {
    readonly commit: string;
    readonly attempt: number;
    readonly filesTotal: number;
    readonly reasons: readonly work.ReviewReason[];
  } | null;
}

export interface FleetTask {
  readonly fleet: string;
  readonly agent: string;
  /** The task's progress, or null for a ticket whose task has not started. */
  readonly work: TaskSummary | null;
  readonly ticket: TicketSummary | null;
}

export interface FoundTask extends FleetTask {
  readonly work: TaskSummary;
  readonly stored: TaskState;
}

/**
 * Reads the tasks of one fleet repeatedly. A task's stored state can hold a whole diff, so it is
 * loaded again only after it has changed.
 */
export class FleetTaskReader {
  /** Cached summaries, by agent and then by the version of the stored state. */
  readonly #summaries = new Map<string, Map<string, unknown>>();

  async list(fleet: string, stored: StoredFleet): Promise<FleetTask[]> {
    const tasks: FleetTask[] = [];
    for (const agent of codingAgents(stored)) {
      const tickets = await this.#tickets(stored);
      const summarise = (state: TaskState, task: string): ReturnType<typeof summariseTask> | null =>
        state.keptDecisions === undefined ? summariseTask(state, task) : null;
      for (const summary of await this.#summarise(stored, agent, summarise)) {
        if (summary === null) continue;
        tasks.push({ fleet, agent, work: summary, ticket: tickets.get(summary.task) ?? null });
        tickets.delete(summary.task);
      }
      for (const ticket of tickets.values()) {
        if (ticket.card !== undefined && ticket.card.state !== 'ignored') {
          tasks.push({ fleet, agent, work: null, ticket });
        }
      }
    }
    return tasks;
  }

  /**
   * Reads one task with its full state. Throws the `SkeinError` `not-found` if it does not exist.
   */
  async find(fleet: string, stored: StoredFleet, agent: string, task: string): Promise<FoundTask> {
    const [found] = codingAgents(stored).includes(agent)
      ? await listStates(stored.source, agent, task)
      : [];
    const state = (await found?.load()) as TaskState | undefined;
    if (state === undefined || state.keptDecisions !== undefined) {
      throw new SkeinError(
        'not-found',
        `the fleet ${fleet} has no task ${task} of a coding agent ${agent}`,
      );
    }
    return {
      fleet,
      agent,
      work: summariseTask(state, task),
      stored: state,
      ticket: (await this.#tickets(stored)).get(task) ?? null,
    };
  }

  /**
   * Returns the tickets by task key. Each ticket is the stored state of one key of the agent that
   * receives `Worked` messages. Only the fleet of `skein watch` has that agent.
   */
  async #tickets(stored: StoredFleet): Promise<Map<string, TicketSummary>> {
    const agent = stored.outline.agents.find(({ inputs }) => inputs?.includes(Worked.type));
    const tickets =
      agent === undefined ? [] : await this.#summarise(stored, agent.name, summariseTicket);
    return new Map(tickets.map((ticket) => [taskKey(ticket.id), ticket]));
  }

  async #summarise<T>(
    { source }: StoredFleet,
    agent: string,
    summarise: (state: never, key: string) => T,
  ): Promise<T[]> {
    const cached = this.#summaries.get(agent);
    const current = new Map<string, T>();
    const read = async (state: AgentState): Promise<T> =>
      summarise((await state.load()) as never, typeof state.key === 'string' ? state.key : '');
    for (const state of await listStates(source, agent)) {
      current.set(
        state.version,
        cached?.has(state.version) === true ? (cached.get(state.version) as T) : await read(state),
      );
    }
    this.#summaries.set(agent, current);
    return [...current.values()];
  }
}

/**
 * Builds the message by which a person replies to or approves a task. It repeats the request fields
 * of the task's last call (`call.terms`). It goes through the fleet, so that the fleet's budget,
 * policy and halts apply. If the task has a ticket, the request is wrapped in a `Work` message of
 * `skein watch`, so that the ticket gets the new verdict too.
 */
export function buildContinuationMessage(
  { agent, work: { task }, stored: { call }, ticket }: FoundTask,
  action: Pick<CodingRequest, 'reply' | 'approve'>,
): { readonly contract: string; readonly data: unknown; readonly user?: string } {
  if (ticket?.isOpen === false) {
    throw new ProblemError({
      kind: 'refused',
      what: `the ticket ${ticket.id} is closed or has lost its label`,
      next: 'reopen it first',
    });
  }
  const request = { task, ...call?.terms, ...action };
  if (ticket !== null) {
    return { contract: Work.type, data: { ticket: ticket.id, key: FROM_PERSON, request } };
  }
  return {
    contract: `coding.intent.${agent}.v1`,
    data: request,
    ...(call?.user === undefined ? {} : { user: call.user }),
  };
}

function codingAgents({ outline }: StoredFleet): string[] {
  return outline.agents
    .filter(({ name, offers }) => offers?.includes(`coding.intent.${name}.v1`))
    .map(({ name }) => name);
}

function summariseTask({ call, verdict, runId, change }: TaskState, key: string): TaskSummary {
  const { state = 'working', message = '', run = '', version = null } = verdict ?? {};
  const { task = key, title = task } = call?.terms ?? {};
  const changeSummary = change && {
    commit: change.commit,
    attempt: change.attempt,
    filesTotal: change.filesTotal,
    reasons: change.reasons,
  };
  const { evidence, completion = '' } = verdict ?? {};
  const isLabelled = state === 'landed' || state === 'held';
  return {
    task,
    title,
    state,
    message,
    at: call?.at ?? 0,
    run,
    runId,
    version,
    // While a change is held, `completion` describes the work that became ready before it.
    label: isLabelled
      ? (evidence?.label ?? completionLabel(state === 'held' ? '' : completion))
      : null,
    evidence,
    branch: call?.terms.branch ?? null,
    hasPushes: verdict?.hasPushes === true,
    change: changeSummary ?? null,
  };
}

function summariseTicket(
  { card, pull, stoppedAt, mergedAt }: TicketState,
  id: string,
): TicketSummary {
  return { id, ...(card && { card }), pull, isOpen: stoppedAt === null && mergedAt === null };
}
