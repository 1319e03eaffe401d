/**
 * Runs an agent's process and monitors its output as it arrives. Usage is metered and reported, and the process is stopped if it
 * exceeds a limit or gets stuck in a loop.
 *
 * Usage is parsed from stdout, whose format `agent.usage` names. Some agent programs also write their token counts to a session
 * log file, which the code calls a `journal`. That file is polled too.
 */
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { ExecResult } from '../../../../runtime/embedded/exec.ts';
import { enterDirectory } from './task-directory.ts';
import { followJournal } from './journal.ts';
import type { Launch } from './launch.ts';
import { lineSplitter } from './lines.ts';
import type { AgentActivityDependencies } from './activity-dependencies.ts';
import { deferAbortUntilRefreshed, type RefreshLock, acquireRefreshLock } from './login-refresh-lock.ts';
import { followLogins, type LoginLayers } from './undeclared-logins.ts';
import { UsageReports } from './usage-reports.ts';
import { journalReader, usageReader, type Usage } from './usage.ts';

export const OUTPUT_BYTES_MAX: number = 64 * 1024 * 1024; // a long session with whole files in tool results prints about 20 MiB
/** How much of the process's output is kept in its result. */
export const KEEP_BYTES: number = 1024 * 1024;
// Rate limit for loop detection: the burst size in lines (about 3 ms of work) and the refill rate, which no real agent reaches.
// Lines beyond this rate are not examined, so heavy output cannot stall the host. `OUTPUT_BYTES_MAX` ends such a process.
const LOOP_CHECK_BURST = 512;
const LOOP_CHECKS_PER_MS = 2;
const STOP_GRACE_MS = 1_000; // grace period after exceeding a limit; too short for another request to the model

export interface AgentProcessOutcome {
  readonly result: ExecResult;
  readonly usage: Usage;
  readonly looped: boolean;
  /** The limit that the process exceeded, or null. */
  readonly over: work.Over | null;
}

/**
 * Runs the agent while protecting its login, whose refresh token can be used only once. If the login has expired,
 * `acquireRefreshLock` lets one agent refresh it while the others wait. `followLogins` gives the sandbox writable overlays of the
 * login folders, and copies refreshed tokens back to the user's files.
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
    const sandbox = loginOverlays === null ? launch.sandbox : { ...launch.sandbox, caches: loginOverlays.caches };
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
  const reader = usageReader(payload.agent.usage, { session, prices: payload.agent.prices });
  const newJournalReader = journalReader(payload.agent.usage, new Date().toISOString());
  let journalTokens: number | null = null;
  const usage = (): Usage => {
    const printed = reader.usage();
    if (journalTokens === null) return printed;
    // Prefer the session log's count, because what Codex prints includes earlier attempts of a resumed session. Gemini prints
    // this attempt's total, including model-routing calls that its log omits, so take the larger value there.
    return {
      ...printed,
      tokens: payload.agent.usage === 'gemini-json' ? Math.max(journalTokens, printed.tokens ?? 0) : journalTokens,
    };
  };
  const detector = dependencies.loop();
  const attemptMeter = dependencies.meter?.(payload.task.id, payload.agent.name, payload.budget);
  const stop = new AbortController();
  let looped = false;
  let over: work.Over | null = null;
  let graceTimer: NodeJS.Timeout | undefined;
  let loopCheckBudget = LOOP_CHECK_BURST;
  let lastRefillAt = performance.now();
  let tokensAtLimit = Infinity; // the token count at which a limit was first exceeded
  const reports = new UsageReports(async (used) => dependencies.onUsage?.(payload, used));
  // Reports the usage so far, and stops the agent if it is over a limit.
  const checkUsage = (): void => {
    if (payload.agent.usage === 'none') return;
    const used = usage();
    // The agent is getting answers from its model, so other agents need not wait for a login refresh.
    if ((used.tokens ?? 0) > 0) refreshLock?.end(true);
    const isEstimate = used.cost === null && (used.estimate ?? 0) > 0;
    reports.update({ ...used, cost: used.cost ?? used.estimate, ...(isEstimate ? { isEstimate } : {}) });
    if (attemptMeter === undefined) return;
    over ??= attemptMeter.at(used);
    if (over === null) return;
    // Allow a grace period for the final output. Stop the agent at once if it uses more tokens without reporting that it has
    // finished (`saidDone`).
    graceTimer ??= setTimeout(() => stop.abort(), STOP_GRACE_MS);
    if ((used.tokens ?? 0) > tokensAtLimit && !used.saidDone) stop.abort();
    tokensAtLimit = Math.min(tokensAtLimit, used.tokens ?? 0);
  };
  const lines = lineSplitter((line) => {
    reader.feed(line);
    checkUsage();
    const now = performance.now();
    loopCheckBudget = Math.min(LOOP_CHECK_BURST, loopCheckBudget + (now - lastRefillAt) * LOOP_CHECKS_PER_MS);
    lastRefillAt = now;
    if (looped || over !== null || loopCheckBudget < 1) return;
    loopCheckBudget -= 1;
    const action = reader.trajectory(line);
    if (action !== null && detector.feed(action)) {
      looped = true;
      stop.abort();
    }
  });
  const timeoutMs = Math.min(payload.agent.timeout, attemptMeter?.time?.leftMs ?? Infinity);
  const ended = new AbortController();
  const journalPolling =
    journal === null || newJournalReader === null
      ? null
      : followJournal({
          ...journal,
          session: () => reader.usage().session,
          reader: newJournalReader,
          onTokens: (tokens) => {
            journalTokens = tokens;
            checkUsage();
          },
          ended: ended.signal,
        }).catch(() => {}); // on failure, fall back to the token counts from stdout
  const running = io.exec(argv, {
    cwd: enterDirectory(payload),
    env,
    timeoutMs,
    keepBytes: KEEP_BYTES,
    outputBytesMax: OUTPUT_BYTES_MAX,
    ...(attemptMeter === undefined ? {} : { accounts: attemptMeter.accounts }),
    sandbox,
    ...(stopSignal === undefined ? {} : { stopSignal }),
    ...(refreshLock === null ? {} : { refresh: { turn: refreshLock.path, files: logins } }),
    ...(stdin === undefined ? {} : { stdin }),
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
    clearTimeout(graceTimer);
    attemptMeter?.end();
    await reports.close(isInterrupted);
  }
  if (result.ended === 'exit') over = null; // the agent finished by itself, so keep its work; the usage is still charged
  const timeViolation = result.ended === 'timed-out' && timeoutMs < payload.agent.timeout ? attemptMeter?.time?.over : undefined;
  return { result, usage: usage(), looped, over: over ?? result.over ?? timeViolation ?? null };
}
