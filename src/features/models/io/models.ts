/**
 * Fetches `GET /v1/models` from the model servers, and merges their lists into the proxy's
 * response.
 */
import { unescape } from 'node:querystring';
import { routeUrl } from './server-url.ts';

interface Model {
  readonly id: string;
}

export interface ModelsAnswer {
  /** The HTTP status, or null if the server did not answer. */
  readonly status: number | null;
  readonly body: unknown;
  /** The listed models, or null if the response has no list. */
  readonly models: readonly Model[] | null;
}

const MODELS_MAX = 10_000; // per server; LoRA adapters count as models

/** Fetches a server's model list. `headers` carry the caller's API key, if there is one. */
export async function fetchModels(
  server: URL,
  headers: Readonly<Record<string, string | string[]>>,
  waitMs: number,
): Promise<ModelsAnswer> {
  try {
    const url = routeUrl(server, '/v1/models');
    const sent = toHeaders(headers);
    const response = await fetch(url, {
      headers: sent,
      signal: AbortSignal.timeout(waitMs),
      redirect: 'error',
    });
    const body: unknown = await response.json().catch(() => null);
    const data = response.ok ? (body as { readonly data?: unknown } | null)?.data : null;
    const models = Array.isArray(data) ? data.filter(isModel).slice(0, MODELS_MAX) : null;
    return { status: response.status, body, models };
  } catch {
    return { status: null, body: null, models: null };
  }
}

export function toHeaders(headers: Readonly<Record<string, string | string[]>>): Headers {
  return new Headers(
    Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)]),
  );
}

function isModel(value: unknown): value is Model {
  return (
    typeof value === 'object' && value !== null && typeof (value as Partial<Model>).id === 'string'
  );
}

/**
 * Lists each model once, as the first server describes it. If no server returned a list, forwards
 * the first response instead.
 */
export function mergeModels(answers: readonly ModelsAnswer[]): {
  readonly status: number;
  readonly body: unknown;
} {
  if (answers.some(({ models }) => models !== null)) {
    const data = new Map<string, Model>();
    for (const model of answers.flatMap(({ models }) => models ?? [])) {
      if (!data.has(model.id)) data.set(model.id, model);
    }
    return { status: 200, body: { object: 'list', data: [...data.values()] } };
  }
  const firstResponse = answers.find(({ status }) => status !== null);
  if (firstResponse !== undefined) {
    return { status: firstResponse.status!, body: firstResponse.body };
  }
  return {
    status: 503,
    body: {
      error: { message: 'skein models: no model server is available', type: 'server_error' },
    },
  };
}

/** The answer to `GET /v1/models/NAME`, from the merged list. `name` may be percent-encoded. */
export function pickModel(
  answers: readonly ModelsAnswer[],
  name: string,
): ReturnType<typeof mergeModels> {
  const all = answers.flatMap(({ models }) => models ?? []);
  const model = all.find(({ id }) =>
    [name, unescape(name), `${unescape(name)}:latest`].includes(id),
  );
  if (model !== undefined) return { status: 200, body: model };
  if (answers.every(({ models }) => models === null)) return mergeModels(answers);
  return {
    status: 404,
    body: {
      error: {
        message: `skein models: no server has the model ${name}`,
        type: 'invalid_request_error',
      },
    },
  };
}
