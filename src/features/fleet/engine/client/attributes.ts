/** Validates the searchable attributes of a message. */
import {
  checkArgument,
  describeValue,
  InvalidOptionError,
  is,
  isPlainObject,
  type OptionRule,
} from '../../../../core/kernel/index.ts';
import { type Attributes, ATTRIBUTES_MAX } from '../core/index.ts';

const NAME = /^[A-Za-z][\w.-]{0,63}$/;
const VALUE_CHARS_MAX = 256;

/** Null removes an attribute, and undefined leaves it as it is. */
export type AttributeChanges = Readonly<Record<string, Attributes[string] | null | undefined>>;

const isValue = (value: unknown): boolean =>
  typeof value === 'string'
    ? value.length <= VALUE_CHARS_MAX && value.isWellFormed()
    : typeof value === 'boolean' || Number.isFinite(value);

function attributeProblem(name: string, value: unknown): string | null {
  if (!NAME.test(name)) {
    return `the attribute name ${describeValue(name)} must start with a letter, and have at most 64 letters, digits, ".", "-" and "_"`;
  }
  if (value == null || isValue(value)) return null;
  const got =
    typeof value === 'string' && value.length > VALUE_CHARS_MAX
      ? `${value.length} characters`
      : describeValue(value);
  return `the attribute "${name}" must be a number, a boolean or valid text of at most ${VALUE_CHARS_MAX} characters, got ${got}`;
}

const anObject = is.rule("an object such as { customer: 'acme' }", isPlainObject);

/** Stops at the first attribute beyond the limit, so that a huge object is refused quickly. */
export const someAttributes: OptionRule = (attributes, option) => {
  if (!isPlainObject(attributes)) return anObject(attributes, option);
  let count = 0;
  for (const name of Object.keys(attributes)) {
    const value = attributes[name];
    if (value != null && (count += 1) > ATTRIBUTES_MAX) {
      return `a message has at most ${ATTRIBUTES_MAX} attributes`;
    }
    const problem = attributeProblem(name, value);
    if (problem !== null) return problem;
  }
  return null;
};

/**
 * Returns `before` with the changes applied. `owner` names the calling function in errors.
 *
 * @throws InvalidOptionError if an attribute is invalid, or there are too many.
 */
export function changeAttributes(
  owner: string,
  before: Attributes,
  changes: AttributeChanges,
): Attributes {
  checkArgument(owner, 'attributes', changes, someAttributes);
  const given = Object.entries(changes).filter(([, value]) => value !== undefined);
  const all = [...new Map([...Object.entries(before), ...given])].filter(
    ([, value]) => value !== null,
  );
  if (all.length > ATTRIBUTES_MAX) {
    throw new InvalidOptionError(
      `${owner}: a message has at most ${ATTRIBUTES_MAX} attributes, not ${all.length}`,
    );
  }
  return Object.fromEntries(all.map(([name, value]) => [name, value === 0 ? 0 : value!]));
}
