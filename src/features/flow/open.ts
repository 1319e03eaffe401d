/**
 * A flow of agents as a program holds it: plain functions behind contracts, on a host of their own. Puts together the room that owns
 * the messages, the functions as its activities, and what is promised as gauges for the alert rules. Decides nothing itself.
 */
import { randomUUID } from 'node:crypto';
import { types } from 'node:util';
import { flow as contracts, host as own } from '../../contracts/index.ts';
import {
  type AgentPayload,
  findUnsaid,
  type FlowAgent,
  type FlowMessage,
  FLOW_ROOM,
  FlowRoom,
  type FlowStatus,
  misfits,
  placesLeft,
  type Release,
  type Said,
  type SaidOutside,
  WHOLE,
} from './core/index.ts';
import { type Json, sha256Hex } from '../../kernel/index.ts';
import type { Contract } from '../../protocol/index.ts';
import { ActivityError, type ActivityIo, type ActivityTable, Metrics } from '../../runtime/embedded/index.ts';
import { FLOW_REALM } from './inspect.ts';
import { hostAddress } from '../../platform/host-address.ts';
import { CannotStart, type HostPlan, openHost, type OpenHost } from '../../platform/open-host.ts';

const AT_ONCE = 8; // what it waits for is asked by so many at once
const AT_ONCE_PLAIN = 256; // of a function that waits for nothing only one is at work: the others are made durable meanwhile
const IN_HAND_MAX = 4_096; // what a host has in flight at most, for all agents together
const WAITING_MAX = 1_024; // some MB of records for each agent
const TIMEOUT_MS = 30_000;
const TRIES = 5;
const RETRY_MS = { baseMs: 100, capMs: 10_000 } as const;
const [SHARE, COST_MAX] = [5, 1]; // of a hundred messages
const FULL_MS = 20; // a flow whose queues are full has had time enough to work on

type DataOf<C> = C extends Contract<infer T> ? T : never;
/** A memory that begins as 0 is any number later. */
type Wide<M> = M extends number ? number : M extends string ? string : M extends boolean ? boolean : M;

export interface AgentTerms<C extends readonly Contract[], M> {
  readonly takes: C;
  readonly says: readonly Contract[];
  /** What it remembers before its first message: JSON without fractions. One memory for each ordering key, or with `order: 'all'` one for all. */
  readonly memory?: M;
  /** key: messages with the same ordering key one after the other (default); all: each after the one before it. */
  readonly order?: 'key' | 'all';
  /** Never begun a second time: whatever cuts it short, its message is a dead letter. Else it is begun again, under the same key. */
  readonly once?: true;
  /** Messages in hand at the same time; default 8 of an async function and 256 of one that waits for nothing. */
  readonly atOnce?: number;
  readonly waitingMax?: number;
  /** Of one try; default 30 s. */
  readonly timeoutMs?: number;
  /** Until its message is a dead letter; default 5. */
  readonly tries?: number;
  /** ms from when a message came to it until it is done, for 95 of 100. */
  readonly slo?: { readonly p95: number };
  /** What a halt may name to stop it, besides `agent/<name>`: `venue/x`. */
  readonly scopes?: readonly string[];
}

/** What an agent has while it works on one message. */
export interface Turn<M = unknown> {
  /** Leaves with everything else that it said once it is done, and only then. Throws for what its contract does not describe. */
  readonly say: <T>(contract: Contract<T>, data: NoInfer<T>) => void;
  readonly memory: M;
  /** For its next message with the same key; null forgets. 100,000 keys of a flow have a memory at most. */
  readonly remember: (memory: M | null) => void;
  readonly message: FlowMessage;
  /** When this try began, in host time: an agent that reads no other clock comes to the same again. */
  readonly now: number;
  /** From 1. */
  readonly attempt: number;
  /** The same for all tries of one message: for whoever it asks outside. */
  readonly idempotencyKey: string;
  /** Aborted by a halt, its time-out and the end of the flow. */
  readonly signal: AbortSignal;
}

/** A handler that is to take over: from a share of the messages to all of them, or back to none. */
export interface NextHandler<H> {
  /** `2`: what people call it. */
  readonly edition: string;
  readonly handler: H;
  /** Percent of the messages that it begins with, chosen by ordering key; 1 to 50, default 5. */
  readonly share?: number;
  /** A step is taken when it is known that no more than so many messages in a hundred fail because of it; default 1. */
  readonly costMax?: number;
}

export interface Agent {
  readonly plan: FlowAgent;
  readonly run: (payload: AgentPayload, io: Pick<ActivityIo, 'idempotencyKey' | 'signal'>) => Promise<Said>;
}

