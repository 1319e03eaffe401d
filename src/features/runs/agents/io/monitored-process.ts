/**
 * Runs an agent's process and monitors its output as it arrives. Usage is metered and reported, and
 * the process is stopped if it exceeds a limit or gets stuck in a loop.
 *
 * Usage is parsed from stdout, whose format `agent.usage` names. Some agent programs also write
 * their token counts to a session log file, which the code calls a `journal`. That file is polled
 * too.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { ExecResult } from '../../../../runtime/embedded/exec.ts';
import type { DecisionReader } from './decision-record.ts';
import { enterDirectory } from './task-directory.ts';
import { followJournal } from './journal.ts';
import type { Launch } from './prepared-launch.ts';
import { LimitStop } from './limit-stop.ts';
import { lineSplitter } from './lines.ts';
import type { AgentActivityDependencies } from './activity-dependencies.ts';
import {
  deferAbortUntilRefreshed,
  type RefreshLock,
  acquireRefreshLock,
  refreshLockPath,
} from './login-refresh-lock.ts';
import { followLogins, type LoginLayers } from './undeclared-logins.ts';
import { agentPricing } from './cost/agent-pricing.ts';
import { type PricedUsage, priceUsage } from './cost/attempt-cost.ts';
import { CallTally } from './cost/call-tally.ts';
import { presetForAgent } from './presets/preset-table.ts';
import { UsageReports } from './usage-reports.ts';
import { usageReader } from './usage.ts';

// A long session with whole files in tool results prints about 20 MiB.
export const OUTPUT_BYTES_MAX: number = 64 * 1024 * 1024;
/** How much of the process's output is kept in its result. */
export const KEEP_BYTES: number = 1024 * 1024;
// Loop detection is rate-limited by a token bucket, so that heavy output cannot stall the host.
// These are the burst size in lines (about 3 ms of work) and the refill rate, which no real agent
// reaches. Excess lines are not examined for loops. A process that keeps printing that fast is
// stopped at `OUTPUT_BYTES_MAX`.
const LOOP_CHECK_BURST = 512;
const LOOP_CHECKS_PER_MS = 2;

export interface AgentProcessOutcome {
  readonly result: ExecResult;
  readonly usage: PricedUsage;
  readonly decisions: DecisionReader;
  readonly looped: boolean;
  /** The limit that the process exceeded, or null. */
  readonly over: work.Over | null;
}

/**
 * Runs the agent while protecting its login, whose refresh token can be used only once. If the
 * login has expired, `acquireRefreshLock` lets one agent refresh it while the others wait.
 * `followLogins` gives the sandbox writable overlays of the login folders, and copies refreshed
 * tokens back to the user's files.
 */
export async function runMonitored(
  launch: Launch,
  payload: work.AgentPayload,
  io: ActivityIo,
  dependencies: AgentActivityDependencies,
): Promise<AgentProcessOutcome> {
  const refreshLock = await acquireRefreshLock(launch.logins, io.signal);
  let loginOverlays: LoginLayers | null = null;
  try {
    loginOverlays = await followLogins(launch.loginFolders);
    const shared = {
      sharedLock: refreshLockPath(launch.logins),
      holdsSharedLock: refreshLock !== null,
    };
    const gatedLogins = launch.lockedLogins.map(({ file, programLock }) => ({
      file,
      programLock,
      ...shared,
    }));
    let { sandbox } = launch;
    if (gatedLogins.length > 0) sandbox = { ...sandbox, gatedLogins };
    if (loginOverlays !== null) sandbox = { ...sandbox, caches: loginOverlays.caches };
    return await monitor({ ...launch, sandbox }, payload, io, dependencies, refreshLock);
  } finally {
    loginOverlays?.close();
    refreshLock?.end(false);
  }
}

