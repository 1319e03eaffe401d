/**
 * A place where real agent programs can run safely: a network namespace with only loopback, an
 * empty environment, a fresh home with dummy keys, and a scripted model at `MODEL_URL`. The model
 * runs in the test's process; a relay in the namespace forwards to it over a Unix socket. Creating
 * the namespace and changing the user need root.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { AGENTS_BIN, areAgentsInstalled } from './install-agents.ts';
import { ScriptedModel } from './scripted-model.ts';
import { type Account, loginFile } from './token-endpoint.ts';
import { BIN } from '../support/cli.ts';
import { temporaryDirectory } from '../support/temporary.ts';

/** For `it.skipIf(!hasClaude)`, in a test that needs no other agent program. */
export const hasClaude: boolean =
  areAgentsInstalled(['claude']) &&
  process.getuid?.() === 0 &&
  spawnSync('unshare', ['--net', 'ip', 'link', 'set', 'lo', 'up']).status === 0;
/** For `it.skipIf(!hasRealAgents)`. */
export const hasRealAgents: boolean = hasClaude && areAgentsInstalled();

export const NOBODY = 65534;
const MODEL_PORT = 8099;
export const MODEL_URL = `http://127.0.0.1:${MODEL_PORT}`;

/** Ends when its stdin closes, so it cannot outlive the test. */
const RELAY = `
const net = require('node:net');
net.createServer((inner) => {
  const outer = net.connect(process.argv[1]);
  for (const socket of [inner, outer]) socket.on('error', () => (inner.destroy(), outer.destroy()));
  inner.pipe(outer).pipe(inner);
}).listen(${MODEL_PORT}, '127.0.0.1', () => console.log('listening'));
process.stdin.on('end', () => process.exit()).resume();`;

/** Points each program at the model and switches off updates and telemetry. */
const HOME_FILES = {
  '.gitconfig': '[user]\nname = Test\nemail = test@example.invalid\n[init]\ndefaultBranch = main\n',
  '.npmrc': 'update-notifier=false\noffline=true\n',
  '.claude.json': '{}',
  '.claude/settings.json': JSON.stringify({
    env: { CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC: '1' },
  }),
  '.codex/config.toml': [
    'model = "scripted"',
    'model_provider = "scripted"',
    'check_for_update_on_startup = false',
    `chatgpt_base_url = "${MODEL_URL}/backend/"`,
    'analytics.enabled = false',
    'otel.metrics_exporter = "none"',
    'features = { plugins = false, apps = false }',
    '[model_providers.scripted]',
    'name = "scripted"',
    `base_url = "${MODEL_URL}/v1"`,
    'env_key = "CODEX_API_KEY"',
    'wire_api = "responses"',
    'request_max_retries = 0',
    'stream_max_retries = 0\n',
  ].join('\n'),
  '.gemini/settings.json': JSON.stringify({
    general: { enableAutoUpdate: false, enableAutoUpdateNotification: false, maxAttempts: 1 },
    privacy: { usageStatisticsEnabled: false },
    tools: { useRipgrep: false },
    security: { auth: { selectedType: 'gemini-api-key' } },
  }),
  '.config/opencode/opencode.json': JSON.stringify({
    $schema: 'https://opencode.ai/config.json',
    autoupdate: false,
    model: 'anthropic/claude-sonnet-4-5',
    provider: { anthropic: { options: { baseURL: `${MODEL_URL}/v1` } } },
  }),
  '.qwen/settings.json': JSON.stringify({
    general: { enableAutoUpdate: false },
    privacy: { usageStatisticsEnabled: false },
    security: { auth: { selectedType: 'anthropic' } },
    model: { name: 'claude-sonnet-4-5', generationConfig: { maxRetries: 0 } },
  }),
  '.pi/agent/settings.json': JSON.stringify({
    defaultProvider: 'anthropic',
    defaultModel: 'claude-sonnet-4-5',
    retry: { enabled: false },
  }),
  '.pi/agent/models.json': JSON.stringify({ providers: { anthropic: { baseUrl: MODEL_URL } } }),
  '.aider.conf.yml': 'model: anthropic/claude-sonnet-4-5\nedit-format: whole\nmap-tokens: 0\n',
};

const SUBSCRIPTION_FILES = {
  '.codex/config.toml': HOME_FILES['.codex/config.toml'].replace(
    'env_key = "CODEX_API_KEY"',
    'requires_openai_auth = true',
  ),
};