/** Thrown by an agent: no further try can help, its message is a dead letter now. Any other error is tried again. */
export class GiveUp extends Error {
  override readonly name = 'GiveUp';
}

type Handler<C extends readonly Contract[], M> = (data: DataOf<C[number]>, turn: Turn<Wide<M>>) => unknown;

/** With `next` the edition after `handle` works beside it, until it is as good or was rolled back. */
export function agent<const C extends readonly Contract[], M = null>(
  name: string,
  terms: AgentTerms<C, M>,
  handle: Handler<C, M>,
  { next }: { readonly next?: NextHandler<Handler<C, M>> } = {},
): Agent {
  const { takes, says, order = 'key', once, waitingMax = WAITING_MAX, timeoutMs = TIMEOUT_MS } = terms;
  const { atOnce = [handle, next?.handler].some((one) => types.isAsyncFunction(one)) ? AT_ONCE : AT_ONCE_PLAIN } = terms;
  const retry = { ...RETRY_MS, triesMax: terms.tries ?? TRIES };
  const kind = once === true ? 'once' : 'idempotent';
  const plan: FlowAgent = {
    name,
    takes,
    says,
    order,
    kind,
    atOnce,
    waitingMax,
    timeoutMs,
    retry,
    scopes: terms.scopes ?? [],
    ...(terms.slo === undefined ? {} : { slo: terms.slo.p95 }),
  };
  const edition = next === undefined ? null : `${next.edition} ${sha256Hex(String(next.handler)).slice(0, 8)}`;
  const run: Agent['run'] = async ({ message: kept, memory, now, attempt, edition: asked }, { idempotencyKey, signal }) => {
    const message = { ...kept, data: copyOf(kept.data) };
    const said: { type: string; data: Json }[] = [];
    let remembered: { memory?: Json } = {};
    const turn: Turn<Wide<M>> = {
      say(contract, data) {
        const wrong = findUnsaid(plan, contract.type, data);
        if (wrong !== null) throw new Error(wrong);
        said.push({ type: contract.type, data: data as Json });
      },
      memory: copyOf(memory ?? terms.memory ?? null) as Wide<M>,
      remember: (value) => void (remembered = { memory: value as Json }),
      message,
      now,
      attempt,
      idempotencyKey,
      signal,
    };
    try {
      const handler = next !== undefined && asked === edition ? next.handler : handle;
      await handler(message.data as DataOf<C[number]>, turn);
    } catch (error) {
      if (error instanceof ActivityError) throw error;
      const text = error instanceof Error ? error.message : String(error);
      throw new ActivityError(text, { retryable: !(error instanceof GiveUp), cause: error });
    }
    return { said, ...remembered };
  };
  if (next === undefined || edition === null) return { plan, run };
  const { share = SHARE, costMax = COST_MAX } = next;
  return { plan: { ...plan, next: { edition, share, costMax: Math.round(costMax * 10_000) } }, run };
}

/** A function may change what it is given: other keys, other agents and its next try must not see that. */
function copyOf(value: Json): Json {
  return typeof value === 'object' && value !== null ? (JSON.parse(JSON.stringify(value)) as Json) : value;
}

export interface FlowOptions extends Pick<
  HostPlan,
  'home' | 'rules' | 'policy' | 'onAlert' | 'halts' | 'scopes' | 'idempotencyKeysMax'
> {
  /** `desk`: its host is `host/flow/desk` for `skein dlq`, `verify` and `explain`. */
  readonly name: string;
  readonly agents: readonly Agent[];
  /** What comes in from outside, by `tell`. */
  readonly takes: readonly Contract[];
  /** What somebody outside reads. */
  readonly says?: readonly Contract[];
  /** From a message that comes in until one of these is said because of it. */
  readonly slo?: { readonly p95: number; readonly until: Contract };
  /** What the flow says to the outside, when it is durable; `said` has what a program missed. */
  readonly onSaid?: (said: SaidOutside) => void;
}

export interface Flow {
  readonly host: OpenHost;
  /** Resolves once it is durable here: from then on it is done once, whatever happens. `key`: whoever says it again under the same one
   *  says nothing new; default: the field that the contract names. Waits while the agents cannot keep up. */
  tell<T>(contract: Contract<T>, data: NoInfer<T>, key?: string): Promise<void>;
  /** When every message was done or given up. */
  settled(): Promise<void>;
  status(): Promise<FlowStatus>;
  /** The last 1,024 that went outside; at most 100 at a time, from after this number. */
  said(after?: number): Promise<readonly SaidOutside[]>;
  /** The first hundred; `skein dlq` has all. */
  deadLetters(): Promise<readonly own.DeadLetter[]>;
  /** Hands a dead letter in again, to the agent that gave it up. */
  retry(letter: string): Promise<void>;
  close(): Promise<void>;
}

