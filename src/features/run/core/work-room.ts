/**
 * The room `work`: takes one run of tasks from its baseline to its last landed commit. It decides who tries what, in which order,
 * what a failure leads to, what may land, and when to stop; everything it decides about, others do (activities).
 *
 *   task:  waiting ─▶ ready ─▶ preparing ─▶ working ─▶ taking ─▶ vetting ─▶ queued ─▶ landing ─▶ landed
 *                       ▲          (clone)    (agent)    (diff)  (judge, affected tests) │  refused: same agent with its diff and the
 *                       └────────────────────────────────────────────────────────────────┘  error, then a fresh agent with both, then open
 *
 * Rivals take turns on one task from one base; their best candidate is queued, the next best follows when it is refused.
 * Probes look for tasks beside the work, one at a time; a probe takes one of the places of checks, because it wants the same cores:
 * the queue goes first, so a landing never waits for a probe that has not begun.
 *
 * Landing queue: each change is composed on the commit before it in the queue. A check of one commit is a verdict on all up to it:
 * green, they land together by one move of the branch; red, prefixes are checked until the first bad one stands alone on the tip.
 * Only the head is refused, by its own check; when it goes, all that stood on it is composed again.
 *
 * A change that passes but alters what judges it is held until a person approves or rejects it (review.ts).
 *
 * An agent whose program keeps failing is left alone for a while, then tried once, and when that fails too the run stops: nobody is
 * called a hundred times to say the same.
 *
 * Durable: the records `run`, `task` and `probe`. Soft: the indexes rebuilt from them, and who keeps failing.
 * Source: seed 5 (three tiers of recovery), merge queues that speculate (research: SubmitQueue), corrected where agents lose work.
 */
import type { Json, Millis } from '../../../kernel/index.ts';
import { assert, unreachable } from '../../../kernel/index.ts';
import { system, work } from '../../../contracts/index.ts';
import type { Context, Effects, Outcome, Room, RoomInput, StoredRecord } from '../../../ports/index.ts';
import type { Contract, Envelope } from '../../../protocol/index.ts';
import { agentNamed, allot, type Allotment, sum, timeUsedUp, usedUp, wordsOfOver } from '../../../budget/allowance.ts';
import { nextCheck, riskOf } from './landing/batches.ts';
import { endingOf } from './ending.ts';
import { FailingAgents } from './failing-agents.ts';
import { failureText } from './landing/failure-text.ts';
import { admitted, guestsOf, recordedResult, redTasks, TASKS_MAX } from './found-tasks.ts';
import { agentScopes, freeFor, isHeld } from './held.ts';
import {
  acceptedOf,
  chainOf,
  checkPayload,
  isRed,
  isStale,
  lastGreen,
  linkOf,
  pendingOf,
  waitsForInstall,
} from './landing/landing-queue.ts';
import { interruptedSpending, isFinal, type Spending, spendingOf, wordsOf, wordsOfEnding } from './outcomes.ts';
import {
  agentPayload,
  baselinePayload,
  composePayload,
  probePayload,
  reviewerPayload,
  takePayload,
  vetPayload,
  workspacePayload,
} from './payloads.ts';
import { RateLimits } from './rate-limits.ts';
import { hashOfRecords, hashOfRequest } from './record-hash.ts';
import { ATTEMPTS_MAX, clip, fitted } from './record-size.ts';
import {
  attemptOf,
  count,
  idOf,
  isActive,
  isBusy,
  isOver,
  isRemeasuring,
  isReviewing,
  hasSecret,
  isTaken,
  isWaitingForTurn,
  lastAttempt,
  mayHaveNothing,
  newAttempt,
  newEntry,
  newProbe,
  newRun,
  newTask,
  onlyEmpty,
  outOfOrder,
  withAttempt,
} from './records.ts';
import { approvalOf, asViolations, boundedReasons, isAllowed, mayInstallOnline } from './landing/review.ts';
import {
  bestCandidate,
  closes,
  failuresOfRivals,
  followUp,
  nextTry,
  rivalsAgain,
  rivalsOf,
  roundOf,
  share,
  slim,
  vetOf,
} from './rivals.ts';
import { advanced, gatedTasks, measured, tipBaselineOf } from './landing/tip-baseline.ts';

const ERRORS_MAX = 3; // operating failures in a row before a task is given up for this run
const CONFLICTS_MAX = 5; // times a change may lose the race for its files
const INTERRUPTIONS_MAX = 8; // an agent that takes the host down with it must not do so for ever
const PROBE_TRIES_MAX = 3; // of each sitting
const MOVED_MAX = 5; // times somebody else may move the run's branch
const ALERTS_MAX = 50;
const FILES_IN_RECORD = 50;
const VIOLATIONS_MAX = 50; // a person reads the first ones; the blob has all
const FAILURE_MAX = 16_384;
const DETAIL_MAX = 500;
const SAID_MAX = 2000;
const FLAKY_MAX = 20;
const BASELINE_FENCES = 16; // of one sitting: its tries, and one more for each cancel that a resume overtook
const RESUME_GRACE: Millis = 5000; // a new sitting says so within this time, else an expired time box stops the run

type RunRecord = work.RunRecord;
type TaskRecord = work.TaskRecord;
type AttemptRecord = work.AttemptRecord;
type ProbeRecord = work.ProbeRecord;
type LandingEntry = work.LandingEntry;
type Step = 'workspace' | 'agent' | 'take' | 'vet' | 'review' | 'compose' | 'check' | 'land';

export type WorkQuestion = { readonly kind: 'view' };
export interface WorkView {
  readonly run: RunRecord | null;
  readonly tasks: readonly TaskRecord[];
  readonly probes: readonly ProbeRecord[];
}

