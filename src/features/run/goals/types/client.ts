/**
 * Sends a request to the long-running compiler service of the types goals (service.ts). If the service is missing, fails or times
 * out, the request is handled in this process instead, with the same result but more slowly.
 */
import { connect } from 'node:net';
import { LineFramer } from '../../../../runtime/embedded/line-framer.ts';
import type { Answers, Question } from './answers.ts';

/** The service handles one request at a time, so one for a large package can queue this long. A cold compile takes about 20 s. */
const ANSWER_MS_MAX = 60_000;
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;

export async function ask<Q extends Question>(
  question: Q,
  socket = process.env['SKEIN_SERVICE_TYPES'],
): Promise<Answers[Q['op']]> {
  const warm = socket === undefined || socket === '' ? null : await overSocket(socket, question);
  if (warm !== null) return warm as Answers[Q['op']];
  const { answer } = await import('./answers.ts');
  return answer(question);
}

function overSocket(path: string, question: Question): Promise<unknown> {
  return new Promise((resolve) => {
    const socket = connect(path);
    const framer = new LineFramer(ANSWER_BYTES_MAX);
    const timer = setTimeout(() => end(null), ANSWER_MS_MAX);
    const end = (value: unknown): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(value);
    };
    socket.on('error', () => end(null));
    socket.on('close', () => end(null));
    socket.on('connect', () => socket.write(`${JSON.stringify(question)}\n`));
    socket.on('data', (chunk: Buffer) => {
      const [line] = framer.push(chunk);
      // An error response falls back to this process, which may be able to read files that the service cannot.
      if (line !== undefined) end(line === null ? null : ((JSON.parse(line) as { ok?: unknown }).ok ?? null));
    });
  });
}
