/**
 * A turn's stream as the stored form of its messages. It has the user's files, their text as a
 * chunk of type `user`, and then the answer. It may also carry earlier turns that have no stream in
 * this chat, such as imported ones.
 */
import type { AgentContext } from '../../engine/definition/context.ts';
import type { StreamEntry } from '../../engine/core/index.ts';
import { fromPieces } from './attachments.ts';
import type { ChatMessage } from './message.ts';
import { withoutUnjudged } from './refused-turn.ts';
import { asObject } from './requests.ts';
import {
  buildMetadata,
  buildUiParts,
  type EndState,
  REFUSAL_PART,
  type UiChunk,
  UiChunks,
  type UiPart,
  withoutRetracted,
} from './ui-chunks.ts';

/** A chunk has at most 4 MiB, and quoting may double a piece. */
const PIECE_CHARS = 2 ** 20;

/** A message as a page shows it: the `UIMessage` of the AI SDK. */
export interface UiMessage {
  /** The id that the page has for it. */
  readonly id: string;
  /** Who wrote it. */
  readonly role: 'user' | 'assistant';
  /** Its texts, files, tool calls and data. */
  readonly parts: readonly UiPart[];
  /** The page's metadata of a user's message, or the `messageMetadata` of an answer. */
  readonly metadata?: unknown;
}

/** What the user has posted. */
export type Question = Pick<ChatMessage, 'text' | 'files' | 'body' | 'metadata'>;

export interface PageTurn {
  readonly id: string;
  readonly messageId: string;
  readonly messages: readonly UiMessage[];
}

export interface TurnContent {
  readonly question: Question | undefined;
  readonly chunks: UiChunk[];
  readonly earlier: readonly PageTurn[];
}

/** The id of a turn's question. A turn that no page has sent has none of its own. */
export function questionId({
  id,
  messageId,
}: {
  readonly id: string;
  readonly messageId?: unknown;
}): string {
  return typeof messageId === 'string' ? messageId : `${id}-user`;
}

export function decodeTurn(entries: readonly StreamEntry[], state: EndState): TurnContent {
  let events: { readonly part: number; readonly data: unknown }[] = [];
  let beforeDiscard: typeof events | undefined;
  for (const entry of entries) {
    if (entry.length === 2) {
      // A refusal retracts the last model step by itself, with the chunks that other parts have
      // added to it. The discard that has withdrawn a part of that step is undone, or the step
      // before it would be retracted.
      if (beforeDiscard !== undefined && asObject(entry[1]).type === REFUSAL_PART) {
        events = beforeDiscard;
      }
      beforeDiscard = undefined;
      events.push({ part: entry[0], data: entry[1] });
    } else {
      beforeDiscard = events;
      events = events.filter(({ part }) => part !== (entry[0] ?? part));
    }
  }
  if (state !== 'completed') events = withoutUnjudged(events);
  const ui = new UiChunks();
  const chunks = withoutRetracted([
    ...events.flatMap(({ data, part }) => ui.chunk(data, part)),
    ...ui.end(state),
  ]);
  const values = events.map(({ data }) => data);
  const lines = values
    .map((value) => asObject(value).earlierTurns)
    .filter((piece) => typeof piece === 'string')
    .join('')
    .split('\n');
  const earlier =
    state === 'completed' ? lines.slice(0, -1).map((line) => JSON.parse(line) as PageTurn) : [];
  return { question: findQuestion(values), chunks, earlier };
}

export function toPageTurn(
  id: string,
  messageId: string,
  { question, chunks }: Omit<TurnContent, 'earlier'>,
): PageTurn {
  const messages: UiMessage[] = [];
  if (question !== undefined) {
    const { text, files = [], metadata } = question;
    const parts = [
      ...files.map((file) => ({ type: 'file', ...file })),
      ...(text === '' ? [] : [{ type: 'text', text }]),
    ];
    messages.push({ id: messageId, role: 'user', parts, metadata });
  }
  const parts = buildUiParts(chunks);
  if (parts.length > 0) {
    messages.push({ id, role: 'assistant', parts, metadata: buildMetadata(chunks) });
  }
  return { id, messageId, messages };
}

/** The chunks have no `type`, so no page gets them as a part of the answer. */
export function writeEarlier(ctx: AgentContext, turns: readonly PageTurn[]): void {
  const text = turns.map((turn) => `${JSON.stringify(turn)}\n`).join('');
  for (let from = 0; from < text.length;) {
    // Keeps a surrogate pair whole.
    const to = from + PIECE_CHARS + Number(text.codePointAt(from + PIECE_CHARS - 1)! > 0xff_ff);
    void ctx.write({ earlierTurns: text.slice(from, to) });
    from = to;
  }
}

export function findQuestion(values: readonly unknown[]): Question | undefined {
  const prompt = values.find(isPrompt) as UiChunk | undefined;
  return prompt && { text: prompt.text!, files: fromPieces(values), metadata: prompt.metadata };
}

export function isPrompt(data: unknown): boolean {
  return asObject(data).type === 'user';
}
