/**
 * Lets a run reach its worker again after their connection dropped. Each worker listens on a socket
 * that is named after its session. The run starts `skein worker` again, and that process relays its
 * stdin and stdout to the socket.
 */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import {
  privateSocketPath,
  socketHome,
  type TwoWayStream,
} from '../../../../runtime/embedded/index.ts';

/** Calls `onStreams` whenever the run comes back. Returns a function that stops listening. */
export async function listenForRun(
  session: string,
  onStreams: (streams: TwoWayStream) => void,
): Promise<() => void> {
  let current: Socket | undefined;
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    current?.destroy();
    current = socket;
    onStreams({ readable: socket, writable: socket });
  });
  await once(server.listen(privateSocketPath(socketHome(), session)), 'listening');
  return () => {
    server.close();
    current?.destroy();
  };
}

/** Connects to the worker of a session. Returns null if it has ended. */
export async function findWorker(session: string): Promise<Socket | null> {
  const socket = connect({ path: privateSocketPath(socketHome(), session), allowHalfOpen: true });
  return once(socket, 'connect').then(
    () => socket,
    () => null,
  );
}

/**
 * Relays between the run and its worker until either is gone. The run sees the end only once the
 * worker has cleaned up.
 */
export async function relay({ readable, writable }: TwoWayStream, worker: Socket): Promise<void> {
  readable.pipe(worker);
  worker.pipe(writable, { end: false });
  writable.on('error', () => worker.destroy());
  await finished(worker, { writable: false }).catch(() => {});
  worker.destroy();
}
