/** Runs a handler once: loads its input and state, builds its context, and turns what it did into the activity's outcome. */
import {
  canonicalJson,
  checkArgument,
  copyJson,
  InvalidDataError,
  type Json,
  messageOf,
  sha256Hex,
  SkeinError,
} from '../../kernel/index.ts';
import { aContract, blobOf, type Contract } from '../../protocol/index.ts';
import { ActivityError, InterruptedError } from '../../runtime/embedded/activity.ts';
import type { Blobs } from '../../runtime/embedded/index.ts';
import type { AgentContext, AgentRuntime, SpendReport } from './context.ts';
import {
  type AgentPayload,
  type Emitted,
  EMITTED,
  findUndeclared,
  type FlowAgent,
  type RunOutcome,
  type Said,
  type StatePart,
} from './core/index.ts';
import { Execution, type StepLink } from './execution.ts';
import { asFinal, isFinal } from './failures.ts';
import { offlineBlobs, offlineLink } from './offline.ts';
import { draw, Operations, partsOf } from './operations.ts';
import { acceptPayload, loadPayload, staysInline, storePayload } from './payloads.ts';
import { RunSignal } from './run-signal.ts';
import { NO_STATE, readState, stateChange, type StoredState } from './state-text.ts';
import type { RunTrace } from './tracing.ts';
import { acceptSpend } from './usage.ts';

const AUDITED_STEPS_MAX = 100;
const UNSTAGED_MAX = 2; // messages that fit into an outcome without being measured

export type AnyHandler = (data: never, ctx: never) => unknown;

export interface RunIo {
  readonly idempotencyKey: string;
  readonly signal: AbortSignal;
  /** Where large values are read and put when there is no flow. Default: in memory. */
  readonly blobs?: Blobs;
  /** Without a host: a step that has no stored result runs. Otherwise that is an error. */
  readonly dry?: boolean;
  /** Without a host: as in `FlowServices`. */
  readonly extendContext?: FlowServices['extendContext'];
  readonly systemOutputs?: readonly Contract[];
}

/** What a flow provides for one run. */
export interface FlowServices {
  /** The agent's plan within this flow. */
  readonly plan: FlowAgent;
  readonly runtime: AgentRuntime;
  readonly link: StepLink;
  readonly trace: RunTrace | null;
  readonly isCancelled: () => boolean;
  readonly blobs: Blobs;
  readonly readState: (owner: string) => Promise<readonly StatePart[]>;
  readonly findUncallable: (contract: Contract) => string | null;
  readonly onSignalContract: (contract: Contract) => void;
  /** Whether an emitted output of the flow needs approval. */
  readonly holds: ((agent: string, type: string, data: Json) => boolean) | undefined;
  /** Tasks given to `beforeCommit` run after the handler has returned, and its completion waits for them. A replay skips them. */
  readonly extendContext:
    | ((ctx: AgentContext, agent: FlowAgent, beforeCommit: (task: () => Promise<void>) => void) => Partial<AgentContext>)
    | undefined;
}

interface Definition {
  readonly plan: FlowAgent;
  readonly handler: AnyHandler;
  readonly initialState: Json;
}

/** Rejects with an `ActivityError`. */
export async function runHandler(agent: Definition, payload: AgentPayload, io: RunIo, flow?: FlowServices): Promise<RunOutcome> {
  const closers: (() => Promise<void>)[] = [];
  try {
    const runtime = flow?.runtime ?? runtimeOf(agent.plan, (close) => void closers.push(close));
    return await new HandlerRun(agent, payload, io, flow).run(runtime);
  } catch (error) {
    if (isActivityError(error)) throw error;
    throw new ActivityError(messageOf(error), { retryable: !isFinal(error), cause: error });
  } finally {
    if (closers.length > 0) await Promise.allSettled(closers.map(async (close) => await close()));
  }
}

export function runtimeOf({ name, says, offers = [] }: FlowAgent, onClose: AgentRuntime['onClose']): AgentRuntime {
  return { name, outputs: says, offers, onClose };
}

function isActivityError(thrown: unknown): boolean {
  try {
    return thrown instanceof ActivityError;
  } catch {
    return false; // a revoked proxy
  }
}

class HandlerRun {
  readonly #agent: Definition;
  readonly #plan: FlowAgent;
  readonly #payload: AgentPayload;
  readonly #io: RunIo;
  readonly #flow: FlowServices | undefined;
  readonly #blobs: Blobs;
  readonly #link: StepLink;
  readonly #execution: Execution;
  readonly #operations: Operations;
  readonly #signal: RunSignal;
  readonly #emitted: { readonly contract: Contract; readonly data: Json }[] = [];
  readonly #beforeCommit: (() => Promise<void>)[] = [];
  #newState: Json | undefined = undefined;
  #spends = 0;
  #draws = 0;

