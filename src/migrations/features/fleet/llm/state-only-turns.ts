/**
 * Under Skein 0.4.0 the stream of a chat's turn expired, so the model's history in the state may be
 * the only copy of the turn. Such a turn lacks `isKept`. A page shows it as rebuilt from that
 * history, and a handler writes it to a stream before it shortens the state. That cannot be done at
 * open, because only a message has a stream.
 */
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import type { AgentContext } from '../../../../features/fleet/engine/definition/context.ts';
import type { Turn } from '../../../../features/fleet/llm/chat/model-view.ts';
import { asObject, type Fields } from '../../../../features/fleet/llm/chat/requests.ts';
import {
  type PageTurn,
  questionId,
  type UiMessage,
  writeEarlier,
} from '../../../../features/fleet/llm/chat/turn-stream.ts';
import type { UiPart } from '../../../../features/fleet/llm/chat/ui-chunks.ts';

interface NextState<Item> {
  /** The turns before this message, and those after it. */
  readonly stored: readonly Turn<Item>[];
  readonly turns: readonly Turn<Item>[];
  /** Whether the chat is one user's own, which 0.4.0 did not have. */
  readonly isPrivate: boolean;
  /** Whether the state loses content, and this message's stream may have the earlier turns. */
  readonly mustSave: boolean;
}

/**
 * Marks the turns that a stream has. The replay of a turn that 0.4.0 recorded must give the same
 * state, and marks none.
 */
export function markKeptTurns<Item>(
  ctx: AgentContext,
  { stored, turns, isPrivate, mustSave }: NextState<Item>,
): readonly Turn<Item>[] {
  if (!isPrivate && !ctx.patched('skein: kept turns')) return turns;
  const unkept = stored.filter(({ isKept }) => isKept !== true);
  if (mustSave) writeEarlier(ctx, unkept.splice(0).map(fromItems));
  const remaining = new Set(unkept);
  return turns.map((turn) => (remaining.has(turn) ? turn : { ...turn, isKept: true }));
}

/** 0.3.0 stored a finished turn without its user. */
export function mayBeTurnOf(turn: { readonly user?: string | undefined }, user: string): boolean {
  return (turn.user ?? user) === user;
}

/**
 * Rebuilds a turn from the model's history. It reads the items of both SDKs, because a reader may
 * have neither.
 */
export function fromItems(turn: Turn): PageTurn {
  const question: UiPart[] = [];
  const answer: UiPart[] = [];
  for (const item of turn.items.map(asObject)) {
    const { role, content } = item;
    if (role === 'system') continue;
    const pieces =
      role === undefined
        ? [item]
        : Array.isArray(content)
          ? content.map(asObject)
          : [{ text: content }];
    for (const piece of pieces) addPart(role === 'user' ? question : answer, piece);
  }
  const messageId = questionId(turn);
  const messages: UiMessage[] = [
    { id: messageId, role: 'user', parts: question },
    { id: turn.id, role: 'assistant', parts: answer },
  ];
  return { id: turn.id, messageId, messages: messages.filter(({ parts }) => parts.length > 0) };
}

function addPart(parts: UiPart[], piece: Fields): void {
  const {
    type,
    callId,
    toolCallId = callId,
    name,
    toolName = name,
    refusal,
    text = refusal,
    filename,
    audio,
  } = piece;
  const file =
    typeof audio === 'string'
      ? `data:audio/${String(piece.format)};base64,${audio}`
      : (piece.data ?? piece.image ?? piece.file);
  if (type === 'tool-call' || type === 'function_call') {
    parts.push({
      type: `tool-${String(toolName)}`,
      toolCallId,
      state: 'input-available',
      input: piece.input ?? parseOrKeep(piece.arguments),
    });
  } else if (type === 'tool-result' || type === 'function_call_result') {
    Object.assign(
      parts.findLast((part) => part.toolCallId === toolCallId) ?? {},
      toolOutcome(piece.output, toolCallId),
    );
  } else if (typeof text === 'string') {
    parts.push({ type: type === 'reasoning' ? type : 'text', text });
  } else if (type === 'reasoning' && Array.isArray(piece.content)) {
    for (const thought of piece.content) addPart(parts, { ...asObject(thought), type });
  } else if (typeof file === 'string') {
    const url = file.startsWith('data:') ? file : `data:${String(piece.mediaType)};base64,${file}`;
    parts.push({ type: 'file', mediaType: /^data:([^;,]*)/.exec(url)![1], filename, url });
  }
}

function toolOutcome(output: unknown, id: unknown): Fields {
  const { type, text, reason, value = parseOrKeep(text ?? output) } = asObject(output);
  if (type === 'execution-denied') {
    return { state: 'output-denied', approval: { id, approved: false, reason } };
  }
  if (!String(type).startsWith('error')) return { state: 'output-available', output: value };
  // A tool's error may quote a key or an internal address.
  return { state: 'output-error', errorText: 'The call failed.' };
}

function parseOrKeep(value: unknown): unknown {
  return typeof value === 'string' ? parseJson(value, value) : value;
}
