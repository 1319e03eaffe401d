/**
 * The helpers with which each output format builds the entries of a transcript. Malformed input
 * never makes them throw.
 */
import { parseJsonObject } from '../../../../../core/kernel/parse-json.ts';
import type { TranscriptEntry } from './events.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Receives the translated entries. */
export interface Sink {
  add(entry: TranscriptEntry): void;
  /** Appends a fragment of a streamed message. */
  delta(text: string): void;
}

/** Builds a tool-call entry whose text is the main argument, such as the command or path. */
export function toolCall(tool: string, input: unknown): TranscriptEntry {
  const json = typeof input === 'string' ? input : stringify(input);
  const fields = typeof input === 'string' ? (parseObject(input) ?? {}) : asObject(input);
  const main = MAIN_ARGUMENTS.map((name) => asText(fields[name])).find((value) => value !== '');
  if (main === undefined) return { type: 'tool-call', tool, text: json };
  return {
    type: 'tool-call',
    tool,
    text: main,
    ...(Object.keys(fields).length > 1 ? { input: json } : {}),
  };
}

export function parseObject(line: string): Fields | null {
  return line.startsWith('{') ? parseJsonObject(line) : null;
}

const MAIN_ARGUMENTS = [
  'command',
  'cmd',
  'file_path',
  'filePath',
  'pattern',
  'path',
  'url',
  'query',
  'description',
];

export function retryEntry(cause: string, waitMs: unknown): TranscriptEntry {
  return {
    type: 'retry',
    text:
      typeof waitMs === 'number' ? `${cause}; next try in ${Math.ceil(waitMs / 1000)} s` : cause,
  };
}

/** Extracts the text from a string or a list of content blocks. */
export function contentText(content: unknown): string {
  if (!Array.isArray(content)) return asText(content);
  return content
    .map((block) => asText(asObject(block).text) || `[${asText(asObject(block).type)}]`)
    .join('\n');
}

function stringify(value: unknown): string {
  try {
    return JSON.stringify(value) ?? '';
  } catch {
    return '[arguments nested too deeply to show]';
  }
}

export function asObject(value: unknown): Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as Fields)
    : {};
}

export function asList(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

export function asText(value: unknown): string {
  return typeof value === 'string' ? value : typeof value === 'number' ? String(value) : '';
}
