/** The fleet in `skein up`, called through the HTTP API with an idempotency key. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { post } from '../http.ts';
import { finishIndexing } from '../search-index.ts';
import type { Item, Pipeline } from '../workload.ts';

export async function open(home: string, [port]: readonly number[]): Promise<Pipeline> {
  const authorization = `Bearer ${readFileSync(join(home, 'api.token'), 'utf8').trim()}`;
  const call = async (contract: string, data: unknown, key: string): Promise<unknown> => {
    const headers = { authorization, 'idempotency-key': key };
    const reply = (await post(
      port!,
      '/api/v1/fleets/bench/messages?wait=60',
      { contract, data },
      headers,
    )) as {
      result?: unknown;
    };
    if (reply.result === undefined) {
      throw new Error(`${key} has no result: ${JSON.stringify(reply)}`);
    }
    return reply.result;
  };
  return {
    run: async (item) => (await call('process', item, item.id)) as Item,
    countSteps: async () => (await call('count', {}, 'count')) as number,
    catchUp: () => finishIndexing(home),
    close: () => {},
  };
}
