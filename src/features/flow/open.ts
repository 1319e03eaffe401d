/** Opens a flow: a host whose `flow` actor owns the messages and whose activities are the agents' handlers. */
import { randomUUID } from 'node:crypto';
import { flow as contracts, host as own } from '../../contracts/index.ts';
import {
  FLOW_ROOM,
  FlowRoom,
  type FlowStatus,
  misfits,
  placesLeft,
  type Release,
  type SaidOutside,
  WHOLE,
} from './core/index.ts';
import type { Contract } from '../../protocol/index.ts';
import { ActivityError, type ActivityTable, Metrics } from '../../runtime/embedded/index.ts';
import type { Agent } from './agent.ts';
import { eitherName } from './aliases.ts';
import { FLOW_REALM } from './inspect.ts';
import { hostAddress } from '../../platform/host-address.ts';
import { CannotStart, type HostPlan, openHost, type OpenHost } from '../../platform/open-host.ts';

export {
  type Agent,
  agent,
  type AgentOptions,
  type AgentRelease,
  type AgentTerms,
  type CanaryOptions,
  GiveUp,
  type NextHandler,
  NonRetryableError,
  type Turn,
} from './agent.ts';

const IN_FLIGHT_MAX = 4_096; // per host, for all agents together
const POLL_MS = 20; // long enough for a flow with full queues to make progress

/** An output of a flow: the `message` and its sequence `number`, starting at 1. */
export type FlowOutput = SaidOutside;

/** The options of `openFlow`. `home` is the state directory; it and the other inherited options are those of `openHost`. */
export interface FlowOptions extends Pick<
  HostPlan,
  'home' | 'rules' | 'policy' | 'onAlert' | 'halts' | 'scopes' | 'idempotencyKeysMax'
> {
  /** The flow's name. A flow called `desk` is `host/flow/desk` in `skein dlq` and `skein verify`. */
  readonly name: string;
  /** 1 to 64 agents. */
  readonly agents: readonly Agent[];
  /** The contracts that `send` accepts. Required. */
  readonly inputs?: readonly Contract[];
  /** The contracts that are delivered to `onOutput` and `outputs()`. Default: none. */
  readonly outputs?: readonly Contract[];
  /** The end-to-end p95 latency target in milliseconds, from an input until it causes a message of the contract `until`. */
  readonly slo?: { readonly p95: number; readonly until: Contract };
  /** Called for each output once it is durable. Not repeated after a restart: read what you missed with `outputs()`. */
  readonly onOutput?: (output: FlowOutput) => void;
  /** @deprecated Use `inputs`. */
  readonly takes?: readonly Contract[];
  /** @deprecated Use `outputs`. */
  readonly says?: readonly Contract[];
  /** @deprecated Use `onOutput`. */
  readonly onSaid?: (said: SaidOutside) => void;
}

/** A running flow. */
export interface Flow {
  /** The host that the flow runs on. */
  readonly host: OpenHost;
  /**
   * Sends an input and resolves once it is durable. Waits while a queue is three quarters full. A repeated idempotency `key` is
   * ignored; the default is the contract's `idempotency` field, or a random key. Rejects if the data violates the contract or the
   * contract is not one of the flow's `inputs`.
   */
  send<T>(contract: Contract<T>, data: NoInfer<T>, key?: string): Promise<void>;
  /** @deprecated Use `send`. */
  tell<T>(contract: Contract<T>, data: NoInfer<T>, key?: string): Promise<void>;
  /** Resolves when every message is done or has become a dead letter. */
  settled(): Promise<void>;
  /** Queue lengths, counts, latencies and canary state for each agent. */
  status(): Promise<FlowStatus>;
  /** Up to 100 outputs with a number greater than `after` (default: 0). The last 1,024 outputs are kept. */
  outputs(after?: number): Promise<readonly FlowOutput[]>;
  /** @deprecated Use `outputs`. */
  said(after?: number): Promise<readonly SaidOutside[]>;
  /** The first 100 dead letters. `skein dlq` lists all of them. */
  deadLetters(): Promise<readonly own.DeadLetter[]>;
  /** Retries the dead letter with this key, for the agent that failed on it only. */
  retry(letter: string): Promise<void>;
  /** Stops the flow. Unfinished messages resume when it is opened again. */
  close(): Promise<void>;
}

