/** Validates the searchable attributes of a message. */
import { checkArgument, InvalidOptionError, is, isPlainObject, type OptionRule } from '../../core/kernel/index.ts';
import { type Attributes, ATTRIBUTES_MAX } from './core/index.ts';

const NAME = /^[A-Za-z][\w.-]{0,63}$/;
const VALUE_CHARS_MAX = 256;

/** Null removes an attribute, and undefined leaves it as it is. */
export type AttributeChanges = Readonly<Record<string, Attributes[string] | null | undefined>>;

const isValue = (value: unknown): boolean =>
  typeof value === 'string'
    ? value.length <= VALUE_CHARS_MAX && value.isWellFormed()
    : typeof value === 'boolean' || Number.isFinite(value);

export const someAttributes: OptionRule = is.rule(
  `an object such as { customer: 'acme' }, whose names have at most 64 letters, digits, ".", "-" and "_", and whose values are numbers, booleans or strings of at most ${VALUE_CHARS_MAX} characters`,
  (value) =>
    isPlainObject(value) && Object.entries(value).every(([name, one]) => NAME.test(name) && (one == null || isValue(one))),
);

/**
 * Returns `before` with the changes applied. `owner` names the calling function in errors.
 *
 * @throws InvalidOptionError if an attribute is invalid, or there are too many.
 */
export function changeAttributes(owner: string, before: Attributes, changes: AttributeChanges): Attributes {
  checkArgument(owner, 'attributes', changes, someAttributes);
  const given = Object.entries(changes).filter(([, value]) => value !== undefined);
  const all = [...new Map([...Object.entries(before), ...given])].filter(([, value]) => value !== null);
  if (all.length > ATTRIBUTES_MAX)
    throw new InvalidOptionError(`${owner}: a message has at most ${ATTRIBUTES_MAX} attributes, not ${all.length}`);
  return Object.fromEntries(all.map(([name, value]) => [name, value === 0 ? 0 : value!]));
}
