/** The messages of a model call in one form for display, from the prompts and responses of the AI SDK and the OpenAI Agents SDK. */

export type ModelPart =
  /** `omitted` describes content that is not recorded. */
  | { readonly type: 'text' | 'reasoning' | 'omitted'; readonly text: string }
  | { readonly type: 'tool-call' | 'tool-result'; readonly name: string; readonly value: unknown };

export interface ModelMessage {
  readonly role: 'system' | 'user' | 'assistant' | 'tool';
  readonly parts: readonly ModelPart[];
  /** In the journal, for instructions and recalled memories: how many messages of the history precede it. */
  readonly at?: number;
}

export type { ModelNote } from './core/index.ts';

type Fields = Readonly<Record<string, unknown>>;

export function messageRole(item: unknown): ModelMessage['role'] {
  const { role, type } = Object(item) as Fields;
  if (role === 'system' || role === 'user' || role === 'assistant' || role === 'tool') return role;
  return /_(?:result|output)$/.test(String(type)) ? 'tool' : 'assistant';
}

/** Converts a message, a response item, a part of either, or a list of those, into parts for display. */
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
  if (type === 'tool-call' || type === 'function_call')
    return [{ type: 'tool-call', name: String(name), value: parseToolValue(input ?? given) }];
  if (type === 'tool-result' || type === 'function_call_result') {
    const { value, text: outputText } = Object(output) as Fields;
    return [{ type: 'tool-result', name: String(name), value: parseToolValue(value ?? outputText ?? output) }];
  }
  if (type === 'omitted' && typeof text === 'string') return [{ type, text }];
  const inner = text ?? refusal ?? content;
  if (inner === undefined) return [{ type: 'omitted', text: `Content of the type ${String(type)} is not shown.` }];
  return modelParts(inner).map((part) => (type === 'reasoning' && part.type === 'text' ? { ...part, type } : part));
}

/** Parses a tool's arguments or result if they are JSON text. */
export function parseToolValue(value: unknown): unknown {
  try {
    return typeof value === 'string' && /^\s*[[{]/.test(value) ? JSON.parse(value) : (value ?? null);
  } catch {
    return value;
  }
}
