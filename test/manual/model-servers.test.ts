/**
 * The proxies of the model servers guide, with two loopback servers and a free port in place of its
 * addresses.
 */
import { expect, onTestFinished, test } from 'vitest';
import { endpoint, repliesWith } from '../features/runs/model-agent/endpoint.ts';
import { blocksOf, scratchProject } from './examples.ts';

test.for([0, 1])(
  'the proxy of documented example %i forwards a request to one model server and names it in the response',
  { timeout: 60_000 },
  async (example) => {
    const page = blocksOf('docs/reference/model-servers.md');
    const servers = await Promise.all([endpoint(repliesWith('Hi')), endpoint(repliesWith('Hi'))]);
    onTestFinished(async () => void (await Promise.all(servers.map((server) => server.close()))));
    const project = scratchProject();
    const commands = page.filter(({ text }) => text.startsWith('skein models serve'));
    const command = commands[example].text.trim();
    const proxy = project.start(
      `${command.replace(/http:\/\/gpu(\d):8000/g, (_, n) => servers[n - 1].url)} --listen 0`,
    );
    const [url] = await proxy.waitFor(/http:\/\/127\.0\.0\.1:\d+\/v1/);
    const messages = [{ role: 'user', content: 'Hello' }];
    const response = await fetch(`${url}/chat/completions`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ model: 'qwen3', stream: true, messages }),
    });
    expect(await response.text()).toContain('Hi');
    const used = servers
      .filter(({ sent }) => sent.some(({ body }) => 'messages' in body))
      .map((server) => new URL(server.url).host);
    expect(used).toEqual([response.headers.get('x-skein-server')]);
    await proxy.stop();
  },
);
