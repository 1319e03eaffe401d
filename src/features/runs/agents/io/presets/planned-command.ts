/**
 * Describes the command with which a run starts an agent, for `skein plan`. It uses the same
 * function as the launch. Values that differ between attempts appear as placeholders, such as
 * `{prompt}` and `{usd}`.
 */
import { costLimit } from '../../../budget/cost-limit.ts';
import { existsSync } from 'node:fs';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import type { work } from '../../../contracts/index.ts';
import { plannedMemoryVariables } from '../memory/access.ts';
import { presetArgv, presetCommand, UNKNOWN_BUDGET } from './preset-command.ts';
import { findPreset, type Preset, presetForAgent } from './preset-table.ts';

type PlannedRun = Pick<work.RunSpec, 'sandbox' | 'limits' | 'tasks'>;

/** Returns the command line of the agent's first attempt at a task. */
export function plannedAgentCommand(agent: work.AgentSpec, run: PlannedRun): string {
  const preset = agent.kind === 'preset' ? presetForAgent(agent) : undefined;
  if (preset !== undefined) return commandLine(preset, agent, run);
  return agent.argv[0] === 'sh' ? agent.argv.at(-1)! : agent.argv.map(shellWord).join(' ');
}

/** Returns the command line that `--agent NAME` would add to this run. */
export function plannedPresetCommand(name: string, run: PlannedRun): string {
  const preset = findPreset(name)!;
  return commandLine(preset, { name, argv: presetArgv(preset, []), resume: [] }, run);
}

function commandLine(
  preset: Preset,
  agent: Pick<work.AgentSpec, 'name' | 'argv' | 'resume' | 'prices'>,
  run: PlannedRun,
): string {
  const { each, agents = [] } = run.limits;
  const hasBudget =
    (costLimit(run.limits) ??
      each?.cost ??
      agents.find(({ name }) => name === agent.name)?.cost) !== undefined;
  const memory = plannedMemoryVariables();
  if (preset.managedSettings?.some((path) => existsSync(path)) === true) {
    delete memory['SKEIN_MCP_CONFIG'];
  }
  // A URL with a user or a query may contain a credential, so only its variable is shown.
  const settings = Object.entries(process.env).flatMap(([name, value = '']) =>
    name.startsWith('SKEIN_MCP_') ? [] : [[name, /[@?]/.test(value) ? `$${name}` : value] as const],
  );
  const { argv } = presetCommand(preset, agent, {
    message: preset.message,
    sandbox: run.sandbox,
    isResuming: false,
    isRepository: true,
    usd: hasBudget ? UNKNOWN_BUDGET : '',
    files: run.tasks.some(({ claims }) => claims.length > 0) ? ['{files}'] : [],
    env: { ...Object.fromEntries(settings), ...memory },
  });
  return argv.map(shellWord).join(' ');
}