export class WorkRoom implements Room<RoomInput, WorkQuestion, WorkView> {
  readonly name: string = work.WORK_ROOM;
  readonly recordVersion: number = 1;
  readonly contracts: readonly Contract[] = [
    work.RunIntent,
    work.DrainIntent,
    work.KillIntent,
    work.ResumeIntent,
    system.AlertEvent,
    work.HoldIntent,
    work.WaitIntent,
    work.UsageIntent,
    work.ReviewIntent,
  ];
  #run: RunRecord | null = null;
  /** In scheduling order. */
  #tasks: Map<string, TaskRecord> = new Map();
  /** In order of what pays first. */
  #probes: Map<string, ProbeRecord> = new Map();
  /** Ids in the landing queue, by position. */
  #queue: string[] = [];
  readonly #failing: FailingAgents = new FailingAgents();
  #rateLimits: RateLimits = new RateLimits();
  /** After a crash no agent starts under the old money cap: the resume may bring a lower one. */
  #startsAt: Millis = 0;
  #context: Context | null = null;
  #out: Effects | null = null;

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    const tasks: TaskRecord[] = [];
    const probes: ProbeRecord[] = [];
    for (const { table, value } of records) {
      if (table === 'run') this.#run = value as unknown as RunRecord;
      else if (table === 'task') tasks.push(value as unknown as TaskRecord);
      else if (table === 'probe') probes.push(value as unknown as ProbeRecord);
    }
    this.#probes = new Map(probes.toSorted((a, b) => a.order - b.order).map((probe) => [probe.spec.name, probe]));
    tasks.sort((a, b) => a.order - b.order);
    this.#tasks = new Map(tasks.map((task) => [task.spec.id, task]));
    this.#queue = tasks
      .filter((task) => task.landing !== null)
      .toSorted((a, b) => a.landing!.position - b.landing!.position)
      .map((task) => task.spec.id);
    if (this.#run === null || !isActive(this.#run)) return;
    out.timer('deadline', Math.max(this.#run.deadline, now + RESUME_GRACE));
    out.timer('again', now); // whoever waited for an agent that kept failing
    if (this.#run.spec.limits.costMax === null) return;
    this.#startsAt = now + RESUME_GRACE;
    out.timer('resume-grace', this.#startsAt);
  }

  query(_question: WorkQuestion): WorkView {
    return { run: this.#run, tasks: [...this.#tasks.values()], probes: [...this.#probes.values()] };
  }

  handle(input: RoomInput, context: Context, out: Effects): void {
    this.#context = context;
    this.#out = out;
    switch (input.kind) {
      case 'message':
        this.#onMessage(input.envelope);
        break;
      case 'timer':
        if (input.key === 'deadline') this.#stop('time', 'the time box is used up', true);
        break;
      case 'activity':
        this.#onOutcome(input.key, input.fence, this.#unlessHalted(input.key, input.outcome));
        break;
      default:
        unreachable(input);
    }
    this.#advance();
  }

  // ---- intents ------------------------------------------------------------------------------------------------------

  #onMessage(envelope: Envelope): void {
    switch (envelope.type) {
      case work.RunIntent.type:
        return this.#begin(envelope.data as work.RunSpec);
      case work.DrainIntent.type:
        return this.#stop('drained', (envelope.data as { why?: string }).why ?? 'asked to drain', false);
      case work.KillIntent.type:
        return this.#stop('killed', (envelope.data as { why?: string }).why ?? 'asked to stop at once', true);
      case work.HoldIntent.type:
        return this.#hold((envelope.data as { scopes: readonly string[] }).scopes);
      case work.WaitIntent.type:
        return this.#wait(envelope.data as work.Wait);
      case work.UsageIntent.type:
        return this.#meter(envelope.data as work.Usage);
      case work.ReviewIntent.type:
        return this.#review(envelope.data as work.Review);
      case work.ResumeIntent.type:
        return this.#resume(envelope.data as work.Resume);
      case system.AlertEvent.type:
        return this.#alert(envelope.data as system.Alert);
    }
  }

  #begin(spec: work.RunSpec): void {
    if (this.#run !== null) return; // one host, one run: a second copy of the intent changes nothing
    const problem = outOfOrder(spec.tasks);
    if (problem !== null) {
      this.#effects.audit({ kind: 'input.refused', body: { run: spec.run, reason: 'invalid', detail: problem } });
      return;
    }
    const { tasks, ...rest } = spec;
    const now = this.#now;
    this.#putRun(newRun(rest, now));
    for (const [order, task] of tasks.entries()) this.#putTask(newTask(task, order));
    for (const [order, probe] of spec.probes.entries()) this.#putProbe(newProbe(probe, order, spec.sandbox));
    this.#effects.timer('deadline', now + spec.limits.wallTime);
    const { run, base, planHash, limits, sandbox, policy } = spec;
    const asked = hashOfRequest(rest, tasks);
    this.#effects.audit({
      kind: 'config',
      body: {
        run,
        base,
        planHash,
        limits,
        sandbox,
        tasks: tasks.length,
        asked,
        policy: policy ?? null,
        rules: work.RULES_VERSION,
      },
    });
    this.#startBaseline(1);
  }

  /** Kept for whoever looks later; it changes nothing about the work. */
  #alert(alert: system.Alert): void {
    const run = this.#run;
    if (run === null || !isActive(run)) return;
    const others = (run.alerts ?? []).filter(({ rule, labels }) => rule !== alert.rule || labels !== alert.labels);
    this.#putRun({ ...run, alerts: [{ ...alert, at: this.#now }, ...others].slice(0, ALERTS_MAX) });
    this.#effects.audit({ kind: 'decision', body: { run: run.spec.run, alert: alert.rule, ...alert } });
  }

  #startBaseline(fence: number, key: 'baseline' | 'remeasure' = 'baseline'): void {
    const payload = baselinePayload(this.#active, this.#now);
    const terms = key === 'baseline' ? {} : ({ reduces: true } as const); // landings wait for it
    this.#effects.perform(key, {
      name: 'work.baseline',
      kind: 'idempotent',
      payload,
      fence,
      attempt: 1,
      deadline: null,
      ...terms,
    });
  }

  #resume({ limits, policy, tipTree }: work.Resume): void {
    const run = this.#run;
    if (run === null) return;
    const deadline = this.#now + limits.wallTime;
    const sittings = run.sittings + 1;
    const settled = !isActive(run);
    this.#putRun({
      ...run,
      spec: { ...run.spec, limits },
      // What was being cancelled is still on its way out; it comes back as an interruption and starts again.
      phase: run.baseline === null ? 'baseline' : 'working',
      reason: '',
      detail: '',
      cancelling: false,
      held: [],
      alerts: [], // of the sitting before: whoever watches this one begins anew
      endedAt: null,
      deadline,
      sittings,
    });
    this.#effects.timer('deadline', deadline);
    this.#auditSitting(policy);
    this.#rateLimits = new RateLimits();
    this.#startsAt = 0;
    // Their money was reserved under the higher cap.
    if ((limits.costMax ?? Infinity) < (run.spec.limits.costMax ?? Infinity))
      for (const task of this.#tasks.values()) if (task.state === 'preparing') this.#effects.cancel(keyOf(task, 'workspace'));
    if (run.baseline === null && settled) this.#startBaseline((sittings - 1) * BASELINE_FENCES + 1);
    // The user may have applied the remedy since. A run of an older version has landed changes without advancing its baseline.
    if (run.baseline !== null && (tipTree !== undefined || tipBaselineOf(run).unusable.length > 0))
      this.#remeasure(run.tipTree ?? tipTree);
    for (const task of this.#tasks.values()) {
      // A person who resumes gives what was given up another chance, with its failures known.
      if (task.state === 'open')
        this.#putTask({
          ...task,
          state: 'waiting',
          detail: '',
          failures: 0,
          conflicts: 0,
          interruptions: 0,
          errors: 0,
          round: null,
        });
      else if (task.state === 'blocked') this.#putTask({ ...task, state: 'waiting', detail: '' });
    }
    for (const probe of this.#probes.values())
      if (probe.state === 'failed') this.#putProbe({ ...probe, state: 'waiting', detail: '' });
  }

  #auditSitting(policy: work.PolicyInForce | undefined): void {
    const { spec, sittings } = this.#active;
    const body = { run: spec.run, resumed: sittings, limits: spec.limits, policy: policy ?? null, rules: work.RULES_VERSION };
    this.#effects.audit({ kind: 'config', body });
  }

  /** What is in flight of them is ended or left to finish by who enforces the halt; here nothing new of theirs starts. */
  #hold(held: readonly string[]): void {
    if (this.#run === null || !isActive(this.#run)) return;
    this.#putRun({ ...this.#run, held });
    this.#recallWaiting((agent) => isHeld(this.#active, agent));
  }

  #wait({ task: id, fence, why }: work.Wait): void {
    const task = this.#tasks.get(id);
    if (task?.fence === fence && (task.state === 'working' || isWaitingForTurn(task)))
      this.#putTask({ ...task, state: why === '' ? 'working' : 'preparing', detail: why });
    if (this.#run?.phase === 'draining') this.#recallWaiting(() => true); // it was let go before the stop, and says so after it
  }

  #meter({ task: id, fence, reviewer, cost, tokens, session }: work.Usage): void {
    const task = this.#tasks.get(id);
    const running = task?.fence === fence && (reviewer ? isReviewing(task) : task.state === 'working');
    if (running) this.#putTask({ ...task, metered: { cost, tokens, session } });
  }

  /** A person's decision about a held change. A run that had ended becomes active only to land it: no agent starts. */
  #review({ task: id, change, decision, comment, by, reopen, policy }: work.Review): void {
    const held = this.#tasks.get(id);
    if (held?.state !== 'held' || lastAttempt(held).change !== change) return;
    const run = this.#active;
    if (!isActive(run)) {
      if (!reopen) return;
      const sittings = run.sittings + 1;
      const deadline = this.#now + run.spec.limits.wallTime;
      this.#putRun({ ...run, phase: 'draining', reason: 'review', detail: '', held: [], endedAt: null, deadline, sittings });
      this.#auditSitting(policy);
    }
    const attempt = lastAttempt(held);
    const reasons = held.needsReview ?? [];
    const task = { ...held, needsReview: [] };
    const { fence, agent, patch } = attempt;
    const body = { run: run.spec.run, task: id, fence, agent, change, diff: patch?.sha256 ?? null, by, comment };
    if (decision === 'approve') {
      this.#effects.audit({ kind: 'decision', body: { ...body, approved: asJson(reasons) } });
      const approved = { ...attempt, outcome: 'running' as const, endedAt: null, approval: approvalOf(attempt, by, reasons) };
      return this.#enqueue(withAttempt(task, approved), approved);
    }
    this.#effects.audit({ kind: 'decision', body: { ...body, refused: ['rejected-in-review'] } });
    const violations: work.Violation[] = [{ rule: 'rejected-in-review', detail: comment }];
    const failure = `A person reviewed your change and rejected it:\n\n${comment}`;
    const rejected = withAttempt(task, { ...attempt, outcome: 'refused', violations, failure });
    // Counted as a first failure, so that the same agent continues from its diff whatever the limit on attempts is.
    this.#putTask({ ...rejected, state: 'ready', failures: 1, detail: clip(`rejected in review: ${comment}`, DETAIL_MAX) });
  }

  /** Nothing new starts any more. With `cancel`, agents and checks are ended too; taking a diff or landing one is left to finish. */
  #stop(reason: RunRecord['reason'], detail: string, cancel: boolean): void {
    const run = this.#run;
    if (run === null || !isActive(run)) return;
    const draining = run.phase === 'draining';
    // A draining run waits for its queue to land, so it has to learn that nothing can.
    const blocks = reason === 'landing-refused' && run.reason !== reason;
    if (draining && !blocks && (run.cancelling || !cancel)) return;
    const stays = draining && !blocks && run.reason !== 'review';
    const explains = stays && EXPLAINED.has(run.reason);
    this.#putRun({
      ...run,
      phase: 'draining',
      reason: stays ? run.reason : reason,
      detail: explains ? run.detail : detail,
      cancelling: cancel || run.cancelling,
    });
    this.#effects.audit({ kind: 'decision', body: { run: run.spec.run, stop: reason, detail } });
    // What a probe may still find would not be worked on any more; it looks again in the next sitting.
    if (run.phase !== 'draining')
      for (const probe of this.#probes.values()) if (probe.state === 'running') this.#effects.cancel(`probe/${probe.spec.name}`);
    if (cancel) for (const key of this.#cancellable(run)) this.#effects.cancel(key);
    else this.#recallWaiting(() => true);
  }

  /** Their programs were let go and have not begun: they do not begin any more. */
  #recallWaiting(isMeant: (agent: work.AgentSpec) => boolean): void {
    const agents = this.#active.spec.agents.filter(isMeant);
    for (const task of this.#tasks.values())
      if (isWaitingForTurn(task) && agents.some(({ name }) => name === lastAttempt(task).agent))
        this.#effects.cancel(keyOf(task, 'agent'));
  }

  /** Keys of what may be in flight and ends when everything is to end; taking a diff, composing and landing are short and finish. */
  #cancellable(run: RunRecord): string[] {
    const keys = run.baseline === null ? ['baseline'] : run.remeasure?.state === 'running' ? ['remeasure'] : [];
    for (const task of this.#tasks.values()) {
      if (task.state === 'preparing') keys.push(keyOf(task, isWaitingForTurn(task) ? 'agent' : 'workspace'));
      else if (task.state === 'working') keys.push(keyOf(task, 'agent'));
      else if (task.state === 'vetting') keys.push(keyOf(task, isReviewing(task) ? 'review' : 'vet'));
      else if (task.landing?.stage === 'checking') keys.push(keyOf(task, 'check'));
    }
    return keys;
  }

  // ---- outcomes -----------------------------------------------------------------------------------------------------

  /** What a halt did not let start is nobody's failure: the agent is held, or the run stops as if it had been told to. */
  #unlessHalted(key: string, outcome: Outcome): Outcome {
    if (outcome.status !== 'refused' || outcome.refusal.reason !== 'halted') return outcome;
    const { detail } = outcome.refusal;
    const [step, id] = [key.split('/', 1)[0]!, key.slice(key.indexOf('/') + 1)];
    if (step === 'workspace' || step === 'agent' || step === 'review') {
      const task = this.#tasks.get(id)!;
      const agent = step === 'review' ? this.#active.spec.reviewer!.name : lastAttempt(task).agent;
      this.#hold([...new Set([...(this.#active.held ?? []), `agent/${agent}`])]);
      this.#putTask({ ...task, state: step === 'review' ? 'ready' : 'preparing' }); // no program began
    } else this.#stop('killed', detail, step !== 'baseline' && step !== 'probe'); // new work is refused while REDUCING too
    return { status: 'cancelled', detail };
  }

  #onOutcome(key: string, fence: number, outcome: Outcome): void {
    if (key === 'baseline') return this.#onBaseline(fence, outcome as Outcome<work.BaselineResult>);
    if (key === 'remeasure') return this.#onRemeasured(outcome as Outcome<work.BaselineResult>);
    const slash = key.indexOf('/');
    const step = key.slice(0, slash);
    if (step === 'discard') return;
    if (step === 'probe') return this.#onProbe(key.slice(slash + 1), fence, outcome as Outcome<work.ProbeResult>);
    const task = this.#tasks.get(key.slice(slash + 1));
    assert(task, `an outcome came for the unknown task ${key}`);
    if (fence !== task.step) return this.#effects.measure('skein_work_stale_outcomes_total', 1);
    switch (step as Step) {
      case 'workspace':
        return this.#onWorkspace(task, outcome as Outcome<work.WorkspaceResult>);
      case 'agent':
        return this.#onAgent(task, outcome as Outcome<work.AgentResult>);
      case 'take':
        return this.#onTake(task, outcome as Outcome<work.TakeResult | null>);
      case 'vet':
        return this.#onVet(task, outcome as Outcome<work.VetResult>);
      case 'review':
        return this.#onReviewer(task, outcome as Outcome<work.ReviewerResult>);
      case 'compose':
        return this.#onCompose(task, outcome as Outcome<work.ComposeResult>);
      case 'check':
        return this.#onCheck(task, outcome as Outcome<work.CheckResult>);
      case 'land':
        return this.#onLand(task, outcome as Outcome<work.LandResult>);
      default:
        unreachable(step as never);
    }
  }

  #onBaseline(fence: number, outcome: Outcome<work.BaselineResult>): void {
    const run = this.#active;
    const retryable = outcome.status === 'failed' && outcome.retryable;
    if (outcome.status === 'done') {
      const phase = run.phase === 'baseline' ? 'working' : run.phase;
      const { red: told, ...baseline } = outcome.value;
      this.#putRun({ ...run, phase, baseline });
      const found = [...this.#tasks.values()].some(({ spec }) => spec.given) ? [] : redTasks(baseline, told ?? []);
      const joined = this.#join(found);
      const red = outcome.value.verdicts.filter((verdict) => verdict.status !== 'green').map((verdict) => verdict.check);
      this.#effects.audit({
        kind: 'decision',
        body: {
          run: run.spec.run,
          baseline: outcome.value.blob.sha256,
          red,
          serial: outcome.value.serial,
          ...joined,
        },
      });
    } else if (run.phase === 'draining') {
      this.#settle('stopped');
    } else if (fence % BASELINE_FENCES < (outcome.status === 'cancelled' ? INTERRUPTIONS_MAX : retryable ? ERRORS_MAX : 0)) {
      this.#startBaseline(fence + 1);
    } else {
      this.#putRun({ ...run, reason: 'baseline-failed', detail: wordsOf(outcome) });
      this.#settle('finished');
    }
  }

  /** Nothing is checked or landed until the checks have run on the tip. */
  #remeasure(tipTree: string | undefined): void {
    const run = this.#active;
    const due = { state: 'due', fence: run.remeasure?.fence ?? 0 } as const;
    const remeasure = run.remeasure?.state === 'running' ? run.remeasure : due;
    this.#putRun({ ...run, ...(tipTree === undefined ? {} : { tipTree }), remeasure });
  }

  #onRemeasured(outcome: Outcome<work.BaselineResult>): void {
    const run = this.#active;
    const { fence, tip } = run.remeasure!;
    // A landing that a crash had cut off finished meanwhile.
    if (tip !== run.tip) return this.#putRun({ ...run, remeasure: { state: 'due', fence } });
    if (outcome.status === 'done') {
      this.#putRun({ ...run, tipBaseline: measured(outcome.value), remeasure: { state: 'done', fence } });
      return this.#effects.audit({
        kind: 'decision',
        body: { run: run.spec.run, tip: run.tip, baseline: outcome.value.blob.sha256 },
      });
    }
    this.#putRun({ ...run, remeasure: { state: 'due', fence } });
    if (outcome.status !== 'cancelled')
      this.#stop('landing-refused', `the checks could not run on ${run.tip}: ${wordsOf(outcome)}`, false);
  }

  #onWorkspace(task: TaskRecord, outcome: Outcome<work.WorkspaceResult>): void {
    if (outcome.status !== 'done') return this.#attemptNotMade(task, outcome);
    // While draining, an attempt that has not begun yet does not begin.
    if (this.#active.phase !== 'working')
      return this.#attemptNotMade(task, { status: 'cancelled', detail: 'the run stopped before the agent began' });
    const payload = agentPayload(this.#active, task, outcome.value);
    this.#perform(
      { ...task, state: 'working', workspace: payload.workspace, session: payload.session, errors: 0, metered: null },
      'agent',
      'work.agent',
      'once',
      payload,
    );
  }

  #onAgent(task: TaskRecord, outcome: Outcome<work.AgentResult>): void {
    if (outcome.status !== 'done') return this.#attemptNotMade(task, outcome);
    const { value } = outcome;
    const attempt = lastAttempt(task);
    const cost = this.#charge(task, spendingOf(value));
    const said =
      value.said === undefined ? {} : { said: value.said.slice(-share(task.spec, SAID_MAX)).replace(/^[\uDC00-\uDFFF]/, '') };
    const cut = { ...withAttempt(task, { ...attempt, ...said }), session: value.session ?? task.session };
    const touched: work.Violation[] = value.touched.map((detail) => ({ rule: 'repository-touched', detail }));
    const violations = [...touched, ...(value.violations ?? [])];
    if (value.provider !== undefined && violations.length === 0)
      return this.#interrupt(cut, cost, this.#providerRefused(attempt.agent, value.provider));
    this.#rateLimits.served(attempt.agent, this.#now);
    if (value.over !== undefined && value.over.scope !== 'attempt') {
      // Others used it up with this one: it is cut short, which is no failure of its own.
      const detail = wordsOfOver(value.over, this.#active.spec.run);
      this.#stop('limit', detail, false);
      return violations.length === 0
        ? this.#interrupt(cut, cost, detail)
        : this.#attemptNotMade(task, { status: 'cancelled', detail }, cost);
    }
    const failure = violations.length > 0 ? failureText({ violations }) : wordsOfEnding(value, this.#active.spec.run);
    const over = value.over === undefined ? {} : { over: value.over };
    const where = value.machine === undefined ? {} : { machine: value.machine };
    const known = { cost, durationMs: value.durationMs, violations, failure };
    const next = withAttempt(task, { ...attempt, ...known, ...where, ...over, ...said });
    this.#take({ ...next, session: value.session, metered: null });
  }

  /** Waits out a short rate limit, and stops the run for anything else. Returns what the task shows meanwhile. */
  #providerRefused(agent: string, { kind, message, retryAfterMs }: work.ProviderRefusal): string {
    const until = kind === 'rate-limit' ? this.#rateLimits.refused(agent, retryAfterMs, this.#now) : null;
    if (until !== null) {
      this.#effects.timer(`rate-limit/${agent}`, until);
      return `rate limit, retrying in ${Math.ceil((until - this.#now) / 1000)} s: ${message}`;
    }
    const what = { login: 'could not log in', quota: 'has no quota left', 'rate-limit': 'is rate-limited for too long' }[kind];
    const detail = `agent ${agent} ${what}: ${message}`;
    this.#stop(kind === 'login' ? 'login' : 'quota', detail, false);
    return detail;
  }

  /** The agent was cut short through no fault of its own. Its edits and its session are kept for the next attempt. */
  #interrupt(task: TaskRecord, cost: number | null, detail: string): void {
    const attempt = { ...lastAttempt(task), outcome: 'interrupted' as const, endedAt: this.#now, failure: '', cost };
    // Rivals all start from one base, and a recording is played from its beginning.
    const resumable = !this.#rivalled(task) && agentNamed(this.#active.spec, attempt.agent)?.kind !== 'recorded';
    const next = { ...withAttempt(task, { ...attempt, resumable }), detail: clip(detail, DETAIL_MAX), metered: null };
    if (resumable) return this.#take(next);
    this.#discard(next);
    this.#putTask({ ...next, state: 'ready', workspace: null });
  }

  /** The edits of an interrupted attempt were taken, or are lost: then its session no longer matches the files. */
  #onKept(task: TaskRecord, taken: work.TakeResult | null): void {
    const usable = taken !== null && !hasSecret(taken.violations);
    const edits =
      usable && taken.filesTotal > 0
        ? { change: taken.commit, patch: taken.patch, files: taken.files.slice(0, FILES_IN_RECORD), filesTotal: taken.filesTotal }
        : {};
    const next = withAttempt(task, { ...lastAttempt(task), ...edits, resumable: usable });
    this.#discard(next);
    this.#putTask({ ...next, state: 'ready', errors: 0, workspace: null, session: usable ? task.session : null });
  }

  #take(task: TaskRecord): void {
    const payload = takePayload(this.#active, [...this.#tasks.values()], task);
    this.#perform({ ...task, state: 'taking' }, 'take', 'work.take', 'idempotent', payload);
  }

  /** What nobody reported counts at the declared price, or as unknown; never as nothing. Answers what was counted. */
  #charge(
    task: TaskRecord,
    { cost: reported, tokens, durationMs, over, machine }: Spending,
    reviewer?: work.AgentSpec,
  ): number | null {
    const { fence, agent: author } = lastAttempt(task);
    const agent = reviewer?.name ?? author;
    const run = this.#active;
    const declared = (reviewer ?? agentNamed(run.spec, agent))?.attemptPrice ?? null;
    const cost = reported ?? declared;
    const before = run.used?.[agent] ?? { cost: 0, tokens: 0 };
    const used = { ...run.used, [agent]: sum(before, { cost: cost ?? 0, tokens: tokens ?? 0 }) };
    this.#putRun({ ...run, spent: run.spent + (cost ?? 0), unknownCosts: run.unknownCosts + (cost === null ? 1 : 0), used });
    const subject = reviewer === undefined ? { task: task.spec.id } : { reviewed: task.spec.id };
    const known = { run: run.spec.run, ...subject, agent, fence, cost: reported, declared, tokens, durationMs };
    const where = machine === undefined ? {} : { machine };
    this.#effects.audit({ kind: 'cost', body: { ...known, ...where, ...(over === undefined ? {} : { over: { ...over } }) } });
    const { costMax } = run.spec.limits;
    if (costMax !== null && cost === null)
      this.#stop('budget', `agent ${agent} reported no cost and no price is declared for it, but the run has a money cap`, false);
    else if (costMax !== null && run.spent + cost! > costMax) this.#stop('budget', 'the money cap was passed', false);
    return cost;
  }

  #onTake(task: TaskRecord, outcome: Outcome<work.TakeResult | null>): void {
    if (outcome.status !== 'done') {
      // The agent's work is done and paid for, and still lies in its workspace.
      if (this.#active.cancelling) return this.#putTask({ ...task, state: 'ready' });
      const errors = task.errors + 1;
      const again = outcome.status === 'cancelled' || (outcome.status === 'failed' && outcome.retryable);
      if (again && errors < ERRORS_MAX) return this.#take({ ...task, errors });
      return lastAttempt(task).resumable === true ? this.#onKept(task, null) : this.#attemptNotMade(task, outcome);
    }
    if (lastAttempt(task).resumable === true) return this.#onKept(task, outcome.value);
    if (outcome.value === null)
      return this.#attemptNotMade(task, { status: 'unknown', detail: 'what its agent did is gone with its workspace' });
    const attempt = lastAttempt(task);
    if (attempt.failure === '') this.#failing.worked(attempt.agent);
    const { commit, files, filesTotal, patch, altersChecks = false } = outcome.value;
    const review = boundedReasons(outcome.value.review ?? []);
    const unattended = this.#competes(task) ? review.filter(({ kind }) => !isAllowed(this.#active, task.spec, kind)) : [];
    const screened = [...outcome.value.violations, ...asViolations(unattended)];
    // An agent that could not work changed nothing: how it ended says more than that.
    const found = attempt.failure === '' ? screened : screened.filter((one) => one.rule !== 'empty-change');
    const violations = [...attempt.violations, ...found].slice(0, VIOLATIONS_MAX);
    const taken: AttemptRecord = {
      ...attempt,
      change: hasSecret(violations) ? null : commit, // no report shows it and no retry starts from it
      review,
      altersChecks,
      patch,
      files: files.slice(0, share(task.spec, FILES_IN_RECORD)),
      filesTotal,
      violations,
    };
    const next = withAttempt(task, taken);
    if (mayHaveNothing(task.spec) && attempt.failure === '' && violations.length > 0 && onlyEmpty(violations))
      return this.#nothing(next, taken);
    if (violations.length > 0 || attempt.failure !== '') {
      const refused = found.length > 0 ? failureText({ violations: found }) : '';
      const failure = [attempt.failure, refused].filter((part) => part !== '').join('\n\n');
      // A program that failed and changed nothing is told by its own words: that nothing changed follows from them.
      if (attempt.failure !== '' && onlyEmpty(violations))
        return this.#attemptFailed(next, taken, 'agent-failed', [], attempt.failure);
      return this.#attemptFailed(next, taken, 'refused', violations, failure);
    }
    const payload = vetPayload(this.#active, task, outcome.value);
    this.#perform({ ...next, state: 'vetting' }, 'vet', 'work.vet', 'idempotent', payload);
  }

  #onVet(task: TaskRecord, outcome: Outcome<work.VetResult>): void {
    const attempt = lastAttempt(task);
    if (outcome.status === 'refused' && outcome.refusal.reason === 'denied') {
      const violations: work.Violation[] = [{ rule: 'forbidden', detail: outcome.refusal.detail }];
      return this.#attemptFailed(task, attempt, 'refused', violations, failureText({ violations }));
    }
    if (outcome.status !== 'done') {
      // The workspace still holds what the agent did: it is taken and vetted again, in the next sitting when this one is over.
      const stopped = outcome.status === 'cancelled';
      const errors = task.errors + (stopped ? 0 : 1);
      const interruptions = task.interruptions + (stopped ? 1 : 0);
      const again = stopped ? interruptions < INTERRUPTIONS_MAX : outcome.status === 'failed' && outcome.retryable;
      if (!again || errors >= ERRORS_MAX) return this.#attemptNotMade(task, outcome);
      return this.#putTask({ ...task, state: 'ready', detail: wordsOf(outcome), errors, interruptions });
    }
    const vet = outcome.value;
    const vetted: AttemptRecord = { ...attempt, vet: vetOf(task.spec, vet) };
    const next = { ...withAttempt(task, vetted), errors: 0 };
    if (vet.violations.length > 0) {
      const failure = vet.failure === '' ? failureText({ violations: vet.violations }) : vet.failure;
      return this.#attemptFailed(next, vetted, 'refused', vet.violations, failure);
    }
    if (task.spec.judge.length > 0 && closes(vetted) === 0) return this.#nothing(next, vetted);
    this.#discard(next);
    if (this.#active.spec.reviewer !== undefined && !this.#competes(task) && !isAllowed(this.#active, task.spec, 'reviewer'))
      return this.#putTask({
        ...next,
        state: 'ready',
        detail: 'waiting for the reviewer',
        workspace: null,
        reviewer: { budget: null },
      });
    if (!this.#rivalled(task)) return this.#enqueue(next, vetted);
    const candidate = { ...vetted, outcome: 'candidate' as const, endedAt: this.#now };
    this.#turnOver(withAttempt(next, candidate));
  }

  #startReviewer(task: TaskRecord, budget: number | null): void {
    const { reviewer } = this.#active.spec;
    const payload = reviewerPayload(this.#active, task, budget);
    const next: TaskRecord = {
      ...task,
      step: task.step + 1,
      state: 'vetting',
      detail: `${reviewer!.name} is reviewing it`,
      reviewer: { budget },
      metered: null,
    };
    this.#putTask(next);
    const scopes = agentScopes(reviewer!);
    this.#effects.perform(keyOf(next, 'review'), {
      name: 'work.review',
      kind: 'once',
      payload,
      fence: next.step,
      attempt: 1,
      deadline: null,
      scopes,
    });
  }

  /** A reviewer can only hold a change. One that gives no clear answer holds it too. */
  #onReviewer(reviewed: TaskRecord, outcome: Outcome<work.ReviewerResult>): void {
    const reviewer = this.#active.spec.reviewer!;
    const stopped = outcome.status === 'cancelled' || outcome.status === 'unknown';
    const began = isReviewing(reviewed) && (stopped || reviewed.metered != null);
    const interrupted = began ? interruptedSpending(reviewer, reviewed.metered, reviewed.reviewer!.budget) : null;
    const spending = outcome.status === 'done' ? spendingOf(outcome.value) : interrupted;
    const cost = spending === null ? 0 : (this.#charge(reviewed, spending, reviewer) ?? 0);
    const last = lastAttempt(reviewed);
    const task = withAttempt(reviewed, { ...last, reviewCost: Math.max(last.reviewCost ?? 0, cost) });
    const later: TaskRecord = { ...task, state: 'ready', reviewer: { budget: null }, metered: null };
    if (outcome.status === 'done') {
      const { provider, over } = outcome.value;
      if (provider !== undefined)
        return this.#putTask({ ...later, detail: clip(this.#providerRefused(reviewer.name, provider), DETAIL_MAX) });
      this.#rateLimits.served(reviewer.name, this.#now);
      if (over !== undefined && over.scope !== 'attempt') {
        const detail = wordsOfOver(over, this.#active.spec.run);
        this.#stop('limit', detail, false);
        return this.#putTask({ ...later, detail });
      }
    } else if (stopped) {
      const interruptions = task.interruptions + (began && !this.#limitReached ? 1 : 0);
      if (interruptions < INTERRUPTIONS_MAX) return this.#putTask({ ...later, interruptions, detail: wordsOf(outcome) });
    }
    const hold = outcome.status === 'done' ? outcome.value.hold : `it could not run: ${wordsOf(outcome)}`;
    const before = lastAttempt(task);
    const own = boundedReasons(hold === null ? [] : [{ kind: 'reviewer', detail: `${reviewer.name}: ${hold}` }]);
    const attempt = { ...before, review: [...(before.review ?? []), ...own] };
    const { fence, change } = attempt;
    this.#effects.audit({
      kind: 'decision',
      body: { run: this.#active.spec.run, task: task.spec.id, fence, change, reviewer: reviewer.name, hold },
    });
    this.#enqueue({ ...withAttempt(task, attempt), reviewer: null, metered: null }, attempt);
  }

  #enqueue(task: TaskRecord, attempt: AttemptRecord): void {
    const position = Math.max(0, ...this.#queue.map((id) => this.#tasks.get(id)!.landing!.position)) + 1;
    this.#queue.push(task.spec.id);
    const landing = newEntry(position, attempt.fence, attempt.change!, attempt.base);
    this.#putTask({ ...task, state: 'queued', detail: '', workspace: null, landing });
  }

  #onCompose(task: TaskRecord, outcome: Outcome<work.ComposeResult>): void {
    const entry = task.landing!;
    if (outcome.status !== 'done') return this.#landingNotMade(task, outcome);
    const { value } = outcome;
    if (value.ok)
      this.#putTask({ ...task, errors: 0, landing: { ...entry, stage: 'composed', commit: value.commit, tree: value.tree } });
    else this.#putTask({ ...task, errors: 0, landing: { ...entry, stage: 'conflicted', conflicts: value.conflicts } });
  }

  #onCheck(task: TaskRecord, outcome: Outcome<work.CheckResult>): void {
    const entry = task.landing!;
    if (outcome.status !== 'done') return this.#landingNotMade(task, outcome);
    if (isStale(this.#active, entry)) return this.#putTask({ ...task, errors: 0, landing: { ...entry, stage: 'composed' } });
    const { violations, failure, verdicts, blob: _blob, review = [], ...rest } = outcome.value;
    const found = { ...rest, review: boundedReasons(review) };
    this.#putTask({
      ...task,
      errors: 0,
      verdicts,
      checkedAs: entry.commit,
      flaky: [...new Set([...(task.flaky ?? []), ...(rest.flaky ?? [])])].slice(0, FLAKY_MAX),
      landing: {
        ...entry,
        found,
        stage: 'checked',
        violations: violations.slice(0, VIOLATIONS_MAX),
        failure: clip(failure, FAILURE_MAX),
      },
    });
  }

  #onLand(task: TaskRecord, outcome: Outcome<work.LandResult>): void {
    if (outcome.status !== 'done') return this.#landingNotMade(task, outcome);
    const run = this.#active;
    // A try cut off by a crash may have moved the branch while this one was looking: then all or some of the batch is there.
    const batch = this.#batchOf(task);
    const { value } = outcome;
    const landed = value.ok ? batch : batch.slice(0, value.landed);
    if (value.ok || landed.length > 0) {
      this.#batchLanded(landed, value.commits ?? landed.map(({ landing }) => landing!.commit));
      // The first of them had landed alone; the others still stand on them.
      if (landed.length < batch.length) this.#notLanded(task, 0);
      return;
    }
    const { found, removed = [] } = value;
    if (found !== null && removed.length > 0) {
      const name = run.spec.branch.replace('refs/heads/', '');
      const ids = `${removed.slice(0, 5).join(', ')}${removed.length > 5 ? ` and ${removed.length - 5} more` : ''}`;
      this.#notLanded(task, 0);
      return this.#stop(
        'landing-refused',
        `the branch ${name} was moved and no longer contains ${ids}; git branch -f ${name} ${run.tip} restores it`,
        false,
      );
    }
    const moved = run.moved + 1;
    if (found === null || moved > MOVED_MAX) {
      const detail =
        found === null
          ? `the branch ${run.spec.branch} was deleted by somebody else; git branch ${run.spec.branch.replace('refs/heads/', '')} ${run.tip} brings it back`
          : `the branch ${run.spec.branch} was moved by somebody else ${moved} times`;
      this.#notLanded(task, 0);
      return this.#stop('landing-refused', detail, false);
    }
    this.#putRun({ ...run, tip: found, moved });
    if (value.tree !== undefined) this.#remeasure(value.tree);
    this.#recompose(0);
  }

  /** What lands by one move of the branch to this task's commit: the queue up to it. */
  #batchOf(task: TaskRecord): TaskRecord[] {
    return this.#queue.slice(0, this.#queue.indexOf(task.spec.id) + 1).map((id) => this.#tasks.get(id)!);
  }

  /** `commits` are the copies with final messages that are on the branch now. */
  #batchLanded(batch: readonly TaskRecord[], commits: readonly string[]): void {
    const last = batch.at(-1)!;
    const { commit: draft, tree, found } = last.landing!;
    const tip = commits[batch.length - 1]!;
    for (const [at, one] of batch.entries()) this.#landed(one, commits[at]!, { verdicts: last.verdicts, checkedAs: tip });
    const run = this.#active;
    const next = found?.next === undefined ? {} : { tipBaseline: advanced(tipBaselineOf(run), found.next, last.verdicts) };
    this.#putRun({ ...run, tipTree: tree, ...next });
    if (found === undefined) this.#remeasure(tree); // its verdict is gone, or an earlier version checked it
    const behind = this.#queued()[0];
    if (behind?.landing!.onto === draft) this.#putTask({ ...behind, landing: { ...behind.landing, onto: tip } });
  }

  /** They are judged again against the new baseline. The verdicts of their trees are cached, so no check runs twice. */
  #dropStaleVerdicts(): void {
    for (const task of this.#queued())
      if (task.landing!.stage === 'checked' && isStale(this.#active, task.landing!))
        this.#putTask({ ...task, landing: { ...task.landing!, stage: 'composed' } });
  }

  #landed(task: TaskRecord, commit: string, { verdicts, checkedAs }: Pick<TaskRecord, 'verdicts' | 'checkedAs'>): void {
    const entry = task.landing!;
    const run = this.#active;
    this.#dequeue(task.spec.id);
    const attempt = { ...attemptOf(task, entry), outcome: 'landed' as const, endedAt: this.#now };
    const own = commit === checkedAs;
    const accepted = own ? acceptedOf(task) : [];
    const verifiedBy = own ? (entry.found?.verifiedBy ?? []) : [];
    const installOnline = attempt.altersChecks === true && mayInstallOnline(run, task.spec, attempt);
    const follow = followUp(task, attempt, (id) => this.#tasks.has(id));
    const attempts = withAttempt(task, attempt).attempts.map((each) =>
      each.outcome === 'candidate' ? { ...each, outcome: 'outscored' as const } : each,
    );
    const over = {
      state: 'landed' as const,
      detail: '',
      landing: null,
      round: null,
      commit,
      accepted,
      verifiedBy,
      installOnline,
    };
    this.#putTask({ ...task, attempts, verdicts, checkedAs: checkedAs ?? null, ...over });
    const joined = follow === null ? {} : this.#join([follow]);
    this.#putRun({ ...run, tip: commit, landed: run.landed + 1 });
    const { agent, fence } = attempt;
    const body = {
      run: run.spec.run,
      task: task.spec.id,
      fence,
      agent,
      landed: commit,
      verifiedBy,
      accepted: asJson(accepted),
      approvedBy: attempt.approval?.by ?? null,
      tree: entry.tree,
      checkedAs: checkedAs ?? null,
      ...joined,
    };
    this.#effects.audit({ kind: 'effect', body });
  }

  /** The branch did not move: the batch is in the queue as before, its last commit checked. */
  #notLanded(last: TaskRecord, errors: number): void {
    for (const one of this.#batchOf(last)) {
      const stage = one.spec.id === last.spec.id ? 'checked' : 'composed';
      this.#putTask({ ...one, errors: stage === 'checked' ? errors : 0, state: 'queued', landing: { ...one.landing!, stage } });
    }
  }

  // ---- what an outcome leads to -------------------------------------------------------------------------------------

  /** The attempt never got to a result: nobody's failure. It starts again under a new fence, within bounds. */
  #attemptNotMade(task: TaskRecord, outcome: Outcome, charged?: number | null): void {
    const last = lastAttempt(task);
    const began = task.state === 'working' && outcome.status !== 'refused';
    const ended = last.durationMs !== null; // before, and what failed came after it
    const { spec } = this.#active;
    const spending = interruptedSpending(agentNamed(spec, last.agent), task.metered, last.budget ?? null);
    const cost = charged !== undefined ? charged : began ? this.#charge(task, spending) : ended ? last.cost : 0;
    const stopped = outcome.status === 'cancelled' || outcome.status === 'unknown';
    const session = task.metered?.session ?? null;
    if (began && stopped && charged === undefined) {
      // A script that is stopped by surprise starts again from a clean tree: it may not expect its own half-done edits.
      if (this.#limitReached) return this.#interrupt({ ...task, session: session ?? task.session }, cost, wordsOf(outcome));
      if (session !== null && task.interruptions + 1 < INTERRUPTIONS_MAX)
        return this.#interrupt({ ...task, session, interruptions: task.interruptions + 1 }, cost, wordsOf(outcome));
    }
    const attempt = { ...last, outcome: 'interrupted' as const, endedAt: this.#now, failure: '', cost };
    this.#discard(task);
    // Where no program began nobody tried; of rivals it still says that they had their turn.
    const next =
      began || ended || this.#rivalled(task) ? withAttempt(task, attempt) : { ...task, attempts: task.attempts.slice(0, -1) };
    const words = wordsOf(outcome);
    const interruptions = task.interruptions + (stopped ? 1 : 0);
    const errors = task.errors + (stopped ? 0 : 1);
    if (isFinal(outcome) || errors >= ERRORS_MAX || interruptions >= INTERRUPTIONS_MAX) {
      if (this.#rivalled(task)) return this.#turnOver({ ...next, errors: 0, interruptions: 0, workspace: null, detail: words });
      const state = outcome.status === 'refused' && outcome.refusal.reason === 'corrupt' ? 'failed' : 'open';
      return this.#giveUp({ ...next, errors, interruptions, workspace: null }, state, words);
    }
    this.#putTask({ ...next, state: 'ready', detail: words, errors, interruptions, workspace: null });
  }

  #attemptFailed(
    task: TaskRecord,
    before: AttemptRecord,
    outcome: AttemptRecord['outcome'],
    violations: readonly work.Violation[],
    failure: string,
  ): void {
    const attempt: AttemptRecord = {
      ...before,
      outcome,
      violations: violations.slice(0, share(task.spec, VIOLATIONS_MAX)),
      failure: clip(failure, share(task.spec, FAILURE_MAX)),
      endedAt: this.#now,
    };
    const tried = withAttempt(task, attempt);
    const rivalled = this.#rivalled(task);
    // Vetting and checks say something about its work; that it worked is known before.
    if (outcome === 'agent-failed') this.#failing.failed(attempt.agent, failure, this.#now);
    const { agents, limits, run } = this.#active.spec;
    const failures = rivalled ? failuresOfRivals(agents, tried) : task.failures + 1;
    const next = { ...tried, failures, landing: null, workspace: null };
    const rules = [...new Set(violations.map((violation) => violation.rule))];
    this.#effects.audit({
      kind: 'decision',
      body: { run, task: task.spec.id, fence: attempt.fence, agent: attempt.agent, refused: rules, failures },
    });
    if (task.workspace !== null) this.#discard(task);
    const detail =
      violations[0] === undefined
        ? clip(failure.split('\n')[0] ?? '', DETAIL_MAX)
        : clip(`${violations[0].rule}: ${violations[0].detail}`, DETAIL_MAX);
    if (rivalled) return task.landing === null ? this.#turnOver({ ...next, detail }) : this.#chooseNext({ ...next, detail });
    if (failures >= limits.attemptsMax) return this.#giveUp(next, 'open', detail);
    this.#putTask({ ...next, state: 'ready', detail });
  }

  /** It looked and has nothing to propose: no failure, and nothing that another try of the same would change. */
  #nothing(task: TaskRecord, before: AttemptRecord): void {
    const next = withAttempt(task, { ...before, outcome: 'nothing', violations: [], endedAt: this.#now });
    if (task.workspace !== null) this.#discard(task);
    const over = { ...next, errors: 0, landing: null, workspace: null };
    if (this.#rivalled(task)) return task.landing === null ? this.#turnOver(over) : this.#chooseNext(over);
    this.#giveUp(over, 'open', NOTHING_FOUND);
  }

  // ---- rivals -------------------------------------------------------------------------------------------------------

  #rivalled(task: TaskRecord): boolean {
    return rivalsOf(this.#active.spec.agents, task.spec).length > 0;
  }

  /** Its candidates are ranked by a program, with no person at hand. */
  #competes(task: TaskRecord): boolean {
    return this.#rivalled(task) || task.spec.judge.length > 0;
  }

  /** The one whose turn it was has ended, in whatever way. */
  #turnOver(task: TaskRecord): void {
    const round = roundOf(this.#active.spec.agents, task);
    const next = { ...task, workspace: null, round: { ...round, left: round.left.slice(1) } };
    if (next.round.left.length > 0) return this.#putTask({ ...next, state: 'ready' });
    this.#chooseNext(next);
  }

  /** The best candidate that nobody refused yet; without one, another round for those whom it may help. */
  #chooseNext(task: TaskRecord): void {
    const { agents, limits } = this.#active.spec;
    const best = bestCandidate(task);
    if (best !== null) return this.#enqueue(task, best);
    const left = rivalsAgain(agents, task, limits.attemptsMax, CONFLICTS_MAX);
    const { since } = roundOf(agents, task);
    if (left.length > 0) return this.#putTask({ ...task, state: 'ready', landing: null, round: { base: null, left, since } });
    const found = task.attempts.some(({ outcome, fence }) => fence > since && outcome !== 'nothing');
    this.#giveUp(task, 'open', found && task.detail !== '' ? task.detail : NOTHING_FOUND);
  }

  /** The circuit of this task is open: a senior agent or a person is needed, and all that stands on it waits for that. */
  #giveUp(task: TaskRecord, state: 'open' | 'failed', detail: string): void {
    this.#putTask({ ...task, state, detail, landing: null });
    const lost = new Set([task.spec.id]);
    for (const other of this.#tasks.values()) {
      if (other.state !== 'waiting' || !other.spec.needs.some((id) => lost.has(id))) continue;
      lost.add(other.spec.id);
      this.#putTask({ ...other, state: 'blocked', detail: `needs ${task.spec.id}, which is ${state}` });
    }
  }

  #landingNotMade(task: TaskRecord, outcome: Outcome): void {
    const entry = task.landing!;
    const back: LandingEntry = { ...entry, stage: entry.stage === 'composing' ? 'waiting' : 'composed' };
    const stopped = outcome.status === 'cancelled' || outcome.status === 'unknown';
    const errors = task.errors + (stopped ? 0 : 1);
    if (entry.stage === 'landing' && !stopped && (errors >= ERRORS_MAX || isFinal(outcome))) {
      // The change is verified; what fails is the user's repository, or its policy forbids it. Stop with everything kept rather than blame the task.
      this.#notLanded(task, 0);
      return this.#stop('landing-refused', wordsOf(outcome), false);
    }
    if (entry.stage === 'landing') return this.#notLanded(task, errors);
    if (errors >= ERRORS_MAX || isFinal(outcome)) {
      const at = this.#queue.indexOf(task.spec.id);
      this.#dequeue(task.spec.id);
      const attempt = { ...attemptOf(task, entry), outcome: 'interrupted' as const, endedAt: this.#now };
      const next = withAttempt(task, attempt);
      if (this.#rivalled(task)) this.#chooseNext({ ...next, errors: 0, landing: null, detail: wordsOf(outcome) });
      else this.#giveUp({ ...next, errors }, 'open', wordsOf(outcome));
      return this.#recompose(at);
    }
    this.#putTask({ ...task, errors, state: 'queued', landing: back });
  }

  #queued(): TaskRecord[] {
    return this.#queue.map((id) => this.#tasks.get(id)!);
  }

  #dequeue(id: string): void {
    this.#queue = this.#queue.filter((each) => each !== id);
  }

  /** From this place in the queue on, what changes stood on is no longer there. */
  #recompose(from: number): void {
    for (const id of this.#queue.slice(from)) {
      const task = this.#tasks.get(id)!;
      const entry = task.landing!;
      if (entry.stage === 'composing') this.#effects.cancel(keyOf(task, 'compose'));
      if (entry.stage === 'checking') this.#effects.cancel(keyOf(task, 'check'));
      // A new step: the outcome of what was cancelled belongs to nobody.
      this.#putTask({
        ...task,
        step: task.step + 1,
        state: 'queued',
        landing: newEntry(entry.position, entry.fence, entry.change, entry.base),
      });
    }
  }

  // ---- tasks and probes ---------------------------------------------------------------------------------------------

  /** Tasks that were found join the run behind those it has, as far as there is room. Answers what the ledger says of those that did. */
  #join(tasks: readonly work.TaskSpec[]): { readonly tasks: readonly string[]; readonly asked: string } {
    let order = Math.max(-1, ...[...this.#tasks.values()].map((task) => task.order)) + 1;
    const joining = tasks.slice(0, Math.max(0, TASKS_MAX - this.#tasks.size));
    for (const spec of joining) this.#putTask(newTask(spec, order++));
    return { tasks: joining.map(idOf), asked: hashOfRecords(joining) };
  }

  #onProbe(name: string, fence: number, outcome: Outcome<work.ProbeResult>): void {
    const probe = this.#probes.get(name);
    assert(probe, `an outcome came for the unknown probe ${name}`);
    if (fence !== probe.fence || probe.state !== 'running') return this.#effects.measure('skein_work_stale_outcomes_total', 1);
    const run = this.#active;
    const ended = { ...probe, endedAt: this.#now };
    if (outcome.status !== 'done') {
      const state = !isFinal(outcome) && fence < PROBE_TRIES_MAX * run.sittings ? 'waiting' : 'failed';
      return this.#putProbe({ ...ended, state: run.phase === 'working' ? state : 'waiting', detail: wordsOf(outcome) });
    }
    const { value } = outcome;
    const given = [...this.#tasks.values()].map((task) => task.spec).filter((spec) => spec.given);
    const guests = guestsOf(this.#active.spec.agents, given);
    const { tasks, refused } = admitted(value.tasks, probe.spec.goal, new Set(this.#tasks.keys()), guests);
    const result = recordedResult({ ...value, notes: [...value.notes, ...refused] });
    this.#putProbe({ ...ended, state: 'done', detail: '', result, tasks: tasks.map(idOf) });
    const found = { findings: result.findings.length + result.more, ...this.#join(tasks) };
    this.#effects.audit({ kind: 'decision', body: { run: run.spec.run, probe: name, fence, ...found } });
  }

  #startProbe(): void {
    const { spec, phase, deadline } = this.#active;
    const probes = [...this.#probes.values()];
    const left = deadline - this.#now;
    if (phase !== 'working' || left <= 0 || probes.some(({ state }) => state === 'running')) return;
    if (this.#checking() >= spec.limits.checksMax) return;
    const waiting = (when: work.ProbeSpec['when']): ProbeRecord[] =>
      probes.filter((probe) => probe.state === 'waiting' && probe.spec.when === when);
    const first = waiting('first')[0];
    const last = waiting('last');
    const idle = [...this.#tasks.values()].every((task) => isOver(task.state));
    const probe = first ?? (idle ? last[0] : undefined);
    if (probe === undefined) return;
    const fence = probe.fence + 1;
    // Those that come last share what is left: the first of them must not use up the time of the others.
    const budget = Math.min(probe.spec.timeout, first === undefined ? Math.floor(left / last.length) : left);
    const payload = probePayload(this.#active, probe.spec, fence, budget);
    this.#putProbe({ ...probe, state: 'running', fence, startedAt: this.#now, endedAt: null, detail: '' });
    const key = `probe/${probe.spec.name}`;
    this.#effects.perform(key, { name: 'work.probe', kind: 'idempotent', payload, fence, attempt: 1, deadline: null });
  }

  #checking(): number {
    return this.#queue.filter((id) => this.#tasks.get(id)!.landing!.stage === 'checking').length;
  }

  #discard(task: TaskRecord): void {
    const { fence } = lastAttempt(task);
    const payload: work.DiscardPayload = { run: this.#active.spec.run, task: task.spec.id, fence };
    this.#effects.perform(`discard/${task.spec.id}/${fence}`, {
      name: 'work.discard',
      kind: 'idempotent',
      payload,
      fence,
      attempt: 1,
      deadline: null,
      reduces: true,
    });
  }

  // ---- moving on ----------------------------------------------------------------------------------------------------

  /** Starts everything that may start now, and notices when there is nothing left. Called after every input. */
  #advance(): void {
    const run = this.#run;
    if (run === null || !isActive(run) || run.baseline === null) return; // the baseline's outcome comes first, also for a stop
    if (run.remeasure?.state === 'due' && !run.cancelling && run.reason !== 'landing-refused') {
      const fence = run.remeasure.fence + 1;
      this.#putRun({ ...run, remeasure: { state: 'running', fence, tip: run.tip } });
      this.#startBaseline(fence, 'remeasure');
    }
    if (!isRemeasuring(run)) {
      this.#dropStaleVerdicts();
      this.#decideHead();
      this.#pumpQueue();
    }
    this.#startAttempts();
    this.#startProbe();
    this.#finishIfOver();
  }

  #decideHead(): void {
    const id = this.#queue[0];
    if (id === undefined) return;
    const task = this.#tasks.get(id)!;
    const entry = task.landing!;
    const run = this.#active;
    if (entry.onto !== run.tip) return;
    if (entry.stage === 'conflicted') {
      this.#dequeue(id);
      this.#recompose(0);
      if (entry.conflicts.length === 0) {
        const violations: work.Violation[] = [{ rule: 'empty-change', detail: 'what it changes is on the branch already' }];
        const tried = attemptOf(task, entry);
        if (this.#rivalled(task)) this.#nothing(task, tried);
        else this.#attemptFailed(task, tried, 'refused', violations, failureText({ violations }));
        return this.#decideHead();
      }
      const attempt = { ...attemptOf(task, entry), outcome: 'conflict' as const, endedAt: this.#now };
      const conflicts = task.conflicts + 1;
      const detail = `its change no longer applies: ${entry.conflicts.slice(0, 5).join(', ')}`;
      const next = { ...withAttempt(task, attempt), conflicts, landing: null };
      if (this.#rivalled(task)) this.#chooseNext({ ...next, detail });
      else if (conflicts >= CONFLICTS_MAX) this.#giveUp(next, 'open', detail);
      else this.#putTask({ ...next, state: 'ready', detail });
      return this.#decideHead();
    }
    const green = lastGreen(run, this.#queued());
    if (green !== null) {
      if (run.phase !== 'draining' || run.reason !== 'landing-refused') this.#land(green);
      return;
    }
    if (entry.stage === 'checked') {
      this.#dequeue(id);
      this.#recompose(0);
      const pending = pendingOf(run, task);
      const violations = entry.violations.length > 0 || !this.#competes(task) ? entry.violations : asViolations(pending);
      if (violations.length === 0) this.#holdForReview(task, pending);
      else
        this.#attemptFailed(
          task,
          attemptOf(task, entry),
          'refused',
          violations,
          entry.failure === '' ? failureText({ violations }) : entry.failure,
        );
      return this.#decideHead();
    }
    // What stands on a red commit will be composed again: its check only takes the place of one that finds the bad change.
    const red = this.#queued().findIndex((one) => isRed(run, one));
    if (red >= 0) this.#cancelChecks(red + 1, this.#queue.length);
  }

  /** The change keeps its ref and waits for a person; the task takes no agent meanwhile. */
  #holdForReview(task: TaskRecord, reasons: readonly work.ReviewReason[]): void {
    const attempt = { ...attemptOf(task, task.landing!), outcome: 'held' as const, endedAt: this.#now };
    const { fence, agent, change } = attempt;
    const detail = clip(`${reasons[0]!.kind}: ${reasons[0]!.detail}`, DETAIL_MAX);
    this.#putTask({ ...withAttempt(task, attempt), state: 'held', detail, needsReview: reasons, landing: null });
    this.#effects.audit({
      kind: 'decision',
      body: { run: this.#active.spec.run, task: task.spec.id, fence, agent, change, held: asJson(reasons) },
    });
  }

  #land(last: TaskRecord): void {
    const { spec, tip } = this.#active;
    const entry = last.landing!;
    const chain = chainOf(this.#active, this.#batchOf(last));
    const batch = this.#batchOf(last).map(({ spec: { id } }) => id);
    this.#cancelChecks(0, batch.length);
    for (const id of batch) {
      const task = this.#tasks.get(id)!;
      this.#putTask({ ...task, state: 'landing', landing: { ...task.landing!, stage: 'landing' } });
    }
    const { repository, branch, run } = spec;
    const task = this.#tasks.get(last.spec.id)!;
    const payload = {
      run,
      repository,
      task: last.spec.id,
      fence: entry.fence,
      branch,
      expected: tip,
      commit: entry.commit,
      chain,
    };
    this.#perform(task, 'land', 'work.land', 'idempotent', payload);
  }

  /** Ends the checks of these places in the queue: nobody needs their verdicts any more. */
  #cancelChecks(from: number, to: number): void {
    for (const id of this.#queue.slice(from, to)) {
      const task = this.#tasks.get(id)!;
      if (task.landing!.stage !== 'checking') continue;
      this.#effects.cancel(keyOf(task, 'check'));
      // A new step: the outcome of what was cancelled belongs to nobody.
      this.#putTask({ ...task, step: task.step + 1, landing: { ...task.landing!, stage: 'composed' } });
    }
  }

  #pumpQueue(): void {
    const { cancelling, tip } = this.#active;
    if (cancelling) return;
    let onto = tip;
    for (const id of this.#queue) {
      const task = this.#tasks.get(id)!;
      const entry = task.landing!;
      if (entry.stage === 'waiting') this.#compose(task, onto);
      if (entry.commit === '') break; // what comes after it needs its commit first
      onto = entry.commit;
    }
    this.#startChecks();
  }

  #compose(task: TaskRecord, onto: string): void {
    const payload = composePayload(this.#active, task, onto, this.#now);
    const composing = { ...task, landing: { ...task.landing!, stage: 'composing' as const, onto } };
    this.#perform(composing, 'compose', 'work.compose', 'idempotent', payload);
  }

  #startChecks(): void {
    const run = this.#active;
    let places = run.spec.limits.checksMax - this.#checking();
    for (const probe of this.#probes.values()) if (probe.state === 'running') places -= 1;
    if (places <= 0 || this.#queue.length === 0) return;
    const risk = riskOf(this.#tasks.values());
    for (; places > 0; places--) {
      // What is landing is decided; the batch after it stands on it.
      const queue = this.#queued();
      const batch = queue.filter(({ landing }) => landing!.stage !== 'landing');
      const at = nextCheck(batch.map((task) => linkOf(run, task, risk)));
      if (at === null) return;
      const task = batch[at]!;
      const payload = checkPayload(run, [...this.#tasks.values()], queue, task);
      const { found: _earlier, ...entry } = task.landing!;
      const early = payload.installOnline !== true && waitsForInstall(queue, task);
      const landing = { ...entry, stage: 'checking' as const, against: payload.baseline.sha256, early };
      this.#perform({ ...task, landing }, 'check', 'work.check', 'idempotent', payload);
    }
  }

  #startAttempts(): void {
    const run = this.#active;
    const gated = gatedTasks(run, this.#tasks.values());
    for (const task of this.#tasks.values()) {
      if (task.state !== 'waiting' && task.state !== 'ready') continue;
      if (nextTry(this.#agentsFor(task), task) === null) {
        this.#giveUp(task, 'open', 'no agent was given for it');
        continue;
      }
      if (task.attempts.length >= ATTEMPTS_MAX && task.reviewer == null && !isTaken(task)) {
        this.#giveUp(task, 'failed', `it has had ${ATTEMPTS_MAX} attempts, the limit for one task: give it to a new run`);
        continue;
      }
      if (task.state === 'ready') continue;
      const needs = task.spec.needs.map((id) => this.#tasks.get(id)!);
      const lost = needs.find((need) => need.state === 'open' || need.state === 'failed' || need.state === 'blocked');
      if (lost !== undefined)
        this.#putTask({ ...task, state: 'blocked', detail: `needs ${lost.spec.id}, which is ${lost.state}` });
      else if (!gated.has(task.spec.id) && needs.every((need) => need.state === 'landed'))
        this.#putTask({ ...task, state: 'ready' });
    }
    if (run.phase !== 'working' || this.#now >= run.deadline || this.#now < this.#startsAt) return;
    const agentsMax = run.spec.limits.agentsMax + (run.spec.limits.agentsElsewhere ?? 0);
    let [busy, ready] = [0, 0];
    const atWork = new Map<string, number>();
    /** Of each agent, and under null of the reviewer; anew after every start. */
    const money = new Map<string | null, Allotment>();
    for (const task of this.#tasks.values()) {
      if (task.state === 'ready') ready += 1;
      if (!isBusy(task)) continue;
      busy += 1;
      count(atWork, isReviewing(task) ? run.spec.reviewer!.name : lastAttempt(task).agent);
    }
    for (const task of this.#tasks.values()) {
      if (busy >= agentsMax) return;
      if (task.state !== 'ready') continue;
      if (isTaken(task)) {
        this.#take(task);
        busy += 1;
        continue;
      }
      const reviews = task.reviewer != null;
      if (this.#waits(task)) continue;
      const agent = reviews ? run.spec.reviewer!.name : nextTry(this.#agentsFor(task), task)!.agent;
      if (this.#rateLimits.isWaiting(agent, this.#now)) continue;
      const placesMax = run.spec.limits.agents?.find(({ name }) => name === agent)?.atOnce ?? busy + 1;
      if ((atWork.get(agent) ?? 0) >= placesMax) continue;
      const places = Math.min(ready, agentsMax - busy);
      const payer = reviews ? null : agent;
      const allotted = money.get(payer) ?? allot(run, [...this.#tasks.values()], agent, places, reviews);
      money.set(payer, allotted);
      if (allotted.kind === 'wait') continue;
      if (allotted.kind === 'over' && allotted.over.scope === 'run' && allotted.over.what === 'cost')
        return this.#stop('budget', `the next attempt (${task.spec.id}) would go over the money cap`, false);
      const over = allotted.kind === 'over' ? allotted.over : (timeUsedUp(run, agent, this.#now) ?? usedUp(run, agent));
      if (over !== null) return this.#stop('limit', wordsOfOver(over, run.spec.run), false);
      const failing = this.#failing.ask(agent, this.#now);
      if (failing === 'give up') return this.#stop('agent-failing', this.#failing.words(agent), false);
      if (failing !== null) {
        this.#effects.timer('again', failing);
        continue;
      }
      const budget = allotted.kind === 'go' ? allotted.budget : null;
      if (reviews) this.#startReviewer(task, budget);
      else this.#startAttempt(task, budget);
      money.clear();
      ready -= 1;
      busy += 1;
      count(atWork, agent);
    }
  }

  /** Whether the agent whose turn it is may start nothing now. */
  #waits(task: TaskRecord): boolean {
    if (task.reviewer != null) return isHeld(this.#active, this.#active.spec.reviewer!);
    const next = nextTry(this.#agentsFor(task), task);
    const agent = this.#active.spec.agents.find(({ name }) => name === next?.agent);
    return agent !== undefined && isHeld(this.#active, agent);
  }

  /** What was found goes to nobody who was asked for a task of a person. */
  #agentsFor(task: TaskRecord): readonly work.AgentSpec[] {
    const agents = freeFor(this.#active, this.#active.spec.agents, task.spec);
    if (task.spec.given || task.spec.rivals.length > 0) return agents;
    const free = new Set(
      guestsOf(
        agents,
        [...this.#tasks.values()].map(({ spec }) => spec).filter(({ given }) => given),
      ),
    );
    return agents.filter(({ name, only }) => only !== null || free.has(name));
  }

  #startAttempt(task: TaskRecord, budget: number | null): void {
    const run = this.#active;
    const { spec, tip, tipBaseline } = run;
    const fence = task.fence + 1;
    const { agent, tier, again } = nextTry(this.#agentsFor(task), task)!;
    const rivalled = this.#rivalled(task);
    const round = rivalled ? roundOf(spec.agents, task) : null;
    const base = round?.base ?? tip;
    const before = task.attempts.at(-1);
    const resumed = before?.resumable === true ? before : null;
    const from = (resumed ?? again)?.change ?? null;
    const baseline = base === tip ? tipBaseline?.blob : before?.baseline;
    const attempt = {
      ...newAttempt({ fence, agent, base, tier, budget }, this.#now),
      ...(baseline === undefined ? {} : { baseline }),
    };
    // A session belongs to the agent that began it.
    const session = (resumed !== null || (tier === 2 && !rivalled)) && before?.agent === agent ? task.session : null;
    const attempts = [...slim(task), attempt];
    const next: TaskRecord = {
      ...task,
      fence,
      attempts,
      session,
      round: round && { ...round, base },
      state: 'preparing',
      detail: '',
    };
    this.#perform(
      next,
      'workspace',
      'work.workspace',
      'idempotent',
      workspacePayload(run, [...this.#tasks.values()], next, from),
    );
  }

  #finishIfOver(): void {
    const run = this.#active;
    const ending = endingOf(run, [...this.#tasks.values()], [...this.#probes.values()], (task) => this.#waits(task));
    if (ending === null) return;
    if (ending === 'halted') {
      this.#stop('killed', clip(`what is left is for agents that are halted: ${(run.held ?? []).join(', ')}`, DETAIL_MAX), false);
      return this.#settle('stopped');
    }
    this.#putRun({ ...run, reason: ending.reason, detail: ending.detail });
    this.#settle(ending.phase);
  }

  #settle(phase: 'stopped' | 'finished'): void {
    const run = { ...this.#active, phase, endedAt: this.#now, cancelling: false };
    this.#putRun(run);
    this.#effects.timer('deadline', null);
    this.#effects.timer('again', null);
    const body = {
      run: run.spec.run,
      phase,
      reason: run.reason,
      tip: run.tip,
      landed: run.landed,
      spent: run.spent,
      unknownCosts: run.unknownCosts,
      // Nothing changes them until the next sitting.
      records: hashOfRecords([run, ...this.#tasks.values(), ...this.#probes.values()]),
    };
    this.#effects.audit({ kind: 'checkpoint', body });
  }

  // ---- records ------------------------------------------------------------------------------------------------------

  get #active(): RunRecord {
    assert(this.#run, 'there is no run');
    return this.#run;
  }

  /** The run stops in a way that the user planned for, so `resume` continues what is cut short. */
  get #limitReached(): boolean {
    const { reason, cancelling, deadline } = this.#active;
    return LIMIT_REASONS.has(reason) || (cancelling && this.#now >= deadline);
  }

  get #now(): Millis {
    return this.#context!.now;
  }

  get #effects(): Effects {
    return this.#out!;
  }

  #putRun(run: RunRecord): void {
    this.#run = run;
    this.#effects.put('run', run.spec.run, run as unknown as Json);
  }

  #putTask(whole: TaskRecord): void {
    const task = fitted(whole);
    this.#tasks.set(task.spec.id, task);
    this.#effects.put('task', task.spec.id, task as unknown as Json);
  }

  #putProbe(probe: ProbeRecord): void {
    this.#probes.set(probe.spec.name, probe);
    this.#effects.put('probe', probe.spec.name, probe as unknown as Json);
  }

  #perform<N extends keyof work.WorkActivities>(
    task: TaskRecord,
    step: Step,
    name: N,
    kind: 'idempotent' | 'once',
    payload: work.WorkActivities[N][0],
  ): void {
    const next = { ...task, step: task.step + 1 };
    this.#putTask(next);
    // A halt of an agent stops its programs; what it had finished is the run's. While the run is REDUCING that still lands.
    const starts = step === 'workspace' || step === 'agent';
    const agent = this.#active.spec.agents.find((each) => each.name === task.attempts.at(-1)?.agent);
    const terms = starts ? { scopes: agent === undefined ? [] : agentScopes(agent) } : ({ reduces: true } as const);
    this.#effects.perform(keyOf(next, step), { name, kind, payload, fence: next.step, attempt: 1, deadline: null, ...terms });
  }
}

const LIMIT_REASONS: ReadonlySet<RunRecord['reason']> = new Set(['time', 'limit', 'budget', 'quota', 'login']);
/** Stops whose detail says what the user has to do; a later stop does not replace it. */
const EXPLAINED: ReadonlySet<RunRecord['reason']> = new Set(['landing-refused', 'quota', 'login']);
const NOTHING_FOUND = 'no agent found a change that closes anything';

function asJson(reasons: readonly work.ReviewReason[]): Json {
  return reasons.map(({ kind, detail }) => ({ kind, detail }));
}

function keyOf(task: TaskRecord, step: Step): string {
  return `${step}/${task.spec.id}`;
}
