/**
 * The attempts of a delegated task. Each is a gather of one member, and only an idempotent member's
 * failure leads to another.
 */
import type { GatherChoice, GatherResult } from '../../../../platform/gather-types.ts';
import type { MemberFailure, MeshDelegateResult } from '../verb-types.ts';
import type { Task } from './delegation-wire.ts';
import { memberKey } from './gather-choice.ts';

export const TASK_TIMEOUT_MS = 300_000;
export const ATTEMPTS_MAX = 3;

export type Ending = Pick<MeshDelegateResult, 'outcome' | 'value' | 'error'>;

export interface Attempt extends Ending, Pick<MeshDelegateResult, 'id' | 'member' | 'node'> {
  readonly isIdempotent: boolean;
}

/** `number` starts at 1. It resolves with null if no member took the task. */
export type TryMember = (
  number: number,
  choice: GatherChoice,
  leftMs: number,
) => Promise<Attempt | null>;

/** Resolves with null if no member took the first attempt. */
export async function runAttempts(
  { choice, timeoutMs }: Pick<Task, 'choice' | 'timeoutMs'>,
  tryMember: TryMember,
): Promise<MeshDelegateResult | null> {
  const startedAt = performance.now();
  const attempts: Attempt[] = [];
  while (attempts.length < ATTEMPTS_MAX) {
    const failed = attempts.map(({ member, node }) => memberKey(member, node));
    const leftMs = Math.max(1, timeoutMs - (performance.now() - startedAt));
    const attempt = await tryMember(
      attempts.length + 1,
      { ...choice, count: 1, isTask: true, ...(failed.length > 0 && { failed }) },
      leftMs,
    );
    if (attempt === null) break;
    attempts.push(attempt);
    if (attempt.outcome !== 'failed' || !attempt.isIdempotent) break;
  }
  if (attempts.length === 0) return null;

  const { isIdempotent: _, ...last } = attempts.pop()!;
  const failures = attempts.map(({ member, node, error }): MemberFailure => ({
    member,
    node,
    error: error!,
  }));
  return { ...last, failures, durationMs: performance.now() - startedAt };
}

export function readEnding(
  { answers: [answer], failures: [failure] }: GatherResult,
  timeoutMs: number,
): Ending {
  if (answer !== undefined) return { outcome: 'done', value: answer.value };
  if (failure !== undefined) return { outcome: 'failed', error: failure.error };
  return {
    outcome: 'timeout',
    error: `it did not answer within ${timeoutMs} ms; timeoutMs or --timeout raises the limit`,
  };
}
