/** The model agent with mocks of self-hosted servers, and its commands in the sandbox. */
import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { detectSandbox } from '../../../../src/runtime/embedded/index.ts';
import { probeServer } from '../../../../src/platform/llm/server-probe.ts';
import { scratchProject } from '../../../manual/examples.ts';
import { until } from '../../../support/poll.ts';
import { clone } from '../elsewhere.ts';
import { skein, runInProcess } from '../process.ts';
import { git, repository } from '../repositories.ts';
import { calls, endpoint, refuses, repliesWith, streams } from './endpoint.ts';

const llama = (window, hasTools) => ({
  '/props': () => ({
    default_generation_settings: { n_ctx: window },
    total_slots: 4,
    chat_template_caps: { supports_tools: hasTools },
  }),
});
const VLLM = {
  '/v1/models': () => ({
    data: [
      { id: 'other', max_model_len: 9 },
      { id: 'test', max_model_len: 32_768 },
    ],
  }),
};
function ollama(window, name = 'test:latest') {
  const models = [];
  return {
    '/v1/models': () => ({ data: [{ id: name }] }),
    '/api/ps': () => ({ models }),
    '/api/generate': () => models.push({ name, context_length: window }),
    '/api/show': () => ({ capabilities: ['completion', 'tools'] }),
  };
}

/** It answers an unknown route with status 200, and loads a model at its first request. */
function lmStudio(window) {
  const loaded = [];
  const other = {
    key: 'other',
    loaded_instances: [{ id: 'other', config: { context_length: 9 } }],
  };
  return {
    '/v1/models': () => ({ data: [{ id: 'other' }, { id: 'test' }] }),
    '/api/ps': () => ({ error: 'Unexpected endpoint or method. (GET /api/ps)' }),
    '/api/v1/models': () => ({
      models: [other, { key: 'test', max_context_length: 262_144, loaded_instances: loaded }],
    }),
    '/v1/completions': () => loaded.push({ id: 'test', config: { context_length: window } }),
  };
}

async function serve(routes, ...script) {
  const server = await endpoint(...script);
  onTestFinished(() => server.close());
  Object.assign(server.routes, routes);
  return server;
}

const configuration = ({ url }, settings) =>
  JSON.stringify({
    agents: { local: { model: 'openai-compatible/test', baseUrl: url, ...settings } },
  });
function project(server, settings = {}) {
  const top = repository(`local-${crypto.randomUUID()}`, { 'readme.md': 'x\n' });
  writeFileSync(join(top, 'skein.yaml'), configuration(server, settings));
  return top;
}
const TASK = ['-m', 'Add a.txt', '--agent', 'local', '--check', 'true'];
const WRITE = { path: 'a.txt', text: 'a' };

it(
  'labels the repository map of the second of two concurrent agents on llama.cpp',
  { timeout: 120_000 },
  async () => {
    const whenBothHaveAsked = async (...args) => {
      await until(() => server.sent.length >= 2);
      return repliesWith('Nothing to do.')(...args);
    };
    const server = await serve(llama(32_768, true), whenBothHaveAsked, whenBothHaveAsked);
    await skein(project(server), [
      'run',
      ...TASK,
      '-m',
      'Add b.txt',
      '--max-agents',
      '2',
      '--max-attempts',
      '1',
    ]).ended;

    const [labelled, first] = server.sent
      .map(({ body }) => body.messages)
      .toSorted((a, b) => a[0].content.length - b[0].content.length);
    expect(first[0].content).toContain('readme.md');
    expect(labelled[0].content).not.toContain('readme.md');
    expect(labelled[1].content).toMatch(/^Session \w{6}\n\n.*readme\.md.*Add [ab]\.txt/s);
  },
);

