/** What the outcome of an activity means for a task, and how it is described. */
import { estimateIn } from '../../../core/kernel/cost-estimate.ts';
import { unreachable } from '../../../core/kernel/index.ts';
import type { work } from '../../../core/contracts/index.ts';
import type { Outcome } from '../../../core/ports/index.ts';
import { wordsOfOver } from '../../../core/budget/allowance.ts';
import { clip } from './record-size.ts';

/** These programs report what they cost. */
const REPORTS_COST: readonly work.AgentSpec['usage'][] = ['claude-stream-json', 'aider-text', 'opencode-jsonl', 'pi-jsonl'];

export type Spending = Pick<
  work.AgentResult,
  'cost' | 'isEstimate' | 'tokens' | 'cachedTokens' | 'durationMs' | 'over' | 'machine'
>;

/** What an interrupted program is charged: what it reported, or its whole reservation if it used tokens that it never priced. */
export function interruptedSpending(
  agent: work.AgentSpec | undefined,
  metered: work.TaskRecord['metered'],
  budget: number | null,
): Spending {
  const tokens = metered?.tokens ?? null;
  const unpriced = (tokens ?? 0) > 0 && agent !== undefined && agent.attemptPrice === null && REPORTS_COST.includes(agent.usage);
  if ((metered?.cost ?? null) === null && unpriced && budget !== null)
    return { cost: budget, isEstimate: true, tokens, durationMs: 0 };
  return { cost: metered?.cost ?? null, ...estimateIn([metered]), tokens, durationMs: 0 };
}

/** A request that the provider refused before it served any token costs nothing. */
export function spendingOf(result: work.AgentResult): Spending {
  return result.provider !== undefined && (result.tokens ?? 0) === 0 ? { ...result, cost: result.cost ?? 0 } : result;
}

/** Another try would end the same: a policy that denied it once denies it again, and so does a chunk that is not what it was. */
export function isFinal(outcome: Outcome): boolean {
  if (outcome.status === 'refused') return outcome.refusal.reason === 'corrupt' || outcome.refusal.reason === 'denied';
  return outcome.status === 'failed' && !outcome.retryable;
}

export function wordsOf(outcome: Outcome): string {
  switch (outcome.status) {
    case 'done':
      return '';
    case 'refused':
      return clip(`${outcome.refusal.reason}: ${outcome.refusal.detail}`, 500);
    default:
      return clip(outcome.detail, 500);
  }
}

export function wordsOfEnding(value: work.AgentResult, run: string): string {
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
      return wordsOfOver(value.over!, run);
    case 'loop':
      return 'the agent was stopped because it kept repeating the same steps';
    case 'signal':
      return `the agent's process was killed by a signal\n${value.tail}`;
    default:
      return unreachable(value.ended);
  }
}

/** What a program said last is mostly why it ended. */
function lastLine(text: string): string {
  const line = clip(text.trimEnd().split('\n').at(-1)!.trim(), 400);
  return line === '' ? '' : `: ${line}`;
}
