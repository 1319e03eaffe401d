/**
 * What the stand-ins for hosted services share: a server on loopback, and GraphQL executed against
 * a published schema.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import {
  type DocumentNode,
  execute,
  type FieldNode,
  getNamedType,
  type GraphQLSchema,
  Kind,
  parse,
  type SelectionSetNode,
  validate,
} from 'graphql';

/** Where .ci/run puts published schemas. */
export const SCHEMAS = join(
  process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'),
  'skein-ci-schemas',
);

export interface LocalServer extends AsyncDisposable {
  readonly url: string;
}

export async function listen(
  answer: (request: IncomingMessage, body: string, response: ServerResponse) => unknown,
): Promise<LocalServer> {
  const server = createServer((request, response) => {
    text(request)
      .then((body) => answer(request, body, response))
      .catch((error) =>
        sendJson(response, 418, { message: `the test server failed: ${error.stack}` }),
      );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.asyncDispose]: async () => server.close().closeAllConnections(),
  };
}

export function sendJson(
  response: ServerResponse,
  status: number,
  body: unknown,
  headers = {},
): void {
  response
    .writeHead(status, { 'content-type': 'application/json; charset=utf-8', ...headers })
    .end(JSON.stringify(body));
}

/** An error that the real service reports too. `fields` go into its entry in `errors`. */
export class ServiceError extends Error {
  readonly fields: object;

  constructor(message: string, fields: object) {
    super(message);
    this.fields = fields;
  }
}

export class GraphqlService {
  /** The queries that it has received. */
  readonly documents = new Map<string, DocumentNode>();
  readonly #schema: GraphQLSchema;
  readonly #pageSizeMax: number;
  readonly #violations: string[];

  /** A query or a result that breaks the schema is added to `violations`. */
  constructor(schema: GraphQLSchema, pageSizeMax: number, violations: string[]) {
    this.#schema = schema;
    this.#pageSizeMax = pageSizeMax;
    this.#violations = violations;
  }

  /** The selections of a valid query. */
  check(query: string): SelectionSetNode {
    const document = this.documents.get(query) ?? parse(query);
    const errors = this.documents.has(query) ? [] : validate(this.#schema, document);
    this.#violations.push(...errors.map(String));
    if (errors.length > 0) throw errors[0];
    this.documents.set(query, document);
    return document.definitions[0].selectionSet;
  }

  /**
   * A field is a value, or a function of its arguments and the viewer. An array for a connection is
   * paged.
   */
  async run(query: string, variables: object, root: object, viewer: unknown): Promise<object> {
    const { data, errors } = await execute({
      schema: this.#schema,
      document: this.documents.get(query)!,
      rootValue: root,
      variableValues: variables,
      fieldResolver: (source, args, _, { fieldName, returnType, parentType }) => {
        const value =
          typeof source[fieldName] === 'function'
            ? source[fieldName](args, viewer)
            : source[fieldName];
        if (value === undefined) {
          throw new Error(`the test server lacks ${parentType.name}.${fieldName}`);
        }
        return value !== null && getNamedType(returnType).name.endsWith('Connection')
          ? this.#page(value, args)
          : value;
      },
    });
    const entries = errors?.map(({ message, path, originalError }) => {
      if (!(originalError instanceof ServiceError)) this.#violations.push(message);
      return { message, path, ...(originalError as ServiceError | undefined)?.fields };
    });
    return { data, errors: entries };
  }

  #page(
    all: unknown[],
    { first, last, after }: { first?: number; last?: number; after?: string },
  ): object {
    const size = first ?? last ?? 0;
    if (size < 1 || size > this.#pageSizeMax) {
      throw new Error(`a page must have 1 to ${this.#pageSizeMax} nodes`);
    }
    const start = last === undefined ? Number(atob(after ?? '')) : Math.max(0, all.length - last);
    const pageInfo = {
      hasPreviousPage: start > 0,
      hasNextPage: start + size < all.length,
      endCursor: btoa(String(start + size)),
    };
    return {
      ...Object.fromEntries(Object.entries(all)),
      nodes: all.slice(start, start + size),
      totalCount: all.length,
      pageInfo,
    };
  }
}

/**
 * The fields of a selection, also those in inline fragments, each with its page size if it is a
 * connection.
 */
export function fieldsOf(
  selections: SelectionSetNode | undefined,
): { field: FieldNode; size: number | undefined }[] {
  return (selections?.selections ?? []).flatMap((field) => {
    if (field.kind !== Kind.FIELD) return fieldsOf(field.selectionSet);
    const size = field.arguments?.find(
      ({ name }) => name.value === 'first' || name.value === 'last',
    );
    return [{ field, size: size && Number(size.value.value) }];
  });
}
