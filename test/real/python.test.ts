/**
 * The Python package, installed with pip into a new virtual environment, against `skein up` and its
 * HTTP API.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { PYTHON_PACKAGE } from '../features/fleet/external/fleets.ts';
import { blockOf, blocksOf, scratchProject } from '../manual/examples.ts';

const hasPip = spawnSync('python3', ['-m', 'pip', '-V']).status === 0;
const page = blocksOf('docs/reference/http-api.md#python');
const TOKEN = 'a-token-for-this-test';
const FLEET = `
import { agent, defineContract, fleet, Type, worker } from 'skein/fleet';
const Text = Type.Object({ text: Type.String() });
const inputs = ['wait', 'note', 'answer', 'refund'].map((name) => defineContract(\`shop.intent.\${name}.v1\`, Text));
const outputs = [defineContract('shop.event.noted.v1', Text)];
export default fleet({ name: 'support', agents: [agent('py', { inputs, outputs }, worker(['python3', 'python-agent.py']))] });
`;

describe.skipIf(!hasPip)('the Python package (needs pip and its registry)', () => {
  let bin: string;

  beforeAll(() => {
    const { directory } = scratchProject();
    bin = join(directory, '.venv/bin');
    cpSync(PYTHON_PACKAGE, join(directory, 'python'), { recursive: true });
    const pip = blockOf(page, { language: 'sh' })
      .text.trim()
      .replace('pip', 'python3 -m pip --python .venv/bin/python');
    const install = `python3 -m venv --without-pip .venv && ${pip} && rm -r python`;
    const { status, stderr } = spawnSync('sh', ['-c', install], {
      cwd: directory,
      encoding: 'utf8',
    });
    expect(status, stderr).toBe(0);
  });

  function project(files, token = TOKEN) {
    const made = scratchProject({
      files,
      env: { SKEIN_API_TOKEN: token, SKEIN_PUBLIC_URL: 'https://hooks.invalid' },
    });
    const env = { PATH: `${bin}:${made.env.PATH}` };
    return {
      ...made,
      start: (command) => made.start(command, { env }),
      run: (command) => made.run(command, { env }),
    };
  }

  async function support() {
    const sources = ['python-agent.py', 'python-client.py'].map((name) => [
      name,
      readFileSync(join(import.meta.dirname, name), 'utf8'),
    ]);
    const made = project({ 'fleet.ts': FLEET, ...Object.fromEntries(sources) });
    const up = async (port = 0) => {
      const server = made.start(`exec skein up fleet.ts --listen ${port}`);
      onTestFinished(async () => void (await server.stop()));
      return { server, port: Number((await server.waitFor(/http:\/\/127\.0\.0\.1:(\d+)/))[1]) };
    };
    const start = (scenario, port) =>
      made.start(`exec python3 -u python-client.py ${scenario} http://127.0.0.1:${port}`);
    return {
      ...made,
      ...(await up()),
      up,
      start,
      scenario: (scenario, port) => reportOf(start(scenario, port)),
    };
  }

  it('is typed and has only optional dependencies', async () => {
    const code = `import importlib.metadata as m; print([r for r in m.requires("skein") if "extra ==" not in r], any(f.name == "py.typed" for f in m.files("skein")))`;
    expect(await project({}).run(`python3 -c '${code}'`)).toMatchObject({
      code: 0,
      stdout: '[] True\n',
    });
  });

  it('sends, signals and cancels, and raises an error of its own for each failure', async () => {
    const { scenario, port } = await support();
    expect(await scenario('messages', port)).toEqual({
      late: ['ResultTimeoutError', null],
      repeat: true,
      conflict: ['ApiError', 'idempotency-conflict'],
      signals: [true, true],
      result: ['é😀', 1, 2],
      ended: [false, false],
      cancelled: [true, ['MessageCancelledError', 'cancelled']],
      failed: ['MessageFailedError', 'message-failed'],
      invalid: ['ApiError', 'invalid-data'],
      large: ['ApiError', 'payload-too-large'],
      unknown: ['NotFoundError', 'not-found'],
      token: ['ApiError', 'unauthenticated'],
    });
  });

  it('runs the example in its documentation', async () => {
    const example = project(page, '');
    const server = example.start('exec skein up fleet.ts --listen 0');
    onTestFinished(async () => void (await server.stop()));
    const [origin] = await server.waitFor(/http:\/\/127\.0\.0\.1:\d+/);
    example.write({ 'ask.py': example.read('ask.py').replace('http://127.0.0.1:4100', origin) });
    const { stdout, stderr } = await example.run('python3 ask.py');
    expect(stdout, stderr).toBe(blockOf(page, { language: 'text' }).text);
  });

  it('addresses a message by its own id, completes callbacks and decides approvals', async () => {
    const { scenario, port } = await support();
    expect(await scenario('addressed', port)).toEqual({
      same: true,
      waiting: ['order/17 é?', { customer: 'acme' }, 'a refund', { text: 'yes' }],
      results: [
        [{ paid: 1 }, true],
        ['first', false],
      ],
      callbacks: [true, false],
      found: ['order/17 é?'],
      decided: ['ApiError', 'not-waiting'],
      delayed: ['delayed', 'delayed'],
      streams: [
        ['MessageCancelledError', 'cancelled'],
        ['MessageFailedError', 'message-failed'],
        ['NotFoundError', 'not-found'],
      ],
    });
  });

  it('ends with the exact text after a kill -9 of the fleet in mid-stream', async () => {
    const { server, port, up, start } = await support();
    const reader = start('killed', port);
    await reader.waitFor(/halfway/);
    await server.stop('SIGKILL');
    await up(port);
    const rest = `${Array.from({ length: 200 }, (_, number) => `é2.${number} `).join('')}😀`;
    expect(await reportOf(reader)).toEqual({
      live: `> intro 1: ${rest}`,
      final: `> intro 1: ${rest}`,
      rest,
    });
  });

  it('duplicates no message, signal or output when responses are lost', async () => {
    const { scenario, port } = await support();
    const proxy = await lossyProxy(port, 2);
    expect(await scenario('lossy', proxy.port)).toEqual({
      signals: [true, true],
      result: ['lossy', 1, 2],
      outputs: ['one', 'two', 'three', 'last'],
    });
    expect(proxy.lost()).toBeGreaterThan(10);
    expect(await scenario('unavailable', (await lossyProxy(port, 1)).port)).toEqual({
      has_key: true,
      may_have_applied: true,
    });
  });
});

async function reportOf(running) {
  const { code, stdout, stderr } = await running.ended;
  expect(code, stderr).toBe(0);
  return JSON.parse(stdout.trim().split('\n').at(-1));
}

/**
 * Passes every request on. It drops the response of every nth connection, and cuts each stream off
 * within its second event.
 */
async function lossyProxy(target: number, nth: number) {
  let [connections, lost] = [0, 0];
  const proxy = createServer((client) => {
    const server = connect(target, '127.0.0.1');
    const isLost = connections++ % nth === 0;
    let response = Buffer.alloc(0);
    client.pipe(server);
    server.on('data', (chunk: Buffer) => {
      const sent = response.length;
      response = Buffer.concat([response, chunk]);
      const first = response.indexOf('\ndata: ');
      const cut = isLost ? 0 : first === -1 ? -1 : response.indexOf('\ndata: ', first + 1);
      if (cut === -1) return void client.write(chunk);
      lost += 1;
      client.end(response.subarray(sent, isLost ? 0 : cut + 10));
      server.destroy();
    });
    client.on('error', () => {}).on('close', () => server.destroy());
    server.on('error', () => {}).on('close', () => client.end());
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void proxy.close());
  return { port: proxy.address().port, lost: () => lost };
}
