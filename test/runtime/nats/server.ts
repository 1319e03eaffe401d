/**
 * A NATS server of a test's own: on a free port of this machine, with a store that goes with it.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { temporaryDirectory } from '../../support/temporary.ts';

export const TOKEN = 'a-token-of-tests';
export const hasNats: boolean = spawnSync('nats-server', ['--version']).status === 0;

export class NatsServer {
  readonly port: number;
  readonly #directory: string;
  readonly #settings: string;
  #process: ChildProcess | null = null;

  private constructor(port: number, directory: string, settings: string) {
    this.#settings = settings;
    this.port = port;
    this.#directory = directory;
  }

  /** `authorization`: whom it lets in, in the words of its configuration. */
  static async start(authorization: string = `token: "${TOKEN}"`): Promise<NatsServer> {
    return NatsServer.configured(`authorization { ${authorization} }`);
  }

  /** Servers that form one JetStream cluster. They may still be electing a leader. */
  static async cluster(size: number): Promise<NatsServer[]> {
    const ports = await Promise.all(Array.from({ length: size }, freePort));
    const routes = ports.map((port) => `"nats://127.0.0.1:${port}"`).join(', ');
    const cluster = (port: number): string =>
      `cluster { name: c, listen: "127.0.0.1:${port}", routes: [${routes}] }`;
    return Promise.all(
      ports.map((port) =>
        NatsServer.configured(
          `server_name: n${port}\nauthorization { token: "${TOKEN}" }\n${cluster(port)}`,
        ),
      ),
    );
  }

  /** `settings`: lines of its configuration file. */
  static async configured(settings: string): Promise<NatsServer> {
    const server = new NatsServer(await freePort(), temporaryDirectory('nats'), settings);
    await server.run();
    return server;
  }

  /** With what gets a host in. */
  get url(): string {
    return `nats://${TOKEN}@127.0.0.1:${this.port}`;
  }

  /** Once more, on the same port with the same store. */
  async run(): Promise<void> {
    const file = join(this.#directory, 'server.conf');
    const store = `{ store_dir: "${this.#directory}/store", max_memory_store: 64MB, max_file_store: 256MB }`;
    writeFileSync(
      file,
      `listen: "127.0.0.1:${this.port}"\n${this.#settings}\njetstream ${store}\n`,
    );
    const server = spawn('nats-server', ['-c', file], { stdio: 'ignore' });
    this.#process = server;
    while (!(await answers(this.port))) {
      if (server.exitCode !== null) {
        throw new Error(`nats-server exited with ${server.exitCode}: is port ${this.port} taken?`);
      }
      await after(5);
    }
  }

  /** As a machine that loses its power would, but for its disk. */
  async kill(): Promise<void> {
    const running = this.#process;
    this.#process = null;
    if (running === null || running.exitCode !== null) return;
    running.kill('SIGKILL');
    await once(running, 'exit');
  }

  async stop(): Promise<void> {
    await this.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, 'close');
  return port;
}

function answers(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('data', () => resolve(socket.destroy().destroyed));
    socket.once('error', () => resolve(false));
    socket.once('close', () => resolve(false));
    socket.setTimeout(5000, () => socket.destroy());
  });
}
