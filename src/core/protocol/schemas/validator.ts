/**
 * Turns a schema into the validator that a contract uses for its data or its result. The schema is
 * either JSON Schema or a Standard Schema, the common interface of libraries such as Zod and
 * Valibot.
 */
import type { TSchema } from 'typebox';
import {
  copyJson,
  InvalidDataError,
  InvalidOptionError,
  isPlainObject,
  errorMessage,
  jsonPointer,
} from '../../kernel/index.ts';
import { truncateAfter } from '../../kernel/truncate.ts';
import { toFieldErrors } from './field-errors.ts';
import { type Checker, validatorLibrary } from './schema.ts';
import { findSchemaMistake } from './schema-mistakes.ts';
import {
  describeStandard,
  type Finding,
  FINDINGS_MAX,
  isStandardSchema,
  type StandardSchema,
  validateStandard,
} from './standard-schema.ts';

/**
 * Validates values of type `T`. Callers may also pass the type `I`, which is `T` before the
 * schema's defaults are applied.
 */
export interface Validator<T = unknown, I = never> {
  /**
   * The JSON Schema of a valid value. It leaves out refinements (custom validation functions),
   * which are still enforced.
   */
  readonly schema: TSchema;
  /** Whether the value is valid as it is, without applying defaults. Never throws. */
  check(this: void, value: unknown): value is T;
  /** Why `check` failed: at most ten findings, each `path: message`. */
  explain(this: void, value: unknown): readonly string[];
  /**
   * Returns a validated copy of the value, as the schema's library outputs it. `what` names the
   * value in errors.
   *
   * @throws InvalidDataError if the value is not JSON or not valid.
   * @throws PayloadTooLargeError if it is larger than 16 MiB.
   */
  parse(this: void, value: unknown, what?: string): T;
  /**
   * @internal The value wraps an output or a queued message that was already accepted. So `parse`
   *   alone limits its size, and it does not wait for room in the queues.
   */
  readonly wrapsOutput?: true;
  /** Carries the type `I`. It does not exist at run time. */
  readonly '~input'?: (value: I) => void;
}

const MESSAGE_CHARS_MAX = 300; // per finding; libraries quote the value, which may have megabytes

/**
 * Builds the validator of a Standard Schema or a JSON Schema. `owner` names it in errors.
 *
 * @throws InvalidOptionError if the schema cannot be enforced.
 */
export function createValidator<T, I = never>(owner: string, schema: unknown): Validator<T, I> {
  let mistake: string | null;
  try {
    if (isStandardSchema(schema)) return standardValidator(owner, schema);
    mistake = findSchemaMistake(schema);
    // Throws if the schema cannot be serialized for hashing.
    if (mistake === null) JSON.stringify(schema);
  } catch (error) {
    if (error instanceof InvalidOptionError) throw error;
    mistake = errorMessage(error);
  }
  if (mistake !== null) throw new InvalidOptionError(`${owner}: invalid schema: ${mistake}`);
  return jsonSchemaValidator(owner, schema as TSchema);
}

/** A validator that is compiled on first use. The schema is not checked for mistakes. */
export function jsonSchemaValidator<T, I = never>(owner: string, schema: TSchema): Validator<T, I> {
  let compiled: Checker | null = null;
  const checker = (): Checker => (compiled ??= validatorLibrary().Compile(schema));
  const check = (value: unknown): value is T => {
    const ready = checker();
    try {
      return ready.Check(value);
    } catch {
      return false;
    }
  };
  const findings = (value: unknown): readonly Finding[] => {
    try {
      const errors = checker().Errors(value)[1].slice(0, FINDINGS_MAX);
      // One field can have several errors, so the first finding carries the fields of all.
      return errors.map(({ instancePath, message }, i) => ({
        path: instancePath || '/',
        message,
        fields: i === 0 ? toFieldErrors(errors) : [],
      }));
    } catch (error) {
      return [{ path: '/', message: `validation threw: ${errorMessage(error)}` }];
    }
  };
  const parse = (value: unknown, what = owner): T => {
    const copy = copyJson(value, what);
    if (check(copy)) return copy;
    throw violation(what, findings(copy));
  };
  return { schema, check, explain: (value) => findings(value).map(formatFinding), parse };
}

