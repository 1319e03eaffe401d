/**
 * The host file, through which commands find a running host, and the client that calls that host.
 * The file names the host's control socket and its process, and is written atomically. A file left
 * by a killed host is recognized by its pid and start time.
 */
import { randomBytes } from 'node:crypto';
import { linkSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { LineFramer } from '../line-framer.ts';
import { socketHome } from '../places.ts';
import { isAlive, ownIdentity, type ProcessIdentity } from '../process-identity.ts';
import {
  type ControlAnswer,
  type ControlHandler,
  type ControlRequest,
  type ControlServer,
  serveControl,
} from './server.ts';

// Enough for the status of the largest plan with all its tasks.
const ANSWER_BYTES_MAX = 16 * 1024 * 1024;

export interface HostEntry {
  readonly socket: string;
  readonly process: ProcessIdentity;
}

/**
 * Serves the host's control socket and records it in `hostFile`. `close` removes both. Rejects if a
 * host is already running. If several start at once, only one succeeds.
 */
export async function serveHost(
  hostFile: string,
  handler: ControlHandler,
  directory: string = socketHome(),
): Promise<ControlServer> {
  const server = await serveControl(
    join(directory, `${randomBytes(6).toString('hex')}.sock`),
    handler,
  );
  const entry: HostEntry = { socket: server.path, process: ownIdentity() };
  mkdirSync(dirname(hostFile), { recursive: true });
  const draft = `${hostFile}.${process.pid}`;
  writeFileSync(draft, `${JSON.stringify(entry)}\n`, { flush: true, mode: 0o600 });
  const isClaimed = claimHostFile(draft, hostFile);
  rmSync(draft, { force: true });
  if (!isClaimed) {
    await server.close();
    throw new Error(
      `a host is already running here (process ${readHostFile(hostFile)?.process.pid ?? 'unknown'}): stop it first`,
    );
  }
  const removeHostFile = (): void => {
    if (readHostFile(hostFile)?.socket === server.path) rmSync(hostFile, { force: true });
  };
  return {
    path: server.path,
    async close() {
      removeHostFile();
      await server.close();
    },
  };
}

/**
 * Publishes the temporary file `draft` as the host file. Returns false if the file of a live host
 * already exists.
 */
function claimHostFile(draft: string, hostFile: string): boolean {
  for (;;) {
    try {
      linkSync(draft, hostFile); // unlike a rename, this fails if the target exists
      return true;
    } catch (error) {
      const supportsLinks = (error as NodeJS.ErrnoException).code === 'EEXIST';
      if (!clearDeadHost(hostFile)) return false;
      if (supportsLinks) continue;
      renameSync(draft, hostFile); // for file systems without hard links; a race here is rare
      return true;
    }
  }
}

/** Returns null if the file is missing or is not a valid host file. */
export function readHostFile(hostFile: string): HostEntry | null {
  try {
    const entry = JSON.parse(readFileSync(hostFile, 'utf8')) as HostEntry;
    return typeof entry.socket === 'string' &&
      typeof entry.process.pid === 'number' &&
      typeof entry.process.started === 'string'
      ? entry
      : null;
  } catch {
    return null;
  }
}

/** Removes the file and socket left by a killed host. Returns false if the host is still alive. */
export function clearDeadHost(hostFile: string): boolean {
  const entry = readHostFile(hostFile);
  if (entry !== null && isAlive(entry.process)) return false;
  if (entry !== null) rmSync(entry.socket, { force: true });
  rmSync(hostFile, { force: true });
  return true;
}

export type HostReply =
  | { readonly kind: 'answer'; readonly answer: ControlAnswer }
  /**
   * `no-host` means there is no host file, `dead-host` that the host was killed, and `no-answer`
   * that it hangs or exited mid-call.
   */
  | {
      readonly kind: 'no-host' | 'dead-host' | 'no-answer';
      readonly pid: number | null;
      readonly detail: string;
    };

/**
 * Sends a request to the host named in `hostFile`. Never rejects, and takes at most `timeoutMs`.
 */
export async function callHost(
  hostFile: string,
  request: ControlRequest,
  timeoutMs: number,
): Promise<HostReply> {
  const entry = readHostFile(hostFile);
  if (entry === null) {
    return {
      kind: 'no-host',
      pid: null,
      detail: `no host is running here (${hostFile} does not exist)`,
    };
  }
  const { pid } = entry.process;
  if (!isAlive(entry.process)) {
    return {
      kind: 'dead-host',
      pid,
      detail: `the host (process ${pid}) was killed; its committed state is intact`,
    };
  }
  const answer = await callControl(entry.socket, request, timeoutMs);
  return typeof answer === 'string'
    ? { kind: 'no-answer', pid, detail: `the host (process ${pid}) ${answer}` }
    : { kind: 'answer', answer };
}

/**
 * Sends one request to a control socket. Returns the reply, or a string that completes the sentence
 * "The host ...".
 */
export function callControl(
  path: string,
  request: ControlRequest,
  timeoutMs: number,
): Promise<ControlAnswer | string> {
  return new Promise((resolve) => {
    const socket = connect(path);
    const framer = new LineFramer(ANSWER_BYTES_MAX);
    const end = (answer: ControlAnswer | string): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(answer);
    };
    const timer = setTimeout(
      () => end(`is running but did not answer within ${timeoutMs} ms: kill it and resume its run`),
      timeoutMs,
    );
    socket.once('connect', () => socket.write(`${JSON.stringify(request)}\n`));
    socket.on('data', (chunk: Buffer) => {
      const [line] = framer.push(chunk);
      if (line !== undefined) {
        end(
          line === null
            ? `answered with more than ${ANSWER_BYTES_MAX} bytes`
            : (parseJson(line, 'answered with something that is not JSON') as
                | ControlAnswer
                | string),
        );
      }
    });
    socket.once('error', (error) => end(`cannot be reached on ${path}: ${error.message}`));
    socket.once('close', () => end('ended before it answered'));
  });
}