/** Rejects with `CannotStart` when the contracts of the agents do not fit together, and as `openHost` does. */
export async function openFlow(options: FlowOptions): Promise<Flow> {
  const { name, agents, takes, says = [], slo, onSaid, rules = [], ...plan } = options;
  const share = Math.floor(IN_HAND_MAX / Math.max(1, agents.length));
  const plans = agents.map(({ plan: one }) => ({ ...one, atOnce: Math.min(one.atOnce, share) }));
  const flow = { agents: plans, takes, says };
  const problems = misfits(flow);
  if (problems.length > 0)
    throw new CannotStart({
      kind: 'usage',
      what: `the flow ${name} does not fit together`,
      details: problems,
      next: 'name each contract where it is said and where it is taken',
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
        if (kept === 'said' && !loaded) onSaid?.(JSON.parse(value) as SaidOutside);
        if (kept === 'release') releases.set(key, JSON.parse(value) as Release);
      }
    },
  });
  const status = (): Promise<FlowStatus> => host.ask(FLOW_ROOM, { ask: 'status' }) as Promise<FlowStatus>;
  const door = new Door(async () => {
    const { agents: queues } = await status();
    return Math.min(...queues.map(({ waiting, running }, n) => placesLeft(waiting + running, plans[n]!.waitingMax)));
  });
  return {
    host,
    status,
    async tell(contract, data, key) {
      if (!contract.check(data))
        throw new Error(`${contract.type} does not keep its contract: ${contract.explain(data).join('; ')}`);
      const field = contract.idempotency === 'id' ? undefined : (data as Readonly<Record<string, unknown>>)[contract.idempotency];
      const spoken = {
        idempotencyKey: key ?? (field === undefined ? randomUUID() : `${contract.type}/${JSON.stringify(field)}`),
      };
      const isKept = contract.durability === 'durable';
      const answer = await door.pass(() =>
        isKept
          ? host.say(contract, data, spoken)
          : host.say(contracts.TakeIntent, { type: contract.type, data: data as Readonly<Record<string, unknown>> }, spoken),
      );
      const refused = (answer as { readonly refused?: string } | null)?.refused;
      if (refused !== undefined) throw new Error(refused);
    },
    async settled() {
      const open = async (): Promise<number> => ((await host.say(contracts.LookIntent, {})) as { open: number }).open;
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      while ((await open()) > 0) await pause(FULL_MS);
    },
    said: (after = 0) => host.ask(FLOW_ROOM, { ask: 'said', after }) as Promise<readonly SaidOutside[]>,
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

/** A host begins again what was at work when it ended, without asking the room. Given up, it goes to the edition before. */
function unlessRolledBack({ plan, run }: Agent, releases: ReadonlyMap<string, Release>): Agent['run'] {
  if (plan.next === undefined || plan.kind === 'once') return run;
  return (payload, io) => {
    const release = releases.get(plan.name);
    if (release?.state !== 'rolled-back' || release.edition !== payload.edition) return run(payload, io);
    return Promise.reject(new ActivityError(`edition ${release.edition} was rolled back`, { retryable: false }));
  };
}

/** Lets in as many as there are places, in the order in which they came. */
class Door {
  readonly #places: () => Promise<number>;
  readonly #waiting: PromiseWithResolvers<void>[] = [];
  /** Let in, and perhaps in no queue yet. */
  #passing = 0;

  constructor(places: () => Promise<number>) {
    this.#places = places;
  }

  async pass<T>(enter: () => Promise<T>): Promise<T> {
    const turn = Promise.withResolvers<void>();
    if (this.#waiting.push(turn) === 1) void this.#look();
    await turn.promise;
    try {
      return await enter();
    } finally {
      this.#passing -= 1;
    }
  }

  /** Once for all who wait, and again for as long as somebody does. */
  async #look(): Promise<void> {
    const passing = this.#passing; // as of the question: its answer waits for the disk
    try {
      const admitted = this.#waiting.splice(0, Math.max(0, (await this.#places()) - passing));
      this.#passing += admitted.length;
      for (const { resolve } of admitted) resolve();
      if (this.#waiting.length > 0) setTimeout(() => void this.#look(), admitted.length > 0 ? 0 : FULL_MS);
    } catch (error) {
      for (const { reject } of this.#waiting.splice(0)) reject(error);
    }
  }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
