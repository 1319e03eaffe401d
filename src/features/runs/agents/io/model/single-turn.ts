/**
 * Sends a single request to a model. The types here do not refer to the optional `ai` package, so
 * Skein's published type declarations can use them.
 */
import type { TokenCounts } from '../../../../../platform/llm/model-prices.ts';
import type { Model } from './model-config.ts';
import { connectModel } from './provider.ts';
import type { Tool } from './tools.ts';

export interface SingleTurn {
  readonly instructions: string;
  readonly text: string;
  readonly tools: Readonly<Record<string, Pick<Tool, 'says' | 'input'>>>;
  readonly outputTokensMax: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export type SingleAnswer =
  | {
      readonly ok: true;
      readonly text: string;
      readonly calls: readonly { readonly tool: string; readonly input: unknown }[];
      readonly finish: string;
      /** Null if the endpoint reported no usage. */
      readonly tokens: Pick<TokenCounts, 'input' | 'output' | 'cacheRead' | 'cacheWrite'> | null;
    }
  | { readonly ok: false; readonly what: string; readonly begun: boolean };

/**
 * `project` is where the model's packages are looked for if they are not installed beside Skein.
 */
export async function askModelOnce(
  model: Model,
  key: string,
  project: string,
  turn: SingleTurn,
): Promise<SingleAnswer> {
  const { instructions, text, tools, outputTokensMax, timeoutMs } = turn;
  const ask = await connectModel(model, key, project);
  const messages = [{ role: 'user', content: text }] as const;
  const signal = AbortSignal.any([turn.signal, AbortSignal.timeout(timeoutMs)]);
  return ask({ instructions, messages, tools, outputTokensMax, idleMs: timeoutMs, signal });
}
