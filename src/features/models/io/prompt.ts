/**
 * What of a request the model reads, in the order in which servers put it before the model: the part that a prompt cache can know. The
 * request itself is passed on as it came.
 */
import type { IncomingHttpHeaders } from 'node:http';

/** Fields of the body, by path: templates put the tools before the conversation. */
const READ: Readonly<Record<string, readonly string[]>> = {
  '/v1/chat/completions': ['tools', 'messages'],
  '/v1/completions': ['prompt'],
  '/v1/responses': ['instructions', 'tools', 'input'],
  '/v1/messages': ['tools', 'system', 'messages'],
  '/v1/embeddings': ['input'],
};

export const PATHS: readonly string[] = Object.keys(READ);

export interface Prompt {
  readonly model: string;
  readonly parts: readonly string[];
  /** Who asks: the key that came with it, and the `user` that it names. Kept while it waits, shown nowhere. */
  readonly caller: string;
  readonly isStream: boolean;
}

/** null: the body is no JSON object. */
export function promptOf(path: string, headers: IncomingHttpHeaders, body: Buffer): Prompt | null {
  let request: Readonly<Record<string, unknown>>;
  let parts: string[];
  try {
    request = JSON.parse(body.toString('utf8')) as typeof request;
    if (typeof request !== 'object' || request === null || Array.isArray(request)) return null;
    // One text for each message: all of it at once would be a second copy of the whole conversation.
    parts = READ[path]!.flatMap((field) => [request[field] ?? []].flat().map((part) => JSON.stringify(part)));
  } catch {
    return null; // also where it is so deep that it cannot be written again
  }
  const { model, user, stream } = request;
  const name = typeof model === 'string' ? model : '';
  const key = headers.authorization ?? headers['x-api-key'] ?? '';
  const caller = `${String(key)}\n${typeof user === 'string' ? user : ''}`;
  return { model: name, parts: [name, ...parts], caller, isStream: stream === true };
}
