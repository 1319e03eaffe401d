/**
 * Explains why a fleet's unfinished messages are not running: what they wait for, until when, or
 * behind which other messages. It needs only committed records. An item (one message at one agent)
 * can be:
 * - stopped by a halt, or because the fleet or its partition is down (`#outageCauses`)
 * - waiting inside its handler (`#operationCauses`)
 * - held back before it enters its agent's queue (`#heldBackCause`)
 * - waiting in that queue because of a limit (`#queueCause`)
 *
 * The fleet's `outline` is its stored description, which includes the agents' limits.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { displayName } from '../../../platform/host-address.ts';
import { operationName } from '../../../core/structures/plain-names.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { HALT_MODES } from '../../../core/protocol/halts/halt-levels.ts';
import type { HaltRow } from '../../../platform/halt/types.ts';
import * as flow from '../engine/core/index.ts';
import type { FleetOverview } from './overview.ts';
import { readTable } from './read-table.ts';
import type { FleetSource, StoredOutline } from './source.ts';
import type { MessageHistory, OpenItem } from './timeline.ts';

const EXPLAINED_MAX = 100;
// The most queue records that are read for one agent in one partition.
const QUEUE_RECORDS_MAX = 20_000;
const BEHIND_MAX = 5;

type OwnWait = 'sleep' | 'signal' | 'call' | 'approval' | 'retry' | 'delay' | 'debounce';
type QueueWait =
  | 'key'
  | 'concurrency'
  | 'rate-limit'
  | 'budget'
  | 'breaker'
  | 'backpressure'
  | 'queue';

export interface Wait {
  readonly agent: string;
  readonly message: string;
  readonly kind: OwnWait | QueueWait | 'halt' | 'stopped';
  /** The name of the signal, step, contract, approval or halt, or empty if none applies. */
  readonly name: string;
  /** The reason as a sentence, without the `until` time. */
  readonly reason: string;
  /** When the wait ends, or null if it has no deadline. For a rate limit it is an estimate. */
  readonly until: number | null;
  /** The ids of the first few messages that block it. */
  readonly behind: readonly string[];
}

export interface FleetConditions {
  readonly source: FleetSource;
  readonly outline: StoredOutline;
  readonly overview: FleetOverview;
  readonly halts: readonly HaltRow[];
  readonly now: number;
}

type Cause = Pick<Wait, 'kind' | 'reason'> &
  Partial<Pick<Wait, 'name' | 'until'>> & { readonly behind?: readonly OpenItem[] };

export async function explainWaits(
  history: MessageHistory,
  fleet: FleetConditions,
): Promise<{ readonly waits: Wait[]; readonly notes: string[] }> {
  const reader = new WaitReader(history, fleet);
  // An item with `remote` only stands in for the real item, which is in another partition.
  const open = history.open
    .filter(({ record }) => record.remote === undefined)
    .toSorted((a, b) => a.record.at - b.record.at);
  const waits: Wait[] = [];
  for (const item of open.slice(0, EXPLAINED_MAX)) {
    for (const { behind = [], ...cause } of await reader.causes(item)) {
      waits.push({
        agent: item.record.agent,
        message: itemMessageId(item),
        name: '',
        until: null,
        ...cause,
        behind: [...new Set(behind.map(itemMessageId))].slice(0, BEHIND_MAX),
      });
    }
  }
  if (open.length > EXPLAINED_MAX) {
    reader.notes.add(
      `Waits are explained for the oldest ${EXPLAINED_MAX} of ${open.length} unfinished messages.`,
    );
  }
  return { waits, notes: [...reader.notes] };
}

class WaitReader {
  readonly notes = new Set<string>();
  readonly #history: MessageHistory;
  readonly #fleet: FleetConditions;
  readonly #queues = new Map<string, readonly OpenItem[]>();

  constructor(history: MessageHistory, fleet: FleetConditions) {
    this.#history = history;
    this.#fleet = fleet;
  }

