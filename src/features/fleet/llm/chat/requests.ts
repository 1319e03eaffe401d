/** Reads and validates what a chat's page posts. */
import { parseExactJson } from '../../../../core/kernel/exact-json.ts';
import { copyJson, errorMessage } from '../../../../core/kernel/index.ts';

/** By default `useChat` posts the whole history, with its files and tool outputs. */
const BODY_BYTES_MAX = 64 * 2 ** 20;
const ID_CHARS_MAX = 200;

export type Fields = Readonly<Record<string, unknown>>;

export class BadRequest extends Error {
  readonly status: number;

  constructor(message: string, status = 400) {
    super(message);
    this.status = status;
  }
}

/**
 * Reads a JSON body. Requiring this content type prevents CSRF, because another site cannot send it
 * without a CORS preflight.
 */
export async function readBody(request: Request): Promise<Fields> {
  if (!/^application\/json\s*(?:;|$)/i.test(request.headers.get('content-type') ?? '')) {
    throw new BadRequest('the content type must be application/json', 415);
  }
  const bytes = await readBytes(request, BODY_BYTES_MAX);
  if (bytes === null) {
    throw new BadRequest(
      `the body has more than ${BODY_BYTES_MAX} bytes; send only the last message`,
      413,
    );
  }
  try {
    return bytes.length === 0 ? {} : asObject(parseExactJson(bytes.toString()));
  } catch (error) {
    throw new BadRequest(
      error instanceof RangeError ? error.message : 'the body is not valid JSON',
    );
  }
}

/** Returns null, and stops reading, if the body has more than `bytesMax` bytes. */
export async function readBytes(
  { body }: Request | Response,
  bytesMax: number,
): Promise<Buffer | null> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) {
    if ((bytes += chunk.length) > bytesMax) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Returns the fields if they can be stored as they are. */
export function requireStorable<T extends Fields>(fields: T, what: string, bytesMax: number): T {
  try {
    // The fields are stored a few levels deep in a record or a history, and must be within the
    // limit on nesting there too.
    copyJson([[[[[[[[fields]]]]]]]], what);
  } catch (error) {
    throw new BadRequest(errorMessage(error));
  }
  if (Buffer.byteLength(JSON.stringify(fields)) > bytesMax) {
    throw new BadRequest(`${what} has more than ${bytesMax} bytes`, 413);
  }
  return fields;
}

export function asObject(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {};
}

export function requireId(value: unknown, what: string): string {
  if (
    typeof value === 'string' &&
    value !== '' &&
    value.length <= ID_CHARS_MAX &&
    value.isWellFormed()
  ) {
    return value;
  }
  throw new BadRequest(`${what} must be a string of 1 to ${ID_CHARS_MAX} characters`);
}