/**
 * Builds the validator of a Standard Schema. Such a schema can transform a value, for example by
 * filling in defaults. `parse` applies the transform, and its output is what gets sent and stored.
 * Receivers validate that output with `check`, which never transforms. A value therefore passes
 * `check` only if the schema accepts it and leaves it unchanged.
 */
function standardValidator<T, I>(owner: string, standard: StandardSchema): Validator<T, I> {
  const schema = describeStandard(owner, standard);
  const findings = (value: unknown): readonly Finding[] => {
    try {
      const copy = copyJson(value, 'the value'); // some libraries change their input
      const result = validateStandard(standard, copy);
      if (result.findings !== undefined) return result.findings;
      const changed = findChange(value, result.value);
      return changed === null
        ? []
        : [
            {
              path: jsonPointer(changed),
              message: 'the schema would fill in or change this value',
            },
          ];
    } catch (error) {
      return [
        {
          path: error instanceof InvalidDataError ? error.path : '/',
          message: errorMessage(error),
        },
      ];
    }
  };
  const parse = (value: unknown, what = owner): T => {
    const result = validateStandard(standard, copyJson(value, what));
    if (result.findings !== undefined) throw violation(what, result.findings);
    const output = copyJson(result.value, `what the schema makes of ${what}`);
    const [outputProblem] = findings(output);
    if (outputProblem === undefined) return output as T;
    const problem = `the schema transforms ${what} into a value that it does not accept unchanged (${formatFinding(outputProblem)})`;
    throw new InvalidDataError(`${problem}; move the transform to the handler`, {
      path: outputProblem.path,
    });
  };
  const check = (value: unknown): value is T => findings(value).length === 0;
  return { schema, check, explain: (value) => findings(value).map(formatFinding), parse };
}

/**
 * Returns the path of the first value that `output` adds to or changes in `input`, or null if there
 * is none. Dropped fields do not count.
 */
function findChange(input: unknown, output: unknown): string[] | null {
  if (input === output) return null;
  const hasSameShape = Array.isArray(output)
    ? Array.isArray(input) && input.length === output.length
    : isPlainObject(output) && isPlainObject(input);
  if (!hasSameShape) return [];
  const given = input as Readonly<Record<string, unknown>>;
  for (const [key, field] of Object.entries(output as object)) {
    const inner = findChange(Object.hasOwn(given, key) ? given[key] : undefined, field);
    if (inner !== null) return [key, ...inner];
  }
  return null;
}

const violations = new WeakSet<object>();

/**
 * Whether `parse` threw this error because of the value, and not because of the schema, as for an
 * unsupported transform.
 */
export function isViolation(error: unknown): boolean {
  return violations.has(error as object);
}

function violation(what: string, findings: readonly Finding[]): InvalidDataError {
  const message = `${what} violates its contract: ${findings.map(formatFinding).join('; ')}`;
  const fields = findings
    .flatMap((finding) => finding.fields ?? [{ path: finding.path, problem: finding.message }])
    .slice(0, FINDINGS_MAX)
    .map(({ path, problem }) => ({
      path: truncateAfter(path, MESSAGE_CHARS_MAX),
      problem: truncateAfter(problem, MESSAGE_CHARS_MAX),
    }));
  const error = new InvalidDataError(message, { path: findings[0]?.path ?? '/', fields });
  violations.add(error);
  return error;
}

function formatFinding({ path, message }: Finding): string {
  const text = `${path}: ${message}`;
  return truncateAfter(text, MESSAGE_CHARS_MAX);
}
