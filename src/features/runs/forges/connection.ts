/**
 * The HTTP layer below the clients for GitHub, Gitea and Linear, including their SDKs. Only this
 * layer has the token. It handles timeouts, redirects and rate limits, and classifies failures as
 * `ForgeError`s. It never retries.
 */
import { readFileSync } from 'node:fs';
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { decodeText, EncodingError } from '../../../core/kernel/decode-text.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import { ForgeError } from '../../../core/ports/forge-error.ts';
import { logExcerpt } from './log-excerpt.ts';
import type { Upload } from './types.ts';

const TIMEOUT_MS = 60_000;
const REDIRECTS_MAX = 5;
const HOUR_MS = 3_600_000;
/**
 * The first pause after a rate limit response that names no time. GitHub asks for at least a
 * minute, and then exponentially more.
 */
const PAUSE_MS = 60_000;
/** The fraction of a service's hourly rate limit that polling may use. */
const HOURLY_SHARE_MAX = 0.08;
/**
 * Enough to reach back to the error past the later steps of a job, which may print whole server
 * logs.
 */
const LOG_CHARACTERS_MAX = 4_000_000;
/** A caller may store the result, and shortens it further with `logExcerpt`. */
const LOG_EXCERPT_CHARACTERS_MAX = 16_000;
const PAGES_MAX = 2000;
const GONE_STATUSES = [404, 410];
/**
 * The quotas that the services report, by their infix in the headers `x-ratelimit-<infix>remaining`
 * and `x-ratelimit-<infix>reset`. After a rate limit response, a quota counts as exhausted if no
 * more than the given amount remains. For Linear's complexity points that is 10,000, because one
 * query can cost that much.
 */
const QUOTAS = { '': 0, 'requests-': 0, 'endpoint-requests-': 0, 'complexity-': 10_000 };

/** A token, or the file that contains it, with the environment variable that it came from. */
type TokenSource = { readonly variable: string } & (
  | { readonly file: string }
  | { readonly value: string }
);

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** The parsed body, or null if the body is empty. */
  readonly json: unknown;
}

/** How to fetch a file, which unlike an API response may be on a storage host. */
interface FileRequest {
  /** Reads a successful response. What it returns becomes the reply's text. */
  readonly read: (response: Response) => Promise<string>;
  readonly isAnonymous?: boolean;
}

export class Connection {
  /** The server's clock at its latest response, to the second. */
  serverTimeMs = 0;
  readonly #name: string;
  readonly #source: TokenSource;
  readonly #authorization: (token: string) => string;
  readonly #hourlyShares = new Map<string, number>();
  #pausedUntil = 0;
  #consecutivePauses = 0;

  /** `name` identifies the service in error messages. */
  constructor(name: string, source: TokenSource, authorization: (token: string) => string) {
    this.#name = name;
    this.#source = source;
    this.#authorization = authorization;
  }

  token(): string {
    const source = this.#source;
    let token: string;
    try {
      token = (
        'file' in source
          ? decodeText(readFileSync(source.file), `the file in ${source.variable}`)
          : source.value
      ).trim();
    } catch (cause) {
      if (cause instanceof EncodingError) throw new ForgeError('token', cause.message);
      // The message omits the path, which may be a token that was put into the wrong variable.
      throw new ForgeError(
        'token',
        `cannot read the file in ${source.variable} (${(cause as { code: string }).code})`,
      );
    }
    if (/^[!-~]+$/.test(token)) return token;
    throw new ForgeError(
      'token',
      `${source.variable} does not give a token: expected one word of ASCII characters`,
    );
  }

  /**
   * Sends a request. Resolves with a successful response or a 4xx rejection. Rejects for a rate
   * limit, a bad token or an outage.
   */
  send(url: string, init: RequestInit = {}): Promise<Reply> {
    return this.#exchange(url, init);
  }

