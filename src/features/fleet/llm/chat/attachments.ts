/**
 * The files of a user's message. Their content is stored in the message, as data URLs. No other URL
 * is ever stored, because an SDK would fetch it, and would do so again in every replay and every
 * later turn.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import { BadRequest, type Fields, readBytes } from './requests.ts';
import { FILE_PIECE, type UiChunk } from './ui-chunks.ts';

/** In base64, the files must fit into one message and leave room in the chat's state. */
const FILES_BYTES_MAX = 8 * 2 ** 20;
const FILES_MAX = 20;
const NAME_CHARS_MAX = 255;
/** A chunk of a stream has at most 4 MiB, so a file is written in pieces. */
const PIECE_CHARS = 3 * 2 ** 20;
const MEDIA_TYPE = /^[\w.+-]{1,127}\/[\w.+-]{1,127}$/;

/** A file that the user has attached to a message. */
export interface ChatFile {
  /** Such as `image/png`. It is what the page has claimed. */
  readonly mediaType: string;
  /** The file's name on the user's device. Do not use it as a path. */
  readonly filename?: string;
  /** The content, as a data URL in base64. */
  readonly url: string;
}

type FetchFile = (url: URL) => Response | undefined | Promise<Response | undefined>;

/**
 * Validates the file parts of a posted message. Only `fetchFile` ever sees a URL that is not a data
 * URL.
 */
export async function readFiles(
  parts: readonly Fields[],
  fetchFile: FetchFile | undefined,
): Promise<ChatFile[]> {
  if (parts.length > FILES_MAX) {
    throw new BadRequest(`the message has more than ${FILES_MAX} files`, 413);
  }
  const files: ChatFile[] = [];
  let bytesLeft = FILES_BYTES_MAX;
  for (const { url, mediaType: givenType, filename } of parts) {
    if (
      filename !== undefined &&
      (typeof filename !== 'string' || filename.length > NAME_CHARS_MAX)
    ) {
      throw new BadRequest(
        `the "filename" of a file must be a string of at most ${NAME_CHARS_MAX} characters`,
      );
    }
    const what = `the file ${filename ? JSON.stringify(filename.toWellFormed()) : files.length + 1}`;
    // A browser gives an empty type for a file that it does not recognize.
    const mediaType =
      typeof givenType === 'string'
        ? givenType.split(';')[0]!.trim() || 'application/octet-stream'
        : '';
    if (!MEDIA_TYPE.test(mediaType)) {
      throw new BadRequest(`${what} needs a "mediaType" such as "image/png"`);
    }
    if (typeof url !== 'string') throw new BadRequest(`${what} needs a "url"`);
    const bytes = url.startsWith('data:')
      ? decodeDataUrl(url, what)
      : await download(url, what, fetchFile, bytesLeft);
    if (bytes === null || (bytesLeft -= bytes.length) < 0) {
      throw new BadRequest(
        `${what} is too large: the files of a message may have ${FILES_BYTES_MAX / 2 ** 20} MiB in all`,
        413,
      );
    }
    if (bytes.length === 0) throw new BadRequest(`${what} is empty`);
    const content = `data:${mediaType};base64,${bytes.toString('base64')}`;
    files.push({ mediaType, ...(filename && { filename: filename.toWellFormed() }), url: content });
  }
  return files;
}

export function base64Content({ url }: ChatFile): string {
  return url.slice(url.indexOf(',') + 1);
}

/** The chunks that store the files in the turn's stream, from which the page's history is read. */
export function toPieces(files: readonly ChatFile[]): UiChunk[] {
  return files.flatMap(({ url, ...fields }, index) =>
    Array.from({ length: Math.ceil(url.length / PIECE_CHARS) }, (_, i) => ({
      type: FILE_PIECE,
      index,
      ...fields,
      url: url.slice(i * PIECE_CHARS, (i + 1) * PIECE_CHARS),
    })),
  );
}

export function fromPieces(chunks: readonly unknown[]): ChatFile[] {
  const files: ChatFile[] = [];
  for (const chunk of chunks) {
    if ((chunk as UiChunk | null)?.type !== FILE_PIECE) continue;
    const { type: _, index, ...piece } = chunk as ChatFile & { type: string; index: number };
    files[index] = { ...piece, url: (files[index]?.url ?? '') + piece.url };
  }
  return files;
}

/** What a prompt has in place of a file that it no longer includes. */
export function omittedFile(filename: string | undefined): string {
  return `[${filename === undefined ? 'A file' : `The file ${JSON.stringify(filename)}`} is left out.]`;
}

function decodeDataUrl(url: string, what: string): Buffer {
  const comma = url.indexOf(',');
  const content = url.slice(comma + 1);
  if (url.slice(0, comma).endsWith(';base64')) {
    if (!/[^A-Za-z0-9+/]/.test(content.replace(/==?$/, ''))) return Buffer.from(content, 'base64');
  } else if (comma >= 0) {
    try {
      return Buffer.from(decodeURIComponent(content));
    } catch {
      // Reported below.
    }
  }
  throw new BadRequest(`${what} has an invalid data URL`);
}

async function download(
  url: string,
  what: string,
  fetchFile: FetchFile | undefined,
  bytesMax: number,
): Promise<Buffer | null> {
  let response: Response | undefined;
  try {
    response = URL.canParse(url) ? await fetchFile?.(new URL(url)) : undefined;
    if (response?.ok === true) return await readBytes(response, bytesMax);
    await response?.body?.cancel();
  } catch (error) {
    process.emitWarning(
      `fetchFile failed for a chat's attachment: ${errorMessage(error)}`,
      'SkeinWarning',
    );
    throw new BadRequest(`${what} could not be fetched`, 422);
  }
  throw response === undefined
    ? new BadRequest(
        `${what} must be a data URL; the server fetches only what "fetchFile" of chatHandler accepts`,
      )
    : new BadRequest(`${what} could not be fetched`, 422);
}
