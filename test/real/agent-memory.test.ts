/**
 * Real agent programs use the run's memory over MCP, beside the user's own servers and without
 * being asked for permission.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { matrix } from '../seeds.ts';
import { hasRealAgents, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';

/** The smallest MCP server, with the tool `ping`. */
const OWN_SERVER = `require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
  const { id, method, params } = JSON.parse(line);
  const result = method === 'initialize'
    ? { protocolVersion: params.protocolVersion, capabilities: { tools: {} }, serverInfo: { name: 'mine', version: '1' } }
    : { tools: [{ name: 'ping', description: 'Pings', inputSchema: { type: 'object', properties: {} } }] };
  const answer = ['initialize', 'tools/list'].includes(method) ? { result } : { error: { code: -32601, message: 'unknown' } };
  if (id !== undefined) console.log(JSON.stringify({ jsonrpc: '2.0', id, ...answer }));
});`;
const FILES = {
  'add.js': 'export const add = (a, b) => a - b;\n',
  'server.cjs': OWN_SERVER,
  '.gemini/settings.json': JSON.stringify({
    mcpServers: { mine: { command: 'node', args: ['server.cjs'] } },
  }),
  'mine.json': JSON.stringify({
    mcpServers: { mine: { command: 'node', args: ['server.cjs'], alwaysLoad: true } },
  }),
};
const CLAUDE = 'claude --mcp-config mine.json';
const CODEX = `codex -c mcp_servers.mine.command=node -c 'mcp_servers.mine.args=["server.cjs"]'`;
const SANDBOXED = [CLAUDE, CODEX, 'gemini'].map((agent) => ({ agent, flags: [] }));
const UNSANDBOXED = [CLAUDE, CODEX].map((agent) => ({ agent, flags: ['--no-sandbox'] }));
const ALL = [...SANDBOXED, ...UNSANDBOXED, { agent: 'acp:gemini --acp', flags: [] }];

describe
  .skipIf(!hasRealAgents)
  .concurrent('real agent programs (needs root and the agent programs)', () => {
    it.for(matrix(ALL))(
      '$agent $flags receives, recalls and proposes memories',
      async ({ agent, flags }, { expect }) => {
        await using machine = await isolatedMachine({ uid: NOBODY, files: FILES });
        const { model } = machine;
        if (agent === 'gemini') {
          const path = join(machine.home, '.gemini/settings.json');
          writeFileSync(
            path,
            JSON.stringify({
              ...JSON.parse(readFileSync(path, 'utf8')),
              ...JSON.parse(FILES['.gemini/settings.json']),
            }),
          );
        }
        const skein = async (...args) => JSON.parse((await machine.run(['skein', ...args])).stdout);
        await skein('memory', 'learn', 'add is called by the invoice job', '--scope', 'universal');
        const steps = inOrder(
          { memory: 'recall', input: { question: 'invoice' } },
          { memory: 'propose', input: { text: 'add had its sign wrong' } },
          { read: 'add.js' },
          { write: 'add.js', content: 'export const add = (a, b) => a + b;\n' },
        );
        // Codex does not wait for a server that starts slowly.
        let waits = 0;
        model.script = (request) => {
          const isReady = [/mine/, /skein.memory/].every((name) =>
            request.tools.some((tool) => name.test(tool)),
          );
          if (!isReady) {
            return (waits += 1) > 100
              ? { say: 'A server is missing.' }
              : { run: `sleep 0.3${waits}` };
          }
          return steps({ ...request, results: request.results.slice(waits) });
        };
        const summary = await skein(
          'run',
          '-m',
          'Fix add',
          '--check',
          'true',
          '--max-attempts',
          '1',
          '--agent',
          agent,
          ...flags,
        );
        const { prompt, results, tools } = model.requests.at(-1) ?? {};
        expect(results?.slice(waits, waits + 2), JSON.stringify([tools, summary])).toEqual(
          ['called by the invoice job', 'Proposed'].map((text) => expect.stringContaining(text)),
        );
        expect(prompt).toContain('called by the invoice job');
        expect(summary).toMatchObject({
          landed: 1,
          remembered: [{ text: 'add had its sign wrong' }],
        });
        expect(existsSync(join(machine.home, '.gemini/extensions/skein-memory'))).toBe(false);
      },
    );
  });
