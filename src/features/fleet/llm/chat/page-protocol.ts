/**
 * Sends a page only what the application's release of the AI SDK understands. Its `useChat` fails
 * at a chunk that it does not know, and early releases of `ai` 7 know neither `reset-step` nor the
 * reason of an approval request.
 */
import type * as Sdk from 'ai';
import { findSdk } from '../../../../platform/llm/installed-sdk.ts';
import { RETRACTION, type Retraction, SUB_AGENT_BLOCK } from './sub-agent-chunks.ts';
import type { UiChunk } from './ui-chunks.ts';

/** Ends a text that a page cannot take back. */
const BROKEN_OFF = ' […]\n\n';

let support: Promise<boolean[]> | undefined;

/** Converts the chunks of one response. */
export async function* forInstalledPage(
  batches: AsyncIterable<UiChunk[]>,
): AsyncGenerator<UiChunk[]> {
  const request = { type: 'tool-approval-request', approvalId: '', toolCallId: '', reason: '' };
  const [hasReset, hasReason] = await (support ??= Promise.all(
    [{ type: 'reset-step' }, request].map(isUnderstood),
  ));
  const appending = new AppendingPage();
  for await (const batch of batches) {
    const chunks = batch.flatMap((chunk) =>
      hasReset ? withReset(chunk) : appending.convert(chunk),
    );
    if (chunks.length > 0) yield hasReason ? chunks : chunks.map(withoutReason);
  }
}

/** Without the AI SDK, the application has a page of its own, which gets the whole protocol. */
async function isUnderstood(chunk: UiChunk): Promise<boolean> {
  const { asSchema, uiMessageChunkSchema } = (findSdk('ai') ?? {}) as Partial<typeof Sdk>;
  if (asSchema === undefined || uiMessageChunkSchema === undefined) return true;
  return (await asSchema(uiMessageChunkSchema).validate?.(chunk))?.success !== false;
}

function withReset(chunk: UiChunk): UiChunk[] {
  return chunk.type === RETRACTION
    ? [{ type: 'reset-step' }, ...(chunk as Retraction).kept]
    : [chunk];
}

function withoutReason(chunk: UiChunk): UiChunk {
  const { reason: _reason, ...rest } = chunk;
  return chunk.type === 'tool-approval-request' ? rest : chunk;
}

/**
 * Stands in for `reset-step`. A retry that begins with the text on the page continues it, and any
 * other follows it after a mark.
 */
class AppendingPage {
  /** The open text or reasoning block of the page. */
  #block: { readonly kind: string; readonly id: string; text: string } | undefined;
  /** After a reset: the retry's chunks, while they only repeat that block. */
  #retry: { readonly chunks: UiChunk[]; text: string } | undefined;
  readonly #openCalls = new Set<string>();
  readonly #openSubAgentBlocks = new Set<string>();

  convert(chunk: UiChunk): UiChunk[] {
    const { type, id = '', delta = '', toolCallId = '' } = chunk;
    if (type === 'reset-step') return this.#reset();
    if (type === RETRACTION) return this.#breakOff((chunk as Retraction).ids);
    if (type.startsWith('text-') && id.startsWith(SUB_AGENT_BLOCK)) {
      this.#openSubAgentBlocks[type === 'text-end' ? 'delete' : 'add'](id);
      return [chunk];
    }
    if (this.#retry !== undefined) return this.#compare(chunk);
    if (type.startsWith('tool-input-')) this.#openCalls.add(toolCallId);
    if (type.startsWith('tool-output-')) this.#openCalls.delete(toolCallId);
    const [, kind = '', phase] = /^(text|reasoning)-(start|delta|end)$/.exec(type) ?? [];
    if (phase === 'start') this.#block = { kind, id, text: '' };
    const block = this.#block;
    if (phase === undefined || block === undefined) return [chunk];
    block.text += delta;
    if (phase === 'end') this.#block = undefined;
    return [{ ...chunk, id: block.id }];
  }

  #breakOff(ids: readonly string[]): UiChunk[] {
    return ids
      .filter((id) => this.#openSubAgentBlocks.delete(id))
      .flatMap((id) => [
        { type: 'text-delta', id, delta: BROKEN_OFF },
        { type: 'text-end', id },
      ]);
  }

  #reset(): UiChunk[] {
    if (this.#block !== undefined) this.#retry = { chunks: [], text: '' };
    const open = [...this.#openCalls];
    this.#openCalls.clear();
    return open.map((toolCallId) => ({
      type: 'tool-output-error',
      toolCallId,
      errorText: 'The call has no result.',
    }));
  }

  #compare(chunk: UiChunk): UiChunk[] {
    const { kind, id, text } = this.#block!;
    const retry = this.#retry!;
    retry.chunks.push(chunk);
    retry.text += chunk.delta ?? '';
    const isSameBlock = chunk.type === `${kind}-start` || chunk.type === `${kind}-delta`;
    if (isSameBlock && retry.text.length < text.length && text.startsWith(retry.text)) return [];
    this.#retry = undefined;
    const type = `${kind}-delta`;
    if (isSameBlock && retry.text.startsWith(text)) {
      return this.convert({ type, id, delta: retry.text.slice(text.length) });
    }
    return [{ type, id, delta: BROKEN_OFF }, { type: `${kind}-end`, id }, ...retry.chunks].flatMap(
      (next) => this.convert(next),
    );
  }
}
