/** `GET /v1/models` of one server, and of several as if they were one. */
interface Model {
  readonly id: string;
}

export interface ModelsAnswer {
  /** null: it did not answer. */
  readonly status: number | null;
  readonly body: unknown;
  /** null: it did not say. */
  readonly models: readonly Model[] | null;
}

const MODELS_MAX = 10_000; // of one server: adapters count as models

/** `headers` carry the key, where there is one. */
export async function askModels(
  server: URL,
  headers: Readonly<Record<string, string | string[]>>,
  waitMs: number,
): Promise<ModelsAnswer> {
  try {
    const url = new URL(`${server.pathname.replace(/\/$/, '')}/v1/models`, server);
    const sent = new Headers(Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)]));
    const response = await fetch(url, { headers: sent, signal: AbortSignal.timeout(waitMs), redirect: 'error' });
    const body: unknown = await response.json().catch(() => null);
    const data = response.ok ? (body as { readonly data?: unknown } | null)?.data : null;
    const models = Array.isArray(data) ? data.filter(isModel).slice(0, MODELS_MAX) : null;
    return { status: response.status, body, models };
  } catch {
    return { status: null, body: null, models: null };
  }
}

function isModel(value: unknown): value is Model {
  return typeof value === 'object' && value !== null && typeof (value as Partial<Model>).id === 'string';
}

/** Each model once, as the first server describes it. Where none told its models, what the first one said instead. */
export function mergeModels(answers: readonly ModelsAnswer[]): { readonly status: number; readonly body: unknown } {
  if (answers.some(({ models }) => models !== null)) {
    const data = new Map<string, Model>();
    for (const model of answers.flatMap(({ models }) => models ?? [])) if (!data.has(model.id)) data.set(model.id, model);
    return { status: 200, body: { object: 'list', data: [...data.values()] } };
  }
  const said = answers.find(({ status }) => status !== null);
  if (said !== undefined) return { status: said.status!, body: said.body };
  return { status: 503, body: { error: { message: 'skein models: no model server is available', type: 'server_error' } } };
}
