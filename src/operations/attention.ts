/**
 * Builds the list of problems that need an operator's attention, for `skein status` and the inbox:
 * halts, pending approvals, dead letters, exhausted budgets, and unhealthy hosts, nodes and
 * partitions.
 */
import { plural } from '../core/kernel/plural.ts';
import type { ConnectorStatus } from '../features/fleet/index.ts';
import type { FlowSnapshot } from '../features/fleet/engine/index.ts';
import type { HaltRow, HostHealth, StoredHost } from '../platform/index.ts';
import { liftCommand, formatHalt } from './halt-text.ts';

export interface Attention {
  readonly kind:
    | 'halt'
    | 'approval'
    | 'dead-letters'
    | 'budget'
    | 'breaker'
    | 'overrun'
    | 'stopped'
    | 'connector'
    | 'alert'
    | 'failed'
    | 'unresponsive'
    | 'interrupted'
    | 'node'
    | 'partition'
    | 'lost-commits'
    | 'unreadable';
  /** The halt id, or the name of the host; empty for a store whose host is unknown. */
  readonly subject: string;
  /** The problem, as text for the operator. */
  readonly what: string;
  /** The command or step that deals with it; may be empty. */
  readonly next: string;
}

/**
 * The health of a deployment: its problems, its firing alerts, and the stores that cannot be read.
 */
export interface Health {
  readonly attention: readonly Attention[];
  readonly alerts: readonly {
    readonly subject: string;
    readonly rule: string;
    readonly detail: string;
  }[];
  readonly unreadable: readonly string[];
}

export type HostState = 'running' | 'stopped' | 'interrupted' | 'failed' | 'unresponsive';

/**
 * Derives a host's state from its store and from its answer to a health request. `health` is null
 * if it did not answer.
 */
export function hostState({ pid, wasKilled }: StoredHost, health: HostHealth | null): HostState {
  if (pid === null) return wasKilled ? 'interrupted' : 'stopped';
  return health === null ? 'unresponsive' : health.failure === null ? 'running' : 'failed';
}

/** The problem with a host's state, if any. Alerts are reported separately. */
export function hostAttention(host: StoredHost, health: HostHealth | null): Attention[] {
  const kind = hostState(host, health);
  const subject = host.label;
  if (kind === 'failed') {
    return [
      { kind, subject, what: health!.failure!, next: 'remove the cause, then restart its program' },
    ];
  }
  if (kind === 'unresponsive') {
    return [
      {
        kind,
        subject,
        what: `process ${host.pid} does not answer`,
        next: 'restart its program if this lasts',
      },
    ];
  }
  if (kind !== 'interrupted') return [];
  return [
    {
      kind,
      subject,
      what: 'its process ended without closing it',
      next: 'start its program again; it resumes',
    },
  ];
}

export interface NodeHealth {
  readonly answered: boolean;
  /** Why it did not answer, or why it is not ready or is degraded. */
  readonly problems: readonly string[];
  /** The halts that apply only in this node's state directory. */
  readonly localHalts: readonly HaltRow[];
}

/** Parses a node's answer to the command `health`. */
export function parseNodeHealth(answer: {
  readonly ok: boolean;
  readonly [field: string]: unknown;
}): NodeHealth {
  return answer.ok
    ? {
        answered: true,
        problems: answer['reasons'] as string[],
        localHalts: answer['halts'] as HaltRow[],
      }
    : { answered: false, problems: [String(answer['detail'])], localHalts: [] };
}

export function nodeAttention(
  node: NodeHealth & { readonly name: string; readonly state: string },
): Attention[] {
  const { name, state, answered, problems, localHalts } = node;
  const item = (kind: Attention['kind'], what: string, next = ''): Attention => ({
    kind,
    subject: `node ${name}`,
    what,
    next,
  });
  if (!answered) {
    return [
      item('unresponsive', `${state === 'dead' ? 'is dead' : 'did not answer'}: ${problems[0]}`),
    ];
  }
  return [
    // Skip the problems that report a halt (such as `global is HALTED`) or an exhausted budget, or
    // a failing source or sink. Those get their own entries.
    ...problems
      .filter(
        (problem) => !/^\S+ is [A-Z]+$|^(?:budget-exhausted|connector-failing):/.test(problem),
      )
      .map((problem) => item('node', problem)),
    ...localHalts.map((halt) =>
      item(
        'node',
        `only there, ${formatHalt(halt)}`,
        liftCommand(halt) && `${liftCommand(halt)} --local, in the home of that node`,
      ),
    ),
  ];
}

