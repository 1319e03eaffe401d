/**
 * The status of a flow: queue lengths, counts, latencies, budgets and canaries. It is computed in
 * the same way from the running actor and from its stored records, so that another process can show
 * it whether or not the flow is running.
 */
import type { Json, Millis } from '../../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../../core/ports/index.ts';
import { type TableOf, isRecordOf } from '../../../../../core/ports/tables.ts';
import { QuantileSketch } from '../../../../../core/structures/quantile.ts';
import {
  APPROVAL_TABLE,
  type ApprovalRecord,
  countWaiting,
  OUTPUT_AGENT,
  TOOL_AGENT,
} from '../approvals.ts';
import { NO_OUTPUTS, type OutputRange, RANGE_TABLE } from '../retention/output-range.ts';
import { BUDGET_TABLE, type BudgetStatus, budgetStatus } from '../limits/budgets.ts';
import { BREAKER_TABLE, type BreakerStatus } from '../limits/breaker.ts';
import { type Release, RELEASE_TABLE } from '../canary.ts';
import { type ItemRecord, ITEM_TABLE } from '../items.ts';
import { consumersByAgent, type FlowAgent, type FlowPlan, isSystemAgent, WHOLE } from '../plan.ts';

export const COUNT_TABLE: TableOf<'count', Counts> = 'count';
const OUTLINE_TABLE: TableOf<'outline', Outline> = 'outline';

/** The counts of one agent, since its flow was first opened. */
export interface Counts {
  readonly done: number;
  /**
   * The number of failed attempts. `given_up` is the number of messages that failed permanently.
   */
  readonly failed: number;
  readonly given_up: number;
  /**
   * The latency from a message's arrival to its completion, in milliseconds, since the flow was
   * last opened. Null before the first completion.
   */
  readonly p50: number | null;
  readonly p95: number | null;
}
// Quantiles are recomputed once per this many messages, because one message hardly moves them.
const QUANTILE_EVERY = 16;

const NO_COUNTS: Counts = { done: 0, failed: 0, given_up: 0, p50: null, p95: null };

export interface AgentStatus extends Counts {
  readonly name: string;
  /** Messages in its queue that are neither running nor suspended. */
  readonly waiting: number;
  readonly running: number;
  /**
   * Handlers that wait for a timer, a signal, a call or a budget, and messages that are delayed or
   * wait for a limit of their key.
   */
  readonly suspended: number;
  /** The number of suspended handlers that wait for a budget. Absent if there are none. */
  readonly awaitingBudget?: number;
  /**
   * The number of running handlers with a step that waits for its earlier attempt to stop. Absent
   * if there are none.
   */
  readonly overrun?: number;
  /** Present for a shard that has retired, and so gets no new requests. */
  readonly retired?: true;
  /** Present while its circuit breaker is open. */
  readonly breaker?: BreakerStatus;
  /** Messages that wait for approval. */
  readonly awaitingApproval: number;
  /** Its account, or null if it has no budget and has spent nothing. */
  readonly budget: BudgetStatus | null;
  /** Its p95 latency target in milliseconds, or null. */
  readonly slo: number | null;
  /** The state of its canary, or null if it has none. */
  readonly release: Release | null;
}
export interface FlowStatus {
  /** Messages that some agent has not finished. */
  readonly open: number;
  /** Whether a queue is three quarters full, so that new inputs have to wait. */
  readonly pressed: boolean;
  readonly agents: readonly AgentStatus[];
  /**
   * The end-to-end latency and count of the whole flow. It is measured from an input's arrival
   * until the input causes a message of the contract `slo.until`, an option of the flow.
   */
  readonly whole: Pick<AgentStatus, 'p50' | 'p95' | 'done' | 'slo'>;
  /** The account of all agents together, or null if there is no budget and nothing was spent. */
  readonly budget: BudgetStatus | null;
  /** The range of sequence numbers of the stored outputs. */
  readonly outputs: OutputRange;
  /**
   * The tool calls that wait for approval, which no agent's `awaitingApproval` includes. Absent if
   * there are none.
   */
  readonly heldToolCalls?: number;
  /** Likewise, the outputs that wait for approval. */
  readonly heldOutputs?: number;
}

/** A stored description of a flow, for readers that have its records but not its code. */
export interface Outline {
  /** The name of the flow. */
  readonly name: string;
  readonly agents: readonly {
    readonly name: string;
    readonly waitingMax: number;
    readonly slo: number | null;
  }[];
  readonly slo: number | null;
  /** By contract type: the field of the data that holds the end user's id. */
  readonly users?: Readonly<Record<string, string>>;
}

/**
 * The limits of an agent in the stored outline, which explain why its messages wait. An infinite
 * limit is stored as null.
 */
export interface OutlinedLimits extends Pick<
  FlowAgent,
  'order' | 'rateLimit' | 'perKey' | 'scopes' | 'waitingMax'
