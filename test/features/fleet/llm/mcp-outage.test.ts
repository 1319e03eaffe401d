import { once } from 'node:events';
import { createServer } from 'node:http';
import { createMCPClient } from '@ai-sdk/mcp';
import { getRequestListener } from '@hono/node-server';
import { createMcpHandler, McpServer } from '@modelcontextprotocol/server';
import { Agent, MCPServerStreamableHttp } from '@openai/agents';
import * as aiSdk from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { aiModel, openaiRunner } from './sdks.ts';

const POLLING = { timeout: 60_000, interval: 10 };
const POLICY =
  '@approval("a manager decides") forbid (principal, action == Action::"skein.intent.tool.v1", resource);';
const RETRIES = { backoff: { initialMs: 100, maxMs: 100 } };
const OPTIONS = { modelStep: RETRIES };

/**
 * While `failures` is positive, a POST fails in the given way. With `losesAnswer`, a refund does so
 * after its effect.
 */
async function mcpServer(fail) {
  const state = { failures: 0, refunds: 0, clients: 0 };
  let lastPost;
  const handler = createMcpHandler(() => {
    const server = new McpServer({ name: 'shop', version: '1.0.0' });
    server.registerTool('refund', { inputSchema: z.object({ order: z.string() }) }, () => {
      state.refunds += 1;
      if (!state.losesAnswer) {
        return { content: [{ type: 'text', text: `refund ${state.refunds}` }] };
      }
      fail(lastPost);
      return new Promise(() => {});
    });
    return server;
  });
  const listener = getRequestListener((request) => handler.fetch(request), {
    overrideGlobalObjects: false,
  });
  const http = createServer(
    (request, response) =>
      void (request.method === 'POST' && state.failures-- > 0
        ? fail(response)
        : listener(request, response)),
  );
  http.on(
    'request',
    (request, response) => (lastPost = request.method === 'POST' ? response : lastPost),
  );
  await once(http.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => http.close().closeAllConnections());
  return Object.assign(state, { url: `http://127.0.0.1:${http.address().port}/mcp` });
}

const sharedServer = (cacheToolsList) => async (url, mcp) => {
  const server = new MCPServerStreamableHttp({ url: mcp.url, cacheToolsList });
  await server.connect();
  onTestFinished(() => server.close());
  const options = {
    ...OPTIONS,
    runner: openaiRunner(url),
    ...(cacheToolsList && { toolSteps: { refund: RETRIES } }),
  };
  return openaiAgents.chatAgent(
    'support',
    new Agent({ name: 'desk', model: 'small', mcpServers: [server] }),
    options,
  );
};

const AGENTS = {
  'the AI SDK': (url, mcp) =>
    aiSdk.chatAgent(
      'support',
      async (_, ctx) => {
        const client = await createMCPClient({ transport: { type: 'http', url: mcp.url } });
        mcp.clients += 1;
        ctx.onExit(() => client.close().then(() => (mcp.clients -= 1)));
        return { model: aiModel(url), tools: await client.tools() };
      },
      OPTIONS,
    ),
  'the OpenAI Agents SDK': (url, mcp) =>
    openaiAgents.chatAgent(
      'support',
      async (_, ctx) => {
        const server = new MCPServerStreamableHttp({ url: mcp.url });
        ctx.onExit(() => server.close());
        await server.connect();
        return new Agent({ name: 'desk', model: 'small', mcpServers: [server] });
      },
      { ...OPTIONS, runner: openaiRunner(url) },
    ),
  'a shared client': sharedServer(false),
  'a shared client that caches its tools': sharedServer(true),
};
const OUTAGES = {
  'answers 503': (response) => response.writeHead(503).end(),
  'drops connections': (response) => response.destroy(),
};

async function approvedDuring(outage, failures, name, losesAnswer = false) {
  const mcp = await mcpServer(OUTAGES[outage]);
  const support = await AGENTS[name]((await modelServer()).url, mcp);
  const app = await opened(fleet({ name: 'shop', agents: [support], policy: POLICY }));
  const { id } = await app.send(support.contract, { chat: 'a', text: 'refund A' });
  await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
  await expect.poll(async () => (await app.describe(id)).state, POLLING).not.toBe('running');
  Object.assign(mcp, { failures, losesAnswer });
  await app.approve((await app.approvals())[0].id);
  return { app, id, mcp };
}

describe.each(Object.keys(OUTAGES))('an MCP server that %s at the approval', (outage) => {
  it.each(Object.keys(AGENTS))('is retried like a model, with %s', async (name) => {
    const { app, id, mcp } = await approvedDuring(outage, 7, name);
    expect(await app.result(id)).toContain('refund 1');
    expect(mcp).toMatchObject({ refunds: 1, clients: 0 });
    expect(mcp.failures).toBeLessThan(0);
  });
});

it.each(Object.keys(AGENTS).slice(0, 3))(
  'an approved MCP tool whose answer is lost runs once, with %s',
  async (name) => {
    const { app, id, mcp } = await approvedDuring('drops connections', 0, name, true);
    expect(await app.result(id)).toContain('The outcome of the tool refund is unknown');
    expect(mcp.refunds).toBe(1);
  },
);

it('an MCP server that stays down leaves a dead letter, whose retry needs no new approval', async () => {
  const { app, id, mcp } = await approvedDuring('answers 503', Infinity, 'the AI SDK');
  await expect(app.result(id)).rejects.toThrow('503');
  mcp.failures = 0;
  await app.retry((await app.deadLetters())[0].key);
  await expect.poll(() => mcp.refunds, POLLING).toBe(1);
});