  constructor(agent: Definition, payload: AgentPayload, io: RunIo, flow: FlowServices | undefined) {
    const { idempotencyKey, signal } = io;
    this.#agent = agent;
    this.#plan = flow?.plan ?? { ...agent.plan, says: [...agent.plan.says, ...(io.systemOutputs ?? [])] };
    this.#payload = payload;
    this.#io = io;
    this.#flow = flow;
    this.#blobs = flow?.blobs ?? io.blobs ?? offlineBlobs(undefined);
    this.#link = flow?.link ?? offlineLink(payload.steps ?? []);
    // An at-most-once handler must not be run again from the top, so it waits in memory.
    this.#execution = new Execution(this.#link, signal, flow === undefined || agent.plan.kind !== 'once');
    this.#signal = new RunSignal(signal, flow?.isCancelled ?? ((): boolean => false));
    this.#operations = new Operations({
      execution: this.#execution,
      blobs: this.#blobs,
      idempotencyKey,
      signal: this.#signal,
      retry: agent.plan.retry,
      trace: flow?.trace ?? null,
      findUncallable: flow?.findUncallable ?? ((): null => null),
      onSignalContract: flow?.onSignalContract,
    });
  }

  async run(runtime: AgentRuntime): Promise<RunOutcome> {
    const { message, stateOf, stateParts, memory } = this.#payload;
    const following = this.#link.follow(this.#execution.receive);
    if (following !== null) await following;
    const parts = stateParts ?? (stateOf === undefined ? undefined : await this.#flow?.readState(stateOf));
    const stored = parts === undefined ? NO_STATE : await readState(this.#blobs, parts, this.#stateName);
    const state =
      stored.text === null ? copyJson(memory ?? this.#agent.initialState, this.#stateName) : (JSON.parse(stored.text) as Json);
    // The fields beside a blob come back sorted from the store, so every run gets them sorted.
    const data =
      blobOf(message.data) === null
        ? copyJson(message.data, message.type)
        : await loadPayload(this.#blobs, JSON.parse(canonicalJson(message.data)) as Json, message.type);
    if (blobOf(message.data) !== null) this.#checkInput(data);
    const ctx = this.#context(data, state, runtime);
    const end = await this.#execution.run(() => this.#agent.handler(data as never, ctx as never));
    if (!this.#execution.hasSettled || this.#operations.running > 0) this.#signal.abandon();
    if (end.is === 'returned') {
      if (this.#beforeCommit.length === 0 || this.#flow === undefined) return this.#complete(end.value, stored);
      const outcome = await this.#complete(end.value, stored);
      this.#io.signal.throwIfAborted();
      await Promise.all(this.#beforeCommit.map((task) => task()));
      return outcome;
    }
    if (end.is === 'threw') throw end.error;
    if (end.is !== 'suspended') throw new InterruptedError(`a step could not be stored: ${messageOf(end.error)}`);
    if (this.#flow === undefined) throw new Error(`the handler waits for a ${end.outcome.waiting[0]!.kind} that never ended`);
    return { ...end.outcome, spends: this.#spends };
  }

  /** The host cannot check the part of a message that is in a blob. */
  #checkInput(data: Json): void {
    const contract = this.#plan.takes.find(({ type }) => type === this.#payload.message.type);
    if (contract === undefined || contract.check(data)) return;
    throw asFinal(new InvalidDataError(`${contract.type} violates its contract: ${contract.explain(data).join('; ')}`));
  }

  get #stateName(): string {
    return `the state of ${this.#plan.name}`;
  }

  #context(data: Json, state: Json, runtime: AgentRuntime): AgentContext {
    const operations = this.#operations;
    const { message, now, attempt } = this.#payload;
    const { idempotencyKey, dry } = this.#io;
    const abort = this.#signal;
    const isReplay = this.#flow === undefined && dry !== true;
    const emit = (contract: Contract, value: unknown): void => this.#emit(contract, value);
    const setState = (value: unknown): void => {
      operations.refuseInStep('setState');
      this.#newState = value === undefined ? undefined : acceptPayload(value, this.#stateName);
    };
    const ctx = {
      emit,
      say: emit,
      state,
      setState,
      memory: state,
      remember: setState,
      step: (name, run, options) => operations.step(name, isReplay ? (): never => notRecorded(name) : run, options),
      sleep: (duration) => operations.sleep(duration),
      waitForSignal: (name: Contract | string, options?: object) => operations.waitForSignal(name, options),
      call: (contract, value) => operations.call(contract, value),
      callAll: (contract, list, options) => operations.callAll(contract, list, options),
      spend: (spend) => this.#spend(spend),
      recall: () => needsFleet('recall'),
      learn: () => needsFleet('learn'),
      flag: (flag) => (dry === true && typeof flag === 'object' ? Promise.resolve(flag.default) : needsFleet('flag', 'flags')),
      random: () => Number.parseInt(this.#draw().slice(0, 13), 16) / 2 ** 52,
      uuid: () => uuidOf(this.#draw()),
      busy: (promise) => this.#execution.hold(promise),
      message: { ...message, data, approvals: [...message.approvals] },
      now,
      attempt,
      idempotencyKey,
      runtime,
      get signal() {
        return abort.signal;
      },
    } as AgentContext;
    const extend = this.#flow?.extendContext ?? this.#io.extendContext;
    return extend === undefined ? ctx : { ...ctx, ...extend(ctx, this.#plan, (task) => void this.#beforeCommit.push(task)) };
  }

  #emit(contract: Contract, data: unknown): void {
    const { name, says } = this.#plan;
    this.#operations.refuseInStep('emit');
    checkArgument('emit', 'contract', contract, aContract);
    const declared = says.find(({ type }) => type === contract.type);
    if (declared === undefined) throw new InvalidDataError(findUndeclared(this.#plan, contract.type)!);
    this.#emitted.push({ contract: declared, data: acceptPayload(data, `the ${contract.type} emitted by ${name}`, declared) });
  }

  #spend(report: SpendReport): void {
    const spend = acceptSpend(report);
    const isRepeated = this.#operations.scope === null && (this.#spends += 1) <= (this.#payload.spends ?? 0);
    if (isRepeated) return;
    this.#execution.send({ do: 'spend', spend });
    this.#flow?.trace?.spend({ ...report, ...spend });
  }

  /** A step has a sequence of its own, because it does not run again. */
  #draw(): string {
    const { scope } = this.#operations;
    return scope === null ? draw(this.#io.idempotencyKey, this.#draws++) : draw(scope.idempotencyKey, scope.draws++);
  }

  async #complete(returned: unknown, stored: StoredState): Promise<Said> {
    const [blobs, flow, { name }] = [this.#blobs, this.#flow, this.#plan];
    const result = this.#resultOf(returned);
    let said: Emitted[] = [];
    for (const { contract, data } of this.#emitted.splice(0)) {
      const { type } = contract;
      // oxlint-disable-next-line no-await-in-loop -- one large buffer at a time
      const one = { type, data: staysInline(data, contract) ? data : await storePayload(blobs, data, type, contract) };
      said.push(flow?.holds?.(name, type, data) === true ? { ...one, held: true } : one);
    }
    const count = said.length;
    let digest = '';
    if (this.#io.dry !== true && this.#payload.run !== undefined && said.length > UNSTAGED_MAX) {
      const parts = partsOf(said as unknown as Json[]);
      said = parts.pop()!.part as unknown as Emitted[];
      for (const { part } of parts) digest = sha256Hex(digest + canonicalJson(part));
      await Promise.all(parts.map(({ part, chars }) => this.#link.request({ do: 'stage', at: EMITTED, list: part }, chars)));
    }
    const done: { -readonly [K in keyof Said]: Said[K] } = { said };
    if (count > said.length) done.staged = { count: count - said.length, digest };
    if (stored.parts > 0) done.stateParts = stored.parts;
    if (this.#newState !== undefined) {
      if (this.#payload.memory === undefined) done.state = await stateChange(blobs, stored, this.#newState, this.#stateName);
      else done.memory = this.#newState;
    }
    if (result !== null) done.result = staysInline(result) ? result : await storePayload(blobs, result, `the result of ${name}`);
    const steps = this.#execution.started.filter(({ kind }) => kind === 'step');
    if (steps.length > 0) done.steps = steps.slice(0, AUDITED_STEPS_MAX).map((step) => step.name);
    if (steps.length > AUDITED_STEPS_MAX) done.steps = [...done.steps!, `and ${steps.length - AUDITED_STEPS_MAX} more`];
    if (this.#operations.results.length > 0) done.results = this.#operations.results;
    return done;
  }

  #resultOf(returned: unknown): Json {
    const { message, hasResult } = this.#payload;
    const offered = this.#plan.offers?.find(({ type }) => type === message.type);
    if (offered !== undefined) return acceptPayload(returned ?? null, `the result of ${message.type}`, offered.result);
    if (hasResult !== true || returned === undefined) return null;
    try {
      return acceptPayload(returned, `the result of ${message.type}`);
    } catch {
      return null; // a handler of a plain input may return anything, such as the value of its last expression
    }
  }
}

function needsFleet(method: string, part = 'memory'): never {
  throw asFinal(
    new SkeinError('needs-fleet', `${method} needs the ${part} of a fleet: run this agent with fleet() instead of openFlow()`),
  );
}

function notRecorded(name: string): never {
  throw asFinal(new Error(`step "${name}" has no recorded result`));
}

function uuidOf(hex: string): string {
  const variant = '89ab'[Number.parseInt(hex[16]!, 16) % 4]!;
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
}
