/**
 * Asks a self-hosted model server what it can do. The requests make Ollama and LM Studio load the
 * model.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** A field is absent if the server does not report it. */
export interface ServerFacts {
  readonly kind: 'llama.cpp' | 'Ollama' | 'vLLM' | 'LM Studio';
  /** The context window of one request, in tokens. */
  readonly window?: number | undefined;
  /** Whether the model's chat template shows it the tools of a request. */
  readonly hasTools?: boolean | undefined;
  readonly slots?: number | undefined;
}

type Ask = (path: string, body?: object) => Promise<unknown>;

const ANSWER_MS_MAX = 10_000;
const LOAD_MS_MAX = 5 * 60_000; // any request after the first may have to load the model
const LOAD_POLL_MS = 1_000;

/** Returns null for a server that is unreachable or of another kind. */
export async function probeServer(
  baseUrl: string,
  model: string,
  authorization?: string,
): Promise<ServerFacts | null> {
  const ask: Ask = (path, body) => fetchJson(serverRoot(baseUrl) + path, authorization, body);
  const list = await ask('/v1/models');
  if (list === null) return null;

  // `skein models serve` answers this for the servers behind it.
  const props = await ask(`/props?model=${encodeURIComponent(model)}`);
  const proxied = field(props, 'skein') as ServerFacts | null | undefined;
  if (proxied !== undefined) return proxied;

  if (field(props, 'default_generation_settings') !== undefined) {
    const hasTools = field(props, 'chat_template_caps', 'supports_tools');
    return {
      kind: 'llama.cpp',
      window: count(field(props, 'default_generation_settings', 'n_ctx')),
      hasTools: typeof hasTools === 'boolean' ? hasTools : undefined,
      slots: count(field(props, 'total_slots')),
    };
  }

  const window = count(field(findModel(field(list, 'data'), 'id', model), 'max_model_len'));
  if (window !== undefined) return { kind: 'vLLM', window };
  return (await probeOllama(ask, model)) ?? probeLmStudio(ask, model);
}

/** What holds for a request that may reach any of these servers. */
export function commonFacts(servers: readonly (ServerFacts | null)[]): ServerFacts | null {
  if (servers.length === 1) return servers[0] ?? null;
  const known = servers.filter((server) => server !== null);
  const [smallest] = known.toSorted((a, b) => (a.window ?? Infinity) - (b.window ?? Infinity));
  if (smallest === undefined) return null;
  return {
    ...smallest,
    slots: undefined,
    hasTools: known.some(({ hasTools }) => hasTools === false) ? false : smallest.hasTools,
  };
}

/** A server's own routes lie beside `/v1`. */
function serverRoot(baseUrl: string): string {
  return baseUrl.replace(/(?:\/v1)?\/?$/, '');
}

/**
 * Ollama chooses the window when it loads a model, which a request without a prompt makes it do.
 */
async function probeOllama(ask: Ask, model: string): Promise<ServerFacts | null> {
  let loaded = field(await ask('/api/ps'), 'models');
  if (!Array.isArray(loaded)) return null;
  if (findModel(loaded, 'name', model) === undefined) {
    await ask('/api/generate', { model, stream: false });
    loaded = field(await ask('/api/ps'), 'models');
  }

  const capabilities = field(await ask('/api/show', { model }), 'capabilities');
  return {
    kind: 'Ollama',
    window: count(field(findModel(loaded, 'name', model), 'context_length')),
    hasTools: Array.isArray(capabilities) ? capabilities.includes('tools') : undefined,
  };
}

/**
 * Only a loaded model has a window. Asking for one token loads it as any request would, so that it
 * is also unloaded when idle.
 */
async function probeLmStudio(ask: Ask, model: string): Promise<ServerFacts | null> {
  const findInstance = (models: unknown): unknown => {
    const instances = Array.isArray(models)
      ? models.flatMap((each) => field(each, 'loaded_instances') ?? [])
      : [];
    return (
      findModel(instances, 'id', model) ??
      field(findModel(models, 'key', model), 'loaded_instances', '0')
    );
  };
  const models = field(await ask('/api/v1/models'), 'models');
  if (!Array.isArray(field(models, '0', 'loaded_instances'))) return null;

  let instance = findInstance(models);
  if (instance === undefined) {
    await ask('/v1/completions', { model, prompt: '1', max_tokens: 1 });
    instance = findInstance(field(await ask('/api/v1/models'), 'models'));
  }
  return { kind: 'LM Studio', window: count(field(instance, 'config', 'context_length')) };
}

/**
 * Returns null if nothing answers, and undefined for an answer that is no JSON. Waits while
 * llama.cpp loads its model.
 */
async function fetchJson(
  url: string,
  authorization: string | undefined,
  body?: object,
): Promise<unknown> {
  const deadline = performance.now() + LOAD_MS_MAX;
  for (;;) {
    const answer: unknown = await fetch(url, {
      headers: { 'content-type': 'application/json', ...(authorization && { authorization }) },
      redirect: 'error',
      signal: AbortSignal.timeout(url.endsWith('/models') ? ANSWER_MS_MAX : LOAD_MS_MAX),
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    }).then(
      (response) => response.json().catch(() => {}),
      () => null,
    );
    if (field(answer, 'error', 'message') !== 'Loading model' || performance.now() > deadline) {
      return answer;
    }
    await sleep(LOAD_POLL_MS);
  }
}

function findModel(list: unknown, key: string, model: string): unknown {
  const names = [model.toLowerCase(), `${model.toLowerCase()}:latest`];
  return Array.isArray(list)
    ? list.find((entry) => names.includes(String(field(entry, key)).toLowerCase()))
    : undefined;
}

function field(json: unknown, ...path: readonly string[]): unknown {
  return path.reduce(
    (value, key) => (value as Record<string, unknown> | null | undefined)?.[key],
    json,
  );
}

function count(value: unknown): number | undefined {
  return typeof value === 'number' && Number.isSafeInteger(value) && value > 0 ? value : undefined;
}
