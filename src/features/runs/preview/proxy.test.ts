import { once } from 'node:events';
import { createServer, get } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { PreviewProxy } from './proxy.ts';

it.each(['localhost', '127.0.0.1'])(
  'serves an application that allows only the host %s',
  async (allowed) => {
    const application = createServer(({ headers }, response) => {
      response.writeHead(headers.host === `${allowed}:8000` ? 200 : 400).end('page');
    });
    await once(application.listen(0, '127.0.0.1'), 'listening');
    const proxy = new PreviewProxy({
      connect: async () => connect(application.address().port, '127.0.0.1'),
      onRequest() {},
      isLocalhost: () => true,
    });
    onTestFinished(() => {
      proxy.close();
      application.close();
    });

    const { host, port } = new URL(await proxy.expose(8000));
    const [response] = await once(get({ host: '127.0.0.1', port, headers: { host } }), 'response');
    expect([response.statusCode, await text(response)]).toEqual([200, 'page']);
  },
);
