import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { proxyFetch } from './proxy-fetch.ts';

/** A proxy that answers every tunnel itself, with the request's host and body. */
async function proxy(status = 200) {
  const tunnels: unknown[] = [];
  const server = createServer((request, response) => request.pipe(response.writeHead(201, { 'x-host': request.headers.host })));
  server.on('connect', ({ url, headers }, socket) => {
    tunnels.push([url, headers['proxy-authorization']]);
    socket.write(`HTTP/1.1 ${status} Status\r\n\r\n`);
    server.emit('connection', socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { tunnels, host: `127.0.0.1:${(server.address() as AddressInfo).port}` };
}
const direct = async () => new Response('direct');

test('a request goes through the proxy with its login, unless NO_PROXY names the host', async () => {
  const { tunnels, host } = await proxy();
  const send = proxyFetch({ HTTP_PROXY: `http://me:p%40ss@${host}`, no_proxy: 'other.invalid, .inner.invalid' }, direct);
  const response = await send('http://model.invalid/v1', { method: 'POST', body: 'hello' });
  expect([response.status, response.headers.get('x-host'), await response.text()]).toEqual([201, 'model.invalid', 'hello']);
  expect(await (await send('http://model.inner.invalid/v1')).text()).toBe('direct');
  expect(tunnels).toEqual([['model.invalid:80', `Basic ${btoa('me:p@ss')}`]]);
});

test('a refusal by the proxy is named', async () => {
  const { host } = await proxy(407);
  await expect(proxyFetch({ https_proxy: host }, direct)('https://model.invalid')).rejects.toMatchObject({
    cause: { message: `the proxy ${host} answered 407` },
  });
});