export function partitionAttention(
  fleet: string,
  liveNodes: number,
  unowned: readonly string[],
): Attention[] {
  if (liveNodes === 0) {
    return [{ kind: 'partition', subject: fleet, what: 'no node is running', next: 'skein up' }];
  }
  return unowned.length === 0
    ? []
    : [
        {
          kind: 'partition',
          subject: fleet,
          what: `no node holds ${unowned.join(', ')}`,
          next: '',
        },
      ];
}

/** The work that a stopped fleet would do at once. `queued` is the size of its backlog. */
export function stoppedAttention({ name, status }: FlowSnapshot, queued: number): Attention[] {
  const count = status.agents.reduce(
    (sum, { waiting, running }) => sum + waiting + running,
    queued,
  );
  const what = `it is stopped, with ${plural(count, 'message')} waiting`;
  return count === 0
    ? []
    : [{ kind: 'stopped', subject: `host/flow/${name}`, what, next: 'skein up' }];
}

export function connectorAttention(
  fleet: string,
  connectors: readonly ConnectorStatus[],
): Attention[] {
  return connectors.flatMap(({ role, topic, lag, cause }): Attention[] => {
    if (cause === null) return [];
    const what = `the ${role} ${topic} is failing${lag === null ? '' : `, with a lag of ${lag}`}: ${cause}`;
    return [
      {
        kind: 'connector',
        subject: `host/flow/${fleet}`,
        what,
        next: 'fix the cause; it continues by itself',
      },
    ];
  });
}

export function haltAttention(halt: HaltRow): Attention {
  return { kind: 'halt', subject: halt.id, what: formatHalt(halt), next: liftCommand(halt) };
}

export function deadLetterAttention(subject: string, count: number, next: string): Attention[] {
  return count === 0
    ? []
    : [{ kind: 'dead-letters', subject, what: plural(count, 'dead letter'), next }];
}

/**
 * The problems of a flow, which runs a fleet's agents: pending approvals, exhausted budgets, open
 * circuit breakers, and messages that cannot reserve enough budget.
 */
export function flowAttention({ name, status }: FlowSnapshot): readonly Attention[] {
  const subject = `host/flow/${name}`;
  const held = [
    ...status.agents.map(
      ({ name: agent, awaitingApproval: count }) =>
        [count, `${plural(count, 'message')} of ${agent}`] as const,
    ),
    [status.heldToolCalls, plural(status.heldToolCalls ?? 0, 'tool call')] as const,
    [status.heldOutputs, plural(status.heldOutputs ?? 0, 'output')] as const,
  ];
  const approvals = held.flatMap(([count = 0, what]): Attention[] =>
    count > 0
      ? [{ kind: 'approval', subject, what: `${what} awaiting approval`, next: 'skein review' }]
      : [],
  );
  const budgets = [{ name: 'every agent', budget: status.budget }, ...status.agents].flatMap(
    ({ name: who, budget }): Attention[] => {
      if (budget?.exhausted !== true) return [];
      const until =
        budget.resumesAt === null ? '' : ` until ${new Date(budget.resumesAt).toISOString()}`;
      const next = `${until === '' ? '' : 'wait, or '}raise the budget and restart the fleet`;
      return [
        { kind: 'budget', subject, what: `${who} is paused: budget exhausted${until}`, next },
      ];
    },
  );
  const stalls = status.agents.flatMap(
    ({ name: agent, breaker, waiting, awaitingBudget = 0, overrun = 0, budget }): Attention[] => {
      const found: Attention[] = [];
      if (breaker !== undefined && waiting > 0) {
        const what = `the circuit breaker of ${agent} is open since ${new Date(breaker.since).toISOString()}, with ${plural(waiting, 'message')} waiting: ${breaker.error}`;
        found.push({
          kind: 'breaker',
          subject,
          what,
          next: 'fix the cause; the first success closes it',
        });
      }
      if (overrun > 0) {
        const what = `${plural(overrun, 'message')} of ${agent} cannot retry a step, because its earlier attempt is still running`;
        found.push({
          kind: 'overrun',
          subject,
          what,
          next: "pass the step's signal to its work, or raise its timeoutMs",
        });
      }
      // Messages that wait for budget may proceed once a running step releases its reservation
      // (`reserved`). So they are stuck only if there is none. An exhausted budget was already
      // reported above.
      const isStuck = [budget, status.budget].every(
        (one) => one?.exhausted !== true && one?.reserved === undefined,
      );
      if (awaitingBudget > 0 && isStuck) {
        const what = `${plural(awaitingBudget, 'message')} of ${agent} would reserve more than the budget has left`;
        found.push({
          kind: 'budget',
          subject,
          what,
          next: 'raise the budget and restart the fleet',
        });
      }
      return found;
    },
  );
  return [...approvals, ...budgets, ...stalls];
}
