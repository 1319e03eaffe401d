// Serves a function member on loopback. Each request gets a new handler, so nothing can be kept
// between them.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { onTestFinished, vi } from 'vitest';
import { functionMember } from '../../../../src/entry/member.ts';
import { recorder, Switch, Vote } from './meshes.ts';

export const SECRET = 'a secret of the test, long enough to be accepted';

export function useSecret() {
  vi.stubEnv('SKEIN_MESH_SECRET', SECRET);
  onTestFinished(() => void vi.unstubAllEnvs());
}

export async function serveFunction(fleetKey, more = {}) {
  const { calls, handlers } = recorder();
  const options = {
    name: 'cdn',
    fleetKey,
    actions: [Switch],
    offers: [Vote],
    answer: () => 'yes',
    ...handlers,
    ...more,
  };
  const respond = async (incoming, outgoing) => {
    const init = { method: 'POST', headers: incoming.headers, body: await text(incoming) };
    const { type } = JSON.parse(init.body);
    served.requests.push(init);
    served.types.push(type);
    const response = await served.intercept(
      () => functionMember(options)(new Request(served.url, init)),
      type,
    );
    if (response === null) {
      outgoing.destroy();
    } else {
      await pipeline(
        response.body ?? [],
        outgoing.writeHead(response.status, Object.fromEntries(response.headers)),
      ).catch(() => {});
    }
  };
  const server = createServer((incoming, outgoing) => void respond(incoming, outgoing)).listen(
    0,
    '127.0.0.1',
  );
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${server.address().port}/`;
  const served = {
    url,
    options,
    calls,
    requests: [],
    types: [],
    intercept: (handle, _type) => handle(),
  };
  return served;
}
