/**
 * A stand-in for Linear with the team ENG. It executes queries against Linear's schema, and charges
 * complexity as documented.
 */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { GraphQLSchema, SelectionSetNode } from 'graphql';
import { linearSchema } from './linear-schema.ts';
import { fieldsOf, GraphqlService, listen, sendJson, ServiceError } from './local-server.ts';

const QUERY_COMPLEXITY_MAX = 10_000;
const STATES = [
  { id: 'todo', type: 'unstarted', position: 0 },
  { id: 'released', type: 'completed', position: 2 },
  { id: 'done', type: 'completed', position: 1 },
  { id: 'canceled', type: 'canceled', position: 3 },
];
const TEAM = {
  id: 'team',
  key: 'ENG',
  states: ({ filter }) => STATES.filter((state) => matches(state, filter)),
};
let schema: GraphQLSchema | undefined;

export async function startLinear(): Promise<LinearServer & AsyncDisposable> {
  const linear = new LinearServer();
  return Object.assign(linear, await listen((...exchange) => linear.answer(...exchange)));
}

export class LinearServer {
  url = '';
  /** Everything that broke the schema. */
  readonly violations: string[] = [];
  readonly graphql = new GraphqlService((schema ??= linearSchema()), 250, this.violations);
  readonly usage = { requests: 0, complexity: 0 };
  readonly limits = { requests: 2500, complexity: 3_000_000 };
  /** By identifier. Tests may change their fields. */
  readonly issues = new Map();
  readonly #resetAtMs = Date.now() + 3_600_000;
  readonly #uploads = new Map<string, Uint8Array>();
  #ticks = 1;

  token(name: string): string {
    return `lin_api_dummy_${name}`;
  }

  issue(by: string, title: string, description = '', labels: readonly string[] = []): string {
    const identifier = `ENG-${this.#ticks++}`;
    const { user: creator, botActor, createdAt } = this.#action(by);
    const issue = {
      id: randomUUID(),
      identifier,
      title,
      description: description || null,
      url: `${this.url}/issue/${identifier}`,
      creator,
      botActor,
      externalUserCreator: null,
      updatedAt: createdAt,
      archivedAt: null,
      trashed: null,
      team: TEAM,
      state: STATES[0],
      labels: labels.map(toLabel),
      history: [],
      inverseRelations: [],
      stored: [],
      comments: ({ orderBy = 'createdAt' }) =>
        issue.stored.toSorted((a, b) => b[orderBy].localeCompare(a[orderBy])),
      get hasBlockedByRelations() {
        return issue.inverseRelations.some(({ type }) => type === 'blocks');
      },
    };
    this.issues.set(identifier, issue);
    return identifier;
  }

  /** Returns the address by which a text links to the file. */
  upload(bytes: Uint8Array): string {
    const path = `/uploads/${randomUUID()}/${randomUUID()}`;
    this.#uploads.set(path, bytes);
    return this.url + path;
  }

  /**
   * A change after the issue's first three minutes, which the history records. `labels` replaces
   * the issue's labels.
   */
  edit(
    by: string,
    id: string,
    fields: { title?: string; description?: string; stateId?: string; labels?: string[] },
  ): void {
    const issue = this.#find(id);
    const { user: actor, botActor, createdAt } = this.#action(by);
    const labels = fields.labels?.map(toLabel) ?? issue.labels;
    const state = STATES.find((each) => each.id === fields.stateId) ?? issue.state;
    issue.history.unshift({
      fromStateId: state === issue.state ? null : issue.state.id,
      fromState: state === issue.state ? null : issue.state,
      toState: state === issue.state ? null : state,
      toTeamId: null,
      archived: null,
      trashed: null,
      actor,
      botActor,
      createdAt,
      updatedAt: createdAt,
      addedLabelIds:
        fields.labels
          ?.filter((name) => !issue.labels.some((old) => old.name === name))
          .map((name) => toLabel(name).id) ?? null,
      toTitle: fields.title ?? null,
      updatedDescription: fields.description !== undefined,
      descriptionUpdatedBy: fields.description === undefined || actor === null ? null : [actor],
    });
    Object.assign(issue, fields, { labels, state, updatedAt: createdAt });
  }

  relate(id: string, type: string, from: string): void {
    this.#find(id).inverseRelations.push({ type, issue: this.#find(from) });
  }

