import { describe, expect, it } from 'vitest';
import { Connection } from '../../../../src/features/runs/forges/connection.ts';
import { listen } from './local-server.ts';
import { startProxy } from './proxy.ts';

const connect = () =>
  new Connection('The forge', { variable: 'TOKEN', value: 'secret' }, (token) => `token ${token}`);

describe('a download', () => {
  it('sends the token only to the first server, and never if it is anonymous', async () => {
    await using storage = await startProxy('');
    const seen = [];
    await using forge = await listen(({ url, headers }, _, response) => {
      seen.push([url, headers.authorization]);
      if (url === '/back') response.end('file');
      else response.writeHead(302, { location: url === '/old' ? '/new' : storage.url }).end();
    });
    storage.fault = { status: 302, headers: { location: `${forge.url}/back` } };
    expect(await connect().download(`${forge.url}/old`, 4)).toEqual({
      bytes: new TextEncoder().encode('file'),
    });
    await connect().download(`${forge.url}/back`, 4, { isAnonymous: true });
    expect(seen).toEqual([
      ['/old', 'token secret'],
      ['/new', 'token secret'],
      ['/back', undefined],
      ['/back', undefined],
    ]);
    expect(storage.requests).toMatchObject([{ authorization: undefined }]);
  });

  it('stops reading at the size limit', async () => {
    await using endless = await listen((_, __, response) => response.write('x'.repeat(2000)));
    await expect(connect().download(endless.url, 1000)).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('1000 bytes'),
    });
  });

  it("distinguishes a refusal, an outage and a bad token without leaking the URL's signature", async () => {
    await using server = await startProxy('');
    const page = {
      headers: { 'content-type': 'text/html; charset=utf-8' },
      body: '<html>Sign in</html>',
    };
    for (const [fault, isAnonymous, code] of [
      [{ status: 200, ...page }, false, 'refused'],
      [{ status: 403, ...page }, false, 'refused'],
      [{ status: 404, ...page }, false, 'refused'],
      [{ status: 401, ...page }, false, 'token'],
      [{ status: 401, ...page }, true, 'refused'],
      [{ status: 503, ...page }, true, 'unavailable'],
      ['drop', false, 'unavailable'],
    ] as const) {
      server.fault = fault;
      const error = await connect()
        .download(`${server.url}/a.png?signature=1`, 1000, { isAnonymous })
        .catch((cause) => cause);
      expect(error, JSON.stringify(fault)).toMatchObject({
        code,
        message: expect.not.stringContaining('signature'),
      });
    }
  });

  it('of a log finds the error that precedes long cleanup output', async () => {
    await using server = await startProxy('');
    const body = `${'passing\n'.repeat(10_000)}##[error]The total is wrong\nPost job cleanup.\n${'clean-up\n'.repeat(10_000)}`;
    server.fault = { status: 200, body };
    expect(await connect().downloadLog(server.url)).toMatch(
      /passing\n##\[error\]The total is wrong\n\[…\]$/,
    );
  });
});
