/**
 * A session runs the user's shell, or an agent in its interactive mode, on a task's work. It uses
 * the activities of an agent's attempt, and so gets the same clone, sandbox, variables and
 * services. Its edits end up in the checkout of `skein open`, from which a reply hands them in.
 */
import type { work } from '../contracts/index.ts';
import type { Halts } from '../../../platform/halt/halts.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { ActivityIo, Exec } from '../../../runtime/embedded/index.ts';
import type { Launch } from '../agents/io/index.ts';
import { replyRejectionReason } from '../agents/core/conversation.ts';
import { agentScopes } from '../agents/core/halted-agents.ts';
import { runHaltScopes } from '../delivery/recheck.ts';
import { findTask } from '../delivery/reply-to-task.ts';
import type { CheckoutSite } from '../delivery/task-checkout.ts';
import { diskSpaceProblem } from '../plan/disk-space.ts';
import { StandaloneSpending } from '../plan/standalone-spending.ts';
import type { RunView } from '../types.ts';
import { openUnrecordedRun } from '../unrecorded-run.ts';
import { type CheckoutLoan, lendCheckout } from './checkout-loan.ts';
import { findScript, openTerminalBridge, type SessionTerminal } from './terminal-bridge.ts';

export interface SessionSite extends CheckoutSite {
  readonly halts: Halts;
  /** Reserves the session's share of the daily budget. `name` is unique. */
  reserve(agent: work.AgentSpec): Promise<{ readonly name: string; readonly limits: work.Limits }>;
  /** Records in the run's ledger that a session starts from this commit. */
  record(commit: string): Promise<void>;
}

export interface SessionOptions {
  readonly agent: work.AgentSpec;
  readonly terminal: SessionTerminal;
  /** Ends the session, such as when its terminal closes. */
  readonly signal: AbortSignal;
}

export interface SessionEnding {
  /** Only after `exited` did the user end the program. */
  readonly reason: 'exited' | 'interrupted' | 'stopped' | 'failed';
  readonly detail: string;
  /** The task's checkout, and whether it has edits that are not handed in yet. */
  readonly path: string;
  readonly hasEdits: boolean;
}

type Cleanup = () => Promise<void>;
type Ended = Pick<SessionEnding, 'reason' | 'detail'>;

/**
 * Resolves once the program has ended and its edits are saved. @throws ProblemError if it cannot
 * start, or they cannot be saved.
 */
export async function runSession(
  site: SessionSite,
  view: RunView,
  id: string,
  options: SessionOptions,
): Promise<SessionEnding> {
  const { agent, terminal, signal } = options;
  const task = findTask(view, id);
  const scopes = [...runHaltScopes(view), ...agentScopes(agent)];
  const problem = (await site.halts.refusal(scopes)) ?? (await diskSpaceProblem(site.repository));
  if (problem !== null) throw new ProblemError(problem);
  const edit = { change: view.run.tip, base: view.run.tip, step: task.step };
  const refusal = replyRejectionReason(view.run, view.tasks.length, task, { text: '', edit });
  if (refusal !== null) {
    throw new ProblemError({
      kind: 'refused',
      what: refusal,
      next: `skein status ${view.run.spec.run}`,
    });
  }
  findScript();

  const loan = await lendCheckout(site, view.run, task);
  try {
    const cleanups: Cleanup[] = [];
    const runAndCleanUp = async (): Promise<Ended> => {
      try {
        return await runProgram(site, view, task, loan, scopes, options, cleanups);
      } finally {
        for (const cleanup of cleanups.toReversed()) await cleanup();
      }
    };
    const ended = await runAndCleanUp().catch(async (error: unknown): Promise<Ended> => {
      if (error instanceof ProblemError) throw error;
      const halt = await site.halts.refusal(scopes);
      if (halt !== null) {
        return { reason: 'stopped', detail: `halted: ${halt.details[0] ?? halt.what}` };
      }
      return { reason: 'failed', detail: (error as Error).message };
    });
    const { hasEdits, ignored } = await loan.save();
    if (ignored.length > 0) {
      terminal.note(`git ignores these new files, so they were discarded: ${ignored.join(', ')}`);
    }
    const interrupted = { reason: 'interrupted', detail: 'the session was interrupted' } as const;
    return { ...(signal.aborted ? interrupted : ended), path: loan.path, hasEdits };
  } finally {
    loan.release();
  }
}

