/**
 * The reputations of a repository's agents: reading them for `skein agents` and for runs, saving a
 * run's history before it is deleted, and resetting them. A "standing" is the summary of a
 * reputation that a run stores with each agent.
 */
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { errorMessage } from '../../../../core/kernel/errors.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import { ActivityError } from '../../../../runtime/embedded/activity.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import type { GitIo } from '../../workspace/io/repository/git.ts';
import { withStandings } from '../core/standings.ts';
import type { AgentChoice, RunView } from '../../types.ts';
import {
  extractFromStores,
  readExtracts,
  readRecords,
  writeExtract,
  writeRecord,
} from './archive.ts';
import { buildAgentCard, definitionHash } from './card.ts';
import {
  attemptId,
  extractRunHistory,
  isRunHistory,
  type RecordedAgent,
  type RunHistory,
} from './history.ts';
import { agentIdentity, mergeHistories, type MergedAttempt } from './merge.ts';
import { withRepairs } from './repairs.ts';
import { findReverts, type Revert } from './reverts.ts';
import { newReputation, reputations, toStanding } from './score.ts';
import type { AgentList, AgentProfile } from './types.ts';

export interface ReputationSite {
  readonly io: GitIo;
  readonly repository: string;
  readonly hasGit: boolean;
  readonly places: Places;
}

interface Reset {
  readonly agent: string;
  readonly at: number;
}

/**
 * Everything that reputations are computed from. `reverts` is keyed by attempt id, and `resets`
 * holds the time of each agent's last reset.
 */
interface Evidence {
  readonly runs: readonly RunHistory[];
  readonly attempts: readonly MergedAttempt[];
  readonly reverts: ReadonlyMap<string, Revert>;
  readonly resets: ReadonlyMap<string, number>;
  readonly unreadable: readonly string[];
}

/**
 * Lists every agent that has a history or is in `configured`. A configured agent is shown with its
 * current "card", which holds its declared capabilities and description. Only the attempts that it
 * made with its current command or model count.
 */
export async function listAgents(
  site: ReputationSite,
  configured: readonly AgentChoice[],
): Promise<Outcome<AgentList>> {
  const present: RecordedAgent[] = [];
  for (const choice of configured) {
    const card = buildAgentCard(choice);
    if (!card.ok) return card;
    present.push({
      name: choice.name,
      attemptPrice: choice.attemptPrice,
      definition: definitionHash(choice),
      ...card.value,
    });
  }
  const { runs, attempts, reverts, resets, unreadable } = await readEvidence(site, present);
  const recorded = runs.flatMap((run) =>
    run.agents.filter(({ name }) => run.attempts.some(({ agent }) => agent === name)),
  );
  const scores = reputations(attempts, reverts, Date.now());
  const agents = [
    ...new Map([...recorded, ...present].map((agent) => [agent.name, agent])).values(),
  ].map((agent): AgentProfile => {
    const { name, card, attemptPrice } = agent;
    const named = attempts.filter(
      (attempt) => attempt.name === name && attempt.isCostOnly !== true,
    );
    const own = named.filter((attempt) => attempt.agent === agentIdentity(agent));
    return {
      name,
      description: card?.description ?? '',
      capabilities: card?.capabilities ?? [],
      attemptPrice,
      reputation: scores.get(agentIdentity(agent)) ?? newReputation(),
      reverts: own
        .flatMap(({ id, run, task }) =>
          reverts.has(id) ? [{ run, task, commit: reverts.get(id)!.commit }] : [],
        )
        .toReversed(),
      otherAttempts: named.length - own.length,
      resetAt: resets.get(name) ?? null,
    };
  });
  agents.sort((a, b) => b.reputation.score - a.reputation.score || (a.name < b.name ? -1 : 1));
  return { ok: true, value: { agents, unreadable } };
}

/** Returns the agents of a new run, each with its standing. */
export async function withReputations(
  site: ReputationSite,
  agents: readonly work.AgentSpec[],
): Promise<work.AgentSpec[]> {
  return withStandings(agents, await loadStandings(site, agents));
}

/**
 * Returns the standings for a session that is about to start. `own` is the run being resumed, if
 * any. Its attempts are left out, because the run's routing already reads them from its own
 * records.
 */
