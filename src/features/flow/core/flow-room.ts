/**
 * The room `flow`: agents that speak to each other by contracts. Owns every message from when an agent is to have it until that agent
 * is done with it, the tries between, and what each agent remembers. What an agent does is an activity; what it said then leaves in
 * the transaction that ends its input, so that a crash neither loses nor doubles it.
 * Durable: `item` (a message before one agent), `memory`, `said` (the last that went outside), `release` (the next edition of an agent),
 * `count` and `outline` (for who looks at it). Soft: places, breakers, times.
 *
 *   message ─▶ item of each agent that takes it ─▶ its turn by key ─▶ activity ─ done ─▶ memory + items of what it said, at once
 *                                                        ▲              ├ failed ─▶ again, later ─▶ dead letter after the last try
 *                                                        └──────────────┘ halted ─▶ waits; a risky intent is a dead letter
 */
import { flow } from '../../../contracts/index.ts';
import { assert, canonicalJson, type Id, type Json, type Millis, PassingMap } from '../../../kernel/index.ts';
import type { Activity, Context, Effects, Outcome, Room, RoomInput, StoredRecord, Tried } from '../../../ports/index.ts';
import { type Contract, type Envelope, makeEnvelope, type Refusal } from '../../../protocol/index.ts';
import { nextRetry } from '../../../structures/index.ts';
import { Canary, type Release } from './canary.ts';
import { Line } from './line.ts';
import { FLOW_ROOM, type FlowAgent, type FlowPlan, misfits, WHOLE } from './plan.ts';
import { findWrong, type FlowMessage, type Said } from './speech.ts';
import { Counters, type FlowStatus, type Outline, outlineOf, statusOf } from './status.ts';

const SAID_KEPT = 1_024;
const MEMORIES_MAX = 100_000; // keys of all agents: each is a record, and read when the host opens
const LED_TO_MAX = 10_000; // messages that one from outside led to: beyond it agents speak in a circle
const FOLLOWED_MAX = 4_096; // messages from outside of which that is known

/** What speaks against whoever was called; a halt or a policy does not. */
const FAULTS: ReadonlySet<string> = new Set(['unavailable', 'timed-out', 'invalid']);

/** A message before one agent. */
interface Item {
  readonly agent: string;
  /** Of all items: the order in which they came. */
  readonly order: number;
  readonly message: FlowMessage;
  readonly at: Millis;
  readonly tries: readonly Tried[];
  /** Its activity was begun; the host brings the outcome, whatever happens. */
  readonly running: boolean;
  /** Running: since then; else not before this. */
  readonly from: Millis;
  /** Which edition had the last try; left out: the one that works now. */
  readonly edition?: string;
  /** So many tries were another edition's: they are not held against this one. */
  readonly before?: number;
  /** The next edition gave it up: the rest is up to the one that works now. */
  readonly returned?: true;
}

/** What the activity `flow.<agent>` is given. */
export interface AgentPayload {
  readonly message: FlowMessage;
  readonly memory: Json;
  readonly now: Millis;
  /** From 1. */
  readonly attempt: number;
  /** The one that is to do it; left out: the one that works now. */
  readonly edition?: string;
}

export type FlowQuestion = { readonly ask: 'status' } | { readonly ask: 'said'; readonly after: number };
export interface SaidOutside {
  readonly number: number;
  readonly message: FlowMessage;
}

export interface FlowRoomOptions extends FlowPlan {
  /** What people call it; default: its address. */
  readonly title?: string;
  /** `host:<realm>/<host>` */
  readonly address: string;
  /** The whole flow is measured until one of these is said; null = it is not measured. */
  readonly until: Contract | null;
  /** In ms for 95 of 100; null = nobody said. */
  readonly slo?: number | null;
}

