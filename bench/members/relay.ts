/** A loopback TCP relay that delays both directions and keeps the order of bytes. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface Relay {
  readonly port: number;
  /** The bytes that it has carried, in both directions. */
  bytes(): number;
  close(): void;
}

/** Each chunk is delayed by `delayMs` and a random jitter of up to `jitterMs`. */
export async function startRelay(
  target: number,
  delayMs: number,
  jitterMs: number,
): Promise<Relay> {
  let bytes = 0;
  const forward = (from: Socket, to: Socket): void => {
    const queue: { readonly dueAt: number; readonly chunk: Buffer }[] = [];
    const flush = (): void => {
      while (queue.length > 0 && queue[0]!.dueAt <= performance.now()) {
        to.write(queue.shift()!.chunk);
      }
      if (queue.length > 0) setTimeout(flush, Math.max(1, queue[0]!.dueAt - performance.now()));
    };
    from.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (
        queue.push({ dueAt: performance.now() + delayMs + Math.random() * jitterMs, chunk }) === 1
      ) {
        flush();
      }
    });
    from.on('error', () => {}).on('close', () => to.destroy());
  };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: target, host: '127.0.0.1', noDelay: true });
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    bytes: () => bytes,
    close: () => void server.close(),
  };
}
