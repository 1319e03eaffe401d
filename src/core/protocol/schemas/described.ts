/**
 * Adds descriptions to JSON Schemas. Editors show them, and the generated references are built from
 * them.
 */

/**
 * A copy of `schema` with a description. TypeBox's marker properties are not enumerable, so a
 * spread would lose them.
 */
export function described<T extends object>(description: string, schema: T): T {
  return Object.defineProperties({ description }, Object.getOwnPropertyDescriptors(schema)) as T;
}