  comment(by: string, id: string, body: string, commentId: string = randomUUID()) {
    if (!/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/.test(commentId)) {
      throw new Error('id must be a UUID v4');
    }
    const action = this.#action(by);
    const comment = {
      id: commentId,
      body: rewrite(body),
      externalUser: null,
      updatedAt: action.createdAt,
      ...action,
    };
    Object.assign(this.#find(id), { updatedAt: action.createdAt }).stored.push(comment);
    return comment;
  }

  async answer(request: IncomingMessage, body: string, response: ServerResponse): Promise<void> {
    if (request.url!.startsWith('/uploads/')) {
      const bytes = this.#uploads.get(request.url!.replace(/\?signature=valid$/, ''));
      if (request.headers.authorization !== undefined) {
        this.violations.push(`${request.url} got the API key`);
      }
      return void response
        .writeHead(bytes !== undefined && request.url!.includes('?') ? 200 : 401)
        .end(bytes);
    }
    const viewer = /^lin_api_dummy_(.+)$/.exec(request.headers.authorization ?? '')?.[1];
    const refuse = (message: string, extensions: object, headers = {}) =>
      sendJson(response, 400, { errors: [{ message, extensions }] }, headers);
    if (viewer === undefined) {
      return refuse('Authentication required', {
        code: 'AUTHENTICATION_ERROR',
        type: 'authentication error',
      });
    }
    const { query, variables } = JSON.parse(body);
    const cost = { requests: 1, complexity: Math.ceil(complexity(this.graphql.check(query))) };
    if (cost.complexity > QUERY_COMPLEXITY_MAX) {
      this.violations.push(`a query has the complexity ${cost.complexity}`);
    }
    const quotas = Object.keys(cost);
    const isLimited = quotas.some((quota) => this.usage[quota] + cost[quota] > this.limits[quota]);
    const headers = { 'x-complexity': cost.complexity };
    for (const quota of quotas) {
      if (!isLimited) this.usage[quota] += cost[quota];
      headers[`x-ratelimit-${quota}-limit`] = this.limits[quota];
      headers[`x-ratelimit-${quota}-remaining`] = this.limits[quota] - this.usage[quota];
      headers[`x-ratelimit-${quota}-reset`] = this.#resetAtMs;
    }
    if (isLimited) {
      return refuse('Rate limit exceeded', { code: 'RATELIMITED', type: 'ratelimited' }, headers);
    }
    const root = {
      viewer: () => this.#action(viewer).user,
      teams: ({ filter }) => [TEAM].filter((team) => matches(team, filter)),
      issue: ({ id }) => this.#find(id),
      issues: ({ filter }) =>
        [...this.issues.values()].filter(
          (issue) => issue.archivedAt === null && matches(issue, filter),
        ),
      issueUpdate: ({ id, input }) => (this.edit(viewer, id, input), { success: true }),
      commentCreate: ({ input }) => ({
        success: true,
        comment: this.comment(viewer, input.issueId, input.body, input.id),
      }),
      commentUpdate: ({ id, input }) => {
        const comment = [...this.issues.values()]
          .flatMap(({ stored }) => stored)
          .find((each) => each.id === id);
        return {
          success: true,
          comment: Object.assign(comment, {
            body: rewrite(input.body),
            updatedAt: this.#action(viewer).createdAt,
          }),
        };
      },
    };
    let result = JSON.stringify(await this.graphql.run(query, variables, root, viewer));
    if (request.headers['public-file-urls-expire-in'] !== undefined) {
      for (const path of this.#uploads.keys()) {
        result = result.replaceAll(path, `${path}?signature=valid`);
      }
    }
    sendJson(response, 200, JSON.parse(result), headers);
  }

  #find(id: string) {
    const issue = this.issues.get(id) ?? [...this.issues.values()].find((each) => each.id === id);
    if (issue === undefined) {
      throw new ServiceError('Entity not found: Issue', {
        extensions: { code: 'INPUT_ERROR', type: 'invalid input' },
      });
    }
    return issue;
  }

  /** A name that ends in `[bot]` is an integration, which acts for the user of that name. */
  #action(by: string) {
    const name = by.replace('[bot]', '');
    return {
      createdAt: new Date(Date.UTC(2020, 0) + this.#ticks++ * 1000).toISOString(),
      user: {
        email: `${name}@example.invalid`,
        app: false,
        isMe: (_, viewer: string) => viewer === name,
      },
      botActor: name === by ? null : { name, type: 'integration' },
    };
  }
}

const toLabel = (name: string) => ({ id: `label-${name}`, name });

/**
 * Linear stores rich text, so Markdown comes back in another spelling, and without HTML comments.
 */
const rewrite = (markdown: string): string =>
  markdown.replace(/^- /gm, '* ').replace(/<!--.*?-->/gs, '');

function matches(value, filter = {}): boolean {
  return Object.entries(filter).every(([key, operand]) => {
    if (key === 'eq') return value === operand;
    if (key === 'eqIgnoreCase') return value.toLowerCase() === operand.toLowerCase();
    if (key === 'nin') return !operand.includes(value);
    if (key === 'some') return value.some((each) => matches(each, operand));
    if (value[key] === undefined) throw new Error(`the test server cannot filter by ${key}`);
    return matches(value[key], operand);
  });
}

/** A property costs 0.1 and an object 1. A connection multiplies its nodes by the page size. */
function complexity(selections: SelectionSetNode | undefined, pageSize = 1): number {
  return fieldsOf(selections).reduce((sum, { field, size }) => {
    if (field.selectionSet === undefined) return sum + 0.1;
    if (size !== undefined) return sum + complexity(field.selectionSet, size);
    return (
      sum + (field.name.value === 'nodes' ? pageSize : 1) * (1 + complexity(field.selectionSet))
    );
  }, 0);
}
