/**
 * A control socket server, used by hosts and process supervisors. It speaks newline-delimited JSON
 * over a Unix socket that only its owner can reach, and sends one reply per request, in order. The
 * handler interprets the command in the request's `verb` field.
 */
import { chmodSync, existsSync, lstatSync, mkdirSync, statSync, unlinkSync } from 'node:fs';
import { createServer, connect, type Server, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { LineFramer } from '../line-framer.ts';
import { SkeinError } from '../../../core/kernel/errors.ts';

export const REQUEST_BYTES_MAX: number = 64 * 1024;
const CLIENTS_MAX = 64; // ample: a terminal, an editor or a dashboard needs only one connection
const IDLE_MS_MAX = 60_000;
const PATH_BYTES_MAX = 103; // the limit on macOS; Linux allows 107

export interface ControlRequest {
  readonly verb: string;
  readonly [field: string]: unknown;
}

export type ControlAnswer =
  | { readonly ok: true; readonly [field: string]: unknown }
  /** `code` is that of the `SkeinError` that the handler threw. */
  | { readonly ok: false; readonly detail: string; readonly code?: string };

export type ControlHandler = (request: ControlRequest) => ControlAnswer | Promise<ControlAnswer>;

export interface ControlServer {
  readonly path: string;
  /** Ends every connection and removes the socket. */
  close(): Promise<void>;
}

/**
 * Listens on `path`. Rejects if a live process already serves it, and replaces the socket of a dead
 * one. An idle client is disconnected after the timeout, unless it is waiting for a reply.
 */
export async function serveControl(
  path: string,
  handler: ControlHandler,
  idleMsMax: number = IDLE_MS_MAX,
): Promise<ControlServer> {
  if (Buffer.byteLength(path) > PATH_BYTES_MAX) {
    throw new Error(
      `the control socket ${path} is longer than ${PATH_BYTES_MAX} bytes: set XDG_RUNTIME_DIR or TMPDIR to a shorter path`,
    );
  }
  ensurePrivateDirectory(dirname(path));
  await removeStale(path);
  const clients = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    clients.add(socket);
    socket.once('close', () => clients.delete(socket));
    serveClient(socket, handler, idleMsMax);
  });
  server.maxConnections = CLIENTS_MAX;
  await listen(server, path);
  chmodSync(path, 0o600);
  return {
    path,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve()); // Node removes the socket file
        for (const socket of clients) socket.destroy();
      }),
  };
}

/**
 * Creates a directory that only this user can access. Throws if the path is a symbolic link or
 * belongs to another user.
 */
export function ensurePrivateDirectory(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 });
  const found = statSync(path);
  const user = process.getuid?.() ?? found.uid;
  if (!lstatSync(path).isDirectory() || found.uid !== user) {
    throw new Error(
      `${path} is not a directory of this user: remove it, or set XDG_RUNTIME_DIR to a directory of yours`,
    );
  }
  if ((found.mode & 0o077) !== 0) chmodSync(path, 0o700);
}

async function removeStale(path: string): Promise<void> {
  if (!existsSync(path)) return;
  const before = lstatSync(path);
  if (!before.isSocket()) {
    throw new Error(`${path} is in the way of the control socket: move it away`);
  }
  if (await isServed(path)) {
    throw new Error(`a running process already serves ${path}: stop it first`);
  }
  // Two starting processes may find the same dead socket. Compare inodes, so that neither removes
  // the other's new socket.
  if (existsSync(path) && lstatSync(path).ino === before.ino) unlinkSync(path);
}

function isServed(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(path);
    probe.once('connect', () => {
      probe.destroy();
      resolve(true);
    });
    // A full backlog (EAGAIN) means that the server is busy, not dead.
    probe.once('error', (error: NodeJS.ErrnoException) =>
      resolve(error.code !== 'ECONNREFUSED' && error.code !== 'ENOENT'),
    );
  });
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(path, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

/**
 * Handles one client's requests sequentially. Reading is paused while a request is being handled.
 */
function serveClient(socket: Socket, handler: ControlHandler, idleMsMax: number): void {
  const framer = new LineFramer(REQUEST_BYTES_MAX);
  // The requests that wait to be handled. Null stands for a line that was too long.
  let lines: (string | null)[] = [];
  let busy = false;
  socket.setTimeout(idleMsMax).on('timeout', () => socket.destroy());
  // Fires after the last reply, because the socket is paused until then.
  socket.on('end', () => socket.end());
  socket.on('error', () => socket.destroy()); // the client is gone, so the error cannot be reported
  const handleQueuedLines = async (): Promise<void> => {
    for (let line = lines.shift(); line !== undefined && !socket.destroyed; line = lines.shift()) {
      if (line === null) return rejectOversizedRequest(socket);
      socket.setTimeout(0); // the client is not idle while it waits for the handler
      const answer = await handleRequest(line, handler);
      socket.setTimeout(idleMsMax);
      // Backpressure from a client that does not read.
      if (!socket.write(`${JSON.stringify(answer)}\n`)) await drained(socket);
    }
  };
  socket.on('data', (chunk: Buffer) => {
    lines = lines.concat(framer.push(chunk));
    if (busy) return;
    busy = true;
    socket.pause();
    void handleQueuedLines().then(() => {
      busy = false;
      return socket.resume();
    });
  });
}

function drained(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      socket.off('drain', end).off('close', end);
      resolve();
    };
    if (socket.destroyed) resolve();
    else socket.once('drain', end).once('close', end);
  });
}

function rejectOversizedRequest(socket: Socket): void {
  const answer: ControlAnswer = {
    ok: false,
    detail: `a request must be at most ${REQUEST_BYTES_MAX} bytes`,
  };
  socket.end(`${JSON.stringify(answer)}\n`);
  // Discard further input, so that the client can read the error.
  socket.removeAllListeners('data').resume();
  setTimeout(() => socket.destroy(), 1000).unref();
}

async function handleRequest(line: string, handler: ControlHandler): Promise<ControlAnswer> {
  try {
    const request: unknown = JSON.parse(line);
    if (
      typeof request !== 'object' ||
      request === null ||
      typeof (request as ControlRequest).verb !== 'string'
    ) {
      return { ok: false, detail: 'a request must be one line of JSON with a "verb"' };
    }
    return await handler(request as ControlRequest);
  } catch (error) {
    if (error instanceof SkeinError) return { ok: false, detail: error.message, code: error.code };
    return { ok: false, detail: error instanceof Error ? error.message : String(error) };
  }
}
