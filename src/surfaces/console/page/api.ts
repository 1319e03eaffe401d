/**
 * The console's low-level HTTP client. It adds the bearer token, turns failures into `ApiError`s,
 * and parses server-sent events.
 */
import type { components } from '../../../../schema/http-api.d.ts';
import { Store } from './store.ts';
import { token } from './token.ts';

export type NextStep = components['schemas']['NextStep'];
export type FieldError = components['schemas']['FieldError'];

export interface Problem {
  /** The HTTP status, or 0 if the server could not be reached. */
  readonly status: number;
  readonly code: string;
  readonly detail: string;
  readonly details?: readonly string[];
  readonly next?: string;
  readonly step?: NextStep;
  readonly fields?: readonly FieldError[];
}

export class ApiError extends Error {
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

export interface ApiRequest {
  readonly method?: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

/**
 * Called for a rejected request. If it returns headers, such as a passkey assertion, the request is
 * repeated once with them.
 */
export type Recover = (
  problem: Problem,
  url: string,
  request: ApiRequest,
) => Promise<Readonly<Record<string, string>> | null>;

/** The `Recover` functions to try, in order. `app.tsx` fills this list at startup. */
export const recoveries: Recover[] = [];
/** True from a 401 until the next sign-in. */
export const signedOut = new Store(false);
export const UNREACHABLE: Problem = {
  status: 0,
  code: 'unreachable',
  detail: 'The server has stopped or is unreachable.',
};

/** Fetches the JSON at a URL of this server. Throws an `ApiError`. */
export async function call<T>(url: string, request?: ApiRequest): Promise<T> {
  return (await (await send(url, request)).json()) as T;
}

/** Resolves with a successful response. Throws an `ApiError` for any other. */
export async function send(
  url: string,
  request: ApiRequest = {},
  isRepeat = false,
): Promise<Response> {
  const { method = 'GET', body, signal = null } = request;
  const bearer = token.value;
  // `fetch` throws on characters that a header cannot contain, so such a token is replaced by one
  // that the server rejects.
  const headers = {
    ...(bearer === ''
      ? {}
      : { authorization: `Bearer ${/^[!-~]+$/.test(bearer) ? bearer : 'invalid'}` }),
    ...(body === undefined ? {} : { 'content-type': 'application/json' }),
    ...request.headers,
  };
  // Relative to the page, which a proxy may serve under a path.
  const response = await fetch(url.replace(/^\//, ''), {
    method,
    headers,
    signal,
    body: body === undefined ? null : JSON.stringify(body),
  }).catch(() => {
    const next =
      method === 'GET' ? '' : 'The action may have been carried out: check before you repeat it.';
    throw new ApiError({ ...UNREACHABLE, next });
  });
  if (response.ok) return response;
  const { status, statusText } = response;
  const given = (await response.json().catch(() => null)) as Partial<Problem> | null;
  const problem = {
    code: 'http',
    detail: `The server answered ${status} ${statusText}`,
    ...given,
    status,
  };
  for (const recover of isRepeat ? [] : recoveries) {
    const more = await recover(problem, url, request);
    if (more !== null) {
      return send(url, { ...request, headers: { ...request.headers, ...more } }, true);
    }
  }
  // Ignore a 401 for a token that has been replaced meanwhile.
  if (status === 401 && bearer === token.value) signedOut.set(true);
  throw new ApiError(problem);
}

export function toProblem(error: unknown): Problem {
  if (error instanceof ApiError) return error.problem;
  return {
    status: 0,
    code: 'failed',
    detail: error instanceof Error ? error.message : String(error),
  };
}

export interface ServerEvent {
  readonly event: string;
  readonly id: string | undefined;
  readonly data: unknown;
}

/**
 * Parses the server-sent events of a response. `onBytes` is called whenever data arrives, even a
 * heartbeat.
 */
export async function* readServerEvents(
  response: Response,
  onBytes: () => void,
): AsyncGenerator<ServerEvent> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    onBytes();
    const blocks = (rest + part.value).split('\n\n');
    rest = blocks.pop()!;
    for (const block of blocks) {
      const fields = new Map(
        block.split('\n').map((line) => line.split(/: (.*)/s, 2) as [string, string]),
      );
      const data = fields.get('data');
      if (data !== undefined) {
        yield {
          event: fields.get('event') ?? 'message',
          id: fields.get('id'),
          data: JSON.parse(data),
        };
      }
    }
  }
}
