/**
 * Linear's GraphQL schema, rebuilt from the types that its makers generate from it. Their npm
 * packages have no other copy.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { buildSchema, type GraphQLSchema, specifiedScalarTypes } from 'graphql';

export function linearSchema(): GraphQLSchema {
  const folder = new URL('.', import.meta.resolve('@linear/sdk'));
  const file = readdirSync(folder).find((name) => /^index-.+\.d\.mts$/.test(name))!;
  const source = readFileSync(new URL(file, folder), 'utf8').replaceAll('$', '_');
  const index = (pattern: RegExp) =>
    new Map(Array.from(source.matchAll(pattern), ([, name, body]) => [name, body]));
  const objects = index(/^type (\w+) = (?:\w+ & )*\{\n(.*?)^\};/gms);
  const enums = index(/^declare enum (\w+) \{\n(.*?)^\}/gms);
  const unions = index(/^type (\w+) = ([\w |]+);$/gm);
  const definitions = new Map(specifiedScalarTypes.map(({ name }) => [name, '']));

  const reference = (type: string, kind: string): string => {
    const [, wrapper, inner] = /^(Maybe|InputMaybe|Array)<(.+)>$/.exec(type) ?? [];
    if (wrapper === 'Array') return `[${reference(inner, kind)}]!`;
    if (wrapper !== undefined) return reference(inner, kind).slice(0, -1);
    const scalar = /^Scalars\["(\w+)"\]$/.exec(type)?.[1];
    if (scalar === undefined) define(type, kind);
    else if (!definitions.has(scalar)) definitions.set(scalar, `scalar ${scalar}`);
    return `${scalar ?? type}!`;
  };
  const fields = (name: string, kind: string): string[] =>
    Array.from(
      objects.get(name)!.matchAll(/^ {2}(?!__)(\w+)(\??): (.+);$/gm),
      ([, field, optional, type]) => {
        const args = `${name.replace(/_\d+$/, '')}${field[0].toUpperCase()}${field.slice(1)}Args`;
        const parameters = objects.has(args) ? `(${fields(args, 'input').join(', ')})` : '';
        return `${field}${parameters}: ${reference(type, kind).replace(optional === '' ? /^$/ : /!$/, '')}`;
      },
    );
  const define = (name: string, kind: string): void => {
    if (definitions.has(name)) return;
    definitions.set(name, '');
    const values = Array.from(
      enums.get(name)?.matchAll(/^ {2}\w+ = "(\w+)"/gm) ?? [],
      ([, value]) => value,
    );
    for (const member of unions.get(name)?.split(' | ') ?? []) define(member, kind);
    if (enums.has(name)) definitions.set(name, `enum ${name} { ${values.join(' ')} }`);
    else if (unions.has(name)) definitions.set(name, `union ${name} = ${unions.get(name)}`);
    else definitions.set(name, `${kind} ${name} { ${fields(name, kind).join('\n')} }`);
  };
  define('Query', 'type');
  define('Mutation', 'type');
  return buildSchema([...definitions.values()].join('\n'), { assumeValid: true, noLocation: true });
}
