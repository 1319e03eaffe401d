/**
 * Compares the schema that an upgrade leaves with that of a new database. A schema has lines of the
 * form `OBJECT<tab>DETAIL`.
 */

type Schema = readonly string[];

export interface Schemas {
  /** After the base's step on an empty database. */
  readonly base: Schema;
  /** After the base's later steps, which is where the upgrade starts. */
  readonly copy: Schema;
  /** After the change's step on an empty database, and on the copy. */
  readonly fresh: Schema;
  readonly upgraded: Schema;
}

/**
 * Describes each difference, except in what the base's later steps have created or altered, such as
 * a test's own table.
 */
export function schemaDifferences({ base, copy, fresh, upgraded }: Schemas): string[] {
  const known = [...without(base, copy), ...without(copy, base)];
  const leftovers = new Set(without(copy.map(objectOf), base.map(objectOf)));
  const onlyIn = (schema: Schema, other: Schema): string[] =>
    without(schema, [...other, ...known])
      .filter((line) => !leftovers.has(objectOf(line)))
      .map((line) => line.replace('\t', ': '));
  return [
    ...onlyIn(fresh, upgraded).map((part) => `only a new database has ${part}`),
    ...onlyIn(upgraded, fresh).map((part) => `only the upgraded database has ${part}`),
  ];
}

/** The objects of the base that its later steps have dropped. */
export function droppedObjects({ base, copy }: Pick<Schemas, 'base' | 'copy'>): string[] {
  return without(base.map(objectOf), copy.map(objectOf));
}

function without(items: readonly string[], others: readonly string[]): string[] {
  const excluded = new Set(others);
  return [...new Set(items)].filter((item) => !excluded.has(item));
}

function objectOf(line: string): string {
  return line.slice(0, line.indexOf('\t'));
}
