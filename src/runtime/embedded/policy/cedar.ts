/**
 * Wraps the Cedar engine (cedar-wasm) for authoring and checking policies: parsing, schema
 * validation, conversion to Cedar's JSON form, and reference decisions against which Skein's
 * compiled policies are tested. Runtime decisions never use it. It is loaded on first use, which
 * costs about 50 ms and 20 MB.
 */
import { createRequire } from 'node:module';
import type * as Cedar from '@cedar-policy/cedar-wasm/nodejs';
import { markLongs, unmarkLongs } from './exact-longs.ts';

export interface CedarProblem {
  /** The id of the policy with the problem, or `*` if it is not tied to one policy. */
  readonly policy: string;
  readonly message: string;
  readonly help: string | null;
  /** 1-based, or null if the engine reports no location. */
  readonly line: number | null;
}

export interface CedarPolicy {
  /** From `@id`, or `policy0`, `policy1`, ... in the order of the text. */
  readonly id: string;
  readonly text: string;
  readonly json: unknown;
}

export type ParsedPolicies =
  | { readonly ok: true; readonly policies: readonly CedarPolicy[] }
  | { readonly ok: false; readonly problems: readonly CedarProblem[] };

/**
 * An authorization request in Cedar's JSON form. Integers (Cedar's `Long`) must be within ±2^53.
 */
export interface CedarRequest {
  readonly principal: { readonly type: string; readonly id: string };
  readonly action: { readonly type: string; readonly id: string };
  readonly resource: { readonly type: string; readonly id: string };
  readonly context: Readonly<Record<string, unknown>>;
  readonly entities: readonly unknown[];
}

export type CedarAnswer =
  | {
      readonly ok: true;
      readonly decision: 'allow' | 'deny';
      readonly reasons: readonly string[];
      readonly errors: readonly { readonly policy: string; readonly message: string }[];
    }
  /**
   * The request was invalid, for example because of a float, a duplicate entity or a context that
   * violates the schema.
   */
  | { readonly ok: false; readonly message: string };

export interface CedarEngine {
  readonly version: string;
  parse(text: string): ParsedPolicies;
  /** Validates strictly against a schema, given as text or JSON. Warnings count as problems too. */
  validate(policies: readonly CedarPolicy[], schema: string | object): readonly CedarProblem[];
  /** Converts a schema to Cedar's JSON form, or returns its problems. */
  schemaJson(
    schema: string,
  ):
    | { readonly ok: true; readonly json: unknown }
    | { readonly ok: false; readonly problems: readonly CedarProblem[] };
  /** Validates entities against a schema in JSON form. Returns an empty array if they are valid. */
  checkEntities(entities: unknown, schema: unknown): readonly CedarProblem[];
  /**
   * Returns a function that decides requests with Cedar's own evaluator, as a reference for tests.
   * The policies are parsed once, and a decision takes about 100 us. If `schema` (in JSON form) is
   * given, the engine reads entities and context by their declared types, and takes the actions
   * from the schema.
   */
  reference(
    policies: readonly CedarPolicy[],
    schema?: unknown,
  ): (request: CedarRequest) => CedarAnswer;
}

let engine: CedarEngine | null = null;
/** Counts the policy sets that were preparsed, to give each a unique id in the engine. */
let preparsedSetCount = 0;

export function cedarEngine(): CedarEngine {
  engine ??= create(
    createRequire(import.meta.url)('@cedar-policy/cedar-wasm/nodejs') as typeof Cedar,
  );
  return engine;
}

function create(cedar: typeof Cedar): CedarEngine {
  return {
    version: cedar.getCedarVersion(),
    parse: (text) => parse(cedar, text),
    validate: (policies, schema) => {
      const answer = cedar.validate({
        schema: schema as Cedar.Schema,
        policies: toPolicySet(policies),
        validationSettings: { mode: 'strict' },
      });
      if (answer.type === 'failure') return toProblems(answer.errors);
      return [...answer.validationErrors, ...answer.validationWarnings].map(({ policyId, error }) =>
        toProblem(error, policyId),
      );
    },
    schemaJson: (schema) => {
      const answer = cedar.schemaToJson(schema);
      return answer.type === 'success'
        ? { ok: true, json: answer.json }
        : { ok: false, problems: toProblems(answer.errors, schema) };
    },
    checkEntities: (entities, schema) => {
      try {
        const answer = cedar.checkParseEntities({
          entities: entities as Cedar.Entities,
          schema: schema as Cedar.Schema,
        });
        return answer.type === 'failure' ? toProblems(answer.errors) : [];
      } catch (error) {
        return [
          {
            policy: '*',
            message: error instanceof Error ? error.message : String(error),
            help: null,
            line: null,
          },
        ];
      }
    },
    reference: (policies, schema) => {
      const id = `set-${preparsedSetCount++}`;
      const answer = cedar.preparsePolicySet(id, toPolicySet(policies));
      if (answer.type === 'failure') {
        throw new Error(`previously parsed policies no longer parse: ${answer.errors[0]?.message}`);
      }
      if (schema === undefined) {
        return (request) => authorize(cedar, { preparsedPolicySetId: id }, request);
      }
      const parsed = cedar.preparseSchema(id, schema as Cedar.Schema);
      if (parsed.type === 'failure') {
        throw new Error(`the schema cannot be prepared: ${parsed.errors[0]?.message}`);
      }
      return (request) =>
        authorize(
          cedar,
          { preparsedPolicySetId: id, preparsedSchemaName: id, validateRequest: false },
          request,
        );
    },
  };
}

