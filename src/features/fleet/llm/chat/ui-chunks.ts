/**
 * Converts the stream of a chat turn into the AI SDK's UI message protocol
 * (https://ai-sdk.dev/docs/ai-sdk-ui/stream-protocol), which a chat page in the browser reads.
 *
 * The stream has text and tool events. They are grouped into numbered stream parts (`part`), one
 * for each durable step. When a step is retried, its stream part is discarded. A "model step" is
 * the protocol's unit: one model call with its tool calls. `UiPart` is unrelated to stream parts:
 * it is a piece of the message that the page displays.
 */
import { isPlainObject, setField } from '../../../../core/kernel/index.ts';
import type { SubAgentEvent } from '../../engine/core/handlers/relay.ts';
import {
  readSubAgentEvent,
  RETRACTION,
  type Retraction,
  SubAgentChunks,
} from './sub-agent-chunks.ts';
import type { UiChunk, UiPart } from './ui-types.ts';

export type { UiChunk, UiPart };

/** The type of the chunk that ends the answer of a refused turn. The page gets it as a part. */
export const REFUSAL_PART = 'data-refusal';

/** The type of the chunks that store the files of the user's message. */
export const FILE_PIECE = 'user-file';
/**
 * The type of the chunk which says that a call has passed the policy and its approval, so that the
 * page may run it.
 */
export const CLIENT_WAIT = 'client-tool-wait';

export type EndState = 'completed' | 'failed' | 'cancelled';

/**
 * The only error text that a page gets. The real cause may contain a key or an internal address, so
 * it stays in the dead letter.
 */
export const FAILED_TEXT = 'The answer failed.';

const NO_RESULT = 'The call has no result.';

/** A stateful converter. Each instance reads one stream from its start. */
export class UiChunks {
  /** The open text or reasoning block, which further deltas extend. */
  #block: { readonly kind: string; readonly id: string } | null = null;
  #blocks = 0;
  /** The part of the stream that started the current model step. */
  #stepPart: number | null = null;
  /**
   * Whether the current model step was just retracted, so that its retry must not send `start-step`
   * again.
   */
  #isReset = false;
  /** Whether the current model step has anything to retract. */
  #hasContent = false;
  /** The stream parts whose model steps have finished, and so can no longer be retracted. */
  readonly #finishedParts = new Set<number>();
  /** The tool calls without an output, and whether each has had an approval request. */
  readonly #openCalls = new Map<string, boolean>();
  /**
   * The open calls of client tools: the chunk that makes a page run each, and its signal once the
   * turn waits for it.
   */
  readonly #clientCalls = new Map<string, { readonly input: UiChunk; signal?: string }>();
  /** The denied tool calls of the current model step, each with the decision before it. */
  #denials: { readonly decision: UiChunk; readonly denial: UiChunk }[] = [];
  #lastDecision: UiChunk | undefined;
  #isRefused = false;
  readonly #subAgents = new SubAgentChunks();
  /**
   * The chunks of the current model step, which a page gets again if a sub-agent retracts its text.
   */
  #step: UiChunk[] = [];

