/**
 * The messages of a model call in one form for display, from the prompts and responses of the AI
 * SDK and the OpenAI Agents SDK.
 */
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { shortenNote } from '../../../../core/kernel/shorten-note.ts';

const DATE_MS_MAX = 8.64e15;

export type ModelPart =
  /** `omitted` describes content that is not recorded. */
  | { readonly type: 'text' | 'reasoning' | 'omitted'; readonly text: string }
  | { readonly type: 'tool-call' | 'tool-result'; readonly name: string; readonly value: unknown };

export interface ModelMessage {
  readonly role: 'system' | 'user' | 'assistant' | 'tool';
  readonly parts: readonly ModelPart[];
  /**
   * In the journal, for instructions and recalled memories: how many messages of the history
   * precede it.
   */
  readonly at?: number;
  /**
   * In the journal, in place of the texts of recalled memories, which may be corrected, erased or
   * private.
   */
  readonly recalled?: RecalledMemories;
  /**
   * In the journal, in place of an answer that may have been given to another user: its
   * `answerHash`.
   */
  readonly answerHash?: string;
}

export interface RecalledMemories {
  /** The hash of the end user for whom they were recalled. */
  readonly user: string;
  /** The line above them. */
  readonly heading: string;
  /** Whether the lines had their dates. */
  readonly isDated?: boolean;
  /** `changed` is the time of a memory's last change before the call. */
  readonly memories: readonly { readonly id: string; readonly changed: number }[];
}

export type { ModelNote } from '../core/index.ts';

type Fields = Readonly<Record<string, unknown>>;

export function messageRole(item: unknown): ModelMessage['role'] {
  const { role, type } = Object(item) as Fields;
  if (role === 'system' || role === 'user' || role === 'assistant' || role === 'tool') return role;
  return /_(?:result|output)$/.test(String(type)) ? 'tool' : 'assistant';
}

/**
 * Converts a message, a response item, a part of either, or a list of those, into parts for
 * display.
 */
export function modelParts(item: unknown): ModelPart[] {
  if (typeof item === 'string') return item === '' ? [] : [{ type: 'text', text: item }];
  if (Array.isArray(item)) return item.flatMap(modelParts);
  if (item == null) return [];
  const {
    type,
    text,
    refusal,
    content,
    toolName,
    name = toolName,
    input,
    arguments: given,
    result,
    output = result,
  } = item as Fields;
  if (type === 'tool-call' || type === 'function_call') {
    return [{ type: 'tool-call', name: String(name), value: parseToolValue(input ?? given) }];
  }
  if (type === 'tool-result' || type === 'function_call_result') {
    const { value, text: outputText } = Object(output) as Fields;
    return [
      {
        type: 'tool-result',
        name: String(name),
        value: parseToolValue(value ?? outputText ?? output),
      },
    ];
  }
  if (type === 'omitted' && typeof text === 'string') return [{ type, text }];
  const inner = text ?? refusal ?? content;
  if (inner === undefined) {
    return [{ type: 'omitted', text: `Content of the type ${String(type)} is not shown.` }];
  }
  return modelParts(inner).map((part) =>
    type === 'reasoning' && part.type === 'text' ? { ...part, type } : part,
  );
}

/** A recalled memory as a line of a prompt. A refutation gives a memory the status `assumed`. */
export function memoryLine(
  text: string,
  record?: { readonly at: number; readonly validFrom: number | null; readonly status?: string },
): string {
  const line = `- ${JSON.stringify(shortenNote(text))}`;
  if (record === undefined) return line;
  const noted = formatDay(record.at);
  if (record.status === 'assumed') {
    return `${line} (${noted}, refuted or without evidence: do not rely on it)`;
  }
  const since = formatDay(record.validFrom ?? record.at);
  return since === noted ? `${line} (${noted})` : `${line} (${noted}, true since ${since})`;
}

/** The date in UTC, as YYYY-MM-DD. */
export function formatDay(ms: number): string {
  return new Date(Math.min(ms, DATE_MS_MAX)).toISOString().split('T')[0]!;
}

/**
 * Identifies the text and the tool calls of an answer, whose other parts an SDK may change before
 * it sends them back.
 */
export function answerHash(parts: readonly ModelPart[]): string {
  const text = parts.map((part) =>
    part.type === 'text' ? part.text : part.type === 'tool-call' ? `\0${part.name}` : '',
  );
  return sha256Hex(text.join('')).slice(0, 16);
}

/** Parses a tool's arguments or result if they are JSON text. */
export function parseToolValue(value: unknown): unknown {
  return typeof value === 'string' && /^\s*[[{]/.test(value)
    ? parseJson(value, value)
    : (value ?? null);
}
