/**
 * `skein run --agent model:...` as a person starts it: real processes, a real repository, an
 * endpoint on loopback.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import type { RunSummary } from '../../../../src/surfaces/shared/index.ts';
import { CALCULATOR, git, repository } from '../repositories.ts';
import { skein, runInProcess } from '../process.ts';
import { calls, type Endpoint, endpoint, fails, repliesWith } from './endpoint.ts';
import { execFileSync } from 'node:child_process';

const KEY = 'sk-e2e-9876543210';
let server: Endpoint;
afterEach(() => {
  vi.unstubAllEnvs();
  return server.close();
});

it("lands a model's change without leaking its API key to arguments, environment, output or records", async ({
  annotate,
}) => {
  await annotate('starts skein, a warden, checks and an agent');
  const top = repository('model', { 'sum.js': CALCULATOR['sum.js']! });
  server = await endpoint(
    fails(429, { 'retry-after': '0' }), // it says the key back: that is not kept either
    calls(['search', { text: 'teh' }]),
    (response, sent) => {
      const agents = execFileSync('ps', ['-axwwe', '-o', 'args='], { encoding: 'utf8' })
        .split('\n')
        .filter((line) => line.includes('--key-from'));
      expect(agents.length).toBeGreaterThan(0);
      expect(agents.join('\n')).not.toContain(`TEST_KEY=${KEY}`);
      calls(['edit', { path: 'sum.js', old: 'teh', new: 'the' }])(response, sent);
    },
    repliesWith('Corrected the typo.'),
  );
  writeFileSync(
    join(top, 'skein.yaml'),
    `agents:\n  mine: { model: openai-compatible/test, baseUrl: '${server.url}', apiKeyEnv: TEST_KEY, price: { input: 0.25, output: 2 } }\n`,
  );
  const run = skein(
    top,
    ['run', '-m', 'Correct the typo in sum.js', '--agent', 'mine', '--check', 'true'],
    {
      TEST_KEY: KEY,
    },
  );
  const { code, out, err, document } = await run.ended;
  expect(`${code} ${err.slice(-2000)}`).toMatch(/^0 /);
  expect(git(top, 'show', 'skein/1:sum.js')).toContain('the sum');
  expect(server.sent.map(({ authorization }) => authorization)).toEqual(
    Array(4).fill(`Bearer ${KEY}`),
  );
  expect(JSON.stringify(server.sent[0]!.body.messages)).toContain('Correct the typo in sum.js');
  // Three answers of 1,000 tokens in and 100 out.
  expect(document.cost).toMatchObject({ spent: 1350, total: 1350, unknownAttempts: 0 });
  expect(err).toContain(
    `model test at ${new URL(server.url).host}, key from TEST_KEY; at most 60 steps and 2000000 tokens per attempt; $0.25 in and $2 out`,
  );
  expect(out + err).not.toContain(KEY);
  expect(
    execFileSync('sh', ['-c', `grep -rlaF '${KEY}' .skein ../cache || true`], {
      cwd: top,
      encoding: 'utf8',
    }),
  ).toBe('');
});

it("stops the run with the endpoint's error if SKEIN_MODEL_BASE_URL rejects the key", async ({
  annotate,
}) => {
  await annotate('starts skein, a warden, checks and an agent');
  const top = repository('model-down', { 'readme.md': 'x\n' });
  server = await endpoint(fails(401));
  const args = ['run', '-m', 'Correct the typo', '--agent', 'model:openai-compatible/test'];
  vi.stubEnv('SKEIN_MODEL_BASE_URL', server.url);
  const { code, stdout } = await runInProcess(top, args);
  expect(code).toBe(4);
  const document = JSON.parse(stdout) as RunSummary;
  expect(document.exit.why).toContain('the endpoint answered 401');
  expect(server.sent).toHaveLength(1);
});

it('reports a missing endpoint, key or package before the run starts', async () => {
  const top = repository('model-missing', { 'readme.md': 'x\n' });
  server = await endpoint(repliesWith(''));
  vi.stubEnv('NOBODY_API_KEY', 'x');
  const plan = async (agent: string): Promise<string> => {
    const { code, stdout } = await runInProcess(top, ['plan', '-m', 'x', '--agent', agent]);
    const { what, next } = JSON.parse(stdout) as { what: string; next: string };
    return `${code} ${what} | ${next}`;
  };
  const answers = await Promise.all([
    plan('model:openai-compatible/test'),
    plan('model:nobody/test'),
    plan('model:'),
  ]);
  expect(answers).toEqual([
    expect.stringMatching(/^4 agent test: no endpoint is configured \| set SKEIN_MODEL_BASE_URL=/),
    expect.stringMatching(
      /^4 agent test: @ai-sdk\/nobody is not installed \| npm install --no-save --prefix .* ai@7 @ai-sdk\/nobody$/,
    ),
    expect.stringMatching(/^2 .*is not a valid model name/),
  ]);
  expect(server.sent).toEqual([]);
  expect(readFileSync(join(top, 'readme.md'), 'utf8')).toBe('x\n');
});