function parse(cedar: typeof Cedar, text: string): ParsedPolicies {
  // The engine loses a field named `__proto__` when it builds JavaScript objects, which would
  // change the policy's meaning.
  if (text.includes('__proto__')) return parseFailure('*', '__proto__ cannot be named in a policy');
  const parsed = cedar.checkParsePolicySet({ staticPolicies: text });
  if (parsed.type === 'failure') return { ok: false, problems: toProblems(parsed.errors, text) };
  // JavaScript would round integers beyond 2^53. So the JSON form is built from a copy of the text
  // in which `markLongs` has replaced them with placeholders, and `unmarkLongs` puts their digits
  // back. Each policy keeps its original text.
  const marked = markLongs(text);
  const texts = splitPolicies(cedar, text);
  const markedTexts = splitPolicies(cedar, marked.text);
  if (typeof texts === 'string' || typeof markedTexts === 'string') {
    return parseFailure('*', typeof texts === 'string' ? texts : String(markedTexts));
  }
  const policies: CedarPolicy[] = [];
  for (const [i, part] of markedTexts.entries()) {
    const answer = cedar.policyToJson(part);
    if (answer.type === 'failure') return { ok: false, problems: toProblems(answer.errors) };
    const id = answer.json.annotations?.['id'] ?? `policy${i}`;
    if (policies.some((each) => each.id === id)) {
      return parseFailure(id, `two policies have the id ${id}`);
    }
    policies.push({ id, text: texts[i]!, json: unmarkLongs(answer.json, marked.mark) });
  }
  return { ok: true, policies };
}

/**
 * Splits a text into policies in source order (the engine sorts policy10 before policy2). Returns a
 * string on error.
 */
function splitPolicies(cedar: typeof Cedar, text: string): readonly string[] | string {
  const parts = cedar.policySetTextToParts(text);
  if (parts.type === 'failure') return parts.errors.map((each) => each.message).join('; ');
  if (parts.policy_templates.length > 0) {
    return 'templates are not supported: write one policy for each link';
  }
  // Where to continue searching for each policy text, so that identical policies get different
  // positions.
  const searchFrom = new Map<string, number>();
  const positions = parts.policies.map((part) => {
    const at = text.indexOf(part, searchFrom.get(part) ?? 0);
    searchFrom.set(part, at + part.length);
    return { part, at };
  });
  if (positions.some(({ at }) => at === -1)) {
    return 'the Cedar engine returned different policy text than it was given';
  }
  return positions.toSorted((a, b) => a.at - b.at).map(({ part }) => part);
}

function toPolicySet(policies: readonly CedarPolicy[]): Cedar.PolicySet {
  return { staticPolicies: Object.fromEntries(policies.map(({ id, text }) => [id, text])) };
}

type Prepared = Pick<
  Cedar.StatefulAuthorizationCall,
  'preparsedPolicySetId' | 'preparsedSchemaName' | 'validateRequest'
>;

function authorize(cedar: typeof Cedar, names: Prepared, request: CedarRequest): CedarAnswer {
  const { principal, action, resource, context, entities } = request;
  let answer: Cedar.AuthorizationAnswer;
  try {
    answer = cedar.statefulIsAuthorized({
      principal,
      action,
      resource,
      context: context as Cedar.Context,
      entities: entities as Cedar.Entities,
      ...names,
    });
  } catch (error) {
    return { ok: false, message: error instanceof Error ? error.message : String(error) };
  }
  if (answer.type === 'failure') {
    return { ok: false, message: answer.errors.map((each) => each.message).join('; ') };
  }
  const { decision, diagnostics } = answer.response;
  const errors = diagnostics.errors.map(({ policyId, error }) => ({
    policy: policyId,
    message: error.message,
  }));
  return { ok: true, decision, reasons: diagnostics.reason, errors };
}

const parseFailure = (policy: string, message: string): ParsedPolicies => ({
  ok: false,
  problems: [{ policy, message, help: null, line: null }],
});

function toProblems(
  errors: readonly Cedar.DetailedError[],
  text?: string,
): readonly CedarProblem[] {
  return errors.map((each) => toProblem(each, '*', text));
}

function toProblem(error: Cedar.DetailedError, policy: string, text?: string): CedarProblem {
  const start = error.sourceLocations?.[0]?.start;
  const line =
    start === undefined || text === undefined
      ? null
      : Buffer.from(text).subarray(0, start).toString().split('\n').length;
  return { policy, message: error.message, help: error.help, line };
}
