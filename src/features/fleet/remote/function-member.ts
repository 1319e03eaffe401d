/**
 * `functionMember`: a member of the mesh as a `fetch` handler, which keeps nothing between
 * requests.
 */
import { PAYLOAD_BYTES_MAX } from '../../../core/kernel/copy.ts';
import { errorMessage } from '../../../core/kernel/errors.ts';
import { checkOptions, is, type OptionRules } from '../../../core/kernel/options.ts';
import { checkDeclaration, JOIN_RULES } from '../mesh/members/join-options.ts';
import { aContract } from './connect.ts';
import { ActContext, describeFailure, type Operation } from './context.ts';
import {
  ERROR_HEADER,
  type FunctionCall,
  type FunctionReply,
  type FunctionSpend,
  REQUEST_PREFIX,
  SIGNATURE_HEADER,
} from './function-wire.ts';
import { addSpend } from './pending-spend.ts';
import type { FunctionMemberOptions, MemberContract } from './types.ts';
import { acceptAnswer, contractType, declaration, lazyPayload } from './work.ts';

const AGE_MS_MAX = 60_000;
/** A payload, what was prepared, and the other fields. */
const REQUEST_BYTES_MAX = 2 * PAYLOAD_BYTES_MAX + 65_536;

// The rule does not print the value, which may be the secret by mistake.
const isPublicKey = (key: unknown): boolean =>
  typeof key === 'string' && /^[A-Za-z0-9+/]{43}=$/.test(key);
const { timeoutMs: _timeoutMs, onError: _onError, ...HANDLER_RULES } = JOIN_RULES;
const RULES: OptionRules<FunctionMemberOptions> = {
  name: is.required(is.text),
  fleetKey: is.required((value, name) =>
    [value].flat().length > 0 && [value].flat().every(isPublicKey)
      ? null
      : `"${name}" must be a key from skein mesh public-key`,
  ),
  labels: is.recordOf(is.string),
  actions: is.listOf(aContract),
  offers: is.listOf(aContract),
  ...HANDLER_RULES,
};

/**
 * Makes a serverless function a member of a fleet's mesh, once `mesh.register` has its URL. The
 * handler answers 401 unless the fleet has signed the request for this member within the last
 * minute. It keeps no commit log, so `commit` must deduplicate by `ctx.idempotencyKey`. What
 * `prepare` returns must be JSON.
 *
 * @throws InvalidOptionError for an invalid option.
 * @example
 * export default { fetch: functionMember({ name: 'cdn', fleetKey, actions: ['app.event.switch.v1'], commit }) };
 */
export function functionMember<
  const A extends readonly MemberContract[] = readonly [],
  const F extends readonly MemberContract[] = readonly [],
  P = undefined,
>(given: FunctionMemberOptions<A, F, P>): (request: Request) => Promise<Response> {
  checkOptions<FunctionMemberOptions>('functionMember', given, RULES);
  const options = { ...given } as unknown as FunctionMemberOptions;
  checkDeclaration('functionMember', { ...options, members: [options.name] });
  return async (request) => {
    const call = await authenticate(request, options);
    if (typeof call === 'string') {
      return new Response(call, { status: 401, headers: { [ERROR_HEADER]: call } });
    }
    return streamResponse(async (write) => {
      const receivedAt = Date.now();
      const result = await perform(call, options, request, (report) => {
        const spent = { tokens: 0, usd: 0 };
        addSpend(spent, report);
        write([spent.tokens, spent.usd]);
      });
      write({ ...result, receivedAt, repliedAt: Date.now() });
    });
  };
}

/** Resolves at the first line that `produce` writes. The body ends when `produce` does. */
function streamResponse(
  produce: (write: (line: FunctionSpend | FunctionReply) => void) => Promise<void>,
): Promise<Response> {
  const { readable, writable } = new TextEncoderStream();
  const writer = writable.getWriter();
  const response = new Response(readable, {
    headers: { 'content-type': 'application/x-ndjson', 'cache-control': 'no-transform' },
  });
  return new Promise((resolve, reject) => {
    // A write fails only if the node has closed the request, or the reply has been sent.
    produce((line) => {
      writer.write(`${JSON.stringify(line)}\n`).catch(() => {});
      resolve(response);
    })
      .catch(reject)
      .then(() => writer.close())
      .catch(() => {});
  });
}

