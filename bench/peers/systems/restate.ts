/**
 * One service handler with three journaled steps, called through the ingress with an idempotency
 * key.
 */
import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { type Context, createEndpointHandler, service } from '@restatedev/restate-sdk';
import { post } from '../http.ts';
import { type Item, type Pipeline, step, STEPS } from '../workload.ts';

export async function open(
  _directory: string,
  [ingress, admin]: readonly number[],
): Promise<Pipeline> {
  const run = async (ctx: Context, item: Item): Promise<Item> => {
    for (const name of STEPS) item = await ctx.run(name, () => step(item));
    return item;
  };
  const server = createServer(
    createEndpointHandler({ services: [service({ name: 'pipeline', handlers: { run } })] }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await post(admin!, '/deployments', {
    uri: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  });
  return {
    run: async (item) =>
      (await post(ingress!, '/pipeline/run', item, { 'idempotency-key': item.id })) as Item,
    close: () => void server.close(),
  };
}
