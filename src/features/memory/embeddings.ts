/** The `embeddings` option: its types, its validation, and its default from the environment. */
import { InvalidOptionError, is, type OptionRule, type OptionRules } from '../../core/kernel/index.ts';
import type { EmbedderOptions } from './io/vectors/embedder.ts';
import { type EmbeddingModel, endpointProvider, sdkProvider } from './io/vectors/providers.ts';

const TIMEOUT_MS = 5000;
const TIMEOUT_MS_MAX = 20_000; // a recall fails after 30 seconds

/** An OpenAI-compatible embeddings endpoint, or an AI SDK model with further options. */
export interface EmbeddingsOptions {
  /** The base URL of an OpenAI-compatible API, such as `http://localhost:11434/v1`. Leave it out for an AI SDK model. */
  readonly url?: string | URL;
  /** The name of the model at `url`, or an AI SDK embedding model. */
  readonly model: string | EmbeddingModel;
  /** Sent to `url` as a bearer token. It is never stored or printed. */
  readonly apiKey?: string | undefined;
  /** How long a recall waits for the model before it uses keywords only, in milliseconds. Default: 5,000; at most 20,000. */
  readonly timeoutMs?: number;
  /** Put before each query, for models that expect it, such as `search_query: `. */
  readonly queryPrefix?: string;
  /** Put before each memory, for models that expect it, such as `search_document: `. */
  readonly documentPrefix?: string;
}

/** The source of embeddings for semantic recall. `false` turns it off, whatever the environment says. */
export type Embeddings = EmbeddingsOptions | EmbeddingModel | false;

/** A rule whose message does not quote the value, which may be or contain a secret. */
function secret(expected: string, test: (value: unknown) => boolean): OptionRule {
  return (value, name) => (test(value) ? null : `"${name}" must be ${expected}`);
}

const RULES = {
  url: secret('an http or https URL without a user name or password', isEndpoint),
  model: is.required(
    is.rule('the name of a model, or an AI SDK embedding model', (value) => isModel(value) || is.text(value, '') === null),
  ),
  apiKey: secret('printable ASCII without spaces', (value) => typeof value === 'string' && /^[!-~]*$/.test(value.trim())),
  timeoutMs: is.integer(1, TIMEOUT_MS_MAX),
  queryPrefix: is.string,
  documentPrefix: is.string,
} satisfies OptionRules<EmbeddingsOptions>;

export const anEmbeddings: OptionRule = (value, name) => {
  if (value === false || isModel(value)) return null;
  if (typeof value !== 'object' || value === null || value instanceof URL || 'doGenerate' in value)
    return `"${name}" must be { url, model }, an AI SDK embedding model or false`;
  const problem = is.shape<EmbeddingsOptions>(RULES)(value, name);
  if (problem !== null) return problem;
  const { url, model, apiKey } = value as EmbeddingsOptions;
  if (typeof model === 'string') return url === undefined ? `"${name}.url" is required with the name of a model` : null;
  return url === undefined && apiKey === undefined
    ? null
    : `"${name}" takes no url or apiKey with an AI SDK model, which has its own`;
};

/** Resolves a checked option. Null if semantic recall is off. @throws InvalidOptionError for an invalid environment variable. */
export function embedderOptions(embeddings: Embeddings = fromEnvironment(process.env)): EmbedderOptions | null {
  if (embeddings === false) return null;
  const options: EmbeddingsOptions = isModel(embeddings) ? { model: embeddings } : embeddings;
  const { url, model, apiKey = '', timeoutMs = TIMEOUT_MS, queryPrefix = '', documentPrefix = '' } = options;
  const provider = typeof model === 'string' ? endpointProvider(String(url), model, apiKey.trim()) : sdkProvider(model);
  return { provider, timeoutMs, queryPrefix, documentPrefix };
}

function fromEnvironment(env: NodeJS.ProcessEnv): Embeddings {
  const variables = [
    ['url', 'SKEIN_EMBEDDINGS_URL'],
    ['model', 'SKEIN_EMBEDDINGS_MODEL'],
    ['apiKey', 'SKEIN_EMBEDDINGS_KEY'],
    ['timeoutMs', 'SKEIN_EMBEDDINGS_TIMEOUT_MS'],
    ['queryPrefix', 'SKEIN_EMBEDDINGS_QUERY_PREFIX'],
    ['documentPrefix', 'SKEIN_EMBEDDINGS_DOCUMENT_PREFIX'],
  ] as const;
  const [url = '', model = ''] = variables.map(([, variable]) => env[variable]);
  if (url === '' && model === '') return false;
  if (url === '' || model === '')
    throw new InvalidOptionError(
      'semantic recall needs both SKEIN_EMBEDDINGS_URL and SKEIN_EMBEDDINGS_MODEL: set both or neither',
    );
  const given = variables.flatMap(([option, variable]) => {
    const text = env[variable] ?? '';
    if (text === '') return [];
    const value = option === 'timeoutMs' && /^\d+$/.test(text) ? Number(text) : text;
    const problem = RULES[option](value, variable);
    if (problem !== null) throw new InvalidOptionError(`the environment variable ${problem}`);
    return [[option, value] as const];
  });
  return { ...Object.fromEntries(given), model };
}

function isModel(value: unknown): value is EmbeddingModel {
  const { doEmbed, modelId } = Object(value) as Partial<Record<keyof EmbeddingModel, unknown>>;
  return typeof doEmbed === 'function' && typeof modelId === 'string';
}

function isEndpoint(value: unknown): boolean {
  const url = typeof value === 'string' || value instanceof URL ? URL.parse(String(value)) : null;
  return url !== null && ['http:', 'https:'].includes(url.protocol) && url.username === '' && url.password === '';
}