/** Returns the call, or why it is refused. */
async function authenticate(
  request: Request,
  { name, fleetKey }: FunctionMemberOptions,
): Promise<FunctionCall | string> {
  const signature = request.headers.get(SIGNATURE_HEADER) ?? '';
  if (request.body === null || !/^[A-Za-z0-9+/]{86}==$/.test(signature)) {
    return 'the request is not signed';
  }
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  let bytes = 0;
  for await (const chunk of request.body as AsyncIterable<Uint8Array<ArrayBuffer>>) {
    bytes += chunk.length;
    if (bytes > REQUEST_BYTES_MAX) return `the request exceeds ${REQUEST_BYTES_MAX} bytes`;
    chunks.push(chunk);
  }
  const signed = await new Blob([REQUEST_PREFIX, ...chunks]).arrayBuffer();
  const checks = [fleetKey].flat().map(async (text) => {
    const key = await crypto.subtle.importKey('raw', fromBase64(text), 'Ed25519', false, [
      'verify',
    ]);
    return crypto.subtle.verify('Ed25519', key, fromBase64(signature), signed);
  });
  if (!(await Promise.all(checks)).includes(true)) {
    return 'the signature does not match fleetKey: see skein mesh public-key';
  }
  const text = new TextDecoder().decode(signed).slice(REQUEST_PREFIX.length);
  const call = JSON.parse(text) as FunctionCall & {
    readonly member: string;
    readonly sentAt: number;
  };
  if (call.member !== name) return 'the request is for another member';
  return Math.abs(Date.now() - call.sentAt) <= AGE_MS_MAX
    ? call
    : 'the request is stale, or the clocks differ by over a minute';
}

async function perform(
  call: FunctionCall,
  options: FunctionMemberOptions,
  request: Request,
  spend: Operation['spend'],
): Promise<Pick<FunctionReply, 'line' | 'prepared'>> {
  if (call.type === 'describe') return { line: { type: 'join', ...declaration(options) } };
  const { type, id, contract, at = null } = call;
  const ctx = new ActContext(
    options.name,
    { type: contract, id, spend, localTime: () => at },
    request,
  );
  const contracts = (type === 'ask' ? options.offers : options.actions) ?? [];
  let calledAt: number | undefined;
  try {
    if (!contracts.map(contractType).includes(contract)) {
      throw new Error(`it no longer handles ${contract}: register it again`);
    }
    const payload = lazyPayload(contracts, contract, call.payload)();
    switch (type) {
      case 'ask':
        return {
          line: {
            type: 'answer',
            value: acceptAnswer((await options.answer!(payload, ctx)) ?? null, 'the answer'),
          },
        };
      case 'prepare': {
        const value = await options.prepare?.(payload, ctx);
        return {
          line: { type: 'prepared' },
          prepared: value === undefined ? value : acceptAnswer(value, 'the result of prepare'),
        };
      }
      case 'abort':
        await options.abort?.(payload, call.prepared, ctx);
        return { line: { type: 'aborted' } };
      case 'commit':
        if (Date.now() > at!) return { line: { type: 'missed' } };
        while (Date.now() < at!) {
          await new Promise((resolve) => setTimeout(resolve, Math.ceil(at! - Date.now())));
        }
        calledAt = Date.now();
        await options.commit!(payload, call.prepared, ctx);
        return { line: { type: 'committed', at: calledAt } };
    }
  } catch (error) {
    if (type === 'ask') return { line: { type: 'answer', error: errorMessage(error) } };
    return { line: { type: 'failed', at: calledAt, ...describeFailure(error) } };
  }
}

function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}
