/** Lets Skein's adapters follow a run's step log, where the application's code has changed since the log was written. */
import { canonicalJson, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import type { AgentContext, Authorization, AuthorizeOptions } from '../definition/context.ts';
import type { LoggedOperation } from '../core/index.ts';
import type { Execution } from './execution.ts';
import type { MapItem } from '../operations/map-items.ts';
import { isUnordered } from './operation-order.ts';

/** The key of further options of `ctx.authorize`. It is a symbol, because they are not public. */
export const DECISION: unique symbol = Symbol('decision');

export interface DecisionOptions extends AuthorizeOptions {
  /** `name` identifies the operation in place of its data. `denial` is stored as the verdict, and nobody is asked. */
  readonly [DECISION]?: { readonly name: string; readonly denial?: string | undefined };
}

/** With `DECISION`, a call that has passed the policy gate has the input that its approver saw. */
export type Decision = Authorization & { readonly approved?: { readonly input: Json } };

/** By the `ctx.message` of a run. */
export const executions: WeakMap<object, Execution> = new WeakMap();
/** By the context of an item of `ctx.map`. */
export const contextItems: WeakMap<object, MapItem> = new WeakMap();

type Context = Pick<AgentContext, 'message'>;

/** The name of an authorization that its data identifies. The hash tells parallel calls of one tool apart. */
export function authorizationName(tool: string, data: Json): string {
  return `authorize ${tool} ${sha256Hex(canonicalJson(data)).slice(0, 8)}`;
}

/** The stored operations of a context that this run has not reached yet, in their order. A void one has to start again. */
export function operationsAhead(ctx: Context, includesVoid = false): LoggedOperation[] {
  const execution = executions.get(ctx.message);
  if (execution?.isBehindLog !== true) return [];
  const path = contextItems.get(ctx)?.path;
  return [...execution.log.operations.values()]
    .filter((logged) => !execution.started.has(logged.at) && (includesVoid || logged.state !== 'void') && !isUnordered(logged))
    .filter(({ item }) => item?.path === path)
    .toSorted((first, second) => first.at - second.at);
}
