/**
 * `skein agents`: lists the coding agents with their capabilities and reputation, explains an
 * agent's score, or resets it. The score is a weighted sum of four `parts`: accuracy, contribution,
 * efficiency and trust. Each is computed from past attempts, and older attempts count less.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import { HALF_LIFE_DAYS, WEIGHTS } from '../../../../features/runs/history/reputation/score.ts';
import type { AgentProfile } from '../../../../features/runs/history/reputation/types.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import { iso } from '../../../shared/iso-time.ts';
import { type Reply, skeinFile, type Surface } from '../../../shared/surface.ts';
import { type Cell, clean, money, type Style, table, wrap } from '../../../shared/terminal.ts';
import { definedAgents } from '../../config/config.ts';

const ACTIONS = ['list', 'show', 'reset'];

export async function agentsCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const usageError = (what: string, next: string): Error =>
    new ProblemError({ kind: 'usage', what, next });
  const [action = 'list', name] = flags.words;
  if (!ACTIONS.includes(action)) {
    throw usageError(
      `skein agents has no subcommand "${action}"${hint(action, ACTIONS)}`,
      'skein agents [list | show NAME | reset NAME]',
    );
  }
  if (action === 'list' && name !== undefined) {
    throw usageError('skein agents list takes no name', 'skein agents show NAME');
  }
  if (action !== 'list' && name === undefined) {
    throw usageError(`skein agents ${action} needs the name of an agent`, 'skein agents');
  }
  const runs = unwrap(await surface.openRuns(surface.cwd));
  if (action === 'reset') {
    const { attempts } = unwrap(await runs.resetAgent(name!));
    return {
      document: { schema: 'skein.agent-reset.v1', agent: name, attempts },
      text: () => [
        `agent ${clean(name!)} was reset; no longer counted: ${plural(attempts, 'attempt')}`,
      ],
    };
  }
  const file = unwrap(await skeinFile(runs.repository));
  const { agents, unreadable } = unwrap(await runs.agents(definedAgents(file)));
  const warnings = unreadable.map((line) => `not counted: ${clean(line)}`);
  if (action === 'list') {
    return {
      document: { schema: 'skein.agents.v1', agents: agents.map(agentDocument), unreadable },
      text: (style) => [...listText(agents, style), ...warnings],
    };
  }
  const names = agents.map((each) => each.name);
  const agent = agents.find((each) => each.name === name);
  if (agent === undefined) {
    throw usageError(
      `there is no agent "${name}" in this repository${hint(name!, names)}`,
      'skein agents',
    );
  }
  return {
    document: { schema: 'skein.agent.v1', ...agentDocument(agent), weights: WEIGHTS, unreadable },
    text: (style) => [...detailText(agent, style), ...warnings],
  };
}

function agentDocument(agent: AgentProfile): object {
  return { ...agent, resetAt: agent.resetAt === null ? null : iso(agent.resetAt) };
}

function listText(agents: readonly AgentProfile[], style: Style): string[] {
  if (agents.length === 0) {
    return ['no agents yet; define them in skein.yaml, or start one with skein run --agent'];
  }
  const head = [
    'agent',
    'score',
    'accuracy',
    'finished',
    'reverted',
    'price',
    'per change',
    'capabilities',
  ];
  const rows = agents.map(({ name, attemptPrice, capabilities, reputation }): Cell[] => [
    { text: clean(name), tone: 'strong' },
    { text: reputation.attempts === 0 ? 'new' : reputation.score.toFixed(2) },
    { text: reputation.attempts === 0 ? '-' : reputation.parts.accuracy.toFixed(2) },
    { text: String(reputation.landed) },
    { text: String(reputation.reverted), tone: reputation.reverted > 0 ? 'alarm' : 'plain' },
    { text: formatCost(attemptPrice) },
    { text: formatCost(reputation.costPerLanded) },
    { text: capabilities.join(', '), tone: 'dim' },
  ]);
  // The last two arguments are the columns to narrow if the table is too wide, and the indent.
  return table(style, [head.map((text): Cell => ({ text, tone: 'dim' })), ...rows], [7, 0], 0);
}

function detailText(agent: AgentProfile, style: Style): string[] {
  const {
    name,
    description,
    capabilities,
    attemptPrice,
    reputation,
    reverts,
    otherAttempts,
    resetAt,
  } = agent;
  const { parts, successes, failures, shares, tasks, costPerLanded, meanCost, builtOn, takenOver } =
    reputation;
  const reasons: Record<keyof typeof parts, string> = {
    accuracy: `first attempts: ${formatDecayedCount(successes)} passed, ${formatDecayedCount(failures)} failed or reverted`,
    contribution: `credited with ${formatDecayedCount(shares)} of ${formatDecayedCount(tasks)} tasks`,
    efficiency: `${formatCost(costPerLanded)} per finished change, ${formatCost(meanCost)} per attempt`,
    trust: `others built on ${plural(builtOn, 'change')}, took over ${plural(takenOver, 'task')}`,
  };
  const rows = (Object.keys(parts) as (keyof typeof parts)[]).map((part): Cell[] => [
    { text: part },
    { text: `${parts[part].toFixed(2)} x ${WEIGHTS[part].toFixed(2)}` },
    { text: reasons[part], tone: 'dim' },
  ]);
  const counts = `${plural(reputation.attempts, 'attempt')}, ${reputation.landed} finished, ${reputation.reverted} reverted`;
  const notes = [
    ...reputation.capabilities.map(
      (each) =>
        `${each.name}: ${formatDecayedCount(each.successes)} passed, ${formatDecayedCount(each.failures)} failed`,
    ),
    ...reverts.map(
      ({ run, task, commit }) =>
        `reverted by ${commit.slice(0, 8)}: task ${clean(task)} of run ${run}`,
    ),
    ...(reputation.repaired === 0
      ? []
      : [
          `counted as failed: ${plural(reputation.repaired, 'change')} that a later task had to repair`,
        ]),
    ...(otherAttempts === 0
      ? []
      : [`not counted: ${plural(otherAttempts, 'attempt')} with another command or model`]),
    ...(resetAt === null ? [] : [`reset on ${iso(resetAt).slice(0, 10)}`]),
  ];
  return [
    style.paint('strong', clean(name)),
    ...(description === '' ? [] : wrap(style, clean(description), 0)),
    `capabilities: ${capabilities.join(', ') || 'none declared'}`,
    `price: ${attemptPrice === null ? 'none declared' : `${money(attemptPrice)} per attempt`}`,
    '',
    `score ${reputation.score.toFixed(2)} (${counts})`,
    ...table(style, rows, [2]),
    ...(notes.length === 0 ? [] : ['', ...notes]),
    '',
    style.paint(
      'dim',
      `Each part starts at 0.50. Evidence loses half its weight in ${HALF_LIFE_DAYS} days.`,
    ),
  ];
}

/** Formats an amount in millionths of a dollar. */
function formatCost(micros: number | null): string {
  return micros === null ? '-' : money(micros);
}

/**
 * Formats a weighted count, with at most two decimals. It can be fractional, because older attempts
 * weigh less.
 */
function formatDecayedCount(count: number): string {
  return String(Number(count.toFixed(2)));
}