export async function loadStandings(
  site: ReputationSite,
  agents: readonly work.AgentSpec[],
  own?: RunView,
): Promise<work.Standings> {
  if (agents.length === 0) return [];
  const { attempts, reverts } = await readEvidence(site, agents);
  const ownIds = new Set(
    own?.tasks.flatMap((task) => task.attempts.map((attempt) => attemptId(own.run, task, attempt))),
  );
  const others = attempts.filter(({ id }) => !ownIds.has(id));
  const scores = reputations(others, reverts, Date.now());
  return agents.flatMap((agent) => {
    const reputation = scores.get(agentIdentity(agent));
    return reputation === undefined
      ? []
      : [{ agent: agent.name, standing: toStanding(reputation) }];
  });
}

/**
 * Saves a run's history. Call it before the run's records are removed. Rejects if the file cannot
 * be written.
 */
export async function keepHistory(places: Places, view: RunView): Promise<void> {
  const history = extractRunHistory(view);
  if (history.attempts.length === 0) return;
  const last = history.attempts.reduce((latest, { at }) => Math.max(latest, at), 0);
  await writeExtract(historyDirectory(places), history.run, last, history);
}

/**
 * Resets an agent's reputation, so that its earlier attempts no longer count. Runs and their
 * records are unchanged.
 */
export async function resetAgent(
  site: ReputationSite,
  name: string,
): Promise<Outcome<{ readonly attempts: number }>> {
  // Reverts and repairs do not matter here, so git is not asked.
  const { runs, attempts } = await readEvidence({ ...site, hasGit: false }, []);
  if (!runs.some((run) => run.attempts.some(({ agent }) => agent === name))) {
    return refuse({
      kind: 'usage',
      what: `agent ${name} has no reputation in this repository`,
      next: 'skein agents',
    });
  }
  try {
    await writeRecord(join(resetDirectory(site.places), `${sha256Hex(name).slice(0, 16)}.json`), {
      agent: name,
      at: Date.now(),
    });
  } catch (error) {
    return refuse({
      kind: 'missing',
      what: `the reset could not be stored: ${errorMessage(error)}`,

      next: 'fix the cause, then repeat the command',
    });
  }
  const counted = attempts.filter(
    (attempt) => attempt.name === name && attempt.isCostOnly !== true,
  );
  return { ok: true, value: { attempts: counted.length } };
}

/**
 * Reads the histories of stored and deleted runs, and asks git which ready changes were later
 * reverted or repaired. `present` lists the agents as they are defined now.
 */
async function readEvidence(
  site: ReputationSite,
  present: readonly RecordedAgent[],
): Promise<Evidence> {
  const { io, repository, hasGit, places } = site;
  const stored = await extractFromStores(places, validatedHistory);
  const archived = await readExtracts(historyDirectory(places), isRunHistory);
  const resetRecords = await readRecords(
    resetDirectory(places),
    (name) => name.endsWith('.json'),
    isReset,
  );
  const unreadable = [...stored.unreadable, ...archived.unreadable, ...resetRecords.unreadable];
  const runs = [...archived.items, ...stored.items].toSorted(
    (a, b) => a.startedAt - b.startedAt || Number(a.run) - Number(b.run),
  );
  const resets = new Map(resetRecords.items.map(({ agent, at }) => [agent, at]));
  const { attempts, changes } = mergeHistories(runs, { present, resets, now: Date.now() });
  const branches = [...new Set(runs.flatMap(({ baseBranch }) => baseBranch ?? []))];
  const reverts = await findReverts(io, repository, hasGit ? changes : [], branches).catch(
    (error: unknown) => {
      if (!(error instanceof ActivityError)) throw error;
      unreadable.push(`reverts: ${error.message}`);
      return new Map<string, Revert>();
    },
  );
  const resolved = await withRepairs(io, repository, attempts, hasGit ? changes : []).catch(
    (error: unknown) => {
      if (!(error instanceof ActivityError)) throw error;
      unreadable.push(`repairs: ${error.message}`);
      return attempts;
    },
  );
  return { runs, attempts: resolved, reverts, resets, unreadable };
}

function validatedHistory(view: RunView): RunHistory {
  const history = extractRunHistory(view);
  if (!isRunHistory(history)) throw new Error('an attempt has an invalid field');
  return history;
}

function isReset(value: unknown): value is Reset {
  const { agent, at } = (value ?? {}) as Partial<Reset>;
  return typeof agent === 'string' && Number.isSafeInteger(at);
}

function historyDirectory({ home }: Places): string {
  return join(home, 'reputation', 'runs');
}

function resetDirectory({ home }: Places): string {
  return join(home, 'reputation', 'resets');
}