async function monitor(
  { argv, env, stdin, sandbox, stopSignal, session, journal, logins }: Launch,
  payload: work.AgentPayload,
  io: ActivityIo,
  dependencies: AgentActivityDependencies,
  refreshLock: RefreshLock | null,
): Promise<AgentProcessOutcome> {
  const { task, failures, conversation, dependencies: needed, earlier } = payload;
  const given = JSON.stringify([
    task.title,
    task.text,
    task.plan,
    failures,
    conversation,
    needed,
    earlier,
  ]);
  const pricing = agentPricing(payload.agent, env);
  const reader = usageReader(payload.agent.usage, { session, pricing, given });
  const journalReader = presetForAgent(payload.agent)?.output.journalReader ?? null;
  const startedAt = new Date().toISOString();
  const logged = new CallTally(pricing);
  const usage = (hasSucceeded = false): PricedUsage =>
    priceUsage(payload.agent, reader.usage(), logged.totals, hasSucceeded);

  const detector = dependencies.loop();
  const attemptMeter = dependencies.meter?.(payload, () => checkUsage());
  const stop = new AbortController();
  const limitStop = new LimitStop(payload, stop);
  let looped = false;
  const takeLoopCheck = loopCheckLimiter();
  const reports = new UsageReports(async (used) => dependencies.onUsage?.(payload, used));

  // Reports the usage so far, and stops the agent if it is over a limit.
  const checkUsage = (): void => {
    if (payload.agent.usage === 'none') return;
    const used = usage();
    // The model is answering, so the login works. Release the lock, so that other agents stop
    // waiting for a refresh.
    if ((used.tokens ?? 0) > 0) refreshLock?.end(true);
    reports.update(used);
    limitStop.onUsage(used, attemptMeter?.at(used) ?? null);
  };

  const checkAction = (line: string): void => {
    if (stop.signal.aborted || !takeLoopCheck()) return;
    // The tool call or other action in this line, in a form in which repeats compare equal.
    const action = reader.trajectory(line);
    if (action === null) return;
    limitStop.onToolCall(reader.usage());
    looped = detector.feed(action);
    if (looped) stop.abort();
  };

  const lines = lineSplitter((line) => {
    reader.feed(line);
    checkAction(line);
    checkUsage();
  });
  const timeoutMs = Math.min(payload.agent.timeout, attemptMeter?.time?.leftMs ?? Infinity);

  const ended = new AbortController();
  let journalPolling: Promise<void> | null = null;
  if (journal !== null && journalReader !== null) {
    journalPolling = followJournal({
      ...journal,
      // The ACP client appends the session's cost.
      session: () => reader.usage().session?.replace(/@\d+$/, '') ?? null,
      reader: () => journalReader(logged, startedAt),
      onRead: checkUsage,
      ended: ended.signal,
    }).catch(() => {}); // on failure, fall back to the token counts from stdout
  }

  const running = io.exec(argv, {
    cwd: enterDirectory(payload),
    env,
    timeoutMs,
    keepBytes: KEEP_BYTES,
    outputBytesMax: OUTPUT_BYTES_MAX,
    accounts: attemptMeter?.accounts,
    sandbox,
    stopSignal,
    // Makes a kill wait briefly for a login refresh in progress. `turn` is the path of the lock.
    refresh: refreshLock === null ? undefined : { turn: refreshLock.path, files: logins },
    stdin,
    signal: AbortSignal.any([deferAbortUntilRefreshed(io.signal, refreshLock), stop.signal]),
    onStdout: (chunk) => lines.push(chunk),
  });

  let isInterrupted = true;
  let result: ExecResult;
  try {
    result = await running;
    isInterrupted = io.signal.aborted || result.ended === 'cancelled';
  } finally {
    ended.abort();
    lines.end();
    await journalPolling;
    limitStop.cancel();
    await reports.close(isInterrupted);
    attemptMeter?.end();
  }

  const over = limitStop.endedBy(result, usage());
  // A timeout counts as an exceeded limit only if it came from the agent's total wall time, not
  // from the attempt's own timeout.
  const isOutOfWallTime = result.ended === 'timed-out' && timeoutMs < payload.agent.timeout;
  const timeViolation = isOutOfWallTime ? attemptMeter?.time?.over : undefined;
  return {
    result,
    usage: usage(result.ended === 'exit' && result.exitCode === 0),
    decisions: reader.decisions,
    looped,
    over: over ?? result.over ?? timeViolation ?? null,
  };
}

/** Returns a function that takes a token for a loop check, or returns false if none is left. */
function loopCheckLimiter(): () => boolean {
  let tokens = LOOP_CHECK_BURST;
  let lastRefillAt = performance.now();
  return () => {
    const now = performance.now();
    tokens = Math.min(LOOP_CHECK_BURST, tokens + (now - lastRefillAt) * LOOP_CHECKS_PER_MS);
    lastRefillAt = now;
    if (tokens < 1) return false;
    tokens -= 1;
    return true;
  };
}
