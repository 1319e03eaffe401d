/**
 * Interprets the outcomes of a run's activities: what an agent is charged, whether a retry can
 * help, and the message for the user.
 */
import { estimateFlag } from '../../../core/kernel/cost-estimate.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import { AGENT_FORMATS } from '../contracts/run-options.ts';
import { unreachable } from '../../../core/kernel/index.ts';
import type { work } from '../contracts/index.ts';
import type { ActivityOutcome } from '../../../core/ports/index.ts';
import { formatExceededLimit } from '../budget/limit-text.ts';

export type Spending = Pick<
  work.AgentResult,
  | 'cost'
  | 'isEstimate'
  | 'tokens'
  | 'cachedTokens'
  | 'durationMs'
  | 'over'
  | 'machine'
  | 'decisionRecord'
  | 'model'
  | 'priceNote'
>;

/** The optional fields of a usage that the records of its task keep. */
export function usageDetails(
  usage: Pick<work.AgentUsage, 'isEstimate' | 'model'> | null | undefined,
): {
  isEstimate?: true;
  model?: string;
} {
  return { ...estimateFlag([usage]), ...(usage?.model !== undefined && { model: usage.model }) };
}

/** Marks a cost that is a flat price, which is the user's estimate of an attempt. */
export function flatEstimate(
  reported: number | null,
  charged: number | null,
): { isEstimate?: true } {
  return reported === null && (charged ?? 0) > 0 ? { isEstimate: true } : {};
}

/**
 * Returns the charge for an interrupted agent. This is normally the cost that it reported so far
 * (`metered`). The reserved `budget` is charged as an estimate if the agent used tokens, has no
 * fixed price, and was stopped before it could report their cost.
 */
export function interruptedSpending(
  agent: work.AgentSpec | undefined,
  metered: work.TaskRecord['metered'],
  budget: number | null,
): Spending {
  const tokens = metered?.tokens ?? null;
  const unpriced =
    (tokens ?? 0) > 0 &&
    agent !== undefined &&
    agent.attemptPrice === null &&
    AGENT_FORMATS[agent.usage].costReport === 'expected';
  if ((metered?.cost ?? null) === null && unpriced && budget !== null) {
    return { cost: budget, ...usageDetails(metered), isEstimate: true, tokens, durationMs: 0 };
  }
  return { cost: metered?.cost ?? null, ...usageDetails(metered), tokens, durationMs: 0 };
}

/**
 * Returns the charge for a finished agent. If the model provider rejected the agent (`provider` is
 * set) before serving any token, a missing cost counts as zero.
 */
export function agentSpending(result: work.AgentResult): Spending {
  return result.provider !== undefined && (result.tokens ?? 0) === 0
    ? { ...result, cost: result.cost ?? 0 }
    : result;
}

/**
 * Whether a retry would have the same outcome, as it would after a policy denial, corrupt stored
 * data or a non-retryable error.
 */
export function isPermanentFailure(outcome: ActivityOutcome): boolean {
  if (outcome.status === 'refused') {
    return outcome.refusal.reason === 'corrupt' || outcome.refusal.reason === 'denied';
  }
  return outcome.status === 'failed' && !outcome.retryable;
}

/** Whether a cancellation or a crash ended the activity. */
export function wasInterrupted({ status }: ActivityOutcome): boolean {
  return status === 'cancelled' || status === 'unknown';
}

/** Describes why an activity did not complete, or returns '' if it did. */
export function describeOutcome(outcome: ActivityOutcome): string {
  switch (outcome.status) {
    case 'done':
      return '';
    case 'refused':
      return truncate(`${outcome.refusal.reason}: ${outcome.refusal.detail}`, 500, '');
    default:
      return truncate(outcome.detail, 500, '');
  }
}

/** Describes why an agent's process failed, or returns '' if it exited successfully. */
export function describeAgentFailure(value: work.AgentResult, run: string): string {
  switch (value.ended) {
    case 'exit':
      return value.exitCode === 0
        ? ''
        : `the agent's command exited with ${value.exitCode}${lastLine(value.cause ?? value.tail)}\n${value.tail}`;
    case 'timed-out':
      return `the agent timed out after ${Math.round(value.durationMs / 1000)} s`;
    case 'output-limit':
      return 'the agent was stopped because it exceeded the output limit';
    case 'over-limit':
      return formatExceededLimit(value.over!, run);
    case 'loop':
      return 'the agent was stopped because it kept repeating the same steps';
    case 'signal':
      return `the agent's process was killed by a signal\n${value.tail}`;
    default:
      return unreachable(value.ended);
  }
}

/**
 * Formats the last line of a program's output as a suffix. It usually explains why the program
 * exited.
 */
function lastLine(text: string): string {
  const line = truncate(text.trimEnd().split('\n').at(-1)!.trim(), 400, '');
  return line === '' ? '' : `: ${line}`;
}
