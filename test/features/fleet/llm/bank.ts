/**
 * A payment service that counts the requests it takes, and a fleet whose approved tool calls it.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { onTestFinished } from 'vitest';

/** `fail` answers the first request. `keys` has the idempotency key of each. */
export async function bankServer(fail, port = 0) {
  const keys = [];
  const server = createServer((request, response) =>
    keys.push(request.headers['idempotency-key']) === 1 ? fail(response) : response.end('refunded'),
  );
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const close = () => server.close().closeAllConnections();
  onTestFinished(close);
  return {
    keys,
    close,
    port: server.address().port,
    url: `http://127.0.0.1:${server.address().port}`,
  };
}

/**
 * The source of the fleet. `sdks` is the path of `sdks.ts`. The order `keyed` is sent with its key.
 */
export const shopSource = (sdks, index, model, bank) => `import { currentStep } from 'skein/ai-sdk';
  import { fleet } from 'skein/fleet';
  import { SDKS } from ${JSON.stringify(sdks)};
  const execute = async ({ order }) => {
    const headers = order === 'keyed' ? { 'idempotency-key': currentStep().idempotencyKey } : {};
    const response = await fetch('${bank.url}', { method: 'POST', headers });
    if (!response.ok) throw Object.assign(new Error('the bank is down'), { response });
    return response.text();
  };
  const support = SDKS[${index}].chatAgent('${model.url}', { refund: { needsApproval: true, errorFunction: null, execute } });
  export default fleet({ name: 'shop', agents: [support] });`;
