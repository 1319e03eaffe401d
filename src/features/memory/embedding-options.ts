/**
 * The memory options `embeddings` and `reranker`: their types, their validation, and their defaults
 * from the environment.
 */
import {
  InvalidOptionError,
  is,
  type OptionRule,
  type OptionRules,
} from '../../core/kernel/index.ts';
import { modelSource } from '../../platform/llm/model-source.ts';
import { loadModel, localProvider, localReranker } from './io/models/local-models.ts';
import type { Rerank } from './io/recall/rerank.ts';
import type { EmbedderOptions } from './io/vectors/embedder.ts';
import {
  type EmbeddingModel,
  endpointProvider,
  type Provider,
  sdkProvider,
} from './io/vectors/providers.ts';

const TIMEOUT_MS = 5000;
const TIMEOUT_MS_MAX = 20_000; // a recall fails after 30 seconds

/** An OpenAI-compatible embeddings endpoint, or an AI SDK model with further options. */
export interface EmbeddingsOptions {
  /**
   * The base URL of an OpenAI-compatible API, such as `http://localhost:11434/v1`. Leave it out for
   * an AI SDK model.
   */
  readonly url?: string | URL;
  /** The name of the model at `url`, or an AI SDK embedding model. */
  readonly model: string | EmbeddingModel;
  /** Sent to `url` as a bearer token. It is never stored or printed. */
  readonly apiKey?: string | undefined;
  /**
   * The price in US dollars, for a fleet's budget. With 0, the model is outside the budget.
   * Default: the list price.
   */
  readonly usdPerMillionTokens?: number;
  /**
   * How long a recall waits for the model before it uses keywords only, in milliseconds. Default:
   * 5,000; at most 20,000.
   */
  readonly timeoutMs?: number;
  /** Put before each query, for models that expect it, such as `search_query: `. */
  readonly queryPrefix?: string;
  /** Put before each memory, for models that expect it, such as `search_document: `. */
  readonly documentPrefix?: string;
}

/**
 * An embedding model that runs on this machine. It needs the package `@huggingface/transformers`.
 */
export interface LocalEmbeddings extends Pick<
  EmbeddingsOptions,
  'timeoutMs' | 'queryPrefix' | 'documentPrefix'
> {
  /**
   * The name of an ONNX model on the Hugging Face Hub, or its folder. `true` downloads
   * `Xenova/all-MiniLM-L6-v2`.
   */
  readonly local: true | string;
}

/**
 * A local cross-encoder by its name on the Hugging Face Hub or its folder, or your own function
 * that scores each text. `true` downloads `cross-encoder/ms-marco-MiniLM-L6-v2`. A local model
 * needs the package `@huggingface/transformers`. `previous` has the end of the turn before each
 * text in its conversation, or an empty string.
 */
export type Reranker =
  | boolean
  | string
  | ((
      query: string,
      texts: readonly string[],
      previous: readonly string[],
    ) => Promise<readonly number[]>);

/**
 * The source of embeddings for semantic recall. `false` turns it off, regardless of environment
 * variables.
 */
export type Embeddings = EmbeddingsOptions | LocalEmbeddings | EmbeddingModel | false;

/** A rule whose message does not quote the value, which may be or contain a secret. */
function secretRule(expected: string, test: (value: unknown) => boolean): OptionRule {
  return (value, name) => (test(value) ? null : `"${name}" must be ${expected}`);
}

const RULES = {
  url: secretRule('an http or https URL without a user name or password', isEndpoint),
  model: is.required(
    is.rule(
      'the name of a model, or an AI SDK embedding model',
      (value) => isModel(value) || is.text(value, '') === null,
    ),
  ),
  apiKey: secretRule(
    'printable ASCII without spaces',
    (value) => typeof value === 'string' && /^[!-~]*$/.test(value.trim()),
  ),
  usdPerMillionTokens: is.rule(
    'a number from 0 to 1,000,000',
    (value) => typeof value === 'number' && value >= 0 && value <= 1e6,
  ),
  timeoutMs: is.integer(1, TIMEOUT_MS_MAX),
  queryPrefix: is.string,
  documentPrefix: is.string,
} satisfies OptionRules<EmbeddingsOptions>;

/** `TUNING` keeps the rules that also apply to a local model: the timeout and the prefixes. */
const { url: _url, model: _model, apiKey: _apiKey, usdPerMillionTokens: _price, ...TUNING } = RULES;
const isLocalModel = (value: unknown): boolean => value === true || is.text(value, '') === null;
const localEmbeddingsRule = is.shape<LocalEmbeddings>({
  ...TUNING,
  local: is.required(is.rule('true, the name of a model or a folder', isLocalModel)),
});

export const aReranker: OptionRule = is.rule(
  'true, false, the name of a model, a folder or a function',
  (value) => value === false || typeof value === 'function' || isLocalModel(value),
);

export function resolveReranker(
  reranker: Reranker = parseModelVariable(process.env['SKEIN_RERANKER']),
): Rerank | undefined {
  return reranker === false
    ? undefined
    : typeof reranker === 'function'
      ? reranker
      : localReranker(reranker);
}

/**
 * Loads the local models that the environment variables select, for a command that would otherwise
 * exit during their download. Never rejects: the recall or embedding that follows reports a model
 * that is missing.
 */