  /** The messages of the sub-agents that may still be working. */
  get subAgentIds(): string[] {
    return [...this.#subAgents.messages.keys()];
  }

  /** The signals of the client tools, if nothing else in the current model step is left to do. */
  get awaitedSignals(): string[] {
    const signals = [...this.#clientCalls.values()].flatMap(({ signal }) => signal ?? []);
    return signals.length === this.#openCalls.size ? signals : [];
  }

  /**
   * The chunks that make a page run the client tools. `useChat` does not send their outputs while
   * another call of the step is shown as denied. Sending that call's decision again takes it out of
   * that state, and `#endCall` puts it back.
   */
  runClientTools(): UiChunk[] {
    const decisions = this.#denials.map(({ decision }) => decision);
    return [...decisions, ...[...this.#clientCalls.values()].map(({ input }) => input)];
  }

  /**
   * Converts one value of the stream, which is either text or a UI chunk. Adds the chunks that open
   * and close blocks and steps.
   */
  chunk(data: unknown, part = 0): UiChunk[] {
    const event = readSubAgentEvent(data);
    const chunks = event === undefined ? this.#ownChunk(data, part) : this.#subAgentChunk(event);
    for (const chunk of chunks) {
      if (chunk.type === 'start-step') this.#step = [];
      else if (chunk.type !== RETRACTION && chunk.transient !== true) this.#step.push(chunk);
    }
    return chunks;
  }

  #subAgentChunk(event: SubAgentEvent): UiChunk[] {
    const { call, data } = event;
    if (!this.#openCalls.has(call)) return [];
    this.#subAgents.messages.set(event.id, call);
    if (typeof data === 'string') return this.#subAgents.text(event, data);
    if (data === undefined) {
      const ids = this.#subAgents.discard(event);
      if (ids.length === 0) return [];
      this.#step = withoutBlocks(this.#step, ids);
      return [{ type: RETRACTION, ids, kept: [...this.#step] } satisfies Retraction];
    }

    const chunks = this.#subAgents.tool(event, data as UiChunk);
    if (chunks.at(-1)?.type !== 'tool-approval-request') return chunks;
    return [
      ...this.#endBlock(),
      ...this.#subAgents.endText(),
      ...this.#approveOtherCalls(),
      ...chunks,
    ];
  }

  #ownChunk(data: unknown, part: number): UiChunk[] {
    if (typeof data === 'string') return this.#delta('text', data);
    const chunk = data as UiChunk | null;
    if (typeof chunk?.type !== 'string' || chunk.type === 'user' || chunk.type === FILE_PIECE) {
      return [];
    }
    const { type } = chunk;
    if (type === 'reasoning-delta') return this.#delta('reasoning', chunk.delta ?? '');
    if (type === REFUSAL_PART) {
      this.#isRefused = true;
      return [...(this.#stepPart === null ? [] : this.discard(this.#stepPart)!), chunk];
    }

    const ended = this.#endBlock();
    this.#hasContent = type !== 'start-step';
    return [...ended, ...(type === 'start-step' ? this.#startStep(part) : this.#stepChunk(chunk))];
  }

  #startStep(part: number): UiChunk[] {
    const chunks = this.#subAgents.end(NO_RESULT);
    this.#subAgents.clear();

    const isRepeated = this.#isReset;
    const previous = this.#stepPart;
    this.#isReset = false;
    this.#stepPart = part;
    this.#denials = [];
    if (isRepeated) return chunks;

    if (previous !== null) {
      chunks.push({ type: 'finish-step' });
      this.#finishedParts.add(previous);
    }
    // A new chunk, because the stored one may have fields that only Skein reads.
    return [...chunks, { type: 'start-step' }];
  }

  /** Tracks the tool call that a chunk is about, if any, and returns what the page gets for it. */
  #stepChunk(chunk: UiChunk): UiChunk[] {
    const { type, toolCallId = '' } = chunk;
    switch (type) {
      case 'tool-input-available':
        this.#openCalls.set(toolCallId, false);
        return chunk.isClient === true ? this.#showClientCall(chunk) : [chunk];
      case CLIENT_WAIT:
        Object.assign(this.#clientCalls.get(toolCallId) ?? {}, { signal: chunk.signal });
        return [];
      case 'tool-approval-request':
        this.#openCalls.set(toolCallId, true);
        return [...this.#subAgents.endText(), ...this.#approveOtherCalls(), chunk];
      case 'tool-approval-response':
        this.#lastDecision = chunk;
        return [chunk];
      default:
        return type.startsWith('tool-output-') ? this.#endCall(chunk) : [chunk];
    }
  }

  #endCall(output: UiChunk): UiChunk[] {
    const { type, toolCallId = '' } = output;
    if (type === 'tool-output-denied' && this.#lastDecision !== undefined) {
      this.#denials.push({ decision: this.#lastDecision, denial: output });
    }
    if (output.preliminary === true) return [output];

    this.#openCalls.delete(toolCallId);
    const chunks = [...this.#subAgents.end(NO_RESULT, toolCallId), output];
    if (!this.#clientCalls.delete(toolCallId)) return chunks;
    // The page has answered, so the denials that `runClientTools` took back are shown again.
    return [...chunks, ...this.#denials.map(({ denial }) => denial)];
  }

  /**
   * Retracts a stream part whose step is being retried, or the whole stream if `part` is null. The
   * protocol can only retract the current model step. For anything earlier this returns null, which
   * happens only when an operator retries from an earlier step.
   */
  discard(part: number | null): UiChunk[] | null {
    if (part === null || this.#finishedParts.has(part)) return this.#stepPart === null ? [] : null;
    if (part !== this.#stepPart) return [];
    this.#block = null;
    this.#isReset = true;
    this.#openCalls.clear();
    this.#clientCalls.clear();
    this.#subAgents.clear();
    this.#step = [];
    if (!this.#hasContent) return [];
    this.#hasContent = false;
    return [{ type: 'reset-step' }];
  }

  /**
   * Returns the final chunks. They close whatever is open, and report an error for each tool call
   * that has no output.
   */
  end(state: EndState): UiChunk[] {
    const errorText = state === 'cancelled' ? 'The answer was stopped.' : NO_RESULT;
    const unanswered = [...this.#openCalls.keys()].map((toolCallId) => ({
      type: 'tool-output-error',
      toolCallId,
      errorText,
    }));
    const last = {
      completed: { type: 'finish', ...(this.#isRefused && { finishReason: 'content-filter' }) },
      cancelled: { type: 'abort' },
      failed: { type: 'error', errorText: FAILED_TEXT },
    };
    const ended = [...this.#endBlock(), ...this.#subAgents.end(errorText)];
    return [
      ...ended,
      ...unanswered,
      ...(this.#stepPart === null ? [] : [{ type: 'finish-step' }]),
      last[state],
    ];
  }

  /**
   * Shows the call of a client tool without `tool-input-available`, at which `useChat` runs it. The
   * call may yet be denied, or a page may be reading an answer again whose tools have already run.
   */
  #showClientCall(chunk: UiChunk): UiChunk[] {
    const { isClient: _, ...input } = chunk;
    const { toolCallId = '', toolName = '', dynamic } = input;
    this.#clientCalls.set(toolCallId, { input });
    return [
      { type: 'tool-input-start', toolCallId, toolName, dynamic },
      { type: 'tool-input-delta', toolCallId, inputTextDelta: JSON.stringify(input.input) },
    ];
  }

  #delta(kind: string, delta: string): UiChunk[] {
    this.#hasContent = true;
    if (this.#block?.kind === kind) return [{ type: `${kind}-delta`, id: this.#block.id, delta }];
    const before = this.#endBlock();
    const id = String((this.#blocks += 1));
    this.#block = { kind, id };
    return [...before, { type: `${kind}-start`, id }, { type: `${kind}-delta`, id, delta }];
  }

  #endBlock(): UiChunk[] {
    const block = this.#block;
    this.#block = null;
    return block === null ? [] : [{ type: `${block.kind}-end`, id: block.id }];
  }

  /**
   * Marks the model step's other open tool calls as approved, for the page only. The SDK's
   * `useChat` hook does not send the user's decision while any other call is undecided.
   */
  #approveOtherCalls(): UiChunk[] {
    return [...this.#openCalls].flatMap(([toolCallId, hasApprovalRequest]) => {
      if (hasApprovalRequest) return [];
      this.#openCalls.set(toolCallId, true);
      const approvalId = `allowed ${toolCallId}`;
      return [
        { type: 'tool-approval-request', approvalId, toolCallId, isAutomatic: true },
        { type: 'tool-approval-response', approvalId, approved: true },
      ];
    });
  }
}

/**
 * Removes the chunks that a `reset-step` or a sub-agent takes back, so that a reader who comes
 * later never gets them.
 */
export function withoutRetracted(chunks: readonly UiChunk[]): UiChunk[] {
  let kept: UiChunk[] = [];
  for (const chunk of chunks) {
    if (chunk.type === 'reset-step') {
      kept.length = kept.findLastIndex(({ type }) => type === 'start-step') + 1;
    } else if (chunk.type === RETRACTION) {
      kept = withoutBlocks(kept, (chunk as Retraction).ids);
    } else {
      kept.push(chunk);
    }
  }
  return kept;
}

function withoutBlocks(chunks: readonly UiChunk[], ids: readonly string[]): UiChunk[] {
  return chunks.filter(({ type, id = '' }) => !(type.startsWith('text-') && ids.includes(id)));
}

/** The parts of the message that a page builds from these chunks. */
export function buildUiParts(chunks: readonly UiChunk[]): UiPart[] {
  const parts: UiPart[] = [];
  const approvals = new Map<unknown, UiPart>();
  const blocks = new Map<unknown, UiPart>();
  for (const { type, ...fields } of chunks) {
    const {
      toolCallId,
      toolName,
      approvalId: id,
      delta,
      dynamic,
      input,
      approved,
      reason,
    } = fields;
    const call = (): UiPart => parts.findLast((part) => part.toolCallId === toolCallId) ?? { type };
    if (type === 'start-step') {
      parts.push({ type: 'step-start' });
    } else if (type === 'text-start' || type === 'reasoning-start') {
      const { id: blockId, ...metadata } = fields;
      const block = { type: type.split('-')[0]!, text: '', state: 'done', ...metadata };
      blocks.set(blockId, block);
      parts.push(block);
    } else if (type === 'text-delta' || type === 'reasoning-delta') {
      (blocks.get(fields.id) ?? parts.at(-1)!).text += delta!;
    } else if (type.startsWith('data-')) {
      addDataPart(parts, { type, ...fields });
    } else if (type === 'source-url' || type === 'source-document' || type === 'file') {
      parts.push({ type, ...fields });
    } else if (type === 'tool-input-delta') {
      call().input = JSON.parse(String(fields.inputTextDelta));
    } else if (type === 'tool-input-available' || type === 'tool-input-start') {
      parts.push({
        ...(dynamic === true ? { type: 'dynamic-tool', toolName } : { type: `tool-${toolName}` }),
        toolCallId,
        input,
      });
    } else if (type === 'tool-approval-request') {
      approvals.set(id, call());
    } else if (type === 'tool-approval-response') {
      Object.assign(approvals.get(id) ?? {}, { approval: { id, approved, reason } });
    } else if (type.startsWith('tool-output-') && fields.preliminary !== true) {
      Object.assign(call(), fields, { state: type.slice('tool-'.length) });
    }
  }
  return parts;
}

/**
 * The metadata of the message that a page builds from these chunks, or undefined if they have none.
 */
export function buildMetadata(chunks: readonly UiChunk[]): unknown {
  return chunks.reduce(
    (merged: unknown, { messageMetadata: next }) => (next == null ? merged : merge(merged, next)),
    undefined,
  );
}

function merge(base: unknown, next: unknown): unknown {
  if (!isPlainObject(base) || !isPlainObject(next)) return next;
  const merged = { ...base };
  for (const [key, value] of Object.entries(next)) {
    setField(merged, key, merge(Object.hasOwn(base, key) ? base[key] : undefined, value));
  }
  return merged;
}

/**
 * A data part replaces the earlier one with its id, which is how a tool reports progress. A
 * transient one is not kept.
 */
function addDataPart(parts: UiPart[], part: UiPart): void {
  if (part.transient === true) return;
  const earlier =
    part.id === undefined
      ? undefined
      : parts.find(({ type, id }) => type === part.type && id === part.id);
  if (earlier === undefined) parts.push(part);
  else earlier.data = part.data;
}
