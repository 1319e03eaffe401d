/** The way of one host to a server, which a test cuts and clogs. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { setTimeout as after } from 'node:timers/promises';
import type { NatsServer } from './server.ts';

export class Cable {
  readonly url: string;
  readonly #server: Server;
  readonly #ends: Set<Socket>;

  private constructor(url: string, server: Server, ends: Set<Socket>) {
    this.url = url;
    this.#server = server;
    this.#ends = ends;
  }

  static async lay(to: NatsServer): Promise<Cable> {
    const ends = new Set<Socket>();
    const server = createServer((near) => {
      const far = connect(to.port, '127.0.0.1');
      const both = [near, far];
      near.pipe(far).pipe(near);
      for (const end of both) {
        ends.add(end);
        end.on('error', () => {}); // `close` follows
        end.on('close', () => both.forEach((each) => void (ends.delete(each), each.destroy())));
      }
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    return new Cable(to.url.replace(String(to.port), String(port)), server, ends);
  }

  /** In the middle of whatever it carries; the next connection finds it whole. */
  cut(): void {
    for (const end of this.#ends) end.destroy();
  }

  /** Nothing passes for so long, and nobody is told. */
  async clog(ms: number): Promise<void> {
    const held = [...this.#ends];
    for (const end of held) end.pause();
    await after(ms);
    for (const end of held) end.resume();
  }

  remove(): void {
    this.#server.close();
    this.cut();
  }
}
