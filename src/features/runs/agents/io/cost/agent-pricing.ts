/**
 * Finds out, before an agent starts, which model it will use and whether its cost will be known.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { AGENT_FORMATS } from '../../../contracts/run-options.ts';
import { hasListPrice } from '../../../../../platform/llm/model-prices.ts';
import { parseModelArgv } from '../model/model-config.ts';
import { presetForAgent } from '../presets/preset-table.ts';
import { resolveStatePath } from '../state-folders.ts';
import { declaredRates, type Pricing, storedOwnPrice } from './call-tally.ts';
import { modelFlag } from './model-flag.ts';

export type Env = Readonly<Record<string, string | undefined>>;

/** Has no `model` if the program chooses one itself. */
export function agentPricing(agent: work.AgentSpec, env: Env): Pricing {
  const own = agent.kind === 'model' ? parseModelArgv(agent.argv) : null;
  if (own !== null) {
    const { name, provider, baseUrl, price } = own;
    return {
      model: name,
      provider,
      baseUrl,
      prices: price === null ? agent.prices : storedOwnPrice(price),
    };
  }
  const preset = presetForAgent(agent);
  if (preset === undefined) return { prices: agent.prices };
  const read = (file: string): string => {
    try {
      return readFileSync(join(resolveStatePath(preset.state[0]!, env), file), 'utf8');
    } catch {
      return '';
    }
  };
  const flag = modelFlag(agent.argv);
  const { model, ...source } = preset.selectedModel?.({ flag, argv: agent.argv, env, read }) ?? {
    model: flag,
  };
  return { ...source, ...(model && { model }), prices: agent.prices };
}

/** Whether it is already certain that the agent's attempts will have no cost. */
export function isUnpriced(agent: work.AgentSpec, env: Env): boolean {
  if (agent.attemptPrice !== null) return false;
  if (!reportsOnlyTokens(agent)) return agent.usage === 'none';
  const { model, ...pricing } = agentPricing(agent, env);
  return (
    model !== undefined &&
    declaredRates({ ...pricing, model }) === undefined &&
    !hasListPrice({ ...pricing, model })
  );
}

export function reportsOnlyTokens({ kind, usage }: work.AgentSpec): boolean {
  return kind === 'model' || (usage !== 'none' && AGENT_FORMATS[usage].costReport === 'never');
}
