/**
 * The proxies of the model servers guide, with two loopback servers and a free port in place of its
 * addresses.
 */
import { expect, onTestFinished, test } from 'vitest';
import { endpoint, repliesWith } from '../features/runs/model-agent/endpoint.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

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
    project.write({
      'request.mjs': blockOf(page, { file: 'request.mjs' }).text.replace(
        'http://127.0.0.1:4321/v1',
        url,
      ),
    });
    const { code, stdout, stderr } = await project.run('node request.mjs');
    expect(code, stderr).toBe(0);
    const used = servers
      .filter(({ sent }) => sent.some(({ body }) => 'messages' in body))
      .map((server) => new URL(server.url).host);
    expect(used).toEqual([stdout.split('\n')[0]]);
    expect(stdout).toContain('Hi');
    await proxy.stop();
  },
);
