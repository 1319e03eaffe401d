/**
 * Shared code of the external handlers (`command`, `worker`, `http`, `a2a`), which pass a message
 * to another program: their type, the metadata that they send, and how the program's answer becomes
 * a result or emitted messages.
 */
import { hash, randomUUID } from 'node:crypto';
import { parseExactJson } from '../../../core/kernel/exact-json.ts';
import {
  canonicalJson,
  describeValue,
  InvalidDataError,
  InvalidOptionError,
  errorMessage,
  PayloadTooLargeError,
} from '../../../core/kernel/index.ts';
import { truncateAfter } from '../../../core/kernel/truncate.ts';
import { activeTrace } from '../../../platform/tracing/spans.ts';
import { type TraceContext, pickTraceContext } from '../../../core/ports/trace-context.ts';
import type { Contract, Validator } from '../../../core/protocol/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentContext } from '../engine/index.ts';
import type { ExternalResult } from '../keys/external-result.ts';
import type { RequestFields } from '../keys/statement.ts';
import { fleetServices } from '../calls/handler-services.ts';

const EXCERPT_CHARS_MAX = 500;

/**
 * A handler for `agent()` that passes each message to another program. The agent's contracts check
 * what comes back.
 */
export type ExternalHandler = <State, Result>(
  data: unknown,
  ctx: AgentContext<State>,
) => Promise<Result>;

/**
 * Casts a function to an external handler. `handle` must be declared `async`, because that is how
 * an agent is recognised as slow work and gets the default concurrency for it.
 */
export function external(
  handle: (data: unknown, ctx: AgentContext) => Promise<unknown>,
): ExternalHandler {
  return handle as ExternalHandler;
}

export interface Metadata extends TraceContext {
  readonly agent: string;
  readonly contract: string;
  readonly messageId: string;
  readonly correlation: string;
  readonly idempotencyKey: string;
  readonly attempt: number;
}

export function attemptMetadata({
  runtime,
  message,
  idempotencyKey,
  attempt,
}: AgentContext): Metadata {
  return {
    agent: runtime.name,
    contract: message.type,
    messageId: message.id,
    correlation: message.correlation,
    idempotencyKey,
    attempt,
    ...traceFor(message),
  };
}

/**
 * The W3C trace context to use as the parent of the other program's spans: the active span's or, if
 * this process does not trace, the message's.
 */
export function traceFor(message: AgentContext['message']): TraceContext {
  const active = activeTrace();
  return active.traceparent === undefined ? pickTraceContext(message) : active;
}

/** Asks another program to sign its result with its own key. */
export interface SignatureRequest {
  readonly fields: RequestFields;
  /** Rejects if the signature is wrong, or is missing although the agent has a key. */
  accept(label: string, signed: ExternalResult['signed']): Promise<void>;
}

/**
 * Returns null where no key registry runs, as in a simulation. `isPerNode` means that each node
 * starts its own program.
 */
export function requestSignature(
  data: unknown,
  ctx: AgentContext,
  isPerNode: boolean,
): SignatureRequest | null {
  const services = fleetServices(ctx);
  if (services?.mesh?.acceptResult === undefined) return null;
  const { name: fleet, partition = 0, mesh } = services;
  const salt = randomUUID();
  const fields = {
    fleet,
    salt,
    digest: hash('sha256', salt + canonicalJson(JSON.parse(JSON.stringify(data ?? null)))),
  };
  const request = {
    agent: ctx.runtime.name,
    partition,
    isPerNode,
    sentAt: Date.now(),
    context: { ...fields, id: ctx.message.id, contract: ctx.message.type },
  };
  return {
    fields,
    accept: (label, signed) => ctx.busy(mesh.acceptResult!({ ...request, label, signed })),
  };
}

/** The schema of the result that the caller of this message expects, if there is one. */
export function expectedResultSchema({ runtime, message }: AgentContext): Validator | null {
  return runtime.offers.find(({ type }) => type === message.type)?.result ?? null;
}

/** The outputs that the agent declares, without those that its fleet adds for itself. */
export function declaredOutputs({ runtime }: AgentContext): readonly Contract[] {
  return runtime.outputs.filter(({ domain }) => domain !== 'skein');
}

/** Whether anything uses the answer to this message. If not, it need not be JSON. */
export function expectsAnswer(ctx: AgentContext): boolean {
  return expectedResultSchema(ctx) !== null || declaredOutputs(ctx).length > 0;
}

/**
 * Parses an answer as JSON. Blank output means no answer. `label` names the other program in
 * errors.
 */
export function parseAnswer(label: string, bytes: Uint8Array): unknown {
  let text = '';
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return text.trim() === '' ? undefined : parseExactJson(text);
  } catch (error) {
    throw new NonRetryableError(
      `${label} did not answer with JSON (${errorMessage(error)}): ${excerpt(text)}`,
    );
  }
}

/**
 * Applies the program's answer, in one of three ways:
 * - If the message is a call, the answer is returned as the call's result.
 * - Otherwise, if the agent has one output contract, the answer is emitted as that contract's data.
 * - With several output contracts, the answer must be one or more `{ contract, data }` objects,
 *   which are emitted.
 */
export function applyAnswer(label: string, answer: unknown, ctx: AgentContext): unknown {
  if (expectedResultSchema(ctx) !== null) return checkResult(label, answer, ctx);
  const outputs = declaredOutputs(ctx);
  if (answer === undefined || answer === null || outputs.length === 0) return undefined;
  const messages =
    outputs.length === 1 ? [{ contract: outputs[0]!.type, data: answer }] : [answer].flat();
  for (const one of messages) {
    const { contract, data } = (one ?? {}) as {
      readonly contract?: unknown;
      readonly data?: unknown;
    };
    emitOutput(label, contract, data, ctx);
  }
  return undefined;
}

export function checkResult(label: string, result: unknown, ctx: AgentContext): unknown {
  const expected = expectedResultSchema(ctx);
  if (expected === null) return result;
  if (result === undefined) {
    throw new NonRetryableError(`${label} gave no result for ${ctx.message.type}`);
  }
  withNonRetryableValidation(() => expected.parse(result, `the result of ${label}`));
  return result;
}

export function emitOutput(label: string, type: unknown, data: unknown, ctx: AgentContext): void {
  const contract = requireContract(
    declaredOutputs(ctx),
    type,
    `${label} emitted`,
    `the outputs of ${ctx.runtime.name}`,
  );
  withNonRetryableValidation(() => ctx.emit(contract, data));
}

export function requireContract(
  contracts: readonly Contract[],
  type: unknown,
  action: string,
  list: string,
): Contract {
  const contract = contracts.find((one) => one.type === type);
  if (contract !== undefined) return contract;
  const known = contracts.map((one) => one.type).join(', ') || 'none';
  throw new NonRetryableError(
    `${action} a message whose "contract" is ${describeValue(type)}, which is not in ${list} (${known})`,
  );
}

/**
 * Runs `act`, and makes a validation error non-retryable. Another attempt would repeat the
 * program's side effects only to get the same invalid answer.
 */
export function withNonRetryableValidation<T>(act: () => T): T {
  try {
    return act();
  } catch (error) {
    const isInvalid = [InvalidDataError, InvalidOptionError, PayloadTooLargeError].some(
      (kind) => error instanceof kind,
    );
    throw isInvalid ? new NonRetryableError(errorMessage(error), { cause: error }) : error;
  }
}

/** The start of another program's text, for an error message. */
export function excerpt(text: string): string {
  const trimmed = text.trim();
  return truncateAfter(trimmed, EXCERPT_CHARS_MAX);
}
