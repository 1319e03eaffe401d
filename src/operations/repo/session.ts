/**
 * Runs the user's own session on a task, within the run's budgets and with an entry in its ledger.
 */
import { randomBytes } from 'node:crypto';
import type { work } from '../../features/runs/contracts/index.ts';
import { spentBy } from '../../features/runs/plan/daily-budget.ts';
import { resolveAgents } from '../../features/runs/plan/prepare.ts';
import {
  runSession,
  type SessionEnding,
  type SessionOptions,
  type SessionSite,
} from '../../features/runs/session/session.ts';
import { sessionAgent, standInAgent } from '../../features/runs/session/session-agent.ts';
import { findScript } from '../../features/runs/session/terminal-bridge.ts';
import type { LiveRun, Prepared, RunRequest } from '../../features/runs/types.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { userPath } from '../../features/runs/workspace/io/environment/env.ts';
import { withinDailyBudget } from './daily-share.ts';
import { checkRecordable, recordSent } from './land.ts';
import { runAccess, type Site } from './run-records.ts';
import { startRun } from './run-start.ts';
import { storedSandboxProblem } from './stored-sandbox.ts';

/**
 * Returns the program of a session: the request's first agent, or without a request the user's
 * shell.
 */
export async function sessionProgram(request: RunRequest | null): Promise<work.AgentSpec> {
  if (request === null) return sessionAgent(null);
  return sessionAgent(
    unwrap(await resolveAgents(request.agents, request, userPath(process.env)))[0]!,
  );
}

/** Starts a run whose task waits for a person's edits. It only checks the base, and then ends. */
export async function startRunForSession(
  site: Site,
  prepared: Prepared,
  by: string | undefined,
): Promise<LiveRun> {
  findScript();
  const { agents } = prepared.spec;
  const spec = {
    ...prepared.spec,
    agents: agents.length > 0 ? agents : [standInAgent()],
    awaitsEdits: true as const,
  };
  return unwrap(await startRun(site, { ...prepared, spec }, { by }));
}

export async function openSession(
  site: Site,
  run: string,
  task: string,
  options: SessionOptions,
): Promise<SessionEnding> {
  const { view } = unwrap(await runAccess(site, run).read());
  const problem = await storedSandboxProblem(site, view.run.spec);
  if (problem !== null) throw new ProblemError(problem);
  unwrap(await checkRecordable(site, run, 'a session'));

  const reserve: SessionSite['reserve'] = async (agent) => {
    const name = `session-${randomBytes(4).toString('hex')}`;
    const { limits: ofRun } = view.run.spec;
    // A shell spends nothing, so it also opens in a run that has used up its budget.
    if (agent.kind !== 'preset') {
      const { day: _day, ...limits } = ofRun;
      return { name, limits: { ...limits, costMax: null } };
    }
    const limits = {
      ...ofRun,
      costMax: ofRun.costMax === null ? null : Math.max(0, ofRun.costMax - spentBy(view)),
    };
    return {
      name,
      limits: unwrap(await withinDailyBudget(site, name, { agents: [agent], limits }, 0, {})),
    };
  };
  const record: SessionSite['record'] = async (commit) => {
    const warnings = await recordSent(site, run, [
      { sent: 'session', task, commit, program: options.agent.name },
    ]);
    for (const warning of warnings) options.terminal.note(warning);
  };
  return runSession({ ...site, reserve, record }, view, task, options);
}