  /** `send` in the form of `fetch`, for an SDK. */
  readonly fetch = async (url: string, init: RequestInit): Promise<Response> => {
    const { status, headers, text } = await this.send(url, init);
    if (text === '') throw this.error('unavailable', `sent an empty response (${status})`);
    return new Response(text, {
      status,
      headers: { ...Object.fromEntries(headers), 'content-type': 'application/json' },
    });
  };

  /**
   * Downloads a CI log, and returns the part around its error. Returns null if it is gone or the
   * token may not read it. It follows a redirect to a storage host, without the token.
   */
  async downloadLog(url: string): Promise<string | null> {
    const { status, text } = await this.#exchange(url, {}, { read: readLogTail });
    return status < 400 ? logExcerpt(text, LOG_EXCERPT_CHARACTERS_MAX) : null;
  }

  /**
   * Downloads an uploaded file. The token goes to the origin of `url`, so the caller builds that
   * from the service's own address, or else sets `isAnonymous`. It follows a redirect to a storage
   * host, without the token. Rejects with the code `refused` if the file is gone, forbidden or
   * larger than `bytesMax`.
   */
  async download(
    url: string,
    bytesMax: number,
    options: { readonly isAnonymous?: boolean } = {},
  ): Promise<Upload> {
    // The query is left out, because it may be a signature.
    const name = new URL(url).pathname;
    const chunks: Uint8Array[] = [];
    const read = async ({ headers, body }: Response): Promise<string> => {
      // The services never send an upload as a page, because its scripts would run on their site.
      if (/^text\/html\b/i.test(headers.get('content-type') ?? '')) {
        await body?.cancel();
        throw this.error(
          'refused',
          `sent a web page in place of ${name}: the token may not be able to read it`,
        );
      }
      let size = 0;
      for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) {
        size += chunk.length;
        if (size > bytesMax) {
          throw this.error('refused', `has more than ${bytesMax} bytes in ${name}`);
        }
        chunks.push(chunk);
      }
      return '';
    };
    const reply = await this.#exchange(url, {}, { ...options, read });
    if (reply.status >= 300) throw this.refusal(`the download of ${name}`, reply);
    return { bytes: new Uint8Array(Buffer.concat(chunks)) };
  }

  /**
   * Reads JSON from a web route, without the token. Returns null if the server does not show it to
   * the public.
   */
  async readPublic(url: string): Promise<unknown> {
    try {
      const response = await fetch(url, {
        redirect: 'manual',
        signal: AbortSignal.timeout(TIMEOUT_MS),
      });
      const text = await response.text();
      if (response.status >= 500 || response.status === 429) {
        throw new Error(`status ${response.status}`);
      }
      return response.ok ? (parseJson(text) ?? null) : null;
    } catch (error) {
      throw this.error(
        'unavailable',
        `is unavailable: ${errorMessage((error as Error).cause ?? error)}`,
      );
    }
  }

  refusal(what: string, { status, json }: Pick<Reply, 'status' | 'json'>): ForgeError {
    return this.error('refused', `refused ${what} (${status}): ${describeBody(json)}`);
  }

  /**
   * Creates an error whose message is the service's name followed by `what`. `what` may quote a
   * response, so the token is redacted from it.
   */
  error(code: ForgeError['code'], what: string, retryAfterMs?: number): ForgeError {
    const advice = code === 'token' ? `: put a valid token in ${this.#source.variable}` : '';
    return new ForgeError(
      code,
      `${this.#name} ${what.replaceAll(this.token(), '[token]')}${advice}`,
      retryAfterMs,
    );
  }

  /** Records the fraction of the hourly rate limit that the latest poll of `list` cost. */
  recordPoll(list: string, hourlyShare: number): void {
    this.#hourlyShares.set(list, hourlyShare);
  }

  /**
   * The poll interval at which all recorded polls together use `HOURLY_SHARE_MAX` of the hourly
   * rate limit.
   */
  minimumIntervalMs(): number {
    const share = [...this.#hourlyShares.values()].reduce((sum, each) => sum + each, 0);
    return Math.round((share / HOURLY_SHARE_MAX) * HOUR_MS);
  }

  async #exchange(url: string, init: RequestInit, file?: FileRequest): Promise<Reply> {
    if (Date.now() < this.#pausedUntil) throw this.#rateLimitError();
    const token = this.token();
    const timeout = new AbortController();
    const timer = setTimeout(
      () => timeout.abort(new Error(`no response within ${TIMEOUT_MS / 1000} s`)),
      TIMEOUT_MS,
    );
    let response: Response;
    let hadToken: boolean;
    let text: string;
    try {
      [response, hadToken] = await this.#fetchWithRedirects(
        new URL(url),
        { ...init, signal: timeout.signal },
        token,
        file,
      );
      text = file !== undefined && response.ok ? await file.read(response) : await response.text();
    } catch (error) {
      if (error instanceof ForgeError) throw error;
      const cause = errorMessage((error as Error).cause ?? error) || errorMessage(error);
      throw this.error('unavailable', `cannot be reached: ${cause.replaceAll(token, '[token]')}`);
    } finally {
      clearTimeout(timer);
    }
    const { status, headers } = response;
    if (file !== undefined && (response.ok || GONE_STATUSES.includes(status))) {
      return { status, headers, text, json: null };
    }
    if (!response.ok) text = text.replaceAll(token, '[token]');
    // A file is refused with a page or with XML. A storage host's 401 says nothing about the token.
    const isFileRefused = file !== undefined && [400, 401, 403].includes(status);
    if (isFileRefused && !hadToken) return { status, headers, text, json: null };
    const json = text === '' ? null : parseJson(text);
    return this.#classify({ status, headers, text, json: isFileRefused ? (json ?? null) : json });
  }

  /**
   * Sends a request and follows its redirects. Only a file may be redirected to another origin, and
   * from then on the token is left out. Returns the last response, and whether its request had the
   * token.
   */
  async #fetchWithRedirects(
    first: URL,
    init: RequestInit,
    token: string,
    file?: FileRequest,
  ): Promise<[Response, boolean]> {
    let url = first;
    let hasToken = file?.isAnonymous !== true;
    for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
      const headers = new Headers(init.headers);
      hasToken &&= url.origin === first.origin;
      if (hasToken) headers.set('authorization', this.#authorization(token));
      const response = await fetch(url, { ...init, headers, redirect: 'manual' });
      const location = response.headers.get('location');
      if (response.status < 300 || response.status >= 400 || location === null) {
        return [response, hasToken];
      }
      await response.body?.cancel();
      url = new URL(location, url);
      if (
        url.origin !== first.origin &&
        !(file !== undefined && ['https:', first.protocol].includes(url.protocol))
      ) {
        throw this.error(
          'refused',
          `redirects to ${url.origin}, which does not get the token: check the server's address`,
        );
      }
    }
    throw this.error('unavailable', `redirects more than ${REDIRECTS_MAX} times`);
  }

  /**
   * Throws for a rate limit, a bad token or an outage, and pauses further requests if the service
   * asks for that.
   */
  #classify(reply: Reply): Reply {
    const { status, headers, json } = reply;
    this.serverTimeMs = Date.parse(headers.get('date') ?? '') || Date.now();
    const isLimited =
      status === 429 ||
      graphqlErrors(json).some(({ kind }) => /RATE_?LIMIT/i.test(kind)) ||
      (status === 403 &&
        (headers.has('retry-after') ||
          headers.get('x-ratelimit-remaining') === '0' ||
          /rate limit|abuse detection/i.test(describeBody(json))));
    const waitMs = requestedWaitMs(headers, this.serverTimeMs, isLimited);
    if (isLimited || waitMs !== undefined) {
      const pauseMs = Math.min(
        waitMs ?? PAUSE_MS * 2 ** this.#consecutivePauses++,
        HOUR_MS + PAUSE_MS,
      );
      this.#pausedUntil = Math.max(this.#pausedUntil, Date.now() + pauseMs);
    }
    if (isLimited) throw this.#rateLimitError();
    if (status === 401) throw this.error('token', 'does not accept the token');
    if (status >= 500 || status === 408) {
      throw this.error('unavailable', `is unavailable (${status})`, waitMs);
    }
    if (json === undefined || (status >= 300 && status < 400)) {
      throw this.error(
        'unavailable',
        `sent a response that is not JSON (${status}): check its address, and any proxy before it`,
      );
    }
    this.#consecutivePauses = 0;
    return reply;
  }

  #rateLimitError(): ForgeError {
    const waitMs = Math.max(1, this.#pausedUntil - Date.now());
    return new ForgeError(
      'rate-limit',
      `${this.#name} accepts no requests for ${Math.ceil(waitMs / 1000)} s`,
      waitMs,
    );
  }
}

