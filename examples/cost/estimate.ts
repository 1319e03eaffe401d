/**
 * Computes what a server would process if it cached exactly the previous prompt, for a machine
 * without llama.cpp.
 */
import { type LlamaServer, sumTokens } from './llama-server.ts';

export const CHARS_PER_TOKEN = 3.5;

export function createEstimator(): Pick<LlamaServer, 'count'> {
  let previous = '';
  return {
    count: async (requests) =>
      sumTokens(
        requests.map(({ tools, messages }) => {
          const prompt = JSON.stringify([tools, messages]);
          let cached = 0;
          while (cached < prompt.length && prompt[cached] === previous[cached]) cached++;
          previous = prompt;
          return {
            sent: prompt.length / CHARS_PER_TOKEN,
            processed: (prompt.length - cached) / CHARS_PER_TOKEN,
          };
        }),
      ),
  };
}
