/**
 * An OpenAI-compatible embeddings server on loopback. Its model is a bag of words in which a few
 * words are synonyms.
 */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { quantize, toBytes } from '../../../src/features/memory/io/vectors/vector.ts';
import { openMemory } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { readFiles } from '../../support/stored-files.ts';

const SYNONYMS = { automobile: 'car', physician: 'doctor', puppy: 'dog', beverage: 'tea' };

export function vectorOf(text, dimensions = 256, salt = '') {
  const vector = Array.from({ length: dimensions }, () => 0);
  for (const word of new Set(text.toLowerCase().match(/[\p{L}\p{N}]+/gu))) {
    const bytes = hash('shake256', salt + (SYNONYMS[word] ?? word), {
      outputEncoding: 'buffer',
      outputLength: dimensions,
    });
    for (const [i, byte] of bytes.entries()) vector[i] += (byte - 127.5) / 128;
  }
  return vector;
}

/**
 * Set `answer` to a function that returns `[status, body, headers]`, `'hang'`, or nothing for the
 * usual answer.
 */
export async function embeddingsServer() {
  const state = { requests: [], dimensions: 256, salt: '', answer: null };
  const server = createServer((request, response) => {
    void json(request).then(
      async (body) => {
        state.requests.push({
          ...body,
          path: request.url,
          authorization: request.headers.authorization,
        });
        const data = body.input.map((text, index) => ({
          index,
          embedding: vectorOf(text, state.dimensions, state.salt),
        }));
        const answer = (await state.answer?.(body.input, data)) ?? [200, { data }];
        if (answer === 'hang') return;
        response.writeHead(answer[0], { 'content-type': 'application/json', ...answer[2] });
        response.end(typeof answer[1] === 'string' ? answer[1] : JSON.stringify(answer[1]));
      },
      () => {},
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address();
  const stop = () => new Promise((resolve) => server.close(resolve).closeAllConnections());
  onTestFinished(stop);
  const url = `http://127.0.0.1:${port}/v1`;
  return Object.assign(state, {
    url,
    embeddings: { url, model: 'words', timeoutMs: 20_000 },
    stop,
    restart: () => once(server.listen(port, '127.0.0.1'), 'listening'),
    /** The inputs so far that contain `word`. */
    sent: (word) =>
      state.requests.flatMap(({ input }) => input).filter((text) => text.includes(word)),
  });
}

export function newHome() {
  return temporaryDirectory('vectors');
}

export async function opened(options) {
  const memory = await openMemory({ agent: 'agent:memory/ann', ...options });
  onTestFinished(() => memory.close());
  return memory;
}

export async function recallTexts(memory, text, more = {}) {
  return (await memory.recall({ text, ...more })).found.map((each) => each.text);
}

/** The files of `home` that have the start of the stored vector of `text`. */
export function filesWithVector(home, text) {
  const bytes = toBytes(quantize(vectorOf(text))).subarray(0, 24);
  return readFiles(home, (name) => /\.vectors(-wal)?$/.test(name))
    .filter((file) => [bytes, bytes.toString('base64')].some((form) => file.bytes.includes(form)))
    .map(({ name }) => name);
}
