/** Turns the facts about a message into the events of its timeline, in time order. Pure. */
import { basename } from 'node:path';
import type { ErrorInfo, Json } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../core/ports/index.ts';
import { CALLBACK_STEP } from '../../flow/callbacks.ts';
import { errorInfo, type Failure, type ModelNote, type RunOutcome } from '../../flow/core/index.ts';
import { type EntryFact, type Facts, type MessageFact, nameOf, type Place, type ReportFact, type StepFact } from './facts.ts';
import type { StoredValue } from './values.ts';

export interface Cost {
  readonly tokens: number;
  readonly usd: number;
  /** Those of the tokens that a model generated, if that was reported. */
  readonly outputTokens?: number;
}

export interface TimelineEvent {
  /** Stays the same while the message goes on. */
  readonly id: string;
  readonly kind: 'message' | 'attempt' | 'step' | 'sleep' | 'signal' | 'call' | 'approval' | 'dead-letter' | 'cancel';
  readonly name: string;
  readonly agent: string | null;
  readonly message: string;
  readonly at: number;
  /** Null for an instant, and while it lasts. */
  durationMs: number | null;
  status: string;
  /** An error, a reason or a person. */
  detail: string;
  /** The class, the stack and the cause of what was thrown. */
  error?: ErrorInfo;
  usage: { readonly tokens: number; readonly usd: number } | null;
  readonly ledger: string;
  /** Its index in that ledger. */
  entry: number | null;
  value: StoredValue | null;
  /** The event that it belongs to: the message of an attempt, the attempt of a step, the call or attempt that sent a message. */
  parent: string | null;
  /** Of a run after a suspension: the first run of its attempt. */
  continues?: string;
  /** Of an attempt: the time since its message arrived, or since the attempt before it failed. */
  queuedMs?: number;
  /** The end of a sleep, the deadline of a signal, or when a failed step runs again. */
  until?: number;
  /** What was spent in this step, or in this run and its steps. */
  cost?: Cost;
  /** Of an operation: its position in its handler, which is also its part of the message's stream. */
  position?: number;
  input?: StoredValue;
  model?: ModelNote;
}

type Fact = MessageFact | StepFact | EntryFact | ReportFact;
type Fields = Pick<TimelineEvent, 'id' | 'kind' | 'name' | 'agent' | 'message' | 'status'> & Partial<TimelineEvent>;

/** What is known so far of one message at one agent. */
interface Progress {
  attempt?: TimelineEvent;
  /** When its handler last started or finished an operation. */
  since: number;
  /** By the position of the operation. */
  readonly waits: Map<number, TimelineEvent>;
  readonly running: Map<number, TimelineEvent>;
  /** What steps without an event have spent so far. */
  readonly costs: Map<number, Cost>;
  /** When it could have started its next attempt. */
  readyAt?: number;
}

export class Timeline {
  readonly events: readonly TimelineEvent[];
  /** `<agent>/<message id>` of the items that completed or became dead letters. */
  readonly ended: Set<string> = new Set();
  /** The keys of the dead letters whose messages have continued. */
  readonly resumed: Set<string> = new Set();
  cost: Cost = { tokens: 0, usd: 0 };
  readonly #facts: Facts;
  readonly #events: TimelineEvent[] = [];
  readonly #items = new Map<string, Progress>();
  readonly #gaveUp = new Set<string>();
  readonly #approvals = new Map<string, TimelineEvent>();

  constructor(facts: Facts) {
    this.#facts = facts;
    const all = [...facts.reports.values(), ...facts.steps.values(), ...facts.messages.values(), ...facts.entries.values()];
    for (const fact of all.toSorted(inOrder))
      if ('step' in fact) this.#addStep(fact);
      else if ('report' in fact) this.#addReport(fact);
      else if ('message' in fact) this.#addMessage(fact);
      else if (fact.kind === 'activity.intent' || fact.kind === 'activity.outcome') this.#addAttempt(fact);
      else if ('letter' in fact.body) this.#addLetter(fact);
      else if (fact.kind === 'decision' && facts.ids.has(String(fact.body['message']))) this.#addDecision(fact);
    this.events = this.#events.toSorted((a, b) => a.at - b.at);
    this.#nestMessages();
  }

