/**
 * Converts the difference between two committed states of a run (`RunView`) into JSON events, which
 * go to stderr when it is not a terminal.
 */
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import type { Prepared, RunNews, RunView } from '../../../features/runs/index.ts';
import type { work } from '../../../features/runs/contracts/index.ts';
import { READY } from '../../../features/runs/contracts/stored-names.ts';
import { taskContent } from '../../../features/runs/verdict/evidence-display.ts';
import { completionText } from '../../../features/runs/contracts/completion.ts';
import type { AgentStep } from '../../shared/agent-activity.ts';
import { byNumber, newlySentBack } from '../../shared/attempt-text.ts';
import type { RunEvent } from '../../shared/schema.ts';
import {
  maxAttemptCount,
  findingDocument,
  verdictDocument,
  conflictField,
} from '../../shared/summary.ts';
import { iso } from '../../shared/iso-time.ts';
import { evidenceStepText } from '../../shared/summary-text.ts';
import { usageLimitDocument } from '../../shared/usage-limits.ts';
import { shownCostLimit } from '../../../features/runs/plan/cost-limits.ts';

/** Removes the fields that `eventWriter` adds, separately from each member of a union. */
type WithoutHeader<T> = T extends unknown ? Omit<T, 'schema' | 'seq' | 'at' | 'run'> : never;
export type EventBody = WithoutHeader<RunEvent>;

/**
 * Returns a function that writes events as JSON lines, numbered by `seq` without gaps within this
 * process.
 */
export function eventWriter(
  write: (line: string) => void,
  now: () => number,
): (run: string | null, body: EventBody) => void {
  let seq = 0;
  return (run, body) => {
    const { type, ...rest } = body;
    write(
      `${JSON.stringify({ schema: 'skein.run-event.v1', seq: seq++, at: iso(now()), run, type, ...rest })}\n`,
    );
  };
}

export function planEvent(prepared: Prepared): EventBody {
  const { limits, tasks, sandbox } = prepared.spec;
  return {
    type: 'plan',
    tasks: tasks.length,
    agentsAtOnce: prepared.plan.agentsAtOnce,
    attemptsMost: maxAttemptCount(prepared),
    minutesMost: limits.wallTime / 60_000,
    costCap: shownCostLimit(limits) ?? 'unknown',
    sandbox,
  };
}

/**
 * Converts `RunNews` into an event. News is a check's verdict or a probe's finding that the run
 * reports at once, before it is committed.
 */
export function newsEvent(news: Exclude<RunNews, { kind: 'progress' }>): EventBody {
  return news.kind === 'verdict'
    ? { type: 'verdict', verdict: verdictDocument(news.verdict) }
    : { type: 'finding', probe: news.probe, finding: findingDocument(news.finding) };
}

/**
 * Merges the agents' steps, such as tool calls, into `events`. A step goes directly after the
 * `attempt-started` event of its attempt. If `events` has no such event, because the attempt
 * started earlier, the step goes first.
 */
export function withSteps(events: readonly EventBody[], steps: readonly AgentStep[]): EventBody[] {
  const attemptKey = ({ task, fence: attemptNumber }: { task: string; fence: number }): string =>
    `${attemptNumber}/${task}`;
  const stepsAfterStart = new Map(
    events.flatMap((event) =>
      event.type === 'attempt-started' ? [[attemptKey(event), [] as EventBody[]]] : [],
    ),
  );
  const leadingSteps: EventBody[] = [];
  for (const step of steps) {
    (stepsAfterStart.get(attemptKey(step)) ?? leadingSteps).push({ type: 'agent', ...step });
  }
  return leadingSteps.concat(
    events.flatMap((event) =>
      event.type === 'attempt-started'
        ? [event, ...stepsAfterStart.get(attemptKey(event))!]
        : [event],
    ),
  );
}

/** The alerts that were recorded since `before`, oldest first. */
export function newAlerts(
  before: RunView['run'] | undefined,
  after: RunView['run'],
): readonly work.AlertRecord[] {
  const known = new Set(before?.alerts);
  const seen = new Set([...known].map(({ rule, labels, at }) => `${rule}${labels}${at}`));
  return (after.alerts ?? [])
    .filter(({ rule, labels, at }) => !seen.has(`${rule}${labels}${at}`))
    .toReversed();
}

/** The pauses for usage limits that began or were extended since `before`. */
export function newUsageLimits(
  before: RunView['run'] | undefined,
  after: RunView['run'],
): readonly work.UsageLimit[] {
  // A resume ends all earlier pauses, but keeps their entries.
  const sessionStart = after.deadline - after.spec.limits.wallTime;
  const isKnown = ({ agent, until }: work.UsageLimit): boolean =>
    before?.usageLimits?.some(
      (old) => old.agent === agent && old.until === until && before.sittings === after.sittings,
    ) === true;
  return (after.usageLimits ?? []).filter((limit) => limit.until > sessionStart && !isKnown(limit));
}

