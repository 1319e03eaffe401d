/**
 * Checks the stand-in for GitLab against the API descriptions in GitLab's source. No package
 * contains them, so copy these files from a checkout of GitLab into `SCHEMAS`:
 * - `doc/api/openapi/openapi_v3.yaml` as `gitlab-openapi_v3.yaml`
 * - `doc/api/graphql/reference/_index.md` as `gitlab-graphql-reference.md`
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type GraphQLSchema, isObjectType } from 'graphql';
import { parse } from 'yaml';
import { SCHEMAS } from './local-server.ts';

const REST = join(SCHEMAS, 'gitlab-openapi_v3.yaml');
const GRAPHQL = join(SCHEMAS, 'gitlab-graphql-reference.md');
export const hasGitLabSchemas: boolean = existsSync(REST) && existsSync(GRAPHQL);

let description: string | undefined;
const entries = new Map<string, unknown>();

/**
 * Returns the violations of one exchange: an unknown route, an unknown, missing or invalid
 * parameter, or an unknown field in the response. The description has no reliable types for
 * responses, so those are not compared.
 */
export function checkExchange(
  route: string,
  parameters: Record<string, unknown>,
  response: unknown,
): string[] {
  const [method, path] = route.split(' ');
  const operation = entry(`\n  "/api/v4${path}":`)?.[method.toLowerCase()];
  if (operation === undefined) return [`${route} does not exist`];
  const content = operation.requestBody?.content ?? {};
  const body = resolve(Object.values(content)[0]?.schema) ?? {};
  const query = (operation.parameters ?? []).filter((each) => each.in === 'query');
  const declared = {
    ...Object.fromEntries(query.map(({ name, schema }) => [name, schema])),
    ...body.properties,
  };
  const required = [
    ...query.filter((each) => each.required).map(({ name }) => name),
    ...(body.required ?? []),
  ];
  const success = Object.entries(operation.responses).find(([status]) =>
    status.startsWith('2'),
  )?.[1];
  return [
    ...required.filter((name) => !(name in parameters)).map((name) => `needs ${name}`),
    ...Object.entries(parameters).flatMap(([name, value]) => {
      if (declared[name] === undefined) return `does not take ${name}`;
      return declared[name].enum?.includes(value) === false
        ? `does not take ${name}=${String(value)}`
        : [];
    }),
    ...unknownFields(response, success?.content?.['application/json']?.schema).map(
      (field) => `does not answer with ${field}`,
    ),
  ].map((violation) => `${route} ${violation}`);
}

/**
 * Returns the fields and arguments of `schema` that GitLab's GraphQL reference lacks, or lists with
 * another type.
 */
export function checkGraphqlSchema(schema: GraphQLSchema): string[] {
  const reference = readFileSync(GRAPHQL, 'utf8').replaceAll(
    /<a id="\w+"><\/a>|\{\{<.*?>\}\} /g,
    '',
  );
  const section = (name: string): string => {
    const start = reference.search(new RegExp(`^#+ \`${name}\`$`, 'm'));
    return start < 0 ? '' : reference.slice(start).split(/\n#{2,5} `/, 1)[0];
  };
  const hasRow = (text: string, { name, type }): boolean =>
    text.includes(`| \`${name}\` | [\`${type}\`]`);
  const types = Object.values(schema.getTypeMap()).filter(
    (type) => isObjectType(type) && !type.name.startsWith('__'),
  );
  return types.flatMap((type) =>
    Object.values(type.getFields()).flatMap((field) => {
      // A field with arguments has a section of its own. The arguments of every connection are
      // described once.
      const own = section(`${type.name}.${field.name}`);
      const args = field.args.filter(({ name }) => !['first', 'last', 'after'].includes(name));
      const isListed =
        own.includes(`Returns [\`${field.type}\`]`) || hasRow(section(type.name), field);
      return isListed && args.every((each) => hasRow(own, each))
        ? []
        : `${type.name}.${field.name}`;
    }),
  );
}

/** Parses one entry of the description, because parsing all 3 MB takes seconds. */
function entry(heading: string) {
  description ??= readFileSync(REST, 'utf8');
  if (!entries.has(heading)) {
    const start = description.indexOf(heading);
    const text = description.slice(start + heading.length);
    const end = text.search(new RegExp(`\n {0,${/ +/.exec(heading)![0].length}}\\S`));
    entries.set(heading, start < 0 ? undefined : parse(text.slice(0, end < 0 ? undefined : end)));
  }
  return entries.get(heading);
}

function resolve(schema) {
  if (schema?.type === 'array') return resolve(schema.items);
  return schema?.$ref === undefined ? schema : entry(`\n    ${schema.$ref.split('/').at(-1)}:`);
}

function unknownFields(value: unknown, schema): string[] {
  if (Array.isArray(value)) return value.slice(0, 3).flatMap((item) => unknownFields(item, schema));
  const properties = resolve(schema)?.properties;
  if (typeof value !== 'object' || value === null || properties === undefined) return [];
  return Object.entries(value).flatMap(([name, field]) =>
    name in properties
      ? unknownFields(field, properties[name]).map((inner) => `${name}.${inner}`)
      : name,
  );
}
