/**
 * Lets Skein's adapters follow a run's step log, where the application's code has changed since the
 * log was written.
 */
import { canonicalJson, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import type { AgentContext, Authorization, AuthorizeOptions } from '../definition/context.ts';
import type { LoggedOperation } from '../core/index.ts';
import { contextItem, runServices } from './context-services.ts';
import { isUnordered } from './operation-order.ts';

/** The key of further options of `ctx.authorize`. It is a symbol, because they are not public. */
export const DECISION: unique symbol = Symbol('decision');

export interface DecisionOptions extends AuthorizeOptions {
  /**
   * `name` identifies the operation in place of its data. `denial` is stored as the verdict, and
   * nobody is asked.
   */
  readonly [DECISION]?: { readonly name: string; readonly denial?: string | undefined };
}

/** With `DECISION`, a call that has passed the policy gate has the input that its approver saw. */
export type Decision = Authorization & { readonly approved?: { readonly input: Json } };

type Context = Pick<AgentContext, 'message'>;

/**
 * The name of an authorization that its data identifies. The hash tells parallel calls of one tool
 * apart.
 */
export function authorizationName(tool: string, data: Json): string {
  return `authorize ${tool} ${sha256Hex(canonicalJson(data)).slice(0, 8)}`;
}

/** Whether `ctx.patched` has stored the marker. Asking `ctx.patched` could store a new one. */
export function hasMarker(ctx: Context, name: string): boolean {
  return runServices(ctx)?.execution.log.patches.has(name) === true;
}

/**
 * The stored operations of a context that this run has not reached yet, in their order. A void one
 * has to start again.
 */
export function operationsAhead(ctx: Context, includesVoid = false): LoggedOperation[] {
  const execution = runServices(ctx)?.execution;
  if (execution?.isBehindLog !== true) return [];
  const path = contextItem(ctx)?.path;
  return [...execution.log.operations.values()]
    .filter(
      (logged) =>
        !execution.started.has(logged.at) &&
        (includesVoid || logged.state !== 'void') &&
        !isUnordered(logged),
    )
    .filter(({ item }) => item?.path === path)
    .toSorted((first, second) => first.at - second.at);
}