> {
  readonly concurrency: number;
  /** The agents whose full queues pause this one. */
  readonly downstream: readonly string[];
}

/**
 * Builds the stored outline. Besides the fields of `Outline` it has each agent's limits, the
 * contract types from which the console draws the graph, and the names of the contracts' encrypted
 * fields and end-user fields.
 */
export function buildOutline(
  title: string,
  { agents, inputs, outputs }: FlowPlan,
  slo: number | null,
): Outline {
  const types = (contracts: FlowPlan['inputs']): string[] =>
    contracts.flatMap(({ type }) => (type.startsWith('skein.') ? [] : [type]));
  const userAgents = agents.filter(({ name }) => !isSystemAgent(name));
  const contracts = [
    ...inputs,
    ...outputs,
    ...agents.flatMap((agent) => [...agent.inputs, ...agent.outputs]),
  ];
  const consumers = consumersByAgent(agents);
  const limits = ({ name, order, rateLimit, perKey, scopes, concurrency }: FlowAgent): object =>
    JSON.parse(
      JSON.stringify({
        order,
        rateLimit,
        perKey,
        scopes,
        concurrency,
        downstream: consumers.get(name)!.downstream,
      }),
    );
  const forms = agents.flatMap(({ person }) => Object.entries(person?.forms ?? {}));
  const outline = {
    name: title,
    agents: userAgents.map((agent) => ({
      name: agent.name,
      waitingMax: agent.waitingMax,
      slo: agent.slo ?? null,
      inputs: types(agent.inputs),
      offers: types(agent.offers ?? []),
      outputs: types(agent.outputs),
      ...limits(agent),
      ...(agent.profile && { shard: { ...agent.profile, placement: agent.placement ?? {} } }),
      ...(agent.person && {
        person: {
          role: agent.person.role,
          ...(agent.person.people && { people: agent.person.people }),
        },
      }),
    })),
    ...(forms.length > 0 && { forms: Object.fromEntries(forms) }),
    slo,
    inputs: types(inputs),
    outputs: types(outputs),
    encrypted: [...new Set(contracts.flatMap(({ encrypted }) => encrypted ?? []))],
    users: Object.fromEntries(
      contracts.flatMap(({ type, user }) => (user === undefined ? [] : [[type, user]])),
    ),
    isFleet: agents.some(({ name }) => name === 'skein-memory'),
  };
  return outline;
}

/**
 * The message counts of one agent. `size` includes running and suspended messages, and `overBudget`
 * is the number that wait for a budget.
 */
export interface Queue {
  readonly size: number;
  readonly running: number;
  /** The number of suspended messages, including those that wait for approval. */
  readonly suspended: number;
  readonly overBudget: number;
  readonly overrun: number;
  readonly isRetired?: boolean;
}

/**
 * What a status is computed from. The maps are by agent, and the key `WHOLE` stands for the whole
 * flow. `releases` has the state of each canary.
 */
export interface StatusParts {
  readonly queues: ReadonlyMap<string, Queue>;
  readonly counts: ReadonlyMap<string, Counts>;
  readonly releases: ReadonlyMap<string, Release>;
  readonly approvals: ReadonlyMap<string, number>;
  readonly budgets: ReadonlyMap<string, BudgetStatus>;
  readonly breakers: ReadonlyMap<string, BreakerStatus>;
  readonly outputs: OutputRange;
}

const EMPTY: Queue = { size: 0, running: 0, suspended: 0, overBudget: 0, overrun: 0 };

/** The tables that `readStatus` reads. */
export const STATUS_TABLES: readonly string[] = [
  'outline',
  'count',
  'release',
  'item',
  APPROVAL_TABLE,
  BUDGET_TABLE,
  BREAKER_TABLE,
  RANGE_TABLE,
];

/**
 * How many more inputs a queue accepts. Its last quarter is reserved for messages between agents.
 */
export function inputCapacity(size: number, waitingMax: number): number {
  return Math.ceil((waitingMax * 3) / 4) - size;
}

