/**
 * The example of docs/reference/memory.md#semantic-recall, and its statements about the CLI
 * and MCP, against a loopback endpoint.
 */
import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { expect, it, onTestFinished } from 'vitest';
import { embeddingsServer } from '../features/memory/embeddings-server.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/memory.md#semantic-recall');
const PATIENT = { SKEIN_EMBEDDINGS_TIMEOUT_MS: '20000' };

function exampleAt({ url }, where) {
  const block = blockOf(page, where);
  return { ...block, text: block.text.replace('http://localhost:11434/v1', url) };
}

it('finds a synonym from the CLI and over MCP, and both say when the endpoint is down', async () => {
  const server = await embeddingsServer();
  const project = scratchProject({ git: true, env: PATIENT });
  const { code, stdout, stderr } = await project.run(exampleAt(server, { language: 'sh' }));
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/"embedded": ?1[^]*the car is in the garage[^]*semantically similar/);

  const env = {
    ...project.env,
    SKEIN_EMBEDDINGS_URL: server.url,
    SKEIN_EMBEDDINGS_MODEL: 'all-minilm',
  };
  const client = new Client({ name: 'test', version: '1' });
  onTestFinished(() => client.close());
  await client.connect(
    new StdioClientTransport({ command: 'skein', args: ['mcp'], cwd: project.directory, env }),
  );
  const recall = async (question) =>
    JSON.parse(
      (await client.callTool({ name: 'recall', arguments: { question } }, { timeout: 60_000 }))
        .content[0].text,
    );
  expect((await recall('automobile')).found).toMatchObject([{ text: 'the car is in the garage' }]);

  await server.stop();
  const fallback = {
    found: [{ text: 'the car is in the garage' }],
    gaps: [expect.stringContaining('only keywords were used')],
  };
  expect(await recall('garage')).toMatchObject(fallback);
  expect(
    JSON.parse((await project.run('skein memory recall garage', { env })).stdout),
  ).toMatchObject(fallback);
  expect(await project.run('skein memory embed', { env })).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('unreachable'),
  });
  const halfSet = await project.run('skein memory recall garage', {
    env: { SKEIN_EMBEDDINGS_URL: server.url },
  });
  expect(halfSet).toMatchObject({
    code: 4,
    stdout: expect.stringContaining('set both or neither'),
  });
});