export class FlowRoom implements Room<RoomInput, FlowQuestion, FlowStatus | readonly SaidOutside[]> {
  readonly name: string = FLOW_ROOM;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[];
  readonly #options: FlowRoomOptions;
  readonly #known: ReadonlyMap<string, Contract>;
  readonly #lines: ReadonlyMap<string, Line>;
  readonly #items = new PassingMap<string, Item>();
  /** By the input at hand. */
  readonly #changed = new Set<string>();
  readonly #memories = new Map<string, Json>();
  readonly #said: SaidOutside[] = [];
  readonly #outline: Outline;
  readonly #counters = new Counters();
  /** What came from outside: when, and how many messages it led to. */
  readonly #followed = new PassingMap<Id, { readonly at: Millis; ledTo: number }>();
  /** Of agents with a next edition, by name. */
  readonly #canaries = new Map<string, Canary>();
  /** Items whose try began in an earlier life: the host begins it again, with the deadline of then. */
  readonly #inherited = new Set<string>();
  #order = 0;

  constructor(options: FlowRoomOptions) {
    const problems = misfits(options);
    assert(problems.length === 0, `invalid flow: ${problems.join('; ')}`);
    this.#options = options;
    this.#outline = outlineOf(options.title ?? options.address, options, options.slo ?? null);
    this.#known = new Map(
      options.agents.flatMap(({ takes, says }) => [...takes, ...says].map((one) => [one.type, one] as const)),
    );
    this.contracts = [flow.TakeIntent, flow.LookIntent, flow.DecideIntent, ...this.#known.values()];
    this.#lines = new Map(options.agents.map((agent) => [agent.name, new Line(agent)]));
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    const items: [string, Item][] = [];
    const releases = new Map<string, Release>();
    for (const { table, key, value } of records)
      if (table === 'outline') continue;
      else if (table === 'count') this.#counters.load(key, value);
      else if (table === 'release') releases.set(key, value as unknown as Release);
      else if (table === 'memory') this.#memories.set(key, value);
      else if (table === 'said') this.#said.push(value as unknown as SaidOutside);
      else items.push([key, value as unknown as Item]);
    out.put('outline', FLOW_ROOM, this.#outline as unknown as Json);
    for (const { name, next, slo = null } of this.#options.agents) {
      if (next === undefined) continue;
      const canary = new Canary(next, slo, releases.get(name) ?? null, now);
      this.#canaries.set(name, canary);
      out.put('release', name, canary.release as unknown as Json);
    }
    // What was rolled back stays so, also when the program leaves it out for a while.
    for (const [name, { state }] of releases)
      if (state !== 'rolled-back' && !this.#canaries.has(name)) out.put('release', name, null);
    // What runs has its place before anything else asks for one; it is the first of its lane in any case.
    const inOrder = items.toSorted(([, a], [, b]) => Number(b.running) - Number(a.running) || a.order - b.order);
    for (const [key, item] of inOrder) {
      this.#order = Math.max(this.#order, item.order);
      const line = this.#lines.get(item.agent);
      const { type } = item.message;
      if (line === undefined || !this.#known.has(type))
        assert(
          false,
          `a ${type} message is still queued for agent ${item.agent}: keep that agent and contract in the flow until its queue is empty`,
        );
      this.#items.set(key, item);
      if (item.running) this.#inherited.add(key);
      const isResting = !item.running && item.from > now;
      if (isResting) out.timer(key, item.from);
      line.add(key, this.#laneOf(line.agent, item.message), item.running ? 'running' : isResting ? 'resting' : 'waiting', now);
    }
    for (const name of this.#lines.keys()) out.timer(name, now);
  }

  handle(input: RoomInput, context: Context, out: Effects): void {
    if (input.kind === 'message') this.#hear(input.envelope, context, out);
    else if (input.kind === 'activity') this.#ended(input.key, input.outcome, context, out);
    else if (this.#items.has(input.key)) this.#lineOf(input.key).again(input.key);
    for (const line of this.#lines.values()) this.#begin(line, context.now, out);
    // Once, however often it changed: it holds the whole message.
    for (const key of this.#changed) out.put('item', key, (this.#items.get(key) ?? null) as unknown as Json);
    this.#changed.clear();
  }

  query(question: FlowQuestion): FlowStatus | readonly SaidOutside[] {
    return question.ask === 'status' ? this.#status() : this.#said.filter(({ number }) => number > question.after).slice(0, 100);
  }

  // ---- what comes in ------------------------------------------------------------------------------------------------

  #hear(envelope: Envelope, context: Context, out: Effects): void {
    if (envelope.type === flow.LookIntent.type) return out.answer({ open: this.#items.size });
    if (envelope.type === flow.DecideIntent.type)
      return this.#decide(envelope.source, envelope.data as flow.Decide, context, out);
    const { id, source, time, correlation, causation, approvals } = envelope;
    const isWrapped = envelope.type === flow.TakeIntent.type;
    const { type, data } = isWrapped ? (envelope.data as flow.Take) : envelope;
    const isOwn = source.startsWith(`${this.#options.address}/${FLOW_ROOM}`);
    const contract = this.#options.takes.find((one) => one.type === type);
    // What is risky comes by its own contract only, past the gate; and what agents say to each other nobody else says to them.
    if (isWrapped ? contract === undefined || contract.risk === 'gated' : contract === undefined && !isOwn)
      return out.answer({
        refused: `${type} is not an input of this flow${contract === undefined ? '' : ' unless it passes the policy gate'}`,
      });
    if (isWrapped && !contract!.check(data))
      return out.answer({ refused: `${type} violates its contract: ${contract!.explain(data).join('; ')}` });
    if (!isOwn) this.#follow(correlation, context.now);
    const message: FlowMessage = { id, type, data: data as Json, source, time, correlation, causation, approvals };
    const [, only = null] = envelope.audience.split(`/${FLOW_ROOM}/`); // a dead letter comes back for the one that gave it up
    if (only === null || this.#lines.has(only)) return this.#spread(message, only, context, out);
    return this.#bury(
      only,
      message,
      [],
      { reason: 'not-found', detail: `this flow no longer has an agent ${only}` },
      context,
      out,
    );
  }

  /** To each agent that takes it, and to the outside where the flow says it. */
  #spread(message: FlowMessage, only: string | null, context: Context, out: Effects): void {
    const { now } = context;
    for (const line of this.#lines.values()) {
      const { agent } = line;
      if (only === null ? !agent.takes.some(({ type }) => type === message.type) : only !== agent.name) continue;
      const key = `${agent.name}/${message.id}`;
      if (this.#items.has(key)) continue; // an ephemeral one that was said twice
      const item: Item = { agent: agent.name, order: (this.#order += 1), message, at: now, tries: [], running: false, from: 0 };
      const refusal = this.#tooMuch(line, message);
      if (refusal !== null) {
        this.#bury(agent.name, message, [], refusal, context, out);
        continue;
      }
      this.#put(key, item);
      line.add(key, this.#laneOf(agent, message), 'waiting', now);
    }
    if (only !== null || !this.#options.says.some(({ type }) => type === message.type)) return;
    const number = (this.#said.at(-1)?.number ?? 0) + 1;
    this.#said.push({ number, message });
    out.put('said', textOf(number), { number, message } as unknown as Json);
    if (this.#said.length > SAID_KEPT) out.put('said', textOf(this.#said.shift()!.number), null);
  }

  #tooMuch({ size, agent }: Line, { correlation, type }: FlowMessage): Refusal | null {
    if (size >= agent.waitingMax)
      return {
        reason: 'overloaded',
        detail: `the queue of ${agent.name} is full (${size} messages): retry when it has caught up, or raise waitingMax`,
      };
    const followed = this.#followed.get(correlation);
    if (followed === undefined || (followed.ledTo += 1) <= LED_TO_MAX) return null;
    const detail = `one input caused more than ${LED_TO_MAX} messages, most recently ${type} for ${agent.name}: check the agents for a loop`;
    return { reason: 'over-budget', detail };
  }

  #follow(correlation: Id, at: Millis): void {
    if (this.#followed.has(correlation)) return;
    this.#followed.set(correlation, { at, ledTo: 0 });
    if (this.#followed.size <= FOLLOWED_MAX) return;
    for (const [oldest] of this.#followed) return void this.#followed.delete(oldest);
  }

  // ---- one try ------------------------------------------------------------------------------------------------------

  #begin(line: Line, now: Millis, out: Effects): void {
    const { name, kind, timeoutMs, scopes } = line.agent;
    for (let key = line.begin(now); key !== null; key = line.begin(now)) {
      const { edition: last, ...item } = this.#items.get(key)!;
      const edition = this.#editionFor(line.agent, item);
      const before = last === edition.edition ? {} : { before: item.tries.length };
      this.#put(key, { ...item, running: true, from: now, ...edition, ...before });
      const memory = this.#memories.get(this.#memoryOf(item)) ?? null;
      const attempt = item.tries.length + 1;
      const payload: AgentPayload = { message: item.message, memory, now, attempt, ...edition };
      // One fence for all tries: the agent's idempotency key is that of the message.
      const activity: Activity = { name: `flow.${name}`, kind, payload, fence: 1, attempt, deadline: now + timeoutMs };
      // In the ledger everything that a message led to is found under the one that came from outside.
      out.perform(key, { ...activity, scopes: [`agent/${name}`, ...scopes], causation: item.message.correlation });
    }
    const until = line.restsUntil(now);
    if (until > 0) out.timer(name, until);
  }

  #ended(key: string, outcome: Outcome, context: Context, out: Effects): void {
    const item = this.#items.get(key);
    if (item === undefined) assert(false, `${key} ended but was never started`);
    const line = this.#lineOf(key);
    const { now } = context;
    if (this.#inherited.delete(key) && outcome.status === 'timed-out') {
      line.end(key, 'unclear', now);
      line.again(key);
      return this.#put(key, { ...item, running: false });
    }
    const isSpent = line.agent.kind === 'once' && outcome.status !== 'refused'; // only what was refused has surely not begun
    const failed = (refusal: Refusal, isFinal = false): void =>
      this.#failed(key, item, refusal, isFinal || isSpent, context, out);
    // An edition on trial that fails must not keep the other one from its work.
    const fault = this.#isTrial(item) ? 'unclear' : 'failed';
    switch (outcome.status) {
      case 'done': {
        const said = outcome.value as Said;
        const isFull = said.memory != null && this.#memories.size >= MEMORIES_MAX && !this.#memories.has(this.#memoryOf(item));
        const wrong = isFull
          ? `the flow already keeps state for ${MEMORIES_MAX} keys: call remember(null) when a key is finished`
          : findWrong(line.agent, said, this.#hasMemory(line.agent, item.message));
        line.end(key, wrong === null ? 'worked' : fault, now);
        return wrong === null ? this.#done(key, item, said, context, out) : failed({ reason: 'invalid', detail: wrong });
      }
      case 'failed':
        line.end(key, outcome.retryable ? fault : 'unclear', now);
        return failed({ reason: 'unavailable', detail: outcome.detail }, !outcome.retryable);
      case 'timed-out':
        line.end(key, fault, now);
        return failed({ reason: 'timed-out', detail: outcome.detail });
      case 'unknown':
        line.end(key, 'unclear', now);
        return failed(
          { reason: 'unavailable', detail: `${outcome.detail}; check whether it took effect, then retry or drop it` },
          true,
        );
      case 'cancelled':
      case 'refused': {
        const refusal: Refusal = outcome.status === 'refused' ? outcome.refusal : { reason: 'halted', detail: outcome.detail };
        // What was about to be risked must not happen by itself when the halt is over: each is asked for at once, and laid down.
        const waits = !isSpent && refusal.reason === 'halted' && this.#known.get(item.message.type)!.risk !== 'gated';
        line.end(key, waits ? 'halted' : 'unclear', now);
        if (!waits) return failed(refusal, refusal.reason !== 'overloaded');
        line.again(key);
        return this.#put(key, { ...item, running: false });
      }
    }
  }

  /** Its input, what it remembers and all that it said, in one transaction. */
  #done(key: string, item: Item, { said, memory }: Said, context: Context, out: Effects): void {
    const { now } = context;
    const { agent } = this.#lineOf(key);
    const { address, until } = this.#options;
    const { correlation, id } = item.message;
    this.#remove(key, item);
    this.#judge(item, now - item.from, true, context, out);
    const lane = this.#memoryOf(item);
    if (memory !== undefined) {
      if (memory === null) this.#memories.delete(lane);
      else this.#memories.set(lane, memory);
      out.put('memory', lane, memory);
    }
    const by = item.edition === undefined ? {} : { edition: item.edition };
    const body = { agent: agent.name, ...by, took: item.message.type, message: id, said: said.map(({ type }) => type) };
    out.audit({ kind: 'decision', body: { ...body, tries: item.tries.length + 1 } });
    for (const { type, data } of said) {
      const contract = this.#known.get(type)!;
      const source = `${address}/${FLOW_ROOM}/${agent.name}`;
      // Past the gate of the host and back: it allows, trims or lays it among the dead letters.
      if (contract.risk === 'gated')
        out.send({ contract, data, audience: address, subject: agent.name, correlation, causation: correlation });
      else {
        const message = { id: context.nextId(), type, data, source, time: now, correlation, causation: id, approvals: [] };
        this.#spread(message, null, context, out);
      }
      const since = type === until?.type ? this.#followed.get(correlation) : undefined;
      if (since !== undefined) this.#measure(WHOLE, now - since.at, out);
    }
    this.#measure(agent.name, now - item.at, out);
  }

  #failed(key: string, item: Item, refusal: Refusal, isFinal: boolean, context: Context, out: Effects): void {
    const { now, random } = context;
    const line = this.#lineOf(key);
    const { agent } = line;
    const failure = { failures: item.tries.length - (item.before ?? 0) + 1, now, deadline: Infinity, retryAfterMs: null };
    const retry = isFinal ? null : nextRetry(agent.retry, failure, random);
    const isLast = retry?.ok !== true;
    const isFault = FAULTS.has(refusal.reason);
    out.put('count', agent.name, this.#counters.add(agent.name, 'failed') as unknown as Json);
    if (isFault) this.#judge(item, null, isLast, context, out);
    const tries = [...item.tries, { ...refusal, at: now }];
    if (isLast && isFault && this.#isTrial(item) && agent.kind !== 'once') {
      line.again(key);
      return this.#put(key, { ...item, tries, running: false, from: now, returned: true });
    }
    if (isLast) {
      this.#remove(key, item);
      return this.#bury(agent.name, item.message, item.tries, refusal, context, out);
    }
    this.#put(key, { ...item, tries, running: false, from: retry.at });
    out.timer(key, retry.at);
  }

  /** For this agent alone: others may have done the same message long ago. */
  #bury(agent: string, message: FlowMessage, tries: readonly Tried[], refusal: Refusal, context: Context, out: Effects): void {
    const { id, type, data, source, time, correlation, approvals } = message;
    const letter = context.nextId();
    out.put('count', agent, this.#counters.add(agent, 'given_up') as unknown as Json);
    const spoken = { id: letter, source, time, subject: agent, audience: `${this.#options.address}/${FLOW_ROOM}/${agent}` };
    const more = { correlation, causation: correlation, approvals, idempotencyKey: `again ${letter}` };
    out.bury(makeEnvelope(this.#known.get(type)!, data, { ...spoken, ...more }), refusal, tries);
    out.audit({ kind: 'decision', body: { agent, took: type, message: id, gave_up: refusal.reason, detail: refusal.detail } });
  }

  // ---- editions -----------------------------------------------------------------------------------------------------

  #editionFor(agent: FlowAgent, { message, returned }: Item): Pick<Item, 'edition'> {
    const canary = returned === undefined ? this.#canaries.get(agent.name) : undefined;
    const edition = canary?.editionOf(agent.order === 'all' ? message.id : this.#laneOf(agent, message)) ?? null;
    return edition === null ? {} : { edition };
  }

  #isTrial({ agent, edition }: Item): boolean {
    return edition !== undefined && this.#canaries.get(agent)?.isTrial === true;
  }

  /** Of a try: how long it took, or null where it failed. What one edition gave up says nothing about the other. */
  #judge(item: Item, ms: number | null, isLast: boolean, { now }: Context, out: Effects): void {
    const canary = this.#canaries.get(item.agent);
    if (canary === undefined || item.returned !== undefined) return;
    const before = canary.release;
    const decided = canary.note(item.edition ?? null, { isFirst: item.tries.length === 0, isLast, ms }, now);
    if (canary.release !== before) out.put('release', item.agent, canary.release as unknown as Json);
    if (decided !== null) this.#decided(item.agent, decided, now, out);
  }

  #decide(source: string, { agent, edition, to, by }: flow.Decide, { now }: Context, out: Effects): void {
    if (source !== this.#options.address)
      return out.answer({
        refused: `${source} may not promote or roll back a canary: that requires access to the host's state directory`,
      });
    const canary = this.#canaries.get(agent);
    if (canary?.release.edition !== edition)
      return out.answer({ refused: `${agent} has no canary version ${edition}: check the current one with skein flow show` });
    const decided = canary.decide(to, `decided by ${by}`, now);
    if (decided !== null) {
      out.put('release', agent, canary.release as unknown as Json);
      this.#decided(agent, decided, now, out);
    }
    return out.answer({ share: canary.release.share });
  }

  #decided(agent: string, release: Release, now: Millis, out: Effects): void {
    this.#lines.get(agent)!.changeHands(now);
    out.audit({ kind: 'decision', body: { agent, release: release as unknown as Json } });
    if (release.state === 'rolled-back') out.measure(`skein_flow_rolled_back_total{class="${agent}"}`, 1);
  }

  // ---- what is kept -------------------------------------------------------------------------------------------------

  #put(key: string, item: Item): void {
    this.#items.set(key, item);
    this.#changed.add(key);
  }

  #remove(key: string, item: Item): void {
    const line = this.#lineOf(key);
    this.#items.delete(key);
    this.#changed.add(key);
    line.remove(this.#laneOf(line.agent, item.message));
  }

  #lineOf(key: string): Line {
    return this.#lines.get(key.slice(0, key.indexOf('/')))!;
  }

  /** Messages of one lane come one after the other. One without an ordering key has a lane of its own. */
  #laneOf({ order }: FlowAgent, { id, type, data }: FlowMessage): string {
    if (order === 'all') return 'all';
    const field = this.#known.get(type)!.orderingKey;
    const value = field === null ? undefined : field === 'id' ? id : (data as Readonly<Record<string, Json>>)[field];
    return value === undefined ? id : canonicalJson(value);
  }

  #memoryOf({ agent, message }: Item): string {
    return `${agent}/${this.#laneOf(this.#lines.get(agent)!.agent, message)}`;
  }

  #hasMemory(agent: FlowAgent, message: FlowMessage): boolean {
    return this.#laneOf(agent, message) !== message.id;
  }

  // ---- what is measured ---------------------------------------------------------------------------------------------

  #measure(who: string, ms: number, out: Effects): void {
    out.put('count', who, this.#counters.done(who, ms) as unknown as Json);
    out.measure(`skein_flow_ms{class="${who}"}`, ms);
  }

  #status(): FlowStatus {
    const releases = new Map([...this.#canaries].map(([name, { release }]) => [name, release]));
    return statusOf(this.#outline, this.#lines, this.#counters.counts, releases);
  }
}

function textOf(number: number): string {
  return String(number).padStart(12, '0');
}
