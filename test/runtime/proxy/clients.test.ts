// Skein's clients behind a proxy that needs a login, with a private certificate authority. No name
// resolves without the proxy.
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { hasOpenssl } from '../../cluster/security/certificates.ts';
import { BIN } from '../../support/cli.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const SOURCE = join(import.meta.dirname, '../../../src');
const ISOLATED = [
  process.getuid?.() === 0 ? '-n' : '-rn',
  'sh',
  '-c',
  'ip link set lo up && exec "$@"',
  'sh',
];
const PROXY = 'http://me:s%40cret@127.0.0.1:3128';
const NODE = [process.execPath, '--conditions=skein-source'];
let cwd: string;

function run(argv: string[], variables = {}) {
  const certificates = { NODE_EXTRA_CA_CERTS: join(cwd, 'cert.pem') };
  const env = {
    PATH: process.env.PATH,
    HOME: cwd,
    HTTPS_PROXY: PROXY,
    HTTP_PROXY: PROXY,
    ...certificates,
    ...variables,
  };
  const network = [process.execPath, join(import.meta.dirname, 'company-network.ts')];
  return JSON.parse(
    execFileSync('unshare', [...ISOLATED, ...network, ...argv], {
      cwd,
      env,
      encoding: 'utf8',
      stdio: 'pipe',
    }),
  );
}

function runCode(code: string, variables = {}) {
  const program = `import { createProxyAgent, followProxyVariables } from '${SOURCE}/runtime/embedded/proxy/clients.ts';
    import { once } from 'node:events';
    const get = (url) => fetch(url).then(({ status }) => status, (error) => error.cause.message).then(console.log);
    followProxyVariables(); ${code}; process.exit();`;
  return run([...NODE, '--input-type=module', '-e', program], variables);
}

