/**
 * The compiler service of the types goals, which keeps compilers warm between requests. It reads
 * newline-delimited JSON on the Unix socket named by SKEIN_SERVICE_TYPES, and handles one request
 * at a time in arrival order. Each gets a result or an error. It never writes files. Its first line
 * of output signals that it is listening.
 */
import { createServer, type Socket } from 'node:net';
import { LineFramer } from '../../../../runtime/embedded/line-framer.ts';
import { handleRequest, type CompilerRequest } from './compiler-requests.ts';

/**
 * A request contains file names but not their text, so even a large package stays far below this.
 */
const REQUEST_BYTES_MAX = 4 * 1024 * 1024;
const CONNECTIONS_MAX = 64;

const path = process.env['SKEIN_SERVICE_TYPES'];
if (path === undefined) {
  console.error('service: SKEIN_SERVICE_TYPES names no socket');
  process.exit(2);
}

function serve(socket: Socket): void {
  const framer = new LineFramer(REQUEST_BYTES_MAX);
  socket.on('error', () => socket.destroy());
  socket.on('data', (chunk: Buffer) => {
    for (const line of framer.push(chunk)) {
      if (line === null) return void socket.destroy();
      socket.write(`${JSON.stringify(reply(line))}\n`);
    }
  });
}

function reply(line: string): { readonly ok: unknown } | { readonly error: string } {
  try {
    return { ok: handleRequest(JSON.parse(line) as CompilerRequest) };
  } catch (error) {
    return { error: error instanceof Error ? error.message : String(error) };
  }
}

const server = createServer(serve);
server.maxConnections = CONNECTIONS_MAX;
server.listen(path, () => console.log(`types: listening on ${path}`));
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => process.exit(0));
