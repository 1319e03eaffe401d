/**
 * Sends a request to the long-running compiler service of the types goals (service.ts). If the
 * service is missing, fails or times out, the request is handled in this process instead, with the
 * same result but more slowly.
 */
import { connect } from 'node:net';
import { afterAwake } from '../../../../runtime/embedded/awake-clock.ts';
import { LineFramer } from '../../../../runtime/embedded/line-framer.ts';
import type { CompilerResponses, CompilerRequest } from './compiler-requests.ts';

/**
 * The service handles one request at a time, so one for a large package can queue this long. A cold
 * compile takes about 20 s.
 */
const RESPONSE_MS_MAX = 60_000;
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;

export async function queryCompiler<Q extends CompilerRequest>(
  request: Q,
  socket = process.env['SKEIN_SERVICE_TYPES'],
): Promise<CompilerResponses[Q['op']]> {
  const response =
    socket === undefined || socket === '' ? null : await requestOverSocket(socket, request);
  if (response !== null) return response as CompilerResponses[Q['op']];
  const { handleRequest } = await import('./compiler-requests.ts');
  return handleRequest(request);
}

function requestOverSocket(path: string, request: CompilerRequest): Promise<unknown> {
  return new Promise((resolve) => {
    const socket = connect(path);
    const framer = new LineFramer(RESPONSE_BYTES_MAX);
    const cancelTimeout = afterAwake(RESPONSE_MS_MAX, () => end(null));
    const end = (value: unknown): void => {
      cancelTimeout();
      socket.destroy();
      resolve(value);
    };
    socket.on('error', () => end(null));
    socket.on('close', () => end(null));
    socket.on('connect', () => socket.write(`${JSON.stringify(request)}\n`));
    socket.on('data', (chunk: Buffer) => {
      const [line] = framer.push(chunk);
      // An error response falls back to this process, which may be able to read files that the
      // service cannot.
      if (line !== undefined) {
        end(line === null ? null : ((JSON.parse(line) as { ok?: unknown }).ok ?? null));
      }
    });
  });
}