  #add({ partition: { ledger }, at }: Place, fields: Fields): TimelineEvent {
    const parent = fields.id !== fields.message && this.#facts.messages.has(fields.message) ? fields.message : null;
    const event = { at, parent, durationMs: null, detail: '', usage: null, ledger, entry: null, value: null, ...fields };
    this.#events.push(event);
    return event;
  }

  #addEntry(fact: EntryFact, fields: Omit<Fields, 'id'>): TimelineEvent {
    return this.#add(fact, { id: `${fact.partition.ledger} ${fact.index}`, entry: fact.index, ...fields });
  }

  #progressOf(item: string): Progress {
    if (!this.#items.has(item)) this.#items.set(item, { since: 0, waits: new Map(), running: new Map(), costs: new Map() });
    return this.#items.get(item)!;
  }

  /** Afterwards, because the clocks of two partitions may put a message before its cause. */
  #nestMessages(): void {
    const calls = new Map<string, string>();
    for (const { kind, agent, message, position, id } of this.events.toReversed())
      if (kind === 'call') calls.set(`${agent}/${message} ${position}`, id);
    for (const event of this.events) {
      const { causation } = this.#facts.messages.get(event.id)?.message ?? {};
      if (causation == null || causation === event.id) continue;
      const caller = this.#facts.callers.get(event.id);
      const sender = attemptOf(this.#items.get(`${event.agent}/${causation}`));
      event.parent =
        calls.get(`${caller?.key} ${caller?.at}`) ?? sender ?? (this.#facts.messages.has(causation) ? causation : null);
    }
  }

  #addMessage(fact: MessageFact): void {
    const { id, type, data, source, correlation } = fact.message;
    const isRetry = this.#facts.letters.has(`own/${id}`);
    const sender = isRetry || !source.includes('/flow/') || id === correlation ? null : basename(source);
    const status = isRetry ? 'retried' : id === correlation ? 'received' : 'sent';
    const detail = fact.receivers.size === 0 ? 'to the output log' : `to ${[...fact.receivers].toSorted().join(', ')}`;
    const value = { stored: data, blobs: fact.partition.blobs };
    this.#add(fact, { id, kind: 'message', name: type, agent: sender, message: id, status, detail, value });
  }

  #addAttempt(fact: EntryFact): void {
    const item = String(fact.body['key']);
    if (!this.#facts.ids.has(item.slice(-32))) return;
    const progress = this.#progressOf(item);
    const { attempt } = progress;
    // A step that is still running has outlived its run.
    for (const step of progress.running.values()) Object.assign(step, { status: 'interrupted', durationMs: fact.at - step.at });
    progress.running.clear();
    progress.costs.clear();
    if (fact.kind === 'activity.intent') {
      const name = `attempt ${String(fact.body['attempt'])}`;
      const shown = attempt?.name.split(',')[0] === name ? `${name}, continued` : name;
      progress.attempt = this.#addEntry(fact, { kind: 'attempt', name: shown, ...partsOf(item), status: 'running' });
      if (shown !== name && attempt!.status !== 'failed') progress.attempt.continues = attempt!.continues ?? attempt!.id;
      else
        progress.attempt.queuedMs = Math.max(
          0,
          fact.at - (progress.readyAt ?? this.#facts.messages.get(item.slice(-32))?.at ?? fact.at),
        );
      progress.since = fact.at;
    } else if (attempt !== undefined) {
      progress.readyAt = fact.at;
      const outcome = this.#facts.outcomes.get(nameOf(fact, item));
      const { status, detail = '', result } = outcome === undefined ? { status: String(fact.body['status']) } : describe(outcome);
      const value = result == null ? null : { stored: result, blobs: fact.partition.blobs };
      Object.assign(attempt, { durationMs: fact.at - attempt.at, entry: fact.index, status, detail, value });
      if (outcome?.status === 'failed' && outcome.data !== undefined) attempt.error = (outcome.data as unknown as Failure).error;
    }
  }

  #addReport(fact: ReportFact): void {
    const { id, report, at, partition } = fact;
    const progress = this.#progressOf(report.key);
    if (report.do === 'note') {
      const { name, tookMs, input, model, at: position } = report;
      if (progress.running.has(position) || progress.attempt?.durationMs != null) return;
      const about = {
        id,
        name,
        ...partsOf(report.key),
        position,
        parent: attemptOf(progress),
        at: startOf(progress, at - tookMs),
      };
      const event = this.#add(fact, { kind: 'step', status: 'running', ...about, ...(model && { model }) });
      if (input !== undefined) event.input = { stored: input, blobs: partition.blobs, isText: true };
      if (progress.costs.has(position)) event.cost = progress.costs.get(position)!;
      return void progress.running.set(position, event);
    }
    const { at: position, outputTokens } = report.do === 'spend' ? report : {};
    const plus = (before: Cost = { tokens: 0, usd: 0 }): Cost => ({
      ...before,
      tokens: before.tokens + (report.spend.tokens ?? 0),
      usd: Math.round((before.usd + (report.spend.usd ?? 0)) * 1e9) / 1e9,
      ...(outputTokens !== undefined && { outputTokens: (before.outputTokens ?? 0) + outputTokens }),
    });
    this.cost = plus(this.cost);
    for (const event of [progress.attempt, progress.running.get(position ?? -1)])
      if (event !== undefined) event.cost = plus(event.cost);
    if (position !== undefined) progress.costs.set(position, plus(progress.costs.get(position)));
  }

  #addStep(fact: StepFact): void {
    const { item, index, step, at, partition } = fact;
    if (step.is !== 'begun' && step.is !== 'ended' && step.is !== 'paused') return;
    const progress = this.#progressOf(item);
    const kind = step.kind === 'callAll' ? 'call' : step.kind;
    const { tookMs, date } = this.#facts.timings.get(nameOf(fact, `${item} ${step.at}`)) ?? {};
    // An earlier release recorded no duration. Such a step is taken to begin where its handler last did something else.
    const start = kind !== 'step' ? at : tookMs === undefined ? progress.since || at : startOf(progress, at - tookMs);
    const fields = {
      id: nameOf(fact, `${item} ${index}`),
      kind,
      name: step.name,
      ...partsOf(item),
      status: 'waiting',
      at: start,
      position: step.at,
      parent: attemptOf(progress),
    };
    const begun = progress.running.get(step.at) ?? (step.is === 'ended' ? progress.waits.get(step.at) : undefined);
    const event = begun ?? this.#add(fact, fields);
    const [until, cost] = [date ?? step.until, progress.costs.get(step.at)];
    Object.assign(event, until !== undefined && { until }, cost && { cost });
    progress.running.delete(step.at);
    progress.costs.delete(step.at);
    if (step.is === 'paused' && step.error === undefined)
      return void Object.assign(event, { at, status: 'paused', detail: 'it waits for room in its budget' });
    if (step.is === 'begun') return void progress.waits.set(step.at, event);
    const { error } = step;
    const value = step.is === 'ended' ? step.value : undefined;
    progress.waits.delete(step.at);
    progress.since = at;
    event.durationMs = at - event.at;
    event.status = error !== undefined ? 'failed' : kind === 'signal' && value === undefined ? 'timed-out' : 'completed';
    event.detail = error?.message ?? '';
    if (error?.kind === 'step') event.error = errorInfo(error);
    // Whoever has the secret of a callback can complete it, which a viewer must not.
    event.value =
      value === undefined || step.name === CALLBACK_STEP
        ? null
        : { stored: value, blobs: partition.blobs, isText: kind === 'step' };
  }

  #addDecision(fact: EntryFact): void {
    const { body } = fact;
    const text = (field: string): string => (typeof body[field] === 'string' ? body[field] : '');
    const about = { agent: text('agent') || null, message: text('message') };
    const item = `${about.agent}/${about.message}`;
    const attempt = this.#items.get(item)?.attempt;
    const usage = (body['usage'] ?? null) as TimelineEvent['usage'];
    const by = text('by') && `by ${text('by')}`;
    if ('said' in body || 'gave_up' in body) this.ended.add(item);
    if ('resumed' in body) {
      this.ended.delete(item);
      this.#progressOf(item).readyAt = fact.at;
      this.resumed.add(`own/${text('resumed')}`);
      this.#addEntry(fact, { kind: 'message', name: text('type'), ...about, status: 'resumed', detail: `from ${text('at')}` });
    }
    if ('said' in body && attempt !== undefined) Object.assign(attempt, { usage, entry: fact.index });
    // A handler that returns fails all the same if it emitted something invalid.
    if (('failed' in body || 'gave_up' in body) && attempt?.status === 'completed')
      Object.assign(attempt, { status: 'failed', detail: text('detail') });
    const isDeadLetter = 'gave_up' in body && !('handed_back' in body);
    if (isDeadLetter)
      this.#addEntry(fact, {
        kind: 'dead-letter',
        name: text('took'),
        ...about,
        status: 'failed',
        detail: text('detail'),
        usage,
      });
    if (isDeadLetter && 'error' in body) this.#events.at(-1)!.error = body['error'] as ErrorInfo;
    if (isDeadLetter) this.#gaveUp.add(nameOf(fact, text('took')));
    const input = 'sent_by' in body ? this.#events.find(({ id }) => id === about.message) : undefined;
    if (input !== undefined) Object.assign(input, { detail: `${input.detail}, by ${text('sent_by')}`, entry: fact.index });
    if ('cancelled' in body) this.#addEntry(fact, { kind: 'cancel', name: '', ...about, status: 'cancelled', detail: by });
    if ('discarded' in body)
      this.#addEntry(fact, { kind: 'signal', name: '', ...about, status: 'discarded', detail: text('discarded') });
    if ('signal' in body) {
      const sent = this.#facts.envelopes.get(fact.causation ?? '')?.data as { readonly data: Json } | undefined;
      const value = sent === undefined ? null : { stored: sent.data, blobs: fact.partition.blobs };
      this.#addEntry(fact, { kind: 'signal', name: text('signal'), ...about, status: 'received', detail: by, value });
    }
    if (!('approval_id' in body)) return;
    const approval = { kind: 'approval', name: text('approval_id'), ...about } as const;
    if ('requested' in body)
      return void this.#approvals.set(
        approval.name,
        this.#addEntry(fact, { ...approval, status: 'waiting', detail: text('requested') }),
      );
    const request = this.#approvals.get(approval.name);
    if (request !== undefined) Object.assign(request, { status: 'decided', durationMs: fact.at - request.at });
    const detail = [by, text('comment')].filter(Boolean).join(': ');
    this.#addEntry(fact, { ...approval, status: text('decision') === 'approve' ? 'approved' : 'rejected', detail });
  }

  #addLetter(fact: EntryFact): void {
    const { letter, done, by, detail, type } = fact.body as Readonly<Record<string, string | undefined>>;
    if (!this.#facts.letters.has(letter!)) return;
    const about = {
      kind: 'dead-letter',
      agent: null,
      message: letter!.slice(-32),
      parent: this.#facts.buried.get(letter!) ?? null,
    } as const;
    if (done !== undefined) this.#addEntry(fact, { ...about, name: letter!, status: done, detail: `by ${by}` });
    // For what an agent gave up, the flow has a decision of its own.
    else if (!this.#gaveUp.has(nameOf(fact, type ?? '')))
      this.#addEntry(fact, { ...about, name: type ?? letter!, status: 'failed', detail: detail ?? '' });
  }
}