/**
 * Collects every item of a paged list. `readPage` gets the cursor that the previous page returned;
 * a null cursor ends the list.
 */
export async function collectPages<Item, Cursor>(
  readPage: (
    cursor: Cursor | null,
  ) => Promise<readonly [items: readonly Item[], next: Cursor | null]>,
): Promise<Item[]> {
  const all: Item[] = [];
  for (let pages = 0, cursor: Cursor | null = null; pages < PAGES_MAX; pages++) {
    const [items, next] = await readPage(cursor);
    for (const item of items) all.push(item);
    if (next === null) return all;
    cursor = next;
  }
  throw new ForgeError('refused', `a list has more than ${PAGES_MAX} pages`);
}

/**
 * Extracts the errors from a GraphQL response. `kind` joins the fields in which GitHub and Linear
 * classify an error.
 */
export function graphqlErrors(json: unknown): { kind: string; message: string; path: string }[] {
  type Entry = {
    type?: string;
    message?: string;
    path?: string[];
    extensions?: { code?: string; type?: string };
  } | null;
  const errors = (json as { errors?: unknown } | null | undefined)?.errors;
  return (Array.isArray(errors) ? (errors as Entry[]) : []).map((error) => ({
    kind: [error?.type, error?.extensions?.code, error?.extensions?.type].join(' '),
    message: error?.message ?? JSON.stringify(error),
    path: error?.path?.join('.') ?? '',
  }));
}

