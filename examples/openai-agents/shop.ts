// What an application has without Skein: a model, a payment service and a login.
import { OpenAIProvider } from '@openai/agents';

const { MODEL_URL: baseURL, MODEL = 'default', MODEL_API_KEY: apiKey = 'none' } = process.env;
if (!baseURL) throw new Error('set MODEL_URL to the base URL of an OpenAI-compatible endpoint');
export const model = await new OpenAIProvider({ baseURL, apiKey, useResponses: false }).getModel(
  MODEL,
);

/**
 * A tool that reads its key is retried, so a real payment service must drop a second request with
 * the same key.
 */
export function refundOrder(order: string, idempotencyKey: string): string {
  console.log(`refunded ${JSON.stringify(order)} with the key ${idempotencyKey}`);
  return `Order ${order} is refunded.`;
}

/** Everybody on this machine is one user. A real application looks up the session here. */
export function userOf(request: Request): string | null {
  return ['127.0.0.1', 'localhost'].includes(new URL(request.url).hostname) ? 'local' : null;
}