describe.skipIf(!hasOpenssl || spawnSync('unshare', [...ISOLATED, 'true']).status !== 0)(
  'with openssl and a network namespace',
  { timeout: 60_000 },
  () => {
    beforeAll(() => {
      cwd = temporaryDirectory('proxy');
      const request =
        'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=test';
      execFileSync(
        'openssl',
        [...request.split(' '), '-addext', 'subjectAltName=DNS:out.invalid,IP:127.0.0.1'],
        {
          cwd,
          stdio: 'pipe',
        },
      );
    });

    it.each([
      {},
      { NODE_USE_ENV_PROXY: '1' },
      { HTTPS_PROXY: 'https://me:s%40cret@127.0.0.1:3129' },
    ])(
      'fetch and WebSocket use the proxy, except for loopback and NO_PROXY, given %o',
      (variables) => {
        const { stdout, proxied } = runCode(
          `for (const url of ['https://out.invalid', 'http://out.invalid/a', 'http://127.0.0.2', 'https://127.0.0.1']) await get(url);
        for (const url of ['wss://out.invalid', 'ws://out.invalid']) console.log((await once(new WebSocket(url), 'message'))[0].data);
        await get('https://inner.invalid')`,
          { NO_PROXY: 'inner.invalid', ...variables },
        );
        expect(stdout).toMatch(/^(200\n){4}(hello\n){2}getaddrinfo/);
        expect(proxied).toEqual([
          'CONNECT out.invalid:443',
          'GET http://out.invalid/a',
          'CONNECT out.invalid:80',
        ]);
      },
    );

    it.each([
      [
        'https://out.invalid',
        { HTTPS_PROXY: 'me:secret@127.0.0.1:3128' },
        /407.*check the login in HTTPS_PROXY/,
      ],
      [
        'http://out.invalid',
        { HTTP_PROXY: 'me:secret@127.0.0.1:3128' },
        /407.*check the login in HTTP_PROXY/,
      ],
      [
        'https://out.invalid',
        { HTTPS_PROXY: 'me:secret@127.0.0.1:3130' },
        /proxy 127.0.0.1:3130 in HTTPS_PROXY.*ECONNREFUSED/,
      ],
      [
        'https://out.invalid',
        { https_proxy: 'http://me:secret@[' },
        /https_proxy is not the URL of an HTTP proxy/,
      ],
      [
        'https://out.invalid',
        { NODE_EXTRA_CA_CERTS: undefined },
        /self-signed.*NODE_EXTRA_CA_CERTS/,
      ],
      ['https://other.invalid', {}, /does not match certificate/],
    ])(
      'a call of %s with %o names its cause, and loopback still works',
      (url, variables, cause) => {
        const { stdout, stderr, served } = runCode(
          `await get('${url}'); await get('http://127.0.0.1')`,
          variables,
        );
        expect(stdout).toMatch(cause);
        expect(stdout + stderr).not.toContain('cret');
        expect(served).toEqual(['127.0.0.1/']);
      },
    );

    it('an agent reaches a Unix socket directly, and git reaches loopback directly', () => {
      const { stdout, proxied, served } = runCode(`const http = await import('node:http');
      await once(http.createServer((_, response) => response.end()).listen('api.sock'), 'listening');
      const request = http.get('http://out.invalid', { socketPath: 'api.sock', agent: createProxyAgent('http:') });
      console.log((await once(request, 'response'))[0].statusCode);
      const { spawnSync } = await import('node:child_process');
      for (const host of ['127.0.0.1', 'out.invalid']) spawnSync('git', ['ls-remote', 'http://' + host + '/api'])`);
      expect(stdout).toBe('200\n');
      expect(proxied).toEqual(['GET http://out.invalid/api/info/refs']);
      expect(served.length).toBe(2);
    });

    it.for(['https', 'http'])('S3 and OTLP use the proxy for %s', async (scheme, { annotate }) => {
      await annotate('loads both SDKs');
      const url = `${scheme}://out.invalid`;
      const { served, proxied } = runCode(
        `await (await import('${SOURCE}/operations/object-storage.ts')).putObject('s3://bucket/key', 'x'.repeat(3e6));
      const flush = await (await import('${SOURCE}/platform/tracing/export.ts')).startTraceExport({}, console.error);
      (await import('${import.meta.resolve('@opentelemetry/api')}')).trace.getTracer('test').startSpan('span').end();
      await flush()`,
        {
          AWS_ENDPOINT_URL: url,
          AWS_ACCESS_KEY_ID: 'dummy',
          AWS_SECRET_ACCESS_KEY: 'dummy',
          OTEL_EXPORTER_OTLP_ENDPOINT: url,
        },
      );
      expect(served).toEqual(['out.invalid/bucket/key', 'out.invalid/v1/traces']);
      expect(proxied).not.toContain('CONNECT out.invalid:80');
    });

    it('the model agent uses the proxy', async ({ annotate }) => {
      await annotate('loads the AI SDK');
      const job = {
        prompt: 'Hello',
        prefix: '',
        key: '',
        budget: null,
        timeoutMs: 40_000,
        checks: [],
        project: cwd,
      };
      const flags =
        'openai-compatible/any --base-url https://out.invalid/api --steps 1 --tokens 100000'.split(
          ' ',
        );
      const agent = [...NODE, `${SOURCE}/features/runs/agents/io/model/main.ts`, ...flags];
      const { served } = run(['sh', '-c', 'echo "$0" | "$@"', JSON.stringify(job), ...agent]);
      expect(served).toContain('out.invalid/api/chat/completions');
    });

    it('skein watch reaches its forge', async ({ annotate }) => {
      await annotate('starts the CLI');
      const script = `git init -q -b main shop && cd shop && echo "$0" > skein.yaml && git add . &&
      git -c user.name=T -c user.email=t@example.com commit -qm Start && git clone -q --bare . ../shop.git &&
      git remote add origin ../shop.git && exec "$@" watch --agent script --no-sandbox`;
      const settings = `{ forge: gitea, watch: { people: [ada] }, checks: [{ command: 'true', kind: build }],
      agents: { script: { command: 'echo {prompt}', price: 1 } } }`;
      const forge = {
        SKEIN_FORGE_URL: 'https://out.invalid',
        SKEIN_FORGE_REPOSITORY: 'acme/shop',
        SKEIN_FORGE_TOKEN: 'dummy',
      };
      const { stdout, stderr } = run(['sh', '-c', script, settings, process.execPath, BIN], forge);
      expect(stdout + stderr).toContain('does not accept the token');
    });
  },
);
