/**
 * Turns the caller's options into the timing, deadline and quorum of a mesh operation. The result's `timing` field says when
 * agents commit:
 *   absent          at a predicted or given target time
 *   `at-once`       as soon as their call to the user's module returns; `window_ms` is then the time limit
 *   `decided`       for a two-phase module (one that exports `commit`): at the given target time, after a vote
 *   `decided-open`  like `decided`, but the target time is chosen once the agents are prepared
 *
 * The command `observe` is a question and `act` is a task. `hedge` is the number of extra calls allowed to standby agents, per
 * thousand agents.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { AskOptions } from './types.ts';

/** The default time limit of an external program, and the maximum for a module. */
export const JOB_MINUTES = 30;
const WINDOW_MS = 50;
const QUESTION_MS = 120_000;
const FAN_OUT_MS = 30_000;
const PREPARE_MS = 600_000;
/** The minimum wait for the slowest agents once the default quorum is reached, if the caller set no time limit. */
const GRACE_MS: Readonly<Partial<Record<mesh.Begin['verb'], number>>> = { observe: 5_000, act: FAN_OUT_MS };
const GRACE_MS_MIN = 1_000;
const HEDGE_BUDGET = 0.1;

type Timing = Pick<mesh.Begin, 'timing' | 'window_ms' | 'timeout_ms' | 'grace_ms' | 'hedge' | 'quorum'>;

/**
 * `module` is null for synthetic agents, which run no user code. `defaultStrategy` is that of the calling method; `direct` and
 * `pipeline` give a task to one agent at a time.
 */
export function operationTiming(
  module: { readonly twoPhase: boolean } | null,
  command: mesh.Begin['verb'],
  defaultStrategy: mesh.Begin['strategy'],
  options: AskOptions,
): Timing {
  const { at, windowMs, timeoutMs, minutes, quorum, hedge = false } = options;
  const isTask = defaultStrategy === 'direct' || defaultStrategy === 'pipeline';
  const timeLimitMs = timeoutMs ?? (minutes === undefined ? undefined : taskMs(minutes));
  // If `parallel` is only the method's default strategy, use the standard commit window instead of that strategy's wide one.
  const defaultWindowMs = options.strategy === undefined && defaultStrategy === 'parallel' ? WINDOW_MS : undefined;
  const window = windowMs ?? (isTask ? (timeLimitMs ?? taskMs()) : defaultWindowMs);
  const base: Timing = {
    ...(window === undefined ? {} : { window_ms: window }),
    ...(quorum === undefined ? {} : { quorum: typeof quorum === 'number' ? { ppm: Math.floor(1e6 * quorum + 1e-6) } : quorum }),
  };
  if (module === null) return base;
  if (module.twoPhase && command !== 'observe' && (!isTask || at !== undefined)) {
    return { ...base, hedge: 0, timing: at === undefined ? 'decided-open' : 'decided', timeout_ms: timeLimitMs ?? PREPARE_MS };
  }
  if (at !== undefined) return { ...base, hedge: 0 };
  const budget = hedge === false ? 0 : hedge === true ? HEDGE_BUDGET : (hedge.budget ?? HEDGE_BUDGET);
  // How long to wait for the remaining agents after the quorum: not at all if the caller set a quorum, until the time limit
  // (undefined) if the caller set a limit, and otherwise for the default grace period.
  const grace = quorum === undefined ? (timeLimitMs === undefined ? (GRACE_MS[command] ?? GRACE_MS_MIN) : undefined) : 0;
  return {
    ...base,
    timing: 'at-once',
    window_ms: isTask ? window! : (timeLimitMs ?? Math.max(windowMs ?? 0, command === 'observe' ? QUESTION_MS : FAN_OUT_MS)),
    hedge: Math.floor(1_000 * budget),
    ...(grace === undefined ? {} : { grace_ms: grace }),
  };
}

/** How long a caller waits for a delegated task, in milliseconds. */
export function taskMs(minutes: number = JOB_MINUTES): number {
  return Math.round(Math.min(minutes, JOB_MINUTES) * 60_000);
}
