/**
 * `skein models serve` and `skein run` as a person starts them: a model agent works through two
 * servers of which one is down.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { CALCULATOR, git, repository } from '../runs/repositories.ts';
import { skein, runInProcess } from '../runs/process.ts';
import {
  calls,
  type Endpoint,
  endpoint,
  fails,
  repliesWith,
} from '../runs/model-agent/endpoint.ts';

const KEY = 'sk-through-the-front-123';
let servers: Endpoint[] = [];
afterEach(() => {
  vi.unstubAllEnvs();
  return Promise.all(servers.map((server) => server.close()));
});

it('a model agent lands its change through the proxy, which forwards its API key without printing it', async ({
  annotate,
}) => {
  await annotate('starts skein, a warden, checks and an agent');
  const top = repository('models', { 'sum.js': CALCULATOR['sum.js']! });
  const answers = [
    calls(['edit', { path: 'sum.js', old: 'teh', new: 'the' }]),
    repliesWith('Corrected the typo.'),
  ];
  servers = await Promise.all([endpoint(fails(500)), endpoint(...answers)]);
  const front = skein(top, ['models', 'serve', ...servers.map(({ url }) => url), '--listen', '0']);
  const up = (await front.event(() => true)) as unknown as {
    readonly schema: string;
    readonly url: string;
  };
  expect(up.schema).toBe('skein.models-up.v1');
  const args = [
    'run',
    '-m',
    'Correct the typo in sum.js',
    '--agent',
    'model:openai-compatible/test',
    '--check',
    'grep -q sum sum.js',
  ];
  vi.stubEnv('SKEIN_MODEL_BASE_URL', up.url);
  vi.stubEnv('OPENAI_COMPATIBLE_API_KEY', KEY);
  const run = await runInProcess(top, args);
  expect(`${run.code} ${run.stderr.slice(-2000)}`).toMatch(/^0 /);
  expect(git(top, 'show', 'skein/1:sum.js')).toContain('the sum');
  expect(servers[1]!.sent.map(({ authorization }) => authorization)).toEqual([
    `Bearer ${KEY}`,
    `Bearer ${KEY}`,
  ]);
  front.kill('SIGINT');
  const { code, out, err } = await front.ended;
  expect(code).toBe(0);
  expect(JSON.parse(out)).toMatchObject({
    schema: 'skein.models.v1',
    url: up.url,
    done: 2,
    promptTokens: 2000,
    refused: 0,
  });
  expect(out + err).not.toContain(KEY);
});

it('a model agent identifies itself to the proxy and bids for queue priority for tasks on the critical path', async ({
  annotate,
}) => {
  await annotate('starts a warden, checks and three agents');
  const top = repository('models', {
    'tasks.md':
      '- [ ] First (id: first)\n- [ ] Second (id: second, needs: first)\n- [ ] Aside (id: aside)\n',
  });
  const seen = new Set<string>();
  const server = await endpoint((response, sent) => {
    const { messages } = sent.body;
    const task = /Task (first|second|aside):/.exec(JSON.stringify(messages))![1]!;
    seen.add(
      [task, response.req.headers['x-skein-client'], response.req.headers['x-skein-bid']]
        .join(' ')
        .trim(),
    );
    (messages.at(-1)!.role === 'tool'
      ? repliesWith('Done.')
      : calls(['write', { path: `${task}.txt`, text: task }]))(response, sent);
  });
  servers = [server];
  vi.stubEnv('SKEIN_MODEL_BASE_URL', server.url);
  const run = await runInProcess(top, [
    'run',
    'tasks.md',
    '--agent',
    'model:openai-compatible/test',
    '--check',
    'true',
  ]);
  expect(run.code).toBe(0);
  expect([...seen].toSorted()).toEqual(['aside test', 'first test 25', 'second test 25']);
});
