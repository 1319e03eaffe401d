import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createMCPClient } from '@ai-sdk/mcp';
import { Experimental_StdioMCPTransport } from '@ai-sdk/mcp/mcp-stdio';
import { Agent, MCPServerStdio } from '@openai/agents';
import * as aiSdk from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';
import { expect, it, onTestFinished } from 'vitest';
import { newHome, opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { aiModel, openaiRunner, PRICE } from './sdks.ts';

const POLICY = `
  forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "denied" };
  @approval("a manager decides")
  forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "held" };`;

const AGENTS = {
  async 'the AI SDK'(url, program) {
    const client = await createMCPClient({
      transport: new Experimental_StdioMCPTransport(program),
    });
    onTestFinished(() => client.close());
    return aiSdk.chatAgent(
      'support',
      async () => ({ model: aiModel(url), tools: await client.tools() }),
      { price: PRICE },
    );
  },
  async 'the OpenAI Agents SDK, after a handoff'(url, program) {
    const server = new MCPServerStdio({ ...program, clientSessionTimeoutSeconds: 60 });
    await server.connect();
    onTestFinished(() => server.close());
    const billing = new Agent({ name: 'billing', model: 'small', mcpServers: [server] });
    const triage = new Agent({ name: 'triage', model: 'small', handoffs: [billing] });
    return openaiAgents.chatAgent('support', triage, { price: PRICE, runner: openaiRunner(url) });
  },
};

it.each(Object.keys(AGENTS))(
  'the tools of an MCP server pass the policy and run once, with %s',
  async (name) => {
    const { url, requests } = await modelServer(({ tools, messages }) => {
      if (tools.length === 1) return { calls: [['transfer_to_billing', {}]] };
      if (JSON.stringify(messages).includes('refunded held')) return { text: 'Done' };
      const orders = JSON.stringify(messages).includes('refunded free')
        ? ['held']
        : ['free', 'denied'];
      return { calls: orders.map((order) => [order, { order }]) };
    });
    const log = join(newHome(), 'refunds');
    const support = await AGENTS[name](url, {
      command: process.execPath,
      args: [join(import.meta.dirname, 'mcp-server.ts'), log],
    });
    const app = await opened(fleet({ name: 'shop', agents: [support], policy: POLICY }));
    const { id } = await app.send(support.contract, { chat: 'a', text: 'refund them' });
    await expect
      .poll(() => app.approvals(), { timeout: 60_000, interval: 10 })
      .toMatchObject([{ reason: 'a manager decides' }]);
    expect(readFileSync(log, 'utf8')).toBe('free\n');
    await app.approve((await app.approvals())[0].id);
    expect(await app.result(id)).toBe('Done');
    expect(readFileSync(log, 'utf8')).toBe('free\nheld\n');
    expect(await app.deadLetters()).toEqual([]);
    expect(requests).toHaveLength(name.includes('handoff') ? 4 : 3);
    expect((await app.status()).budget.total.tokens).toBe(120 * requests.length);
  },
);