async function runProgram(
  site: SessionSite,
  { run: { spec, tip }, tasks }: RunView,
  task: work.TaskRecord,
  loan: CheckoutLoan,
  scopes: readonly string[],
  { agent, terminal, signal }: SessionOptions,
  cleanups: Cleanup[],
): Promise<Ended> {
  const { places, repository } = site;
  const { passEnv, access, setup, sandbox, checks } = spec;
  const { name: account, limits } = await site.reserve(agent);
  const again = `another session, after skein resume ${spec.run}`;
  const spending = new StandaloneSpending(account, 'the session', agent, limits, places, again);
  cleanups.push(() => spending.close());
  const budget = unwrap(spending.allot());

  const bridge = await openTerminalBridge(terminal);
  cleanups.push(() => bridge.close());
  const interactive = (launch: Launch, { servicesText }: work.AgentPayload): Launch => {
    if (servicesText !== undefined) terminal.note(servicesText);
    if (agent.kind === 'preset' && launch.session === undefined) {
      terminal.note(
        `${agent.name} does not report what this session costs, so no cost or token limit covers it`,
      );
    }
    return bridge.wrap(launch);
  };
  const { onUsage } = spending;
  const settings = {
    limits,
    scopes,
    places,
    passEnv,
    access,
    agents: [agent],
    onUsage,
    interactive,
  };
  const opened = await openUnrecordedRun(repository, loan.name, settings);
  cleanups.push(() => opened.close());

  const io: ActivityIo = { ...opened.io, signal, idempotencyKey: loan.name };
  const common = { run: loan.name, repository, fence: 1, sandbox };
  // As for the checks, only dependencies that a person has approved or allowed are downloaded.
  const installOnline = loan.base === tip && tasks.some((each) => each.installOnline === true);
  const workspace = await loan.workspace(async (from) => {
    const payload = { ...common, task: task.spec.id, base: loan.base, from, setup, installOnline };
    return (await opened.table['work.workspace'](payload, io)).path;
  });
  await site.record(loan.base);

  // The program prints to its own terminal, so its standard error has only the reports of services
  // that did not start. The commands that prepare those services are not monitored, and stay
  // silent.
  const onStderr = (chunk: Buffer): void => terminal.note(chunk.toString().trim());
  const exec: Exec = (argv, options) =>
    io.exec(argv, options.onStdout === undefined ? options : { ...options, onStderr });
  const attempt = {
    ...common,
    task: task.spec,
    agent,
    workspace,
    failures: [],
    session: null,
    budget,
  };
  const payload: work.AgentPayload = {
    ...attempt,
    services: access === undefined ? { checks } : { checks, access },
  };
  const result = await spending.chargeFor(() =>
    opened.table['work.agent'](payload, { ...io, exec }),
  );

  if (result.touched.length > 0) {
    terminal.note(`your repository changed during the session: ${result.touched.join('; ')}`);
  }
  if (result.over !== undefined) {
    return { reason: 'stopped', detail: spending.describeLimit(result.over) };
  }
  if (result.ended === 'timed-out') {
    return { reason: 'stopped', detail: 'the session reached its time limit' };
  }
  if (result.ended === 'exit' && result.provider === undefined) {
    return { reason: 'exited', detail: '' };
  }
  return {
    reason: 'failed',
    detail: result.provider?.message ?? (result.tail || 'the program was killed'),
  };
}
