/**
 * The functions of `skein/fleet` that build on runs and forges. A program that calls neither does
 * not load their code.
 */
import type { FleetDefinition } from '../features/fleet/types.ts';
import type { CodingAgent } from '../operations/coding/agent.ts';
import type { CodingAgentOptions } from '../operations/coding/options.ts';
import type { WatchOptions } from '../operations/watch/watch-fleet.ts';
import { requiredOnUse } from '../platform/required-on-use.ts';

/**
 * Defines an agent that works on coding tasks in a repository, under the budget, policy and halts
 * of its fleet.
 *
 * @throws InvalidOptionError if an option is unknown or invalid.
 * @example
 * const coder = codingAgent('coder', { repository: '.', agent: 'claude', maxCostUsd: 5 });
 * // In a handler of the same fleet:
 * const verdict = await ctx.call(coder.contract, { task: 'ticket-12', title: 'Fix the date parser' });
 */
export function codingAgent(name: string, options: CodingAgentOptions): CodingAgent {
  return requiredOnUse<typeof codingAgent>(
    import.meta.url,
    '../operations/coding/agent',
    'codingAgent',
  )(name, options);
}

/**
 * Defines the fleet that `skein watch` runs, for your own tracker or forge. It polls while it is
 * open.
 *
 * @throws InvalidOptionError if an option is unknown or invalid.
 * @example
 * export default watchFleet({ repository: '.', base: 'main', agent: 'claude', tickets, forge, people: ['octocat'] });
 */
export function watchFleet(options: WatchOptions): FleetDefinition {
  return requiredOnUse<typeof watchFleet>(
    import.meta.url,
    '../operations/watch/watch-fleet',
    'watchFleet',
  )(options);
}