/**
 * Opens a durable flow of agents, and resumes any messages that an earlier process left unfinished.
 *
 * @throws CannotStart if the agents' inputs and outputs do not connect, and in the same cases as `openHost`.
 * @throws TypeError if `inputs` is missing, or an option and its deprecated alias have different values.
 * @example
 * const flow = await openFlow({ name: 'shop', home: '.skein', inputs: [Order], outputs: [Invoice], agents: [bill] });
 * await flow.send(Order, { customer: 'acme', cents: 1200 }, 'order-1');
 * await flow.settled();
 * await flow.close();
 */
export async function openFlow(options: FlowOptions): Promise<Flow> {
  const {
    name,
    agents,
    slo,
    rules = [],
    inputs: _i,
    outputs: _o,
    onOutput: _n,
    takes: _t,
    says: _s,
    onSaid: _d,
    ...plan
  } = options;
  const owner = `flow ${name}`;
  const takes = eitherName(owner, options, 'inputs', 'takes');
  const says = eitherName(owner, options, 'outputs', 'says') ?? [];
  const onOutput = eitherName(owner, options, 'onOutput', 'onSaid');
  if (takes === undefined) throw new TypeError(`${owner}: "inputs" is required; list the contracts that send() accepts`);
  const share = Math.floor(IN_FLIGHT_MAX / Math.max(1, agents.length));
  const plans = agents.map(({ plan: one }) => ({ ...one, atOnce: Math.min(one.atOnce, share) }));
  const flow = { agents: plans, takes, says };
  const problems = misfits(flow);
  if (problems.length > 0)
    throw new CannotStart({
      kind: 'usage',
      what: `the flow ${name} is not wired correctly`,
      details: problems,
      next: 'list each contract in the outputs of its producer and the inputs of its consumer',
    });
  const address = hostAddress(FLOW_REALM, name);
  const metrics = new Metrics();
  metrics.gauges(function* () {
    for (const { name: who, slo: target } of flow.agents)
      if (target !== undefined) yield [`skein_flow_slo_ms{class="${who}"}`, target];
    if (slo !== undefined) yield [`skein_flow_slo_ms{class="${WHOLE}"}`, slo.p95];
  });
  const releases = new Map<string, Release>();
  const table: ActivityTable = Object.fromEntries(
    agents.map((one) => [`flow.${one.plan.name}`, unlessRolledBack(one, releases)]),
  );
  const atOnce = Object.fromEntries(agents.map(({ plan: { name: who, atOnce: most } }) => [`flow.${who}`, most]));
  const host = await openHost({
    ...plan,
    realm: FLOW_REALM,
    name,
    rooms: [() => new FlowRoom({ ...flow, title: name, address, until: slo?.until ?? null, slo: slo?.p95 ?? null })],
    activities: { table, atOnce },
    rules: [{ kind: 'effect', name: 'flow.*' }, ...rules],
    telemetry: metrics,
    commands: (say) => ({
      decide: async ({ agent: who, edition, to, by }) => {
        const asked = { agent: who, edition, to, by };
        if (!contracts.DecideIntent.check(asked)) return { ok: false, detail: contracts.DecideIntent.explain(asked).join('; ') };
        const { refused } = (await say(contracts.DecideIntent, asked, { priority: 0 })) as { readonly refused?: string };
        return refused === undefined ? { ok: true } : { ok: false, detail: refused };
      },
    }),
    onCommitted(writes, loaded) {
      for (const { room, table: kept, key, value } of writes) {
        if (room !== FLOW_ROOM || value === null) continue;
        if (kept === 'said' && !loaded) onOutput?.(JSON.parse(value) as SaidOutside);
        if (kept === 'release') releases.set(key, JSON.parse(value) as Release);
      }
    },
  });
  const status = (): Promise<FlowStatus> => host.ask(FLOW_ROOM, { ask: 'status' }) as Promise<FlowStatus>;
  const admission = new Admission(async () => {
    const { agents: queues } = await status();
    return Math.min(...queues.map(({ waiting, running }, n) => placesLeft(waiting + running, plans[n]!.waitingMax)));
  });
  const send: Flow['send'] = async (contract, data, key) => {
    if (!contract.check(data)) throw new Error(`${contract.type} violates its contract: ${contract.explain(data).join('; ')}`);
    const field = contract.idempotency === 'id' ? undefined : (data as Readonly<Record<string, unknown>>)[contract.idempotency];
    const spoken = {
      idempotencyKey: key ?? (field === undefined ? randomUUID() : `${contract.type}/${JSON.stringify(field)}`),
    };
    const isKept = contract.durability === 'durable';
    const answer = await admission.pass(() =>
      isKept
        ? host.say(contract, data, spoken)
        : host.say(contracts.TakeIntent, { type: contract.type, data: data as Readonly<Record<string, unknown>> }, spoken),
    );
    const refused = (answer as { readonly refused?: string } | null)?.refused;
    if (refused !== undefined) throw new Error(refused);
  };
  const outputs: Flow['outputs'] = (after = 0) => host.ask(FLOW_ROOM, { ask: 'said', after }) as Promise<readonly FlowOutput[]>;
  return {
    host,
    status,
    send,
    tell: send,
    async settled() {
      const open = async (): Promise<number> => ((await host.say(contracts.LookIntent, {})) as { open: number }).open;
      // oxlint-disable-next-line no-await-in-loop -- polling
      while ((await open()) > 0) await pause(POLL_MS);
    },
    outputs,
    said: outputs,
    async deadLetters() {
      const answer = (await host.ask(own.HOST_ROOM, { kind: 'dead-letters', after: null })) as {
        letters: readonly own.DeadLetter[];
      };
      return answer.letters;
    },
    retry: async (letter) => void (await host.say(own.RetryDead, { key: letter }, { priority: 0 })),
    close: () => host.close(),
  };
}

