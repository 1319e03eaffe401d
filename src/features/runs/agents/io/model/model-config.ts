/**
 * Resolves a `model:<provider>/<name>` agent to its endpoint, API key variable, limits and price.
 * The configuration is encoded in the agent's `argv`, so the plan, the ledger and a resumed run all
 * have it. The key itself is never included. This file reads the file system only to check that
 * packages are installed, and starts no process.
 */
import { existsSync, readFileSync } from 'node:fs';
import { createRequire, findPackageJSON } from 'node:module';
import { basename, dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { work } from '../../../contracts/index.ts';
import type { ServerFacts } from '../../../../../platform/llm/server-probe.ts';
import { installCommand } from './install-command.ts';

/** Prices in micro-USD per million tokens. */
export interface TokenPrice {
  readonly input: number;
  readonly output: number;
  /** Price of input read from the provider's cache. Default: `input`. */
  readonly cacheRead?: number;
  /** Price of input written to the provider's cache. Default: 1.25 times `input`. */
  readonly cacheWrite?: number;
}

export type CacheStyle = 'auto' | 'anthropic' | 'openai' | 'llama.cpp' | 'none';

export interface ContextSettings {
  /**
   * Size in characters of the repository map, a list of files and their main symbols that is added
   * to the prompt. 0 disables the map.
   */
  readonly map: number;
  /**
   * If true, all tasks share one map of the run's base commit. It precedes the task in the prompt,
   * so the provider can cache it. If false, each attempt gets an up-to-date map after the task.
   */
  readonly share: boolean;
  /** Whether obsolete tool results are dropped from the conversation. */
  readonly prune: boolean;
  /** Whether a later attempt at a task continues the conversation. */
  readonly resume: boolean;
  /** Which provider's fields for prompt caching to send. */
  readonly cache: CacheStyle;
  /** The model's context window in tokens, if it is known. */
  readonly window: number | undefined;
}

/** The user's settings for a model agent. A null field selects the default. */
export interface ModelOptions {
  readonly baseUrl: string | null;
  readonly apiKeyEnv: string | null;
  readonly price: TokenPrice | null;
  readonly steps: number | null;
  readonly tokens: number | null;
  readonly context?: Partial<ContextSettings>;
  /** Whether the model gets the `shell` tool in the full sandbox. */
  readonly shell?: boolean;
  /** Further fields of each request, such as `temperature`. */
  readonly request?: Readonly<Record<string, unknown>>;
}

export interface Model extends Pick<ModelOptions, 'context' | 'shell' | 'request'> {
  readonly provider: string;
  readonly name: string;
  /** The endpoint, or null for the provider package's default. */
  readonly baseUrl: string | null;
  /** Name of the environment variable with the API key, or '' to send no key. */
  readonly keyFrom: string;
  /** Maximum number of model responses per attempt. */
  readonly stepsMax: number;
  /** Maximum input plus output tokens per attempt. */
  readonly tokensMax: number;
  readonly price: TokenPrice | null;
  readonly server?: ServerFacts;
}

export const DEFAULT_MODEL_OPTIONS: ModelOptions = {
  baseUrl: null,
  apiKeyEnv: null,
  price: null,
  steps: null,
  tokens: null,
};
/** The generic provider for any OpenAI-compatible endpoint. */
export const OPENAI_COMPATIBLE = 'openai-compatible';
const SDK = { name: 'ai', major: 7 } as const;
// Published agents finish well-specified tasks on one or two files within 40 responses.
const DEFAULT_STEPS_MAX = 60;
// Each request resends the conversation: 60 steps of about 30,000 tokens.
const DEFAULT_TOKENS_MAX = 2_000_000;

// The default size of the repository map equals the size limit of one tool result.
const DEFAULT_CONTEXT: ContextSettings = {
  map: 24_000,
  share: true,
  prune: false,
  resume: true,
  cache: 'auto',
  window: undefined,
};
const FIXED_TOKENS = 2_048; // the instructions, the tools and a reply
/** The agent's own fields of a request. */
const RESERVED_FIELDS = [
  'model',
  'messages',
  'tools',
  'stream',
  'stream_options',
  'response_format',
];
const REQUEST_CHARS_MAX = 32_768; // the limit of one argument of an agent

/** Key variables of the providers that do not use `<PROVIDER>_API_KEY`. */
const KEY_VARIABLES: Readonly<Record<string, string>> = {
  google: 'GOOGLE_GENERATIVE_AI_API_KEY',
  togetherai: 'TOGETHER_API_KEY',
  gateway: 'AI_GATEWAY_API_KEY',
};

/** On failure, `what` is the error message and `next` suggests a fix. */
export type ModelResolution =
  | { readonly ok: true; readonly model: Model }
  | {
      readonly ok: false;
      readonly kind: 'unknown' | 'missing';
      readonly what: string;
      readonly next: string;
    };

/**
 * Validates `spec`, which has the form `model:<provider>/<name>`, and applies the defaults. The
 * name may contain slashes.
 */
export function chooseModel(
  agent: string,
  spec: string,
  options: ModelOptions,
  from: { readonly cwd: string; readonly env: Readonly<Record<string, string | undefined>> },
): ModelResolution {
  const unknown = (what: string, next: string): ModelResolution => ({
    ok: false,
    kind: 'unknown',
    what: `agent ${agent}: ${what}`,
    next,
  });
  const missing = (what: string, next: string): ModelResolution => ({
    ok: false,
    kind: 'missing',
    what: `agent ${agent}: ${what}`,
    next,
  });

  const [, provider, name] = /^model:([a-z0-9][a-z0-9-]{0,63})\/([^\s]{1,200})$/.exec(spec) ?? [];
  if (provider === undefined || name === undefined) {
    return unknown(
      `"${spec}" is not a valid model name`,
      'write --agent model:<provider>/<name>, for example model:openai-compatible/qwen3',
    );
  }

  if (options.baseUrl !== null) {
    const url = URL.parse(options.baseUrl);
    if (url === null || !['http:', 'https:'].includes(url.protocol)) {
      return unknown(
        `"${options.baseUrl}" is not a valid endpoint URL`,
        'write it as https://host/v1',
      );
    }
    // The URL is printed and stored in the ledger, so it must not contain credentials.
    if (url.username !== '' || url.password !== '' || url.search !== '') {
      return unknown(
        'its endpoint URL must contain only a host and a path',
        'put the key into a variable and name it: apiKeyEnv: MY_KEY',
      );
    }
  } else if (provider === OPENAI_COMPATIBLE) {
    return missing(
      'no endpoint is configured',
      'set SKEIN_MODEL_BASE_URL=https://host/v1, or baseUrl: in skein.yaml',
    );
  }

  const { request = {} } = options;
  const reserved = RESERVED_FIELDS.find((field) => field in request);
  if (reserved !== undefined) {
    return unknown(
      `the agent itself sets the field ${reserved}`,
      'remove it from request: in skein.yaml',
    );
  }
  if (JSON.stringify(request).length > REQUEST_CHARS_MAX) {
    return unknown(`request: exceeds ${REQUEST_CHARS_MAX} characters`, 'shorten it');
  }

  const absent = [SDK.name, providerPackageName(provider)].filter(
    (packageName) => findPackage(packageName, from.cwd) === null,
  );
  const install = modelInstallCommand(provider, from.cwd);
  if (absent.length > 0) {
    const verb = absent.length > 1 ? 'are' : 'is';
    return missing(`${absent.join(' and ')} ${verb} not installed`, install);
  }
  const { version } = findPackage(SDK.name, from.cwd)!;
  if (Number.parseInt(version, 10) !== SDK.major) {
    return missing(`it needs ai ${SDK.major} and found ${version}`, install);
  }

  const keyFrom =
    options.apiKeyEnv ??
    KEY_VARIABLES[provider] ??
    `${provider.toUpperCase().replaceAll('-', '_')}_API_KEY`;
  const hasKey = (from.env[keyFrom] ?? '') !== '';
  // Self-hosted endpoints often need no key, but a variable that the user named explicitly must be
  // set.
  if (!hasKey && (provider !== OPENAI_COMPATIBLE || options.apiKeyEnv !== null)) {
    return missing(
      `its key is missing: ${keyFrom} is not set`,
      `export ${keyFrom}=..., or name another variable: apiKeyEnv in skein.yaml`,
    );
  }

  let model: Model = {
    provider,
    name,
    baseUrl: options.baseUrl,
    keyFrom: hasKey ? keyFrom : '',
    stepsMax: options.steps ?? DEFAULT_STEPS_MAX,
    tokensMax: options.tokens ?? DEFAULT_TOKENS_MAX,
    price: options.price,
  };
  if (options.context !== undefined) model = { ...model, context: options.context };
  if (options.shell === true) model = { ...model, shell: true };
  if (options.request) model = { ...model, request };
  return { ok: true, model };
}

export function resolveContextSettings({
  context = {},
  server,
}: Pick<Model, 'context' | 'server'>): ContextSettings {
  const {
    share = DEFAULT_CONTEXT.share,
    prune = DEFAULT_CONTEXT.prune,
    resume = DEFAULT_CONTEXT.resume,
    cache = DEFAULT_CONTEXT.cache,
    window = server?.window,
  } = context;
  // `map` is in characters and `window` in tokens. At about four characters per token, this caps
  // the default map at a quarter of the window.
  const room = context.window ?? Math.max(0, (window ?? Infinity) - FIXED_TOKENS);
  return {
    map: context.map ?? Math.min(DEFAULT_CONTEXT.map, room),
    share,
    prune,
    resume,
    cache,
    window,
  };
}

const JSON_FLAGS = ['context', 'shell', 'request', 'server'] as const;

/** Encodes a model configuration as the `argv` of an agent spec. */
export function modelToArgv(model: Model): string[] {
  const argv = ['model', `${model.provider}/${model.name}`];
  if (model.baseUrl !== null) argv.push('--base-url', model.baseUrl);
  if (model.keyFrom !== '') argv.push('--key-from', model.keyFrom);
  argv.push('--steps', String(model.stepsMax), '--tokens', String(model.tokensMax));

  if (model.price !== null) {
    const { input, output, cacheRead, cacheWrite } = model.price;
    argv.push('--price', `${input / 1e6}/${output / 1e6}`);
    if (cacheRead !== undefined) argv.push('--cache-read-price', String(cacheRead / 1e6));
    if (cacheWrite !== undefined) argv.push('--cache-write-price', String(cacheWrite / 1e6));
  }

  for (const name of JSON_FLAGS) {
    if (model[name] !== undefined) argv.push(`--${name}`, JSON.stringify(model[name]));
  }
  return argv;
}

/** The inverse of `modelToArgv`. Returns null if `argv` does not describe a model. */
export function parseModelArgv(argv: readonly string[]): Model | null {
  const [, provider, name] = /^([a-z0-9-]+)\/(.+)$/.exec(argv[1] ?? '') ?? [];
  if (argv[0] !== 'model' || provider === undefined || name === undefined) return null;

  const option = (flag: string): string | null => {
    const at = argv.indexOf(flag, 2);
    return at < 0 ? null : (argv[at + 1] ?? null);
  };
  const settings = JSON_FLAGS.map((flag) => [
    flag,
    JSON.parse(option(`--${flag}`) ?? 'null'),
  ]).filter(([, value]) => value !== null);

  return {
    provider,
    name,
    baseUrl: option('--base-url'),
    keyFrom: option('--key-from') ?? '',
    stepsMax: Number(option('--steps')),
    tokensMax: Number(option('--tokens')),
    price: parsePrice(option),
    ...(Object.fromEntries(settings) as Pick<Model, (typeof JSON_FLAGS)[number]>),
  };
}

/** `option` returns the value of a flag, or null if it is absent. */
function parsePrice(option: (flag: string) => string | null): TokenPrice | null {
  const micros = (usd: string): number => Math.round(Number(usd) * 1e6);
  const [input, output] = (option('--price') ?? '').split('/').map(micros);
  if (input === undefined || output === undefined) return null;

  let price: TokenPrice = { input, output };
  const read = option('--cache-read-price');
  if (read !== null) price = { ...price, cacheRead: micros(read) };
  const write = option('--cache-write-price');
  if (write !== null) price = { ...price, cacheWrite: micros(write) };
  return price;
}

/**
 * Describes a model agent in one line for the plan, which is shown before any money is spent.
 * Returns null for other agents.
 */
export function modelNote(agent: work.AgentSpec, isUnpriced: boolean): string | null {
  const model = agent.kind === 'model' ? parseModelArgv(agent.argv) : null;
  if (model === null) return null;

  const price = describePrice(model.price, agent.attemptPrice, isUnpriced);
  const where =
    model.baseUrl === null
      ? `the endpoint of ${providerPackageName(model.provider)}`
      : new URL(model.baseUrl).host;
  const key = model.keyFrom === '' ? 'no key' : `key from ${model.keyFrom}`;
  return `agent ${agent.name}: model ${model.name} at ${where}, ${key}; at most ${model.stepsMax} steps and ${model.tokensMax} tokens per attempt; ${price}`;
}

function describePrice(
  price: TokenPrice | null,
  attemptPrice: number | null,
  isUnpriced: boolean,
): string {
  const usd = (micros: number): string => `$${micros / 1e6}`;
  if (price !== null) {
    const cached = price.cacheRead === undefined ? '' : ` (${usd(price.cacheRead)} from the cache)`;
    return `${usd(price.input)} in${cached} and ${usd(price.output)} out per million tokens, as declared`;
  }
  if (attemptPrice !== null) return `${usd(attemptPrice)} per attempt, as declared`;
  return isUnpriced ? 'price unknown' : 'cost estimated from its tokens';
}

export function providerPackageName(provider: string): string {
  return `@ai-sdk/${provider}`;
}

/** Resolves a package from Skein's installation, or else from the user's project. */
export function findPackage(
  name: string,
  project: string,
): { readonly path: string; readonly version: string } | null {
  for (const base of resolutionBases(project)) {
    try {
      return { path: createRequire(base).resolve(name), version: versionAt(name, base) };
    } catch {
      // Try the next location.
    }
  }
  return null;
}

/** Whether a package is installed. Unlike `findPackage`, this also detects ESM-only packages. */
export function isInstalled(name: string, project: string): boolean {
  return installedVersion(name, project) !== null;
}

export function installedVersion(name: string, project: string): string | null {
  for (const base of resolutionBases(project)) {
    try {
      return versionAt(name, base);
    } catch {
      // Try the next location.
    }
  }
  return null;
}

const resolutionBases = (project: string): readonly string[] => [
  import.meta.url,
  join(project, 'package.json'),
];

function versionAt(name: string, base: string): string {
  const manifest = readFileSync(findPackageJSON(name, base)!, 'utf8');
  return (JSON.parse(manifest) as { version: string }).version;
}

// Path of the model agent program. It has the same extension as this file: `.ts` in source and
// `.js` when published.
const entry: string = fileURLToPath(new URL(`./main${extname(import.meta.url)}`, import.meta.url));

const packageRoot: string = join(dirname(entry), '../../../../../..');

/** Returns the command that installs the packages of a provider's models. */
export function modelInstallCommand(provider: string, project: string): string {
  return installCommand(
    [`${SDK.name}@${SDK.major}`, providerPackageName(provider)],
    packageRoot,
    project,
  );
}

/** Returns the command line that starts the model agent program. */
export function modelAgentCommand(argv: readonly string[]): string[] {
  return [process.execPath, entry, ...argv.slice(1)];
}

/**
 * Returns the paths of Skein's installation. The sandbox must expose them explicitly, because it
 * hides /tmp.
 */
export function installationPaths(): string[] {
  const above = dirname(packageRoot);
  // If Skein is installed as a package, its dependencies are beside it, so expose the whole
  // `node_modules`.
  return [basename(above) === 'node_modules' && existsSync(above) ? above : packageRoot];
}
