/** The model of the chat benchmarks. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { wrapLanguageModel } from 'ai';

type Model = ReturnType<typeof wrapLanguageModel>;
type Part =
  Awaited<ReturnType<Model['doStream']>>['stream'] extends ReadableStream<infer T> ? T : never;

const TOKEN_MS = 20;

export function scriptedModel(beforePaced?: () => Promise<void>): Model {
  return {
    specificationVersion: 'v4',
    provider: 'bench',
    modelId: 'bench',
    supportedUrls: {},
    doGenerate: () => Promise.reject(new Error('the benchmark only streams')),
    doStream: async ({ prompt }) => ({
      stream: ReadableStream.from(
        answer((prompt.at(-1)!.content[0] as { text: string }).text, beforePaced),
      ),
    }),
  };
}

/**
 * The user's text is a number of tokens. With `paced` they come at 50 a second, once `beforePaced`
 * has resolved.
 */
async function* answer(request: string, beforePaced?: () => Promise<void>): AsyncGenerator<Part> {
  const tokens = Number.parseInt(request);
  const isPaced = request.includes('paced');
  if (isPaced) await beforePaced?.();
  const began = performance.now();
  yield { type: 'text-start', id: '0' };
  for (let i = 0; i < tokens; i++) {
    const earlyMs = began + i * TOKEN_MS - performance.now();
    if (isPaced && earlyMs > 0) await sleep(earlyMs);
    yield { type: 'text-delta', id: '0', delta: ` ${Math.random().toString(36).slice(2, 6)}` };
  }
  yield { type: 'text-end', id: '0' };
  const inputTokens = { total: 100, noCache: 100, cacheRead: 0, cacheWrite: 0 };
  const outputTokens = { total: tokens, text: tokens, reasoning: 0 };
  yield {
    type: 'finish',
    finishReason: { unified: 'stop', raw: 'stop' },
    usage: { inputTokens, outputTokens },
  };
}
