/**
 * Converts the streamed updates of an Agent Client Protocol (ACP) session into the JSON lines
 * (`AcpLine`) that Skein's ACP client prints for the run to read. Text chunks are joined into whole
 * messages, and each tool call is printed once, followed by its result.
 */
import type { SessionUpdate, ToolCallUpdate } from '@agentclientprotocol/sdk';
import type { work } from '../../../contracts/index.ts';
import type { ReportedCall } from '../cost/call-tally.ts';

/** One line of the client's output. */
export type AcpLine =
  | { readonly type: 'session'; readonly session: string }
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'tool'; readonly tool: string; readonly input: string }
  | { readonly type: 'result'; readonly tool: string; readonly ok: boolean; readonly text: string }
  | { readonly type: 'denial'; readonly tool: string; readonly text: string }
  /** Totals for this attempt, or null if unknown. */
  | {
      readonly type: 'usage';
      readonly tokens: number | null;
      readonly costMicros: number | null;
      readonly call?: ReportedCall;
    }
  | {
      readonly type: 'end';
      readonly ok: boolean;
      readonly why: string;
      /** The provider's HTTP status, if the agent reports it. */
      readonly status?: number;
      readonly provider?: work.ProviderRefusal;
    };

interface Call {
  fields: ToolCallUpdate;
  isPrinted: boolean;
  isDenied: boolean;
}

const MESSAGE_MAX = 1024 * 1024; // a longer message is printed in parts
// After this much inactivity, print buffered text that ends in whitespace or punctuation.
const IDLE_MS = 2_000;

export class UpdatePrinter {
  readonly #print: (line: AcpLine) => void;
  readonly #calls = new Map<string, Call>();
  #message = '';
  #messageId: string | null = null;
  #idle: NodeJS.Timeout | undefined;

  constructor(print: (line: AcpLine) => void) {
    this.#print = print;
  }

  update(update: SessionUpdate): void {
    if (update.sessionUpdate === 'agent_message_chunk') {
      const { content, messageId = null } = update;
      if (messageId !== this.#messageId || this.#message.length > MESSAGE_MAX) this.flush();
      this.#messageId = messageId;
      this.#message += content.type === 'text' ? content.text : `[${content.type}]`;
      this.#idle ??= setTimeout(
        () => /[\s.!?]$/.test(this.#message) && this.flush(),
        IDLE_MS,
      ).unref();
      this.#idle.refresh();
    }
    if (update.sessionUpdate !== 'tool_call' && update.sessionUpdate !== 'tool_call_update') return;
    const call = this.#merge(update);
    const { status, rawInput, toolCallId } = call.fields;
    // The first notification of a pending call often lacks its arguments, so print the call only
    // once it has them or has started.
    const hasArguments = update.sessionUpdate === 'tool_call_update' && hasFields(rawInput);
    if ((status ?? 'pending') !== 'pending' || hasArguments) this.#printCall(call);
    if (status !== 'completed' && status !== 'failed') return;
    this.#calls.delete(toolCallId);
    if (call.isDenied) return;
    this.#print({
      type: 'result',
      tool: toolName(call.fields),
      ok: status === 'completed',
      text: resultText(call.fields),
    });
  }

  /**
   * Prints the tool call that a permission request refers to, and returns its accumulated fields.
   */
  requested(update: ToolCallUpdate): ToolCallUpdate {
    const call = this.#merge(update);
    this.#printCall(call);
    return call.fields;
  }

  denied(update: ToolCallUpdate, reason: string): void {
    const call = this.#merge(update);
    call.isDenied = true;
    this.#print({
      type: 'denial',
      tool: toolName(call.fields),
      text: `${call.fields.title ?? 'request'}: ${reason}`,
    });
  }

  /** Prints any remaining tool calls and buffered text. */
  end(): void {
    for (const call of this.#calls.values()) this.#printCall(call);
    this.flush();
  }

  /** Prints the message that has arrived so far. */
  flush(): void {
    if (this.#message.trim() !== '') this.#print({ type: 'text', text: this.#message });
    this.#message = '';
  }

  /** Merges an update, which contains only the changed fields, into the stored call. */
  #merge(update: ToolCallUpdate): Call {
    const call = this.#calls.get(update.toolCallId) ?? {
      fields: update,
      isPrinted: false,
      isDenied: false,
    };
    const changed = Object.entries(update).filter(
      ([, value]) => value !== null && value !== undefined,
    );
    call.fields = { ...call.fields, ...Object.fromEntries(changed) };
    this.#calls.set(update.toolCallId, call);
    return call;
  }

  #printCall(call: Call): void {
    if (call.isPrinted) return;
    call.isPrinted = true;
    this.flush();
    const { title, rawInput, content } = call.fields;
    // If a call has no arguments, print its diff instead. The run stops an agent that repeats the
    // same call, and two different edits of one file would otherwise look identical.
    const diffs = (content ?? []).flatMap((part) => (part.type === 'diff' ? [part.newText] : []));
    const input = {
      description: title,
      ...(hasFields(rawInput) ? rawInput : diffs.length > 0 ? { newText: diffs } : {}),
    };
    this.#print({ type: 'tool', tool: toolName(call.fields), input: JSON.stringify(input) });
  }
}

function toolName({ name, kind }: ToolCallUpdate): string {
  return name ?? kind ?? 'other';
}

function resultText({ content, rawOutput }: ToolCallUpdate): string {
  const parts = (content ?? []).flatMap((part) => {
    if (part.type === 'diff') return [`changed ${part.path}`];
    return part.type === 'content' && part.content.type === 'text' ? [part.content.text] : [];
  });
  if (parts.length > 0) return parts.join('\n');
  const { output, aggregated_output: aggregated } = (rawOutput ?? {}) as Record<string, unknown>;
  return (
    [rawOutput, output, aggregated].find((each) => typeof each === 'string') ??
    JSON.stringify(rawOutput) ??
    ''
  );
}

function hasFields(value: unknown): value is object {
  return typeof value === 'object' && value !== null && Object.keys(value).length > 0;
}