/**
 * The events that lead from `before` to `after`, in this order: baseline, phase, alerts, usage
 * limits, probes, and each changed task with its attempts. `before` is null on the first call.
 */
export function eventsBetween(before: RunView | null, after: RunView): EventBody[] {
  const events: EventBody[] = [];
  const previous = before?.run;
  const current = after.run;
  const ended = current.phase === 'finished' || current.phase === 'stopped';
  const pushPhaseEvent = (): void => {
    if (
      previous !== undefined &&
      previous.phase === current.phase &&
      previous.reason === current.reason
    ) {
      return;
    }
    const { phase: name, reason, landed, spent, unknownCosts } = current;
    const estimateMark = estimateFlag(Object.values(current.used ?? {}));
    events.push({
      type: 'phase',
      phase: name,
      reason,
      landed,
      spent,
      ...estimateMark,
      unknownAttempts: unknownCosts,
    });
  };
  if ((previous?.baseline ?? null) === null && current.baseline !== null) {
    events.push({
      type: 'baseline',
      verdicts: current.baseline.verdicts.map(verdictDocument),
      unstable: [...current.baseline.unstable],
    });
  }
  if (!ended) pushPhaseEvent();

  for (const { rule, severity, state, detail, runbook } of newAlerts(previous, current)) {
    events.push({ type: 'alert', rule, severity, state, detail, runbook });
  }
  for (const limit of newUsageLimits(previous, current)) {
    events.push({ type: 'usage-limit', ...usageLimitDocument(limit) });
  }
  const states = new Map((before?.probes ?? []).map((probe) => [probe.spec.name, probe.state]));
  for (const { spec, state, detail, result, tasks } of after.probes) {
    if (state === 'waiting' || states.get(spec.name) === state) continue;
    events.push({
      type: 'probe',
      probe: spec.name,
      state,
      detail,
      findings: result?.findings.length ?? 0,
      tasks: tasks.length,
    });
  }
  const earlier = new Map((before?.tasks ?? []).map((task) => [task.spec.id, task]));
  for (const task of after.tasks) {
    const old = earlier.get(task.spec.id);
    // An unchanged task is the same object in both views.
    if (old === task) continue;
    const known = new Map((old?.attempts ?? []).map((attempt) => [attempt.fence, attempt]));
    for (const attempt of byNumber(task.attempts)) {
      // `tier` is the level of escalation: 1 for a first attempt, 2 for the same agent again, and 3
      // for a fresh agent.
      const { fence: attemptNumber, agent, tier, outcome, role, isCandidate, resolves } = attempt;
      const purpose = {
        ...(resolves === undefined ? {} : { resolves }),
        ...(role === undefined ? {} : { role }),
        ...(isCandidate === true ? { candidate: isCandidate } : {}),
      };
      if (!known.has(attemptNumber)) {
        events.push({
          type: 'attempt-started',
          task: task.spec.id,
          fence: attemptNumber,
          agent,
          tier,
          ...purpose,
        });
      }
      if (outcome !== 'running' && (known.get(attemptNumber)?.outcome ?? 'running') === 'running') {
        events.push({
          type: 'attempt-ended',
          task: task.spec.id,
          fence: attemptNumber,
          agent,
          outcome,
          ...conflictField(attempt),
          cost: attempt.cost ?? 'unknown',
          ...estimateFlag([attempt]),
          violations: attempt.violations.map(({ rule, detail }) => ({ rule, detail })),
        });
      }
    }
    for (const sent of newlySentBack(current, old, task)) {
      events.push({ type: 'sent-back', task: task.spec.id, ...sent });
    }
    const step = evidenceStepText(task);
    if (old?.state !== task.state || old.detail !== task.detail || evidenceStepText(old) !== step) {
      events.push({
        type: 'task',
        task: task.spec.id,
        state: task.state,
        detail: task.detail,
        ...(step === '' ? {} : { step }),
      });
    }
    if (task.state === READY && old?.state !== READY) {
      const winner = task.attempts.findLast((attempt) => attempt.outcome === READY);
      const { filesTotal = 0, added = 0, removed = 0 } = taskContent(task) ?? {};
      events.push({
        type: 'landed',
        task: task.spec.id,
        agent: winner?.agent ?? '',
        commit: task.commit ?? '',
        files: filesTotal,
        added,
        removed,
        completion: completionText(
          task.verdicts,
          task.verifiedBy ?? [],
          task.newTests,
          task.evidence,
        ),
      });
    }
  }
  // A final phase goes last, so that no event follows the end of the run.
  if (ended) pushPhaseEvent();
  return events;
}
