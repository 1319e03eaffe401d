/**
 * The Unix socket through which other processes join a fleet's mesh, and the file in the state
 * directory that records its path.
 */
import { createHash } from 'node:crypto';
import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { ensurePrivateDirectory } from '../../../../runtime/embedded/control/server.ts';
import { socketHome } from '../../../../runtime/embedded/places.ts';

const PATH_BYTES_MAX = 103; // the limit for a socket path on macOS; Linux allows 107

export function socketPointer(home: string, fleet: string): string {
  return join(home, `members-${fleet}.path`);
}

/** The fleets that have recorded a socket in this state directory. */
export function listMemberFleets(home: string): string[] {
  return readdirSync(home).flatMap((file) => /^members-(.+)\.path$/.exec(file)?.[1] ?? []);
}

/** Returns the recorded socket path. Throws if no socket of this user is there. */
export function findMemberSocket(home: string, fleet: string): string {
  const path = readFileSync(socketPointer(home, fleet), 'utf8');
  if (lstatSync(path).uid !== process.getuid?.()) {
    throw new Error(`${path} belongs to another user`);
  }
  return path;
}

/**
 * Starts listening, and returns a function that stops. It deletes any existing socket, so call it
 * only while this process has the fleet open in `home`.
 */
export async function listenForMembers(
  home: string,
  fleet: string,
  onConnection: (socket: Socket) => void,
): Promise<() => void> {
  const hash = createHash('sha256').update(socketPointer(realpathSync(home), fleet));
  const directory = socketHome();
  const path = join(directory, `${hash.digest('hex').slice(0, 16)}.sock`);
  if (Buffer.byteLength(path) > PATH_BYTES_MAX) {
    throw new Error(
      `${path} is longer than ${PATH_BYTES_MAX} bytes: set XDG_RUNTIME_DIR or TMPDIR to a shorter path`,
    );
  }
  ensurePrivateDirectory(directory);
  rmSync(path, { force: true });
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket));
    onConnection(socket);
  });
  const stop = (): void => {
    server.close(); // removes the socket file
    for (const socket of sockets) socket.destroy();
    rmSync(socketPointer(home, fleet), { force: true });
  };
  await new Promise<void>((resolve, reject) => server.on('error', reject).listen(path, resolve));
  try {
    chmodSync(path, 0o600);
    writeFileSync(socketPointer(home, fleet), path, { mode: 0o600 });
  } catch (error) {
    stop();
    throw error;
  }
  return stop;
}
