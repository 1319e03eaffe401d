/** The named schemas of the OpenAPI document. A schema's `title` is its name. */
import { isDeepStrictEqual } from 'node:util';
import { assert } from '../../core/kernel/index.ts';

type Schema = Record<string, unknown>;

/**
 * Collects the schemas for the document's `components`, and converts them from TypeBox's output to
 * what client generators expect.
 */
export class NamedSchemas {
  readonly #schemas = new Map<string, Schema>();

  /**
   * Copies a schema. Every part that has a title is stored here and replaced with a `$ref`. `name`
   * serves as the title of the outermost schema if that has none.
   */
  refer(given: object, name?: string): object {
    const { patternProperties, default: fallback, ...schema } = given as Schema;
    // Move a `default` into the description, because client generators make such a property
    // required, even in a request.
    if (fallback !== undefined) {
      schema['description'] = [schema['description'], `Default: ${JSON.stringify(fallback)}`]
        .filter((part) => typeof part === 'string')
        .join('. ');
    }
    const patterns = Object.entries(patternProperties ?? {});
    // TypeBox writes a record as a pattern that every key matches, which most generators ignore.
    if (patterns.length === 1 && patterns[0]![0] === '^.*$') {
      schema['additionalProperties'] = patterns[0]![1];
    } else if (patterns.length > 0) {
      schema['patternProperties'] = patternProperties;
    }
    // Convert the nested schemas in the same way.
    for (const [keyword, value] of Object.entries(schema)) {
      if (typeof value !== 'object' || value === null) continue;
      if (keyword === 'properties' || keyword === 'patternProperties') {
        schema[keyword] = Object.fromEntries(
          Object.entries(value).map(([key, part]) => [key, this.refer(part)]),
        );
      } else if (
        ['items', 'prefixItems', 'additionalProperties', 'anyOf', 'oneOf', 'allOf'].includes(
          keyword,
        )
      ) {
        schema[keyword] = Array.isArray(value)
          ? value.map((part) => this.refer(part))
          : this.refer(value);
      }
    }
    if (Array.isArray(schema['items'])) {
      // Rewrite a tuple in the form of JSON Schema 2020-12.
      Object.assign(schema, { prefixItems: schema['items'], maxItems: schema['items'].length });
      delete schema['items'];
      delete schema['additionalItems'];
    }
    if (Array.isArray(schema['enum']) && schema['enum'].every((one) => typeof one === 'string')) {
      schema['type'] ??= 'string';
    }
    const title = typeof schema['title'] === 'string' ? schema['title'] : name;
    if (title === undefined) return schema;
    assert(
      isDeepStrictEqual(this.#schemas.get(title) ?? schema, schema),
      `two different schemas are named ${title}`,
    );
    this.#schemas.set(title, schema);
    return { $ref: `#/components/schemas/${title}` };
  }

  byName(): Record<string, Schema> {
    return Object.fromEntries([...this.#schemas].toSorted(([a], [b]) => (a < b ? -1 : 1)));
  }
}