export interface Finished {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface IsolatedMachine extends AsyncDisposable {
  readonly model: ScriptedModel;
  readonly home: string;
  /** A git repository with `files` committed, and the working directory of every command. */
  readonly repository: string;
  /**
   * The whole environment of later commands; tests may change it. `skein`, `node` and the agent
   * programs are on its PATH.
   */
  readonly env: Record<string, string>;
  /** The words before a command that runs in the namespace as the machine's user. */
  readonly prefix: readonly string[];
  /**
   * Runs a command in the namespace as the machine's user. Aborting `signal` sends it `stopWith`,
   * by default SIGINT.
   */
  run(argv: readonly string[], signal?: AbortSignal, stopWith?: NodeJS.Signals): Promise<Finished>;
}

/**
 * @example await using machine = await isolatedMachine({ uid: NOBODY, files: { 'tasks.md': '- [ ] Fix add' } });
 */
export async function isolatedMachine(options: {
  readonly uid?: number;
  readonly files: Readonly<Record<string, string>>;
  /** Added to the home directory, or put in place of a default. */
  readonly homeFiles?: Readonly<Record<string, string>>;
  /** Replaces the API keys with subscription logins whose access tokens expire at these times. */
  readonly logins?: Readonly<Partial<Record<Account, number>>>;
}): Promise<IsolatedMachine> {
  const uid = String(options.uid ?? 0);
  const top = temporaryDirectory('real', '/var/tmp'); // the sandbox hides /tmp
  const [home, repository, bin] = [join(top, 'home'), join(top, 'repository'), join(top, 'bin')];
  const logins = Object.entries(options.logins ?? {}).map(([account, expiresAt]) =>
    loginFile(account as Account, expiresAt),
  );
  writeFiles(home, {
    ...HOME_FILES,
    ...(logins.length === 0 ? {} : SUBSCRIPTION_FILES),
    ...options.homeFiles,
  });
  writeFiles(home, Object.fromEntries(logins), 0o600);
  writeFiles(repository, options.files);
  writeFiles(bin, { skein: `#!/bin/sh\nexec '${process.execPath}' '${BIN}' "$@"\n` });
  chmodSync(join(bin, 'skein'), 0o755);
  symlinkSync(process.execPath, join(bin, 'node'));
  execFileSync('chown', ['-hR', `${uid}:${uid}`, top]);

  const model = new ScriptedModel();
  const socket = join(top, 'model.sock');
  await once(model.server.listen(socket), 'listening');
  const relay = spawn(
    'unshare',
    [
      '--net',
      'sh',
      '-c',
      'ip link set lo up && exec "$@"',
      'sh',
      process.execPath,
      '-e',
      RELAY,
      socket,
    ],
    { stdio: ['pipe', 'pipe', 'inherit'] },
  );
  await Promise.race([
    once(relay.stdout, 'data'),
    once(relay, 'exit').then(() =>
      Promise.reject(new Error('the network namespace could not be created')),
    ),
  ]);

  const env: Record<string, string> = {
    HOME: home,
    PATH: `${bin}:${AGENTS_BIN}:/usr/local/bin:/usr/bin:/bin:/usr/sbin`,
    SHELL: '/bin/bash',
    XDG_CACHE_HOME: join(top, 'cache'),
    NODE_COMPILE_CACHE: `/var/tmp/skein-test-compile-cache-${uid}`,
    ANTHROPIC_API_KEY: 'dummy-anthropic-key',
    ANTHROPIC_BASE_URL: MODEL_URL,
    CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC: '1',
    CODEX_API_KEY: 'dummy-codex-key',
    GEMINI_API_KEY: 'dummy-gemini-key',
    GOOGLE_GEMINI_BASE_URL: MODEL_URL,
    OPENCODE_DISABLE_MODELS_FETCH: '1',
    COPILOT_OFFLINE: 'true',
    COPILOT_MODEL: 'claude-sonnet-4-5',
    COPILOT_PROVIDER_TYPE: 'anthropic',
    COPILOT_PROVIDER_BASE_URL: MODEL_URL,
    COPILOT_PROVIDER_API_KEY: 'dummy-copilot-key',
    PI_OFFLINE: '1',
    ANTHROPIC_API_BASE: MODEL_URL,
    LITELLM_LOCAL_MODEL_COST_MAP: 'True',
  };
  if (logins.length > 0) {
    for (const name of Object.keys(env)) if (name.endsWith('_API_KEY')) delete env[name];
    Object.assign(env, model.logins.attach(model.server, MODEL_URL, bin));
  }
  const asUser = [
    'setpriv',
    '--reuid',
    uid,
    '--regid',
    uid,
    '--clear-groups',
    '--pdeathsig',
    'KILL',
  ];
  const prefix = ['nsenter', `--net=/proc/${relay.pid}/ns/net`, ...asUser];
  const run = async (
    argv: readonly string[],
    signal?: AbortSignal,
    stopWith: NodeJS.Signals = 'SIGINT',
  ): Promise<Finished> => {
    const child = spawn(prefix[0], [...prefix.slice(1), ...argv], {
      cwd: repository,
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    signal?.addEventListener('abort', () => child.kill(stopWith));
    const [stdout, stderr] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'exit'),
    ]);
    return { code: child.exitCode, stdout, stderr };
  };
  const created = await run(['sh', '-c', 'git init -q && git add -A && git commit -qm first']);
  if (created.code !== 0) throw new Error(`the repository could not be created: ${created.stderr}`);
  return {
    model,
    home,
    repository,
    env,
    prefix,
    run,
    [Symbol.asyncDispose]: async () => {
      relay.stdin.end();
      await once(relay, 'exit');
      model.server.close().closeAllConnections();
      rmSync(top, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}

function writeFiles(folder: string, files: Readonly<Record<string, string>>, mode = 0o644): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content, { mode });
  }
}
