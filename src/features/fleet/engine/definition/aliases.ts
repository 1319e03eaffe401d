/** Resolves options that have both a current and a deprecated name. */
import { isDeepStrictEqual } from 'node:util';
import { InvalidOptionError } from '../../../../core/kernel/index.ts';

/** The value given under either name. Throws `InvalidOptionError`, naming `owner`, if both are given and differ. */
export function eitherName<O extends object, A extends keyof O & string, B extends keyof O & string>(
  owner: string,
  options: O,
  name: A,
  deprecated: B,
): O[A] | O[B] {
  const value = options[name];
  const old = options[deprecated];
  if (value === undefined) return old;
  if (old !== undefined && !isDeepStrictEqual(value, old)) {
    throw new InvalidOptionError(
      `${owner}: "${name}" and its deprecated alias "${deprecated}" have different values; remove "${deprecated}"`,
    );
  }
  return value;
}
