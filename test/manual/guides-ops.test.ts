/**
 * Follows the guides to the HTTP API, monitoring and auditing. Those that need servers are in
 * test/cluster/guides-ops.test.ts.
 */
import { spawnSync } from 'node:child_process';
import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { describe, expect, test } from 'vitest';
import { startCollector } from '../features/fleet/tracing/collector.ts';
import { freePort } from '../runtime/nats/server.ts';
import { scratchProject } from './examples.ts';
import { followGuide } from './guide.ts';

const has = (program) => spawnSync(program, ['--version']).status === 0;

async function mcpTools({ directory, env, read }) {
  const { command, args } = JSON.parse(read('.mcp.json')).mcpServers.reports;
  const client = new Client({ name: 'test', version: '1' });
  await client.connect(new StdioClientTransport({ command, args, cwd: directory, env }));
  const { tools } = await client.listTools();
  await client.close();
  return tools.map(({ name }) => name);
}

describe.skipIf(!has('curl'))('with curl', () => {
  test('the HTTP API guide works as written', { timeout: 300_000 }, async () => {
    const project = scratchProject();
    const [api, a2a] = [await freePort(), await freePort()];
    let tools = [];
    await followGuide('docs/guides/http-api.md', project, {
      replace: {
        ':4100': `:${api}`,
        'listen 4100': `listen ${api}`,
        'listen 4200': `listen ${a2a}`,
        ':4200': `:${a2a}`,
      },
      async before({ text }) {
        if (text.startsWith('skein a2a')) tools = await mcpTools(project);
      },
    });
    expect(tools).toContain('send_report');
    expect(JSON.parse(project.read('openapi.json')).openapi).toMatch(/^3\.1/);
  });
});

describe.skipIf(!has('curl') || !has('promtool'))('with curl and promtool', () => {
  test('the monitoring guide works as written', { timeout: 300_000 }, async () => {
    const [collector, port] = [await startCollector(), await freePort()];
    await followGuide('docs/guides/monitoring.md', scratchProject(), {
      replace: {
        'http://localhost:4318': collector.url,
        ':9464': `:${port}`,
        'listen 9464': `listen ${port}`,
      },
    });
  });
});

test(
  'the audit guide works as written',
  () => followGuide('docs/guides/audit.md', scratchProject()),
  300_000,
);
