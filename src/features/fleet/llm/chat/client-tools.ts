/**
 * Tools that run in the user's browser. The turn waits durably for a signal with the tool's output,
 * which `chatHandler` sends when the page posts it.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import { NonRetryableError } from '../../engine/definition/agent.ts';
import { operationsAhead } from '../../engine/execution/run-log.ts';
import type { ToolCall } from '../tool-step.ts';
import { CLIENT_WAIT, type UiChunk } from './ui-chunks.ts';
import { type RunState, runState } from '../run-state.ts';

/** What a page has passed to `addToolOutput`. */
export type ClientResult = { readonly output: unknown } | { readonly errorText: string };

/**
 * The name of a call's signal. Some models reuse ids, so `occurrence` counts the calls of the turn
 * that have this one.
 */
export function clientSignal(toolCallId: string, occurrence: number): string {
  return `client tool ${sha256Hex(JSON.stringify([toolCallId, occurrence])).slice(0, 32)}`;
}

interface State extends RunState {
  clientTools?: ClientTools;
}

/**
 * If the page was asked to run a call whose tool has changed or is gone since, returns a function
 * that gets its output.
 */
export function replayClientCall(
  ctx: Pick<AgentContext, 'message'>,
  { id, isOutdated }: ToolCall,
): (() => Promise<unknown>) | undefined {
  const { clientTools: client }: State = runState(ctx);
  if (isOutdated !== true || client?.wasSent(id) !== true) return undefined;
  return async () => {
    const result = await client.result(id);
    return 'errorText' in result
      ? `An error occurred while running the tool: ${result.errorText}`
      : result.output;
  };
}

export function runsOnPage(ctx: Pick<AgentContext, 'message'>, tool: string): boolean {
  const { clientTools: client }: State = runState(ctx);
  return client?.names.has(tool) === true;
}

/** The client tools of one run of a turn's handler. */
export class ClientTools {
  /** The adapter adds the names of the tools that run in the browser. */
  readonly names: Set<string> = new Set();
  readonly #ctx: AgentContext;
  readonly #occurrences = new Map<string, number>();
  readonly #errors = new Map<string, string>();

  constructor(ctx: AgentContext) {
    this.#ctx = ctx;
    const state: State = runState(ctx);
    state.clientTools = this;
  }

  /** Whether an earlier run has begun to wait for the output of this call. */
  wasSent(toolCallId: string): boolean {
    const signal = clientSignal(toolCallId, this.#occurrences.get(toolCallId) ?? 0);
    return operationsAhead(this.#ctx).some(({ name }) => name === signal);
  }

  /** Marks the chunks of client tools. It has to see each chunk of the run. */
  rewrite(chunk: UiChunk): UiChunk {
    const { type, toolCallId = '', toolName = '' } = chunk;
    if (type === 'tool-input-available') {
      this.#occurrences.set(toolCallId, (this.#occurrences.get(toolCallId) ?? 0) + 1);
      this.#errors.delete(toolCallId);
      if (this.names.has(toolName)) return { ...chunk, isClient: true };
    }
    // An SDK may pass an error to the model as an output, but the page has reported it as an error.
    const errorText = type === 'tool-output-available' ? this.#errors.get(toolCallId) : undefined;
    return errorText === undefined ? chunk : { type: 'tool-output-error', toolCallId, errorText };
  }

  async result(toolCallId: string): Promise<ClientResult> {
    const occurrence = this.#occurrences.get(toolCallId);
    if (occurrence === undefined) {
      throw new NonRetryableError(
        'a sub-agent cannot call a client tool, because no page sees its calls',
      );
    }
    const signal = clientSignal(toolCallId, occurrence);
    void this.#ctx.write({ type: CLIENT_WAIT, toolCallId, signal });
    const result = (await this.#ctx.waitForSignal(signal)) as ClientResult;
    if ('errorText' in result) this.#errors.set(toolCallId, result.errorText);
    return result;
  }

  /**
   * The `toolSteps` of the run. A client tool is no step, because a step cannot wait for a signal.
   */
  toolSteps<T>(given: Readonly<Record<string, T>> | undefined): Record<string, T | false> {
    return {
      ...given,
      ...Object.fromEntries([...this.names].map((name) => [name, false as const])),
    };
  }
}
