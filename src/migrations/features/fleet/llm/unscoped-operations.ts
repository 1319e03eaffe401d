/**
 * Finds the operations that a tool has started under a release up to 0.4.0, which stored no scopes.
 * The SDKs run each call of a response in its own branch of a `Promise.all`, so the branch tells
 * whose they are.
 */
import type { AgentContext } from '../../../../features/fleet/engine/definition/context.ts';
import { isNumbered, type LoggedOperation } from '../../../../features/fleet/engine/core/index.ts';
import { operationsAhead } from '../../../../features/fleet/engine/execution/run-log.ts';
import { currentBranch } from '../../../../features/fleet/engine/execution/call-sites.ts';
import { isDecision } from '../../../../features/fleet/llm/stored-decisions.ts';

/**
 * The stored operations of the tool call in the caller's branch. `endings` has the names of the
 * steps that would end that call.
 */
export function unscopedOperations(
  ctx: Pick<AgentContext, 'message'>,
  endings: readonly string[],
): LoggedOperation[] {
  const branch = currentBranch();
  if (!branch) return [];
  const ahead = operationsAhead(ctx, true).filter(({ scope }) => scope === undefined);
  const own: LoggedOperation[] = [];
  for (const logged of ahead) {
    const { name } = logged;
    const isOuter =
      logged.branch === '' || isNumbered(logged) || branch.endsWith(`.${logged.branch}`);
    if (isOuter && (name === 'model' || isDecision(logged))) break;
    if (!`.${logged.branch}`.endsWith(`.${branch}`)) continue;
    const followsCall =
      logged.branch === branch && /^(?:hook agent_tool_end$|tool-output guardrail )/.test(name);
    if (followsCall || endings.includes(name)) break;
    own.push(logged);
  }
  return [
    ...own,
    ...ahead.filter(({ contestants }) => own.some(({ at }) => contestants?.includes(at))),
  ];
}