/**
 * After a restart the host reruns in-flight attempts itself. Failing those of a rolled-back canary returns them to the stable
 * version.
 */
function unlessRolledBack({ plan, run }: Agent, releases: ReadonlyMap<string, Release>): Agent['run'] {
  if (plan.next === undefined || plan.kind === 'once') return run;
  return (payload, io) => {
    const release = releases.get(plan.name);
    if (release?.state !== 'rolled-back' || release.edition !== payload.edition) return run(payload, io);
    return Promise.reject(new ActivityError(`canary version ${release.edition} was rolled back`, { retryable: false }));
  };
}

/** Backpressure for `send`: admits callers in arrival order while the queues have capacity. */
class Admission {
  readonly #capacity: () => Promise<number>;
  readonly #waiting: PromiseWithResolvers<void>[] = [];
  /** Admitted, but possibly not queued yet. */
  #passing = 0;

  constructor(capacity: () => Promise<number>) {
    this.#capacity = capacity;
  }

  async pass<T>(enter: () => Promise<T>): Promise<T> {
    const turn = Promise.withResolvers<void>();
    if (this.#waiting.push(turn) === 1) void this.#poll();
    await turn.promise;
    try {
      return await enter();
    } finally {
      this.#passing -= 1;
    }
  }

  /** Polls the capacity once for all waiting callers, and repeats while any remain. */
  async #poll(): Promise<void> {
    const passing = this.#passing; // read before the query, whose answer waits for the disk
    try {
      const admitted = this.#waiting.splice(0, Math.max(0, (await this.#capacity()) - passing));
      this.#passing += admitted.length;
      for (const { resolve } of admitted) resolve();
      if (this.#waiting.length > 0) setTimeout(() => void this.#poll(), admitted.length > 0 ? 0 : POLL_MS);
    } catch (error) {
      for (const { reject } of this.#waiting.splice(0)) reject(error);
    }
  }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
