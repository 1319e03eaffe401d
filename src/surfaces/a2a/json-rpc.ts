/**
 * Serves the JSON-RPC calls of the Agent2Agent (A2A) protocol over HTTP. The A2A SDK's transport
 * handler parses the calls, and streamed answers become server-sent events.
 */
import type { IncomingMessage } from 'node:http';
import type { A2ARequestHandler } from '@a2a-js/sdk/server';
import type { HttpBindings } from '@hono/node-server';
import type { Context } from 'hono';
import { parseJson } from '../../core/kernel/parse-json.ts';
import { findInexactNumber } from '../../core/kernel/exact-json.ts';
import type { Caller } from './fleet-tasks.ts';

type Sdk = typeof import('@a2a-js/sdk') &
  typeof import('@a2a-js/sdk/errors') &
  typeof import('@a2a-js/sdk/server');
type Http = Context<{ Bindings: HttpBindings }>;
type RpcError = { readonly code: number; readonly message: string };

const BODY_BYTES_MAX = 2 ** 20;
const PARSE_ERROR = -32_700;
const INVALID_REQUEST = -32_600;
const INVALID_PARAMS = -32_602;
const INTERNAL_ERROR = -32_603;

/** The JSON-RPC body for an HTTP error that occurs before the call is parsed. */
export function refusal(status: number, message: string): object {
  return errorResponse(null, { code: status < 500 ? INVALID_REQUEST : INTERNAL_ERROR, message });
}

export function jsonRpcEndpoint(
  sdk: Sdk,
  handler: A2ARequestHandler,
): (http: Http) => Promise<Response> {
  const transport = new sdk.JsonRpcTransportHandler(handler);
  const failed = (id: unknown, error: unknown): ReturnType<typeof errorResponse> =>
    errorResponse(id, sdk.JsonRpcTransportHandler.mapToJSONRPCError(error));

  /**
   * Converts events to a server-sent event stream. It reads to the end even if the client
   * disconnects or stalls, because the SDK stores a task's progress as its events are read.
   */
  function eventStream(
    id: unknown,
    first: IteratorResult<unknown>,
    rest: AsyncIterator<unknown>,
  ): ReadableStream<Uint8Array> {
    let isOpen = true;
    return new ReadableStream({
      async start(controller) {
        const send = (text: string): void => void (isOpen && controller.enqueue(Buffer.from(text)));
        try {
          for (let next = first; next.done !== true; next = await rest.next()) {
            send(sdk.formatSSEEvent(next.value));
          }
        } catch (error) {
          send(sdk.formatSSEErrorEvent(failed(id, error)));
        }
        if (isOpen) controller.close();
      },
      cancel: () => void (isOpen = false),
    });
  }

  return async (http) => {
    const type = http.req.header('content-type') ?? 'application/json';
    if (!/^application\/json\s*(?:;|$)/i.test(type)) {
      return http.json(
        failed(
          null,
          new sdk.ContentTypeNotSupportedError(
            `the content type "${type}" is not application/json`,
          ),
        ),
      );
    }
    const body = await readBody(http.env.incoming);
    if (body === null) {
      return http.json(refusal(413, `the request body exceeds ${BODY_BYTES_MAX} bytes`), 413);
    }
    const call = parseJson(body, null) as Record<string, unknown> | null;
    if (call === null || typeof call !== 'object') {
      return http.json(
        errorResponse(null, { code: PARSE_ERROR, message: 'the request is not a JSON object' }),
      );
    }
    const inexact = findInexactNumber(body);
    if (inexact !== null) {
      return http.json(errorResponse(call['id'], { code: INVALID_PARAMS, message: inexact }));
    }
    try {
      const context = sdk.defaultServerCallContextBuilder({
        extensions: sdk.Extensions.parseServiceParameter(
          http.req.header(sdk.HTTP_EXTENSION_HEADER),
        ),
        user: buildCaller(http.env),
        headers: http.env.incoming.headers,
        requestedVersion: http.req.header(sdk.A2A_VERSION_HEADER) ?? '',
      });
      sdk.validateVersion(context.requestedVersion, await handler.getAgentCard(), 'JSONRPC');
      const answer = await transport.handle(call, context);
      if (!(Symbol.asyncIterator in answer)) return http.json(answer);
      // The first event is awaited before the stream starts, so that an early error is returned as
      // an ordinary JSON response.
      return http.body(eventStream(call['id'], await answer.next(), answer), 200, sdk.SSE_HEADERS);
    } catch (error) {
      return http.json(failed(call['id'], error));
    }
  };
}

/** Reads the request body, or returns null if it is too large. */
async function readBody(request: IncomingMessage): Promise<string | null> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    if ((bytes += part.length) > BODY_BYTES_MAX) return null;
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}

function errorResponse(
  id: unknown,
  error: RpcError,
): { readonly jsonrpc: '2.0'; readonly id: unknown; readonly error: RpcError } {
  return { jsonrpc: '2.0', id: id ?? null, error };
}

/**
 * Builds the SDK's user object, which carries the request's headers and a disconnect signal. All
 * clients share one token, so none has a name.
 */
function buildCaller({ incoming, outgoing }: HttpBindings): Caller {
  const disconnected = new AbortController();
  if (outgoing.destroyed) disconnected.abort();
  outgoing.once('close', () => disconnected.abort());
  return {
    isAuthenticated: false,
    userName: '',
    headers: incoming.headers,
    signal: disconnected.signal,
  };
}