/** The service's own error messages in a response body. */
export function describeBody(json: unknown): string {
  const { message } = (json ?? {}) as { message?: string };
  return (
    [message, ...graphqlErrors(json).map((error) => error.message)].filter(Boolean).join('; ') ||
    'no reason given'
  );
}

/** Keeps the tail of a log. A truncated log starts with an ellipsis. */
function logTail(text: string): string {
  return text.length <= LOG_CHARACTERS_MAX
    ? text
    : `…${text.slice(1 - LOG_CHARACTERS_MAX)}`.toWellFormed();
}

async function readLogTail({ body }: Response): Promise<string> {
  let text = '';
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (text.length > 2 * LOG_CHARACTERS_MAX) text = logTail(text);
  }
  return logTail(text);
}

/**
 * How long the response's headers ask the client to wait, if at all. Times are compared with the
 * server's clock, so a wrong local clock does not matter.
 */
function requestedWaitMs(
  headers: Headers,
  serverTimeMs: number,
  isLimited: boolean,
): number | undefined {
  const retryAfter = headers.get('retry-after') ?? '';
  const waits = [
    /^\d+$/.test(retryAfter) ? Number(retryAfter) * 1000 : Date.parse(retryAfter) - serverTimeMs,
  ];
  for (const [quota, exhausted] of Object.entries(QUOTAS)) {
    const remaining = Number(headers.get(`x-ratelimit-${quota}remaining`) ?? NaN);
    const reset = Number(headers.get(`x-ratelimit-${quota}reset`) ?? NaN);
    // GitHub's plain header gives the reset time in seconds, and Linear's headers give it in
    // milliseconds.
    if (remaining <= (isLimited ? exhausted : 0)) {
      waits.push((quota === '' ? reset * 1000 : reset) - serverTimeMs);
    }
  }
  const known = waits.filter(Number.isFinite);
  return known.length === 0 ? undefined : Math.max(1000, ...known);
}
