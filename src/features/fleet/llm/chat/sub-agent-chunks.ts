/**
 * Converts what sub-agents have written into UI chunks of their caller's current model step: their
 * text, and their tool calls that ask for approval. Several may write at once, so each has a text
 * block of its own.
 */
import type { SubAgentEvent } from '../../engine/core/handlers/relay.ts';
import type { UiChunk, UiPart } from './ui-types.ts';

/** Starts the id of each of their text blocks. */
export const SUB_AGENT_BLOCK = 'agent-';

/**
 * The type of a chunk that takes back the text blocks `ids`. The protocol has no such chunk, so a
 * page gets a `reset-step` instead, followed by the chunks `kept`.
 */
export const RETRACTION = 'text-retraction';

export interface Retraction extends UiChunk {
  readonly ids: readonly string[];
  readonly kept: readonly UiChunk[];
}

interface Block extends Pick<SubAgentEvent, 'call' | 'part'> {
  readonly id: string;
  /** The id of the sub-agent's message. */
  readonly writer: string;
  isOpen: boolean;
}

export function readSubAgentEvent(data: unknown): SubAgentEvent | undefined {
  return (data as { readonly subAgent?: SubAgentEvent } | null)?.subAgent;
}

export function isSubAgentText({ type, providerMetadata }: UiPart): boolean {
  return (
    type === 'text' &&
    (providerMetadata as { readonly skein?: unknown } | undefined)?.skein !== undefined
  );
}

export class SubAgentChunks {
  /** The text blocks of the current model step. */
  #blocks: Block[] = [];
  #blockCount = 0;
  /**
   * A call appears together with its request, because a page posts the decision on the last call of
   * its message.
   */
  readonly #inputs = new Map<string, UiChunk>();
  /** The shown calls without an output, and the caller's tool call that each belongs to. */
  readonly #openCalls = new Map<string, string>();
  /**
   * The ids of the shown requests without a decision. A reader that looks ahead passes a decision
   * twice.
   */
  readonly #undecided = new Set<unknown>();

  /**
   * The ids of the sub-agents' messages under the caller's unfinished tool calls, each with its
   * call.
   */
  readonly messages: Map<string, string> = new Map();

  /** Converts a piece of text. */
  text({ call, agent, id: writer, part }: SubAgentEvent, delta: string): UiChunk[] {
    const open = this.#blocks.findLast((block) => block.writer === writer && block.isOpen);
    if (open?.part === part) return [{ type: 'text-delta', id: open.id, delta }];

    const ended = this.#endBlocks((block) => block === open);
    const id = SUB_AGENT_BLOCK + (this.#blockCount += 1);
    this.#blocks.push({ id, writer, call, part, isOpen: true });
    const providerMetadata = { skein: { agent, toolCallId: call } };
    return [
      ...ended,
      { type: 'text-start', id, providerMetadata },
      { type: 'text-delta', id, delta },
    ];
  }

  /**
   * Converts a chunk about a tool call. Sub-agents may use the same ids, so the page gets others.
   */
  tool({ call, id: writer }: SubAgentEvent, { isForCaller: _mark, ...given }: UiChunk): UiChunk[] {
    const { type, approvalId } = given;
    if (type === 'tool-approval-response') return this.#undecided.delete(approvalId) ? [given] : [];

    const toolCallId = `${writer}-${given.toolCallId}`;
    const chunk = { ...given, toolCallId };
    const input = this.#inputs.get(toolCallId);
    if (type === 'tool-input-available') {
      this.#inputs.set(toolCallId, chunk);
      return [];
    }
    if (type === 'tool-approval-request' && input !== undefined) {
      this.#openCalls.set(toolCallId, call);
      this.#undecided.add(approvalId);
      return [input, chunk];
    }
    if (!this.#openCalls.has(toolCallId)) return [];
    if (given.preliminary !== true) this.#openCalls.delete(toolCallId);
    return [chunk];
  }

  /**
   * Forgets the text of a part that a sub-agent has discarded, and returns the ids of its blocks.
   */
  discard({ id: writer, part }: SubAgentEvent): string[] {
    const isDiscarded = (block: Block): boolean =>
      block.writer === writer && block.part === (part ?? block.part);
    const ids = this.#blocks.filter(isDiscarded).map(({ id }) => id);
    this.#blocks = this.#blocks.filter((block) => !isDiscarded(block));
    return ids;
  }

  /**
   * Closes all text blocks. A response may end at an approval, and a page cannot continue a block
   * in the next one.
   */
  endText(): UiChunk[] {
    return this.#endBlocks(() => true);
  }

  /** Closes what is open under the caller's tool call `call`, or under all. */
  end(errorText: string, call?: string): UiChunk[] {
    const chunks = this.#endBlocks((block) => block.call === (call ?? block.call));
    for (const [id, outer] of this.messages) {
      if (outer === (call ?? outer)) this.messages.delete(id);
    }
    for (const [toolCallId, outer] of this.#openCalls) {
      if (outer !== (call ?? outer)) continue;
      this.#openCalls.delete(toolCallId);
      chunks.push({ type: 'tool-output-error', toolCallId, errorText });
    }
    return chunks;
  }

  /** Call when a model step begins or is retracted. */
  clear(): void {
    this.#blocks = [];
    this.#inputs.clear();
    this.#openCalls.clear();
    this.#undecided.clear();
  }

  #endBlocks(isEnded: (block: Block) => boolean): UiChunk[] {
    const ended = this.#blocks.filter((block) => block.isOpen && isEnded(block));
    for (const block of ended) block.isOpen = false;
    return ended.map(({ id }) => ({ type: 'text-end', id }));
  }
}
