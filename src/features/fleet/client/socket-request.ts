/**
 * Sends requests of any size over a host's command socket, which is located by the path of the
 * host's store. A request that is too large for the socket is passed as a file beside that store.
 */
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { findDirectCall } from '../../../platform/direct-commands.ts';
import { askHost } from '../../../platform/host-commands.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import { INLINE_BYTES_MAX } from './wire.ts';
import { temporaryName } from '../../../runtime/embedded/process-identity.ts';
import { REQUEST_FOLDER } from '../names.ts';

/** Sends a request. If nothing answered, it returns the reason as a string. */
export async function askSocket(
  store: string,
  verb: string,
  request: unknown,
  timeoutMs?: number,
): Promise<ControlAnswer | string> {
  if (findDirectCall(store) !== undefined) return askHost(store, { verb, request }, timeoutMs);
  const text = JSON.stringify(request);
  if (Buffer.byteLength(text) <= INLINE_BYTES_MAX) {
    return askHost(store, { verb, request }, timeoutMs);
  }
  const folder = join(dirname(store), REQUEST_FOLDER);
  const file = temporaryName();
  await mkdir(folder, { recursive: true, mode: 0o700 });
  try {
    await writeFile(join(folder, file), text, { mode: 0o600 });
    return await askHost(store, { verb, file }, timeoutMs);
  } finally {
    await rm(join(folder, file), { force: true });
  }
}

/** The receiving side: returns the request that `askSocket` sent to the store in `directory`. */
export async function socketRequest(
  directory: string,
  { request, file }: ControlRequest,
): Promise<unknown> {
  return typeof file === 'string'
    ? JSON.parse(await readFile(join(directory, REQUEST_FOLDER, basename(file)), 'utf8'))
    : request;
}