  /** Returns every reason why the item is not making progress. */
  async causes(item: OpenItem): Promise<Cause[]> {
    const { running, wait } = item.record;
    const outages = this.#outageCauses(item);
    if (running || wait === 'suspended') {
      return [...outages, ...(await this.#operationCauses(item))];
    }
    const cause = this.#heldBackCause(item) ?? (await this.#queueCause(item));
    return cause.kind === 'queue' && outages.length > 0 ? outages : [...outages, cause];
  }

  #outageCauses({ record: { agent, running }, partition: { ledger } }: OpenItem): Cause[] {
    const { outline, overview, halts } = this.#fleet;
    const own = [
      `agent/${agent}`,
      `agent/${outline.name}`,
      ledger,
      ...(this.#limits(agent).scopes ?? []),
    ];
    const scopes = new Set(['global', 'host/flow', `host/flow/${outline.name}`, ...own]);
    const causes = halts
      .filter(({ scope, level }) => scopes.has(scope) && (!running || HALT_MODES[level].abortsWork))
      .map(({ id, scope, by, reason }): Cause => ({
        kind: 'halt',
        name: id,
        reason: `Held by ${id} of ${displayName(scope)}, ordered by ${by}${reason && `: ${reason}`}`,
      }));
    if (overview.state === 'stopped') {
      causes.unshift({ kind: 'stopped', reason: 'Waits for the fleet to be started' });
    } else if (
      overview.cluster?.partitions.some(
        ({ name, node }) => node === null && `host/flow/${name}` === ledger,
      ) === true
    ) {
      causes.unshift({ kind: 'stopped', reason: 'Waits for a node to take over its partition' });
    }
    return causes;
  }

  /**
   * The sleeps, signal waits and calls that the item's handler is waiting for. A stored wait with
   * `isPause` is a step that will run again. If it has an `until`, it is retried at that time.
   * Otherwise it runs once a budget has room.
   */
  async #operationCauses(item: OpenItem): Promise<Cause[]> {
    const stored = await readTable<flow.StoredWait>(
      item.partition,
      flow.WAIT_TABLE,
      `${item.key}/`,
    );
    const causes = [...stored.values()].map(({ kind, name, until, isPause, reserve }): Cause => {
      if (isPause === true && until === null) {
        const reason = `Waits for room in a budget${item.record.payers === undefined ? '' : ', such as that of its caller'}`;
        return {
          ...(this.#budgetCause(item, reserve, flow.payingAgents(item.record)) ?? {
            kind: 'budget',
            reason,
          }),
          name,
        };
      }
      if (isPause === true) {
        return { kind: 'retry', name, until, reason: `Waits to retry the step "${name}"` };
      }
      if (kind === 'sleep') return { kind, until, reason: 'Sleeps' };
      if (kind === 'call') {
        return { kind, name, reason: `Waits for another message: ${operationName(name)}` };
      }
      if (name.startsWith(flow.ANSWER_PREFIX)) {
        return {
          kind: 'signal',
          name,
          until,
          reason: "Waits for a person's answer in the console's inbox",
        };
      }
      const what = name.startsWith(flow.CALLBACK_PREFIX) ? 'a callback' : `the signal "${name}"`;
      return {
        kind: 'signal',
        name,
        until,
        reason: `Waits for ${what}${until === null ? ', without a deadline' : ''}`,
      };
    });
    const { overrun } = item.record;
    if (overrun !== undefined) {
      causes.push({
        kind: 'retry',
        name: overrun,
        reason: `Waits for the earlier attempt of the step "${overrun}" to stop`,
      });
    }
    const callees = this.#history.open.filter(({ record }) => record.caller?.key === item.key);
    for (const [name, behind] of Map.groupBy(
      callees,
      ({ record }) => record.caller!.name ?? record.type,
    )) {
      causes.push({
        kind: 'call',
        name,
        behind,
        reason: `Waits for ${operationName(name) === name ? `${plural(behind.length, 'call')} of ${name}` : operationName(name)}`,
      });
    }
    if (item.record.awaitsCallees === true) {
      causes.push({ kind: 'call', reason: 'Waits for its cancelled calls to stop' });
    }
    return causes;
  }

