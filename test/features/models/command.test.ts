import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import type { ModelServer, ModelServers } from '../../../src/entry/index.ts';
import { styleFor } from '../../../src/surfaces/shared/terminal.ts';
import { modelsLine } from '../../../src/surfaces/cli/commands/models.ts';
import { runInProcess } from '../runs/process.ts';

it('rejects invalid model server addresses before it listens', async () => {
  const taken = createServer().listen(0, '127.0.0.1');
  await new Promise((resolve) => taken.once('listening', resolve));
  const { port } = taken.address() as AddressInfo;
  const wrong = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout } = await runInProcess(process.cwd(), ['models', ...args]);
    return `${code} ${(JSON.parse(stdout) as { what: string }).what}`;
  };
  expect(await wrong()).toBe('2 expected "serve" and the URLs of your model servers, got nothing');
  expect(await wrong('serve')).toBe('2 serve needs the URLs of 1 to 64 model servers');
  expect(await wrong('serve', 'gpu1:8000')).toBe(
    '2 invalid model server URL "gpu1:8000": expected http:// or https://',
  );
  expect(await wrong('serve', 'http://me:secret@gpu1')).toBe(
    '2 a model server URL must not contain credentials or a query string',
  );
  expect(await wrong('serve', 'http://127.0.0.1:1', '--listen', 'here')).toBe(
    '2 invalid --listen "here": expected PORT or HOST:PORT with a port from 0 to 65535, such as 127.0.0.1:4100',
  );
  expect(await wrong('serve', 'http://127.0.0.1:1', '--at-once', '0')).toBe(
    '2 invalid --at-once "0": expected an integer of at least 1, such as 32',
  );
  expect(await wrong('serve', 'http://127.0.0.1:1', '--listen', String(port))).toBe(
    `4 port ${port} of 127.0.0.1 is in use: choose another port, or 0 for any free port`,
  );
  taken.close();
});

it('summarizes unavailable servers and cache savings in one line', () => {
  const server = (name: string, more: Partial<ModelServer> = {}): ModelServer => ({
    server: name,
    state: 'up',
    running: 2,
    blockMs: 5,
    done: 10,
    failed: 0,
    gone: 0,
    busy: 0,
    left: 0,
    promptTokens: 20_000,
    cachedTokens: 15_000,
    expectedTokens: 0,
    uncounted: 0,
    ...more,
  });
  const models = (...servers: readonly ModelServer[]): ModelServers => ({
    address: '',
    waiting: () => 0,
    refused: () => 0,
    servers: () => servers,
    drain: () => Promise.resolve(),
    close: () => Promise.resolve(),
  });
  const style = styleFor({ isTTY: false, columns: 120, colors: 1 }, { LANG: 'C.UTF-8' }, 'linux');
  expect(modelsLine(models(server('a'), server('b')), style)).toBe(
    '2/2 servers  4 running  20 answered  30,000 of 40,000 prompt tokens were cached (75 %)',
  );
  expect(
    modelsLine(models(server('a', { state: 'down', running: 0 }), server('gpu2:8000')), style),
  ).toMatch(/^○ a down {2}1\/2 servers {2}2 running/);
});
