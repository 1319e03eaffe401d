/** Turns a schema into the validator that a contract uses for its payload or its result. */
import type { TSchema } from 'typebox';
import { copyJson, InvalidDataError } from '../kernel/index.ts';
import { type Checker, checking } from './schema.ts';

/** Validates values of type `T`. `I` is what `parse` accepts besides: `T` before defaults are applied. */
export interface Validator<T = unknown, I = never> {
  /** The JSON Schema of a valid value. */
  readonly schema: TSchema;
  /** Whether the value is valid as it is. */
  check(this: void, value: unknown): value is T;
  /** Why `check` failed: at most ten findings, each `path: message`. */
  explain(this: void, value: unknown): readonly string[];
  /**
   * Returns a validated copy of the value. `what` names the value in errors.
   *
   * @throws InvalidDataError if the value is not JSON or not valid.
   */
  parse(this: void, value: unknown, what?: string): T;
  /** Carries the type `I`. It does not exist at run time. */
  readonly '~input'?: (value: I) => void;
}

export function validatorOf<T, I = never>(owner: string, schema: TSchema): Validator<T, I> {
  let compiled: Checker | null = null;
  const checker = (): Checker => (compiled ??= checking().Compile(schema));
  const check = (value: unknown): value is T => checker().Check(value);
  const explain = (value: unknown): readonly string[] =>
    checker()
      .Errors(value)[1]
      .slice(0, 10)
      .map((error) => `${error.instancePath || '/'}: ${error.message}`);
  const parse = (value: unknown, what = owner): T => {
    const copy = copyJson(value, what);
    if (check(copy)) return copy;
    throw new InvalidDataError(`${what} violates its contract: ${explain(copy).join('; ')}`);
  };
  return { schema, check, explain, parse };
}