export function buildFlowStatus({ agents, slo }: Outline, parts: StatusParts): FlowStatus {
  const { queues, counts, releases, approvals, budgets, breakers, outputs } = parts;
  const { done, p50, p95 } = counts.get(WHOLE) ?? NO_COUNTS;
  let pressed = false;
  const agentStatuses = agents.map(({ name, waitingMax, slo: agentSlo }): AgentStatus => {
    const breaker = breakers.get(name);
    const { size, running, suspended, overBudget, overrun } = queues.get(name) ?? EMPTY;
    const awaitingApproval = Math.min(suspended, approvals.get(name) ?? 0);
    pressed ||= inputCapacity(size - suspended, waitingMax) <= 0;
    return {
      name,
      waiting: size - running - suspended,
      running,
      suspended: suspended - awaitingApproval,
      awaitingApproval,
      ...(overBudget === 0 ? {} : { awaitingBudget: overBudget }),
      ...(overrun === 0 ? {} : { overrun }),
      ...(breaker === undefined ? {} : { breaker }),
      ...(queues.get(name)?.isRetired === true && { retired: true as const }),
      ...(counts.get(name) ?? NO_COUNTS),
      slo: agentSlo,
      release: releases.get(name) ?? null,
      budget: budgets.get(name) ?? null,
    };
  });
  const open = [...queues.values()].reduce((sum, { size }) => sum + size, 0);
  const heldToolCalls = approvals.get(TOOL_AGENT);
  const heldOutputs = approvals.get(OUTPUT_AGENT);
  const held = { ...(heldToolCalls && { heldToolCalls }), ...(heldOutputs && { heldOutputs }) };
  return {
    open,
    pressed,
    agents: agentStatuses,
    whole: { done, p50, p95, slo },
    budget: budgets.get(WHOLE) ?? null,
    outputs,
    ...held,
  };
}

/**
 * Computes a flow's name and status from its stored records. Returns null if the flow was never
 * opened.
 */
export function readStatus(
  records: Iterable<StoredRecord>,
): { readonly name: string; readonly status: FlowStatus } | null {
  const queues = new Map<string, Queue>();
  const counts = new Map<string, Counts>();
  const releases = new Map<string, Release>();
  const budgets = new Map<string, BudgetStatus>();
  const breakers = new Map<string, BreakerStatus>();
  const requests: ApprovalRecord[] = [];
  let outline: Outline | null = null;
  let outputs = NO_OUTPUTS;
  const add = ({
    agent,
    running,
    wait,
    overBudget,
    overrun,
    delayed,
    permit,
  }: ItemRecord): void => {
    const sum = queues.get(agent) ?? EMPTY;
    queues.set(agent, {
      size: sum.size + 1,
      running: sum.running + Number(running),
      suspended:
        sum.suspended +
        Number(
          wait === 'suspended' ||
            wait === 'approval' ||
            delayed !== undefined ||
            permit === 'asked',
        ),
      overBudget: sum.overBudget + Number(overBudget === true),
      overrun: sum.overrun + Number(overrun !== undefined),
    });
  };
  for (const record of records) {
    if (isRecordOf(OUTLINE_TABLE, record)) outline = record.value;
    else if (isRecordOf(COUNT_TABLE, record)) counts.set(record.key, record.value);
    else if (isRecordOf(RELEASE_TABLE, record)) releases.set(record.key, record.value);
    else if (isRecordOf(BUDGET_TABLE, record)) budgets.set(record.key, budgetStatus(record.value));
    else if (isRecordOf(APPROVAL_TABLE, record)) requests.push(record.value);
    else if (isRecordOf(RANGE_TABLE, record)) outputs = record.value;
    else if (record.table === BREAKER_TABLE) breakers.set(record.key, breakerStatus(record.value));
    else if (isRecordOf(ITEM_TABLE, record) && record.value.remote === undefined) add(record.value);
  }
  if (outline === null) return null;
  const approvals = countWaiting(requests);
  return {
    name: outline.name,
    status: buildFlowStatus(outline, {
      queues,
      counts,
      releases,
      approvals,
      budgets,
      breakers,
      outputs,
    }),
  };
}

/** Drops the record's message id, which is stored only so that an erasure can find it. */
function breakerStatus(record: Json): BreakerStatus {
  const { since, error } = record as unknown as BreakerStatus;
  return { since, error };
}

/** The counters of the running actor. Each update returns the record to store. */
export class Counters {
  readonly counts: Map<string, Counts> = new Map();
  readonly #times = new Map<string, QuantileSketch>();

  load(name: string, value: Counts): void {
    this.counts.set(name, value);
  }

  done(name: string, ms: Millis): Counts {
    let times = this.#times.get(name);
    if (times === undefined) this.#times.set(name, (times = new QuantileSketch(5, 32)));
    times.add(ms);
    const before = this.counts.get(name) ?? NO_COUNTS;
    const done = before.done + 1;
    if (times.count > QUANTILE_EVERY && done % QUANTILE_EVERY !== 0) {
      return this.#set(name, { ...before, done });
    }
    // Quantiles are given in parts per million.
    return this.#set(name, {
      ...before,
      done,
      p50: times.quantile(500_000),
      p95: times.quantile(950_000),
    });
  }

  add(name: string, what: 'failed' | 'given_up'): Counts {
    const before = this.counts.get(name) ?? NO_COUNTS;
    return this.#set(name, { ...before, [what]: before[what] + 1 });
  }

  #set(name: string, counts: Counts): Counts {
    this.counts.set(name, counts);
    return counts;
  }
}
