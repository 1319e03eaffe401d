/**
 * Warns, when a flow opens, of handlers that use the clock, randomness or a timer outside a step,
 * or test the error of a step against a class that the fleet does not list. It is a lint rule: it
 * reads only the handlers' text, and changes nothing about how they run.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { Agent } from '../definition/agent.ts';
import { isSystemAgent } from '../core/index.ts';
import { BUILT_IN_ERRORS, type ErrorClass } from '../failures.ts';
import { findTestedClasses, findUnstableUses, type UnstableUse } from './handler-scan.ts';
import { type Locate, sourceText, withLocator } from '../source-location.ts';

const ADVICE: Readonly<Record<UnstableUse['kind'], string>> = {
  clock: 'so it differs when the handler is replayed; use ctx.now or ctx.currentTime()',
  random: 'so it differs when the handler is replayed; use ctx.uuid(), ctx.random() or a step',
  timer:
    'so it is lost when the handler is suspended, and starts again in a replay; use ctx.sleep() or a timeoutMs option',
};

/** The classes of the errors that Skein itself throws to a handler. */
const OWN_ERROR =
  /^(?:Skein|Cancelled|Deadlock|InvalidData|InvalidOption|MessageFailed|NonRetryable|PayloadTooLarge|Storage)?Error$/;

/**
 * A process may open a flow many times: for each partition of a cluster, or each seed of a
 * simulation.
 */
const linted = new WeakSet<Function>();

export function lintHandlers(agents: readonly Agent[], errorClasses: readonly ErrorClass[]): void {
  const restored = new Set([...errorClasses, ...BUILT_IN_ERRORS].map(({ name }) => name));
  withLocator((locate) => {
    for (const { plan, handlers = [] } of agents) {
      if (isSystemAgent(plan.name)) continue;
      for (const handler of handlers) {
        if (!linted.has(handler)) lintHandler(plan, handler, restored, locate);
      }
    }
  });
}

function lintHandler(
  { name: agent, kind: agentKind }: Agent['plan'],
  handler: Function,
  restored: ReadonlySet<string>,
  locate: Locate,
): void {
  const warn = (message: string): void =>
    process.emitWarning(message, { type: 'SkeinWarning', code: 'skein-replay-lint' });
  linted.add(handler);
  try {
    for (const { name, offset } of findTestedClasses(sourceText(handler))) {
      if (restored.has(name) || OWN_ERROR.test(name)) continue;
      const { text, isIgnored } = locate(handler, offset);
      if (!isIgnored) {
        warn(
          `${text}: agent ${agent} tests instanceof ${name}, which is false for the error of a step; list the class in fleet({ errors: [${name}] }), or add the comment // skein-ignore`,
        );
      }
    }

    // An at-most-once handler is never replayed.
    if (agentKind === 'once') return;
    for (const { name, kind, offset } of findUnstableUses(sourceText(handler))) {
      const { text, isIgnored } = locate(handler, offset);
      if (!isIgnored) {
        warn(
          `${text}: agent ${agent} uses ${name} outside a step, ${ADVICE[kind]}, or add the comment // skein-ignore`,
        );
      }
    }
  } catch (error) {
    warn(
      `the handler of agent ${agent} could not be checked for the clock, randomness and timers: ${errorMessage(error)}`,
    );
  }
}