/** The id of the first run of the current attempt. */
function attemptOf(progress: Progress | undefined): string | null {
  return progress?.attempt?.continues ?? progress?.attempt?.id ?? null;
}

function startOf({ attempt }: Progress, measured: number): number {
  return Math.max(attempt?.at ?? 0, measured);
}

function partsOf(item: string): Pick<TimelineEvent, 'agent' | 'message'> {
  return { agent: item.slice(0, -33), message: item.slice(-32) };
}

function describe(outcome: Outcome): { readonly status: string; readonly detail?: string; readonly result?: Json | undefined } {
  if (outcome.status === 'refused')
    return outcome.ask === undefined ? { status: 'refused', detail: outcome.refusal.detail } : { status: 'held' };
  if (outcome.status !== 'done') return outcome;
  const value = outcome.value as RunOutcome;
  if ('said' in value) return { status: 'completed', result: value.result };
  return { status: 'waiting' in value ? 'suspended' : 'interrupted' };
}

/** Within a commit, a step or a retry comes before the message that it sends, and that before the attempt that it starts. */
function inOrder(a: Fact, b: Fact): number {
  const rank = (fact: Fact): number =>
    'report' in fact ? -1 : 'step' in fact || ('body' in fact && 'done' in fact.body) ? 0 : 'message' in fact ? 1 : 2;
  const index = (fact: Fact): number => ('index' in fact ? fact.index : 0);
  return (
    a.at - b.at ||
    a.partition.ledger.localeCompare(b.partition.ledger) ||
    a.incarnation - b.incarnation ||
    a.commit - b.commit ||
    rank(a) - rank(b) ||
    index(a) - index(b)
  );
}
