/** Paging and error handling for the GraphQL APIs of GitHub and Linear. */
import { collectPages, type Connection, describeBody, graphqlErrors } from './connection.ts';
import { ForgeError } from '../../../core/ports/forge-error.ts';

export interface Page<Node> {
  readonly nodes: readonly (Node | null)[];
  readonly pageInfo: { readonly hasNextPage: boolean; readonly endCursor: string | null };
}

/** A list field: its name, its arguments with `first`, and what to select from each node. */
export type List = readonly [field: string, args: string, selection: string];

/**
 * Builds the selection for a list's first page or, with `isPaged`, for the page after the variable
 * `$after`.
 */
export function select([field, args, selection]: List, isPaged = false): string {
  return `${field}(${args}${isPaged ? ', after: $after' : ''}) { nodes { ${selection} } pageInfo { hasNextPage endCursor } }`;
}

/** Every node of a list. `first` is its first page, if an earlier query had it. */
export function collectNodes<Node>(
  readPage: (after: string | null) => Promise<Page<Node>>,
  first?: Page<Node>,
): Promise<Node[]> {
  return collectPages<Node, string>(async (after) => {
    const { nodes, pageInfo } =
      after === null && first !== undefined ? first : await readPage(after);
    return [
      nodes.filter((node) => node !== null),
      pageInfo.hasNextPage ? pageInfo.endCursor : null,
    ];
  });
}

/**
 * The error for a response with `errors`, which may have the status 200. The connection has already
 * handled rate limits.
 */
export function queryError(connection: Connection, json: unknown, status = 200): ForgeError {
  const errors = graphqlErrors(json);
  if (errors.some(({ kind }) => /authentication/i.test(kind))) {
    return connection.error('token', 'does not accept the token');
  }
  const isTransient = ({ kind, message, path }: (typeof errors)[number]): boolean =>
    (/NOT_FOUND/.test(kind) && path.startsWith('node')) || // the node was deleted between two queries of one read
    /internal|unavailable|timeout|network/i.test(kind) ||
    /^Something went wrong|timed? ?out/i.test(message);
  return (errors.length === 0 && status < 400) || errors.some(isTransient)
    ? connection.error('unavailable', `could not answer a query: ${describeBody(json)}`)
    : connection.error('refused', `refused a query: ${describeBody(json)}`);
}

/** Unwraps the `ForgeError` of the HTTP layer, which an SDK may have wrapped in its own error. */
export function connectionError(error: unknown): ForgeError | undefined {
  return [error, (error as Error).cause].find((each) => each instanceof ForgeError);
}
