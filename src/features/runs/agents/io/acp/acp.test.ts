import { mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import * as acp from '@agentclientprotocol/sdk';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { type AcpJob, acpClientCommand, parseAcpCommand } from './agent.ts';
import { acpPresetName } from './known-agents.ts';
import { findKnownAgent } from './known-agents.ts';
import { decidePermission } from './permissions.ts';
import { AcpSession } from './session.ts';
import type { AcpLine } from './updates.ts';

const JOB: AcpJob = { prompt: 'Fix add', session: null, sandbox: 'none', timeoutMs: 60_000 };
const OPTIONS: acp.PermissionOption[] = (
  ['allow_always', 'allow_once', 'reject_once'] as const
).map((kind) => ({
  kind,
  name: kind,
  optionId: kind,
}));

interface Turn {
  readonly update: (update: acp.SessionUpdate) => Promise<void>;
  readonly ask: (toolCall: acp.ToolCallUpdate) => Promise<acp.RequestPermissionResponse>;
  readonly cancel: () => Promise<void>;
}

/** Runs the client against an agent that is built on the SDK. */
async function converse(
  turn: (turn: Turn) => Promise<object>,
  { job = {}, env = {}, needsLogin = false, program = 'other', protocolVersion = 1 } = {},
) {
  const [up, down] = [new TransformStream<acp.AnyMessage>(), new TransformStream<acp.AnyMessage>()];
  const requests: string[] = [];
  const lines: AcpLine[] = [];
  const warnings: string[] = [];
  const cancelled = Promise.withResolvers<void>();
  const authMethods = ['browser', 'other-api-key', 'acme-api-key'].map((id) => ({ id, name: id }));
  acp
    .agent()
    .onRequest('initialize', () => ({
      protocolVersion,
      agentCapabilities: { loadSession: true },
      authMethods,
    }))
    .onRequest('authenticate', ({ params }) => {
      requests.push(`authenticate ${params.methodId}`);
      needsLogin = false;
      return {};
    })
    .onRequest('session/new', () => {
      if (needsLogin) throw acp.RequestError.authRequired();
      requests.push('new');
      return { sessionId: 'fresh' };
    })
    .onRequest('session/load', async ({ params: { sessionId }, client }) => {
      if (sessionId !== 'old') throw acp.RequestError.resourceNotFound(sessionId);
      requests.push('load');
      await client.notify('session/update', { sessionId, update: chunk('History') });
      return {};
    })
    .onNotification('session/cancel', () => cancelled.resolve())
    .onRequest('session/prompt', async ({ params: { sessionId }, client }) => ({
      stopReason: 'end_turn',
      ...(await turn({
        update: (update) => client.notify('session/update', { sessionId, update }),
        ask: (toolCall) =>
          client.request('session/request_permission', { sessionId, toolCall, options: OPTIONS }),
        cancel: () => (session.cancel(), cancelled.promise),
      })),
    }))
    .connect({ readable: up.readable, writable: down.writable });
  const session = new AcpSession(
    { readable: down.readable, writable: up.writable },
    { ...JOB, ...job },
    {
      confines: { workspace: import.meta.dirname, temp: undefined, isSandboxed: false },
      known: findKnownAgent([program]),
      env,
      print: (line) => lines.push(line),
      warn: (text) => warnings.push(text),
    },
  );
  return { ending: await session.run(), requests, lines, warnings };
}

const chunk = (text: string): acp.SessionUpdate => ({
  sessionUpdate: 'agent_message_chunk',
  content: { type: 'text', text },
});
const costs = (amount: number): acp.SessionUpdate => ({
  sessionUpdate: 'usage_update',
  used: null as never, // as behind a gateway that omits cache counts
  size: 9,
  cost: { amount, currency: 'USD' },
});
const nothing = () => Promise.resolve({});

describe('an Agent Client Protocol (ACP) session', () => {
  it("logs the agent's streamed messages whole, each tool call once, denied permissions and token usage", async () => {
    const answers: unknown[] = [];
    const { ending, lines } = await converse(async ({ update, ask }) => {
      await update(chunk('I will '));
      await update(chunk('edit.'));
      await update({
        sessionUpdate: 'tool_call',
        toolCallId: '1',
        title: 'Write',
        kind: 'edit',
        rawInput: {},
      });
      answers.push(await ask({ toolCallId: '1', rawInput: { path: 'add.js' } }));
      await update({
        sessionUpdate: 'tool_call_update',
        toolCallId: '1',
        status: 'completed',
        rawOutput: 'written',
      });
      answers.push(await ask({ toolCallId: '2', title: 'npm test', kind: 'execute' }));
      await update({ sessionUpdate: 'tool_call_update', toolCallId: '2', status: 'failed' });
      await update(chunk('Done'));
      return { usage: { totalTokens: 30, inputTokens: 20, outputTokens: 10 } };
    });
    expect(answers).toMatchObject([
      { outcome: { optionId: 'allow_once' } },
      { outcome: { optionId: 'reject_once' } },
    ]);
    expect(ending.ok).toBe(true);
    expect(lines).toEqual([
      { type: 'session', session: 'fresh@0' },
      { type: 'text', text: 'I will edit.' },
      { type: 'tool', tool: 'edit', input: '{"description":"Write","path":"add.js"}' },
      { type: 'result', tool: 'edit', ok: true, text: 'written' },
      { type: 'tool', tool: 'execute', input: '{"description":"npm test"}' },
      { type: 'denial', tool: 'execute', text: 'npm test: shell commands need the full sandbox' },
      {
        type: 'usage',
        tokens: 30,
        costMicros: null,
        call: expect.objectContaining({ isTotal: true }),
      },
      { type: 'text', text: 'Done' },
    ]);
  });

  it('loads the session on a retry, leaves out its history and charges only the new cost', async () => {
    const { requests, lines } = await converse(({ update }) => update(costs(0.5)).then(nothing), {
      job: { session: 'old@200000' },
    });
    expect(requests).toEqual(['load']);
    expect(lines.filter(({ type }) => type === 'text')).toEqual([]);
    expect(lines).toContainEqual({ type: 'session', session: 'old@500000' });
    expect(lines.at(-1)).toEqual({ type: 'usage', tokens: null, costMicros: 300_000 });
  });

  it('starts a new session and says so when the old one is gone', async () => {
    const { requests, warnings, lines } = await converse(
      ({ update }) => update(costs(0.5)).then(nothing),
      {
        job: { session: 'gone@7' },
      },
    );
    expect(requests).toEqual(['new']);
    expect(warnings).toEqual([expect.stringContaining('could not be loaded')]);
    expect(lines.at(-1)).toMatchObject({ costMicros: 500_000 });
  });

  it('authenticates only on demand, and only with a key that the environment has', async () => {
    const env = { ACME_API_KEY: 'dummy', BROWSER: 'firefox' };
    expect((await converse(nothing, { env })).requests).toEqual(['new']);
    expect((await converse(nothing, { env, needsLogin: true })).requests).toEqual([
      'authenticate acme-api-key',
      'new',
    ]);
    for (const options of [{ env: { BROWSER: 'firefox' } }, { env, program: 'gemini' }]) {
      const { ending, requests } = await converse(nothing, { ...options, needsLogin: true });
      expect(ending.provider).toEqual({ kind: 'login', message: 'Authentication required' });
      expect(requests).toEqual([]);
    }
  });

  it('fails with the cause when the agent does not finish its prompt normally', async () => {
    const limited = await converse(() => Promise.reject(new acp.RequestError(429, 'Slow down')));
    expect(limited.ending).toMatchObject({ ok: false, why: 'Slow down', status: 429 });
    const refused = await converse(() => Promise.resolve({ stopReason: 'refusal' }));
    expect(refused.ending).toEqual({ ok: false, why: 'the model refused to continue' });
    expect((await converse(nothing, { protocolVersion: 9 })).ending.why).toContain('ACP version 9');
  });

  it('once cancelled, answers the agent\'s further permission requests with "cancelled" and ends as failed', async () => {
    let answer;
    const { ending } = await converse(async ({ cancel, ask }) => {
      await cancel();
      answer = await ask({ toolCallId: '1', kind: 'think' });
      return { stopReason: 'cancelled' };
    });
    expect(answer).toEqual({ outcome: { outcome: 'cancelled' } });
    expect(ending.ok).toBe(false);
  });
});

describe("an agent's request for permission to use a tool", () => {
  it('is allowed or denied according to the kind of tool, the resolved file path and the sandbox', () => {
    const top = temporaryDirectory('acp');
    const workspace = join(top, 'tree');
    for (const folder of [workspace, join(top, 'tree2')]) mkdirSync(folder);
    symlinkSync(join(top, 'tree2'), join(workspace, 'link'));
    symlinkSync(join(top, 'missing'), join(workspace, 'dangling'));
    const allowed = (kind: acp.ToolKind, path?: string) =>
      [false, true].map((isSandboxed) => {
        const call = { toolCallId: '1', kind, locations: path === undefined ? [] : [{ path }] };
        return (
          decidePermission(call, OPTIONS, { workspace, temp: join(top, 'temp'), isSandboxed })
            .denial === null
        );
      });
    for (const path of ['a.js', '..a', join(workspace, 'new/folder/a.js'), join(top, 'temp/a')]) {
      expect(allowed('edit', path), `path ${path}`).toEqual([true, true]);
    }
    for (const path of [
      '../a',
      join(top, 'tree2/a'),
      'link/a',
      'link/../a',
      'new/../link/a',
      'dangling',
      '.git/config',
      'a\0',
    ]) {
      expect(allowed('edit', path), `path ${path}`).toEqual([false, false]);
    }
    for (const kind of ['execute', 'fetch', 'other', 'edit'] as const) {
      expect(allowed(kind), `kind ${kind}`).toEqual([false, true]);
    }
    expect(allowed('read', 'a.js')).toEqual([true, true]);
    expect(allowed('read', '../a')).toEqual([false, true]);
  });
});

describe('an ACP command', () => {
  const parse = (spec: string) =>
    parseAcpCommand(
      { name: 'a', spec, args: ['x y'] },
      { cwd: '/', path: dirname(process.execPath) },
    );

  it('keeps its quoted words, and is refused with the cause when it cannot run', () => {
    expect(parse('acp:node --say "be brief" *.js $HOME')).toEqual({
      ok: true,
      argv: ['node', '--say', 'be brief', '*.js', '$HOME', 'x y'],
    });
    expect(parse('acp:node | cat')).toMatchObject({
      kind: 'unknown',
      what: expect.stringContaining('not run by a shell'),
    });
    expect(parse('acp:node "open')).toMatchObject({
      kind: 'unknown',
      what: expect.stringContaining('unclosed quote'),
    });
    expect(parse('acp:./absent')).toMatchObject({
      kind: 'missing',
      what: 'agent a: ./absent is not an executable file',
    });
  });

  it('uses the preset of a known agent CLI, also when it is started through npx or env', () => {
    const commands = [
      '/opt/gemini --acp',
      'npx -y @zed-industries/codex-acp@0.16.0',
      'env A=/b opencode acp',
      'mine gemini',
    ];
    expect(commands.map((command) => acpPresetName(command.split(' ')))).toEqual([
      'gemini',
      'codex',
      'opencode',
      null,
    ]);
  });

  it.each([
    ['echo "usage: agent --acp"; exit 2', 60_000, 'sh exited with code 2 before its turn ended'],
    ['cat > /dev/null', 200, "did not answer ACP's initialize request"],
  ])('fails with the cause when `%s` is no ACP agent', async (line, timeoutMs, why) => {
    const [node, ...args] = acpClientCommand(['sh', '-c', line]);
    const client = spawn(node!, args, { stdio: ['pipe', 'pipe', 'ignore'] });
    const exited = new Promise((resolve) => client.on('exit', resolve));
    client.stdin.end(JSON.stringify({ ...JOB, timeoutMs }));
    const lines = [];
    for await (const each of createInterface({ input: client.stdout })) {
      lines.push(JSON.parse(each));
    }
    expect(await exited).toBe(1);
    expect(lines).toEqual([{ type: 'end', ok: false, why: expect.stringContaining(why) }]);
  });
});