describe('the model server probe', { timeout: 120_000 }, () => {
  it.each([
    ['llama.cpp', llama(8192, false), { window: 8192, hasTools: false, slots: 4 }],
    ['Ollama', ollama(4096), { window: 4096, hasTools: true }],
    ['vLLM', VLLM, { window: 32_768 }],
    ['LM Studio', lmStudio(4096), { window: 4096 }],
  ])('recognises %s without a chat request', async (kind, routes, facts) => {
    const server = await serve(routes);
    expect(await probeServer(server.url, 'test')).toEqual({ kind, ...facts });
    expect(server.sent).toEqual([]);
  });

  it("uses the smallest context window among the proxy's servers that match a short model name", async () => {
    const servers = await Promise.all(
      [ollama(2048, 'other:latest'), ollama(8192), ollama(4096)].map((routes) => serve(routes)),
    );
    const proxy = skein(project(servers[0]), [
      'models',
      'serve',
      ...servers.map(({ url }) => url),
      '--listen',
      '0',
    ]);
    onTestFinished(() => proxy.kill('SIGTERM'));
    const { url } = await proxy.event(() => true);
    expect(await probeServer(url, 'test')).toEqual({
      kind: 'Ollama',
      window: 4096,
      hasTools: true,
    });
  });

  it('rejects a context window that is too small for any task, unless the user has set its size', async () => {
    const server = await serve(ollama(2048));
    expect(await runInProcess(project(server), ['run', ...TASK])).toMatchObject({
      code: 4,
      stdout: expect.stringContaining('OLLAMA_CONTEXT_LENGTH'),
    });
    expect(
      await runInProcess(project(server, { context: { window: 2048 } }), ['plan', ...TASK]),
    ).toMatchObject({ code: 0 });
  });

  it('has its result shown by skein doctor', async () => {
    const { stdout } = await runInProcess(project(await serve(llama(32_768, true))), ['doctor']);
    const what = 'llama.cpp, a window of 32768 tokens, 4 slots, native tool calls';
    expect(JSON.parse(stdout).findings).toContainEqual({
      about: 'local',
      state: 'fit',
      what,
      next: '',
    });
  });
});

describe('a run with a model agent', { timeout: 300_000 }, () => {
  it.each([
    ['a template without tools', llama(8192, false), []],
    [
      'a server that rejects tools',
      VLLM,
      [
        refuses(
          400,
          '"auto" tool choice requires --enable-auto-tool-choice and --tool-call-parser to be set',
        ),
      ],
    ],
  ])('falls back to JSON-schema output for tool calls with %s', async (_, routes, first) => {
    const replies = [
      { tool: 'write', ...WRITE },
      { tool: 'finish', message: 'Added.' },
    ];
    const server = await serve(
      routes,
      ...first,
      ...replies.map((reply) => repliesWith(JSON.stringify(reply))),
    );
    const top = project(server);
    expect(await runInProcess(top, ['run', ...TASK])).toMatchObject({ code: 0 });
    expect(git(top, 'show', 'skein/1:a.txt')).toBe('a');
    const { body } = server.sent.at(-1);
    expect(body.tools).toBeUndefined();
    expect(body.response_format.type).toBe('json_schema');
    expect(body.messages.map(({ role }) => role)).toEqual(['system', 'user', 'assistant', 'user']);
  });

  it('accepts a `finish` call with an empty message without asking again', async () => {
    const replies = [
      { tool: 'write', ...WRITE },
      { tool: 'finish', message: '' },
    ];
    const server = await serve(
      llama(8192, false),
      ...replies.map((reply) => repliesWith(JSON.stringify(reply))),
    );
    expect(await runInProcess(project(server), ['run', ...TASK])).toMatchObject({ code: 0 });
    expect(server.sent).toHaveLength(2);
  });

  it("sends the configured request fields, and returns Ollama's reasoning to it in the `reasoning` field", async () => {
    const call = {
      index: 0,
      id: crypto.randomUUID(),
      function: { name: 'write', arguments: JSON.stringify(WRITE) },
    };
    const server = await serve(
      ollama(4096),
      streams({ reasoning: 'Hm.', tool_calls: [call] }, 'tool_calls'),
      repliesWith('Added.'),
    );
    await runInProcess(project(server, { request: { temperature: 0, max_tokens: 99 } }), [
      'run',
      ...TASK,
    ]);
    expect(server.sent[1].body).toMatchObject({
      temperature: 0,
      max_tokens: 99,
      messages: [{}, {}, { reasoning: 'Hm.' }, {}],
    });
  });

  it('offers the model no shell tool without the full sandbox', async () => {
    const server = await serve({}, calls(['write', WRITE]), repliesWith('Added.'));
    await runInProcess(project(server, { shell: true }), ['run', ...TASK, '--no-sandbox']);
    expect(server.sent[0].body.tools.map((tool) => tool.function.name).join()).not.toMatch(
      /shell|check/,
    );
  });
});