export async function loadLocalModels(
  tasks: readonly ('embed' | 'rerank')[],
  report: (line: string) => void,
): Promise<void> {
  const variables = {
    embed: process.env['SKEIN_EMBEDDINGS_LOCAL'],
    rerank: process.env['SKEIN_RERANKER'],
  };
  await Promise.allSettled(
    tasks.map(async (task) => {
      const given = parseModelVariable(variables[task]);
      if (given !== false) await loadModel(task, given, report);
    }),
  );
}

/**
 * Validates the `embeddings` option. Like every `OptionRule`, it returns an error message, or null
 * for a valid value.
 */
export const anEmbeddings: OptionRule = (value, name) => {
  if (value === false || isModel(value)) return null;
  if (
    typeof value !== 'object' ||
    value === null ||
    value instanceof URL ||
    'doGenerate' in value
  ) {
    return `"${name}" must be { url, model }, { local }, an AI SDK embedding model or false`;
  }
  if ('local' in value) return localEmbeddingsRule(value, name);
  const problem = is.shape<EmbeddingsOptions>(RULES)(value, name);
  if (problem !== null) return problem;
  const { url, model, apiKey } = value as EmbeddingsOptions;
  if (typeof model === 'string') {
    return url === undefined ? `"${name}.url" is required with the name of a model` : null;
  }
  return url === undefined && apiKey === undefined
    ? null
    : `"${name}" takes no url or apiKey with an AI SDK model, which has its own`;
};

/**
 * Resolves a validated `embeddings` option. Returns null if semantic recall is off.
 * @throws InvalidOptionError for an invalid environment variable.
 */
export function embedderOptions(
  embeddings: Embeddings = fromEnvironment(process.env),
): EmbedderOptions | null {
  if (embeddings === false) return null;
  const options: EmbeddingsOptions | LocalEmbeddings = isModel(embeddings)
    ? { model: embeddings }
    : embeddings;
  const { timeoutMs = TIMEOUT_MS, queryPrefix = '', documentPrefix = '' } = options;
  return {
    provider: 'local' in options ? localProvider(options.local) : createProvider(options),
    usdPerMillionTokens: 'local' in options ? 0 : options.usdPerMillionTokens,
    source:
      'local' in options
        ? { model: '' }
        : { ...modelSource(options.model), ...(options.url && { baseUrl: String(options.url) }) },
    timeoutMs,
    queryPrefix,
    documentPrefix,
  };
}

function createProvider({ url, model, apiKey = '' }: EmbeddingsOptions): Provider {
  return typeof model === 'string'
    ? endpointProvider(String(url), model, apiKey.trim())
    : sdkProvider(model);
}

/**
 * Parses an environment variable as off (false), on with the default model (true), or a model name.
 */
function parseModelVariable(variable = ''): boolean | string {
  return /^(?:|0|false|off|no)$/i.test(variable)
    ? false
    : /^(?:1|true|on|yes)$/i.test(variable) || variable;
}

/**
 * Builds the `embeddings` option from the `SKEIN_EMBEDDINGS_*` variables. Returns false if they
 * select no model.
 */
function fromEnvironment(env: NodeJS.ProcessEnv): Embeddings {
  const variables = [
    ['url', 'SKEIN_EMBEDDINGS_URL'],
    ['model', 'SKEIN_EMBEDDINGS_MODEL'],
    ['apiKey', 'SKEIN_EMBEDDINGS_KEY'],
    ['usdPerMillionTokens', 'SKEIN_EMBEDDINGS_USD_PER_MILLION_TOKENS'],
    ['timeoutMs', 'SKEIN_EMBEDDINGS_TIMEOUT_MS'],
    ['queryPrefix', 'SKEIN_EMBEDDINGS_QUERY_PREFIX'],
    ['documentPrefix', 'SKEIN_EMBEDDINGS_DOCUMENT_PREFIX'],
  ] as const;
  const [url = '', model = ''] = variables.map(([, variable]) => env[variable]);
  const local = parseModelVariable(env['SKEIN_EMBEDDINGS_LOCAL']);
  if (url + model === '' && local === false) return false;
  if (url + model !== '' && local !== false) {
    throw new InvalidOptionError(
      'SKEIN_EMBEDDINGS_LOCAL cannot be combined with SKEIN_EMBEDDINGS_URL or SKEIN_EMBEDDINGS_MODEL',
    );
  }
  if (local === false && (url === '' || model === '')) {
    throw new InvalidOptionError(
      'semantic recall needs both SKEIN_EMBEDDINGS_URL and SKEIN_EMBEDDINGS_MODEL: set both or neither',
    );
  }
  const given = variables.flatMap(([option, variable]) => {
    const text = env[variable] ?? '';
    if (text === '') return [];
    const value =
      ['timeoutMs', 'usdPerMillionTokens'].includes(option) && /^\d*\.?\d+$/.test(text)
        ? Number(text)
        : text;
    const problem = RULES[option](value, variable);
    if (problem !== null) throw new InvalidOptionError(`the environment variable ${problem}`);
    return [[option, value] as const];
  });
  return { ...Object.fromEntries(given), ...(local === false ? { model } : { local }) };
}

function isModel(value: unknown): value is EmbeddingModel {
  const { doEmbed, modelId } = Object(value) as Partial<Record<keyof EmbeddingModel, unknown>>;
  return typeof doEmbed === 'function' && typeof modelId === 'string';
}

function isEndpoint(value: unknown): boolean {
  const url = typeof value === 'string' || value instanceof URL ? URL.parse(String(value)) : null;
  return (
    url !== null &&
    ['http:', 'https:'].includes(url.protocol) &&
    url.username === '' &&
    url.password === ''
  );
}
