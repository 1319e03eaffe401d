/**
 * Exports one session of a run as an OpenTelemetry trace, from its records and after it has ended.
 */
import type { work } from '../../../features/runs/contracts/index.ts';
import type { RunView } from '../../../features/runs/index.ts';
import { startTraceExport } from '../../../platform/tracing/export.ts';
import { type Span, startSpan } from '../../../platform/tracing/spans.ts';
import { parseTrace } from '../../../core/ports/trace-context.ts';
import type { Surface } from '../../shared/surface.ts';

const MICROS_PER_USD = 1e6;
const FLUSH_SPANS = 400; // the exporter drops what exceeds its queue
const FAILURES: ReadonlySet<string> = new Set(['refused', 'conflict', 'agent-failed']);

/**
 * Call this when the session starts, and the returned function when it ends. That function exports
 * the trace and resolves with any warnings.
 */
export function traceSession(
  first: RunView,
  surface: Surface,
): (last: RunView) => Promise<string[]> {
  const isResumed = first.run.sittings > 1;
  const startedAt = isResumed ? surface.now() : first.run.startedAt;
  // The attempts that ended in earlier sessions, by task. They are left out of this trace.
  const earlier = new Map(
    first.tasks.map(({ spec, attempts }) => [
      spec.id,
      attempts.filter(({ endedAt }) => endedAt !== null),
    ]),
  );
  return async ({ run, tasks }) => {
    const warnings: string[] = [];
    const flush = await startTraceExport({ 'service.name': 'skein' }, (detail) =>
      warnings.push(detail),
    );
    const parent = parseTrace(surface.env['TRACEPARENT'], surface.env['TRACESTATE']);
    const root = startSpan('invoke_workflow run', 'internal', parent, startedAt);
    if (root === null) return warnings;
    const endedAt = run.endedAt ?? surface.now();
    root.set({
      'gen_ai.operation.name': 'invoke_workflow',
      'gen_ai.workflow.name': 'run',
      'skein.run.id': run.spec.run,
      'skein.run.reason': run.reason,
      'skein.usage.tokens': totalTokens(run) - (isResumed ? totalTokens(first.run) : 0),
    });
    root.end(endedAt);
    let unflushed = 0;
    for (const task of tasks) {
      const known = isResumed ? (earlier.get(task.spec.id) ?? []) : [];
      const attempts = task.attempts.filter(
        ({ fence: attemptNumber }) => !known.some((one) => one.fence === attemptNumber),
      );
      if (attempts.length > 0) traceTask(root, task, attempts, endedAt);
      if ((unflushed += 1 + attempts.length) < FLUSH_SPANS) continue;
      const before = warnings.length;
      await flush();
      if (warnings.length > before) return warnings;
      unflushed = 0;
    }
    await flush();
    return warnings;
  };
}

function traceTask(
  root: Span,
  { spec, state }: work.TaskRecord,
  attempts: readonly work.AttemptRecord[],
  runEnd: number,
): void {
  const task = startSpan(
    `task ${spec.id}`,
    'internal',
    root.context,
    Math.min(...attempts.map(({ startedAt }) => startedAt)),
  );
  if (task === null) return;
  task.set({ 'skein.task.id': spec.id, 'skein.task.state': state });
  if (state === 'open' || state === 'failed') task.fail(state, 'the task is not done');
  for (const {
    agent,
    fence: attemptNumber,
    outcome,
    cost,
    violations,
    startedAt,
    endedAt,
  } of attempts) {
    const span = startSpan(`invoke_agent ${agent}`, 'internal', task.context, startedAt);
    span?.set({
      'gen_ai.operation.name': 'invoke_agent',
      'gen_ai.agent.name': agent,
      'skein.attempt': attemptNumber,
      'skein.outcome': outcome,
      'skein.usage.usd': cost === null ? undefined : cost / MICROS_PER_USD,
    });
    if (FAILURES.has(outcome)) span?.fail(outcome, violations.map(({ rule }) => rule).join(', '));
    span?.end(endedAt ?? runEnd);
  }
  task.end(attempts.at(-1)!.endedAt ?? runEnd);
}

function totalTokens({ used = {} }: work.RunRecord): number {
  return Object.values(used).reduce((sum, { tokens }) => sum + tokens, 0);
}
