/**
 * Downloads a model's weights so that an interrupted download continues where it stopped.
 * Transformers.js would start again from the first byte, which a short-lived process might never
 * get past.
 *
 * Processes need no lock. The partial file is named after the version of the weights, so all of
 * them write the same bytes at the same offsets.
 */
import { hash, randomUUID } from 'node:crypto';
import { constants, existsSync } from 'node:fs';
import { mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { errorMessage } from '../../../../core/kernel/index.ts';

/** `total` is 0 if the server does not report it. */
export type OnBytes = (received: number, total: number) => void;

/**
 * Downloads `url` to `path`, which exists only once it is complete. It reconnects for as long as
 * each connection gets further.
 */
export async function download(url: URL, path: string, onBytes: OnBytes): Promise<void> {
  let furthest = 0;
  const track: OnBytes = (received, total) => {
    furthest = Math.max(furthest, received);
    onBytes(received, total);
  };
  while (!existsSync(path)) {
    const before = furthest;
    await transfer(url, path, track).catch((error: unknown) => {
      if (furthest > before || existsSync(path)) return;
      const reason = errorMessage((error instanceof Error ? error.cause : undefined) ?? error);
      throw new Error(`the download of ${url.origin}${url.pathname} failed: ${reason}`);
    });
  }
  // Remove the partial files of other versions, and those that Transformers.js left behind.
  const leftovers = (await readdir(dirname(path))).filter((name) =>
    name.startsWith(`${basename(path)}.tmp.`),
  );
  await Promise.all(leftovers.map((name) => rm(join(dirname(path), name), { force: true })));
}

async function transfer(url: URL, path: string, onBytes: OnBytes): Promise<void> {
  let response = await get(url, {});
  const etag = response.headers.get('etag');
  const total = Number(response.headers.get('content-length'));
  const partial = `${path}.tmp.${hash('sha256', `${etag ?? randomUUID()} ${total}`).slice(0, 16)}`;
  await mkdir(dirname(path), { recursive: true });
  const file = await open(partial, constants.O_WRONLY | constants.O_CREAT);
  try {
    // Ask for at least the last byte, because an empty range is an error.
    let offset = Math.max(0, Math.min((await file.stat()).size, total - 1));
    if (offset > 0) {
      await response.body?.cancel();
      response = await get(url, { range: `bytes=${offset}-` });
      if (response.headers.get('etag') !== etag) throw new Error('the file changed on the server');
      if (response.status !== 206) offset = 0;
    }
    for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
      const { bytesWritten } = await file.write(chunk, 0, chunk.length, offset);
      if (bytesWritten < chunk.length) throw new Error(`${partial} could not be written in full`);
      onBytes((offset += bytesWritten), total);
    }
    if (total > 0 && offset !== total) {
      throw new Error(`it ended after ${offset} of ${total} bytes`);
    }
    await file.sync();
  } catch (error) {
    if (etag === null) await rm(partial, { force: true }); // it cannot be continued
    throw error;
  } finally {
    await file.close();
  }
  // If another process has finished first, the name may now belong to a third one's incomplete
  // file.
  if (!existsSync(path)) await rename(partial, path);
}

/**
 * Whether ONNX Runtime or the JSON parser reports a truncated file. A failed request for a `.json`
 * file is no damage.
 */
export function reportsDamage(error: unknown): boolean {
  return /[Pp]rotobuf parsing failed|does not have a graph|\bJSON\b/.test(errorMessage(error));
}

async function get(url: URL, headers: Readonly<Record<string, string>>): Promise<Response> {
  // Like Transformers.js, send the token only to the hub itself. `fetch` drops it on a redirect to
  // another origin.
  const token =
    url.hostname === 'huggingface.co'
      ? (process.env['HF_TOKEN'] ?? process.env['HF_ACCESS_TOKEN'])
      : undefined;
  const response = await fetch(url, {
    headers: {
      ...headers,
      'accept-encoding': 'identity',
      ...(token ? { authorization: `Bearer ${token}` } : {}),
    },
  });
  if (response.ok) return response;
  await response.body?.cancel();
  throw new Error(`HTTP ${response.status}`);
}