it.skipIf((await detectSandbox()).mode !== 'full')(
  'in a sandbox (full), the commands of a model have neither the network nor its key',
  { timeout: 300_000 },
  async () => {
    const at = scratchProject({
      git: true,
      files: {
        '.gitignore': 'node_modules\n',
        'package.json': '{}',
        'test.cjs': "require('guard')",
      },
    });
    const shell = (command, more = {}) => ['shell', { command, ...more }];
    const commands = (response, sent) =>
      calls(
        shell('touch bad'),
        ['check', {}],
        shell('mv bad good; echo "key: $TEST_KEY."'),
        shell(`node -e "fetch('${server.url}/models').catch(() => console.log('offline'))"`),
        shell(`touch ${at.directory}/outside`),
        shell('echo begun; sleep 600', { seconds: 5 }),
        ['check', {}],
      )(response, sent);
    const server = await serve({}, commands, repliesWith('Added.'));
    at.write({
      'node_modules/guard/index.js': "if (require('fs').existsSync('bad')) throw new Error(6 * 7)",
      'skein.yaml': configuration(server, { shell: true, apiKeyEnv: 'TEST_KEY' }),
    });
    const run = await at.run(
      "skein run -m 'Add good' --agent local --check 'node test.cjs' --pass-env TEST_KEY",
      {
        env: { TEST_KEY: 'sk-0123456789' },
      },
    );
    expect(run.code, run.stdout).toBe(0);

    const results = server.sent[1].body.messages.slice(3).map(({ content }) => content);
    expect(results[1]).toContain('Error: 42');
    expect(results[2]).toBe('key: .\n[exit code 0]');
    expect(results[3]).toContain('offline');
    expect(existsSync(join(at.directory, 'outside'))).toBe(false);
    expect(results[5]).toMatch(/begun\n[^]*timed-out/);
    expect(results[6]).toBe('all of them pass');
  },
);

describe.skipIf((await detectSandbox()).mode !== 'full')(
  'in a sandbox (full), a command of a model',
  { timeout: 300_000 },
  () => {
    it("leaves no check's report in the change", async () => {
      const server = await serve({}, calls(['write', WRITE], ['check', {}]), repliesWith('Added.'));
      const top = project(server);
      await skein(top, ['run', ...TASK, '--check', 'mkdir out && date > "out/test report.xml"'])
        .ended;
      expect(server.sent[1].body.messages.at(-1).content).toBe(
        'all of them pass\n[deleted what the checks created: out/test report.xml]',
      );
      expect(git(top, 'diff', '--name-only', 'HEAD', 'skein/1')).toBe('a.txt');
    });

    it('is stopped by a halt', async () => {
      const command = `sleep 600.${process.pid}`;
      const isRunning = () =>
        execFileSync('ps', ['-axo', 'args='], { encoding: 'utf8' }).split('\n').includes(command);
      const server = await serve(
        {},
        calls(['shell', { command, seconds: 900 }]),
        repliesWith('Added.'),
      );
      const top = project(server, { shell: true });
      skein(top, ['run', ...TASK]);
      await expect.poll(isRunning, { timeout: 200_000, interval: 500 }).toBe(true);

      await skein(top, ['halt']).ended;
      await expect.poll(isRunning).toBe(false);
    });

    it('runs on a remote worker', async () => {
      const server = await serve(
        {},
        calls(['shell', { command: 'echo far > a.txt' }], ['check', {}]),
        repliesWith('Added.'),
      );
      const top = project(server, { shell: true });
      const { machine } = clone(top);
      const { document } = await skein(top, ['run', ...TASK, '--on', machine]).ended;
      expect(server.sent[1].body.messages.at(-1).content).toBe('all of them pass');
      expect(git(top, 'show', 'skein/1:a.txt')).toBe('far');
      expect(JSON.stringify(document)).toContain('"machine":');
    });
  },
);
