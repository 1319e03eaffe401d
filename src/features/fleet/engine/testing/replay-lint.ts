/**
 * Warns, when a flow opens, of handlers that use the clock, randomness or a timer outside a step. It is a lint rule: it reads
 * only the handlers' text, and changes nothing about how they run.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { Agent } from '../definition/agent.ts';
import { isSystemAgent } from '../core/index.ts';
import { findUnstableUses, type UnstableUse } from './handler-scan.ts';
import { type Locate, sourceText, withLocator } from '../source-location.ts';

const ADVICE: Readonly<Record<UnstableUse['kind'], string>> = {
  clock: 'so it differs when the handler is replayed; use ctx.now or ctx.currentTime()',
  random: 'so it differs when the handler is replayed; use ctx.uuid(), ctx.random() or a step',
  timer: 'so it is lost when the handler is suspended, and starts again in a replay; use ctx.sleep() or a timeoutMs option',
};

/** A process may open a flow many times: for each partition of a cluster, or each seed of a simulation. */
const linted = new WeakSet<Function>();

export function lintHandlers(agents: readonly Agent[]): void {
  withLocator((locate) => {
    for (const { plan, handlers = [] } of agents) {
      // An at-most-once handler is never replayed.
      if (plan.kind === 'once' || isSystemAgent(plan.name)) continue;
      for (const handler of handlers) if (!linted.has(handler)) lintHandler(plan.name, handler, locate);
    }
  });
}

function lintHandler(agent: string, handler: Function, locate: Locate): void {
  const warn = (message: string): void => process.emitWarning(message, { type: 'SkeinWarning', code: 'skein-replay-lint' });
  linted.add(handler);
  try {
    for (const { name, kind, offset } of findUnstableUses(sourceText(handler))) {
      const { text, isIgnored } = locate(handler, offset);
      if (!isIgnored) {
        warn(`${text}: agent ${agent} uses ${name} outside a step, ${ADVICE[kind]}, or add the comment // skein-ignore`);
      }
    }
  } catch (error) {
    warn(`the handler of agent ${agent} could not be checked for the clock, randomness and timers: ${errorMessage(error)}`);
  }
}