  /**
   * Why the item is held back from its agent's queue, or null if it is in the queue. In the record,
   * `from` is the earliest time at which the item may start, `delayed.since` is set for a debounced
   * message, and `unlisted` counts failed attempts that `tries` no longer lists.
   */
  #heldBackCause(item: OpenItem): Cause | null {
    const { delayed, deferred, from: until, wait, tries, unlisted = 0 } = item.record;
    if (delayed?.since !== undefined) {
      return {
        kind: 'debounce',
        until,
        reason: 'Debounced: a newer message with its key replaces it',
      };
    }
    if (delayed !== undefined) {
      return { kind: 'delay', until: delayed.date ?? until, reason: 'Delayed by its sender' };
    }
    if (deferred === true) {
      return {
        kind: 'concurrency',
        reason: "Waits for its turn within the concurrency of its caller's callAll",
      };
    }
    if (wait === 'approval') {
      const { name = '', detail = '' } =
        this.#history.events.findLast(
          ({ kind, message }) => kind === 'approval' && message === itemMessageId(item),
        ) ?? {};
      return { kind: 'approval', name, reason: `Waits for approval${detail && `: ${detail}`}` };
    }
    if (tries.length === 0 || until <= this.#fleet.now) return null;
    return {
      kind: 'retry',
      until,
      reason: `Waits to retry after ${plural(tries.length + unlisted, 'failed attempt')}`,
    };
  }

  /**
   * The first limit that keeps the item in the queue. The limits are checked in this order: earlier
   * messages with its ordering key, per-key limits, budgets, the circuit breaker, backpressure,
   * concurrency and the rate limit.
   */
  async #queueCause(item: OpenItem): Promise<Cause> {
    const { record, partition } = item;
    const { agent } = record;
    const { order, concurrency, rateLimit } = this.#limits(agent);
    const others = (await this.#readQueue(agent)).filter(({ key }) => key !== item.key);
    const sameKey = others.filter(
      (one) =>
        order === 'all' ||
        (record.orderingKey !== undefined && one.record.orderingKey === record.orderingKey),
    );
    const earlier = sameKey.filter((one) => one.record.order < record.order);
    // `run` is undefined until the item's handler has started for the first time.
    if (earlier.length > 0 && record.run === undefined) {
      const why =
        order === 'all' ? `, because ${agent} handles all in order` : ' with the same key';
      return {
        kind: 'key',
        behind: earlier,
        reason: `Waits behind ${plural(earlier.length, 'earlier message')}${why}`,
      };
    }
    if (record.permit === 'asked') return this.#perKeyLimitCause(item, others);
    const blocked =
      this.#budgetCause(item) ?? this.#breakerCause(item) ?? this.#backpressureCause(agent);
    if (blocked !== null) return blocked;
    const running = others.filter((one) => one.record.running);
    const ahead = others.filter(
      (one) =>
        !one.record.running && one.record.wait === undefined && compareQueueOrder(one, item) < 0,
    ).length;
    const aheadNote = ahead === 0 ? '' : `, with ${plural(ahead, 'queued message')} ahead`;
    if (running.length >= (concurrency ?? Infinity)) {
      return {
        kind: 'concurrency',
        behind: running,
        reason: `Waits for a slot within the concurrency of ${agent}, which is ${concurrency}${aheadNote}`,
      };
    }
    // A `resumed` item continues an attempt that has already started, so the rate limit does not
    // apply.
    if (rateLimit === undefined || record.wait === 'resumed') {
      return { kind: 'queue', reason: `Queued for ${agent}${aheadNote}` };
    }
    // A cluster does not store when the agent last started a message, so assume now.
    const last =
      (await readTable(partition, flow.RATE_TABLE, agent)).get(agent)?.at ?? this.#fleet.now;
    const until = this.#ifFuture(last + ((ahead + 1) * rateLimit.perMs) / rateLimit.max);
    return {
      kind: 'rate-limit',
      until,
      reason: `Waits for the rate limit of ${agent}, ${formatRate(rateLimit)}${aheadNote}`,
    };
  }

  /**
   * Explains a wait for the agent's `perKey` limits. They apply separately to each value of one
   * field, by default to each user, and `limitKey` is the item's value. An item's `permit` is
   * `asked` while it waits for these limits, and `granted` once it has passed them.
   */
  async #perKeyLimitCause(
    { record: { agent, limitKey, wanted } }: OpenItem,
    others: readonly OpenItem[],
  ): Promise<Cause> {
    const {
      key = 'user',
      budget,
      rateLimit,
      concurrency = budget === undefined ? null : 1,
    } = this.#limits(agent).perKey ?? {};
    const behind = others.filter(
      ({ record }) => record.limitKey === limitKey && record.permit === 'granted',
    );
    if (limitKey === agent) {
      return { kind: 'concurrency', behind, reason: `Waits for a slot on an instance of ${agent}` };
    }
    if (behind.length >= (concurrency ?? Infinity)) {
      return {
        kind: 'concurrency',
        behind,
        reason: `Waits for a slot within the concurrency for each ${key}, which is ${concurrency}`,
      };
    }
    const read = async <T>(table: string): Promise<T | undefined> => {
      const found = await Promise.all(
        this.#fleet.source.partitions.map((one) =>
          readTable<T>(one, table, `${agent}/${limitKey}`),
        ),
      );
      return found.flatMap((one) => [...one.values()])[0];
    };
    const account = budget && (await read<flow.KeyAccount>(flow.KEY_BUDGET_TABLE));
    const allowances = behind.flatMap(({ record }) => record.allowance ?? []);
    if (
      budget !== undefined &&
      flow.computeAllowance(
        budget,
        account?.used ?? { tokens: 0, nanoUsd: 0 },
        allowances,
        1,
        wanted,
      ) === null
    ) {
      return {
        kind: 'budget',
        behind,
        ...this.#describeBudgetWait(`the budget for each ${key}`, budget),
      };
    }
    if (rateLimit === undefined) return { kind: 'queue', reason: `Queued for ${agent}` };
    // The table has the theoretical arrival time of the generic cell rate algorithm. A burst may
    // start ahead of that time.
    const next =
      ((await read<number>(flow.KEY_RATE_TABLE)) ?? 0) -
      ((flow.burstSize(rateLimit) - 1) * rateLimit.perMs) / rateLimit.max;
    return {
      kind: 'rate-limit',
      until: this.#ifFuture(next),
      reason: `Waits for the rate limit for each ${key}, ${formatRate(rateLimit)}`,
    };
  }

  #budgetCause(
    { record: { agent } }: OpenItem,
    reserve: flow.Spend = {},
    payers: readonly string[] = [],
  ): Cause | null {
    if (flow.isSystemAgent(agent)) return null;
    const accounts = [
      ...[agent, ...payers].map((name) => [name, this.#status(name)?.budget] as const),
      ['the fleet', this.#fleet.overview.status.budget],
    ] as const;
    for (const [owner, account] of accounts) {
      if (account?.limit != null && !flow.canAfford(account, reserve)) {
        return {
          kind: 'budget',
          ...this.#describeBudgetWait(`the budget of ${owner}`, account.limit),
        };
      }
    }
    return null;
  }

  /** Describes the wait for a budget, and when its next window begins. */
  #describeBudgetWait(
    what: string,
    { usd, tokens, perMs }: flow.Budget,
  ): Pick<Wait, 'reason' | 'until'> {
    const limit = [usd != null && `$${usd}`, tokens != null && plural(tokens, 'token')]
      .filter(Boolean)
      .join(' and ');
    const reason = `Waits for room in ${what}, ${limit}`;
    if (perMs === undefined) return { reason: `${reason}, which does not renew`, until: null };
    return {
      reason: `${reason} per ${formatDuration(perMs)}`,
      until: (Math.floor(this.#fleet.now / perMs) + 1) * perMs,
    };
  }

  #breakerCause({ record: { agent, wait } }: OpenItem): Cause | null {
    const { breaker } = this.#status(agent) ?? {};
    if (breaker === undefined || wait === 'resumed') return null;
    return {
      kind: 'breaker',
      reason: `Waits for a probe to close the circuit breaker of ${agent}, which opened after: ${breaker.error}`,
    };
  }

  /**
   * An agent pauses while one of the agents that receive its messages (`downstream`) has a full
   * queue.
   */
  #backpressureCause(agent: string): Cause | null {
    const name = this.#limits(agent).downstream?.find((one) => {
      const { waiting = 0, running = 0 } = this.#status(one) ?? {};
      return waiting + running >= (this.#limits(one).waitingMax ?? Infinity);
    });
    return name === undefined
      ? null
      : { kind: 'backpressure', name, reason: `Waits for room in the queue of ${name}` };
  }

  async #readQueue(agent: string): Promise<readonly OpenItem[]> {
    if (this.#queues.has(agent)) return this.#queues.get(agent)!;
    const parts = await Promise.all(
      this.#fleet.source.partitions.map(async (partition) => {
        const records = await readTable<flow.ItemRecord>(
          partition,
          flow.ITEM_TABLE,
          `${agent}/`,
          QUEUE_RECORDS_MAX,
        );
        if (records.size >= QUEUE_RECORDS_MAX) {
          this.notes.add(
            `Only ${QUEUE_RECORDS_MAX} unfinished messages of ${agent} were read, so more may be ahead of this one.`,
          );
        }
        return Array.from(records, ([key, record]) => ({ key, record, partition }));
      }),
    );
    const queue = parts
      .flat()
      .filter(({ record }) => (record.remote ?? record.deferred ?? record.delayed) === undefined)
      .toSorted((a, b) => a.record.order - b.record.order);
    this.#queues.set(agent, queue);
    return queue;
  }

  /** An agent's stored limits. Empty if the outline has none. */
  #limits(agent: string): Partial<flow.OutlinedLimits> {
    return this.#fleet.outline.agents.find(({ name }) => name === agent) ?? {};
  }

  #status(agent: string): flow.AgentStatus | undefined {
    return this.#fleet.overview.status.agents.find(({ name }) => name === agent);
  }

  #ifFuture(time: number): number | null {
    return time > this.#fleet.now ? Math.ceil(time) : null;
  }
}

function compareQueueOrder({ record: a }: OpenItem, { record: b }: OpenItem): number {
  return (b.priority ?? 0) - (a.priority ?? 0) || a.at - b.at || a.order - b.order;
}

function itemMessageId({ key }: OpenItem): string {
  return key.slice(-32);
}

function formatRate({ max, perMs }: flow.RateLimit): string {
  return `${max} per ${formatDuration(perMs)}`;
}
