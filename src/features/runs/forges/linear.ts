/**
 * Implements `Tracker` for Linear: the issues of one team that have a given label are its tickets.
 * `versions` returns a hash for each ticket, which tells a poller when to read it again. Each of
 * Skein's comments has a key, by which it is updated instead of repeated. A `List` describes a
 * paged GraphQL field as `[field, arguments, selection]`.
 */
import { randomUUID } from 'node:crypto';
import { type Connection, graphqlErrors } from './connection.ts';
import {
  collectNodes,
  connectionError,
  type List,
  type Page,
  queryError,
  select,
} from './graphql.ts';
import { checkKey, digest, normalize } from './markers.ts';
import type { ServiceClient, Ticket, Tracker } from './types.ts';

/**
 * Marks the comments that Skein wrote. Linear drops HTML comments, so the marker is in a comment's
 * UUID: this prefix, a random part, and a hash of the comment's key.
 */
const OWN_ID_PREFIX = '5ce19c0d-e5ce-';
const CLOSED_STATES = ['completed', 'canceled', 'duplicate'];
const WRITES_REMEMBERED_MAX = 5000;
/**
 * How many recent comments a poll fetches. Skein writes at most two (a status and a question), so
 * any three include one by someone else.
 */
const COMMENTS_POLLED = 3;

const UPLOADS = 'https://uploads.linear.app';
/** Makes Linear sign the addresses of uploads in its response, for this many seconds. */
const SIGNED_UPLOADS = { 'public-file-urls-expire-in': '300' };

const USER = '{ email app isMe }';
const BOT = 'botActor { name type }';
const LABELS: List = ['labels', 'first: 20', 'id name'];
const COMMENTS: List = [
  'comments',
  'first: 50',
  `id body createdAt user ${USER} ${BOT} externalUser { id }`,
];
const HISTORY: List = [
  'history',
  'first: 50',
  `createdAt addedLabelIds toTitle updatedDescription descriptionUpdatedBy ${USER} user: actor ${USER} ${BOT}
   fromStateId fromState { type } toState { type } toTeamId archived trashed`,
];
const RELATION = 'type issue { identifier trashed state { type } }';
const RELATIONS: List = ['inverseRelations', 'first: 50', RELATION];
/**
 * The two queries of a poll. Linear charges for the number of nodes that a query could return, so
 * nested pages are small, and relations are only fetched for blocked issues.
 */
const POLLED_ISSUES: List = [
  'issues',
  'first: 250, filter: $filter',
  `identifier title description history(first: 1, orderBy: updatedAt) { nodes { updatedAt } }
   comments(first: ${COMMENTS_POLLED}, orderBy: updatedAt) { nodes { id updatedAt } }`,
];
const BLOCKED_ISSUES: List = [
  'issues',
  'first: 25, filter: $filter',
  `id identifier ${select(['inverseRelations', 'first: 5', RELATION])}`,
];

/** What Skein uses of `@linear/sdk`. */
export interface LinearPackage {
  readonly LinearGraphQLClient: new (
    url: string,
    options: object,
  ) => {
    rawRequest(
      query: string,
      variables: object,
      headers?: object,
    ): Promise<{ data: unknown; headers: Headers }>;
  };
}

/** The fractions of Linear's two hourly rate limits that a poll has used. */
type Cost = { requests: number; complexity: number };
type User = { readonly email: string; readonly app: boolean; readonly isMe: boolean };

interface Action {
  readonly createdAt: string;
  readonly user: User | null;
  readonly botActor: { readonly name: string | null; readonly type: string } | null;
  readonly externalUser?: object | null;
}

interface Change extends Action {
  readonly addedLabelIds: readonly string[] | null;
  readonly toTitle: string | null;
  readonly updatedDescription: boolean | null;
  readonly descriptionUpdatedBy: readonly User[] | null;
  readonly fromStateId: string | null;
  readonly fromState: { readonly type: string } | null;
  readonly toState: { readonly type: string } | null;
  readonly toTeamId: string | null;
  readonly archived: boolean | null;
  readonly trashed: boolean | null;
}

type LinearComment = Action & { readonly id: string; readonly body: string };

/** Each query selects some of these fields. */
interface Issue extends Action, Readonly<Record<'id' | 'identifier' | 'title' | 'url', string>> {
  readonly description: string | null;
  readonly trashed: boolean | null;
  readonly archivedAt: string | null;
  readonly state: { readonly type: string };
  readonly team: { readonly key: string; readonly states: Page<{ id: string; position: number }> };
  readonly labels: Page<{ id: string; name: string }>;
  readonly comments: Page<LinearComment>;
  readonly history: Page<Change>;
  readonly inverseRelations: Page<{ type: string; issue: Issue }>;
}

export function linearTickets(
  sdk: LinearPackage,
  connection: Connection,
  url: string,
  team: string,
  label: string,
): Tracker & ServiceClient {
  const client = new sdk.LinearGraphQLClient(url, { fetch: connection.fetch });
  /**
   * By comment id: a hash of the pair (text that Skein sent, text that Linear stored). It shows
   * that a comment needs no update. Comparing the two texts would not, because Linear rewrites
   * Markdown.
   */
  const writtenCommentHashes = new Map<string, string>();
  let isTeamKnown = false;

  /**
   * Runs a query, and adds its cost to `cost`. Returns null if an entity that it names does not
   * exist.
   */
  async function tryQuery<T>(
    text: string,
    variables: object,
    cost: Cost = { requests: 0, complexity: 0 },
    requestHeaders?: object,
  ): Promise<T | null> {
    try {
      const { data, headers } = await client.rawRequest(text, variables, requestHeaders);
      cost.requests += 1 / (Number(headers.get('x-ratelimit-requests-limit')) || Infinity);
      cost.complexity +=
        Number(headers.get('x-complexity')) /
        (Number(headers.get('x-ratelimit-complexity-limit')) || Infinity);
      return data as T;
    } catch (error) {
      const response = (error as { raw?: { response?: { status: number } } }).raw?.response;
      if (graphqlErrors(response).some(({ message }) => message.startsWith('Entity not found'))) {
        return null;
      }
      throw connectionError(error) ?? queryError(connection, response, response?.status);
    }
  }

  async function query<T>(...request: Parameters<typeof tryQuery>): Promise<T> {
    const data = await tryQuery<T>(...request);
    if (data === null) {
      throw connection.error('refused', 'no longer has an issue or a comment that Skein was using');
    }
    return data;
  }

  async function mutate<T>(parameters: string, call: string, variables: object): Promise<T> {
    const { result } = await query<{ result: T & { success: boolean } }>(
      `mutation(${parameters}) { result: ${call} }`,
      variables,
    );
    if (!result.success) {
      throw connection.error('refused', `did not carry out ${call.split('(')[0]}`);
    }
    return result;
  }

  async function findIssue(id: string, selection: string): Promise<Issue | null> {
    const found = await tryQuery<{ issue: Issue }>(
      `query($id: String!) { issue(id: $id) { id trashed ${selection} } }`,
      { id },
    );
    return found === null || found.issue.trashed === true ? null : found.issue;
  }

  function readAllPages<Node>(
    { id }: Issue,
    list: List,
    first: Page<Node>,
    cost?: Cost,
  ): Promise<Node[]> {
    const text = `query($id: String!, $after: String) { issue(id: $id) { page: ${select(list, true)} } }`;
    return collectNodes(
      async (after) =>
        (await query<{ issue: { page: Page<Node> } }>(text, { id, after }, cost)).issue.page,
      first,
    );
  }

  async function readBlockers(
    issue: Issue,
    cost?: Cost,
  ): Promise<Pick<Ticket, 'blockers' | 'closedBlockers'>> {
    const relations = await readAllPages(issue, RELATIONS, issue.inverseRelations, cost);
    const list = (areOpen: boolean): string[] =>
      relations
        .flatMap(({ type, issue: other }) =>
          type === 'blocks' && isOpen(other) === areOpen ? [other.identifier] : [],
        )
        .toSorted();
    const closedBlockers = list(false);
    return { blockers: list(true), ...(closedBlockers.length > 0 && { closedBlockers }) };
  }

  return {
    account: async () =>
      userAccount((await query<{ viewer: User }>(`{ viewer ${USER} }`, {})).viewer),
    minimumIntervalMs: () => connection.minimumIntervalMs(),
    async versions() {
      const teamFilter = { key: { eqIgnoreCase: team } };
      if (!isTeamKnown) {
        const text =
          'query($filter: TeamFilter) { teams(first: 1, filter: $filter) { nodes { id } } }';
        isTeamKnown =
          (await query<{ teams: Page<object> }>(text, { filter: teamFilter })).teams.nodes.length >
          0;
        if (!isTeamKnown) {
          throw connection.error(
            'refused',
            `has no team with the key ${team}: use the prefix of its issues, such as ENG`,
          );
        }
      }
      const cost = { requests: 0, complexity: 0 };
      const active = {
        team: teamFilter,
        labels: { some: { name: { eqIgnoreCase: label } } },
        state: { type: { nin: CLOSED_STATES } },
      };
      const listIssues = (list: List, filter: object): Promise<Issue[]> => {
        const text = `query($filter: IssueFilter, $after: String) { ${select(list, true)} }`;
        return collectNodes(
          async (after) =>
            (await query<{ issues: Page<Issue> }>(text, { filter, after }, cost)).issues,
        );
      };
      const issues = await listIssues(POLLED_ISSUES, active);
      const blockers = new Map<string, readonly string[]>();
      for (const issue of await listIssues(BLOCKED_ISSUES, {
        ...active,
        hasBlockedByRelations: { eq: true },
      })) {
        blockers.set(issue.identifier, (await readBlockers(issue, cost)).blockers);
      }
      connection.recordPoll('issues', Math.max(cost.requests, cost.complexity));
      return new Map(
        issues.map((issue) => [
          issue.identifier,
          digest([withoutOwnComments(issue), blockers.get(issue.identifier) ?? []]),
        ]),
      );
    },
    async read(id) {
      const fields = `identifier title description url archivedAt state { type } team { key } user: creator ${USER} ${BOT}`;
      const lists = [LABELS, COMMENTS, HISTORY, RELATIONS].map((list) => select(list)).join(' ');
      const issue = await findIssue(
        id,
        `${fields} externalUser: externalUserCreator { id } ${lists}`,
      );
      if (issue === null) return null;
      const labels = (await readAllPages(issue, LABELS, issue.labels)).filter(
        ({ name }) => name.toLowerCase() === label.toLowerCase(),
      );
      const history = oldestFirst(await readAllPages(issue, HISTORY, issue.history));
      const editors = history.flatMap((change) => [
        ...(change.toTitle !== null || change.updatedDescription === true
          ? [actionAccount(change)]
          : []),
        ...(change.descriptionUpdatedBy ?? []).map(userAccount),
      ]);
      const comments = oldestFirst(await readAllPages(issue, COMMENTS, issue.comments)).filter(
        (each) => !isMarked(each),
      );
      return {
        id,
        title: issue.title,
        text: issue.description ?? '',
        url: issue.url,
        authors: [...new Set([actionAccount(issue), ...editors])],
        isActive:
          isOpen(issue) &&
          issue.archivedAt === null &&
          labels.length > 0 &&
          issue.team.key.toLowerCase() === team.toLowerCase(),
        ...(labels.length === 0 ? { labelledBy: '' } : activators(issue, labels, history)),
        ...(await readBlockers(issue)),
        comments: comments.map((each) => ({
          id: each.id,
          text: each.body,
          authors: [actionAccount(each)],
          at: Date.parse(each.createdAt),
        })),
        reference: `Closes ${issue.identifier}`,
      };
    },
    async readComment(id, key) {
      const issue = await findIssue(id, select(COMMENTS));
      if (issue === null) return null;
      const comments = await readAllPages(issue, COMMENTS, issue.comments);
      return (
        comments.find((each) => isOwn(each) && each.id.endsWith(idSuffix(issue, key)))?.body ?? null
      );
    },
    async comment(id, key, markdown) {
      const body = normalize(markdown);
      const issue = await findIssue(id, select(COMMENTS));
      if (issue === null) throw connection.error('refused', `has no issue ${id}`);
      const suffix = idSuffix(issue, key);
      const existingComment = (await readAllPages(issue, COMMENTS, issue.comments)).find(
        (each) => isOwn(each) && each.id.endsWith(suffix),
      );
      if (
        existingComment !== undefined &&
        (normalize(existingComment.body) === body ||
          writtenCommentHashes.get(existingComment.id) === digest([body, existingComment.body]))
      ) {
        return;
      }
      const commentId = existingComment?.id ?? OWN_ID_PREFIX + randomUUID().slice(14, 24) + suffix;
      const call =
        existingComment === undefined
          ? 'commentCreate(input: $input)'
          : 'commentUpdate(id: $id, input: $input)';
      const { comment } = await mutate<{ comment: LinearComment }>(
        existingComment === undefined
          ? '$input: CommentCreateInput!'
          : '$id: String!, $input: CommentUpdateInput!',
        `${call} { success comment { body } }`,
        existingComment === undefined
          ? { input: { id: commentId, issueId: issue.id, body } }
          : { id: commentId, input: { body } },
      );
      if (writtenCommentHashes.size >= WRITES_REMEMBERED_MAX) writtenCommentHashes.clear();
      writtenCommentHashes.set(commentId, digest([body, comment.body]));
    },
    async complete(id) {
      const completed = select([
        'states',
        'first: 250, filter: { type: { eq: "completed" } }',
        'id position',
      ]);
      const issue = await findIssue(id, `state { type } team { ${completed} }`);
      if (issue === null || !isOpen(issue)) return;
      const [state] = issue.team.states.nodes.toSorted((a, b) => a!.position - b!.position);
      if (!state) throw connection.error('refused', `has no completed state in the team of ${id}`);
      const call = 'issueUpdate(id: $id, input: { stateId: $state }) { success }';
      await mutate('$id: String!, $state: String!', call, { id: issue.id, state: state.id });
    },
    async download(id, link, bytesMax) {
      const upload = URL.parse(link);
      if (
        upload === null ||
        ![UPLOADS, `${new URL(url).origin}/uploads`].some((root) =>
          upload.href.startsWith(`${root}/`),
        )
      ) {
        return null;
      }
      // A signed address needs no API key, and Linear signs only what the issue really links to.
      const text = `query($id: String!, $after: String) { issue(id: $id) { description ${select(COMMENTS, true)} } }`;
      const readPage = async (after: string | null): Promise<Issue> =>
        (await query<{ issue: Issue }>(text, { id, after }, undefined, SIGNED_UPLOADS)).issue;
      const issue = await readPage(null);
      const comments = await collectNodes(
        async (after) => (await readPage(after)).comments,
        issue.comments,
      );
      const addresses = [issue.description ?? '', ...comments.map(({ body }) => body)].flatMap(
        (each) => each.match(/https?:\/\/[^\s<>()"]+/g) ?? [],
      );
      const signed = addresses.find((each) =>
        each.startsWith(`${upload.origin}${upload.pathname}?`),
      );
      if (signed === undefined) {
        throw connection.error('refused', `has no upload ${upload.pathname} in ${id}`);
      }
      return connection.download(signed, bytesMax, { isAnonymous: true });
    },
  };
}

/**
 * Who last added one of `labels`, and who made the issue active again after that. `history` is
 * ordered oldest first. Linear records no changes in an issue's first three minutes, so a label
 * from that time counts as the creator's.
 */
function activators(
  creation: Action,
  labels: readonly { id: string }[],
  history: readonly Change[],
): Pick<Ticket, 'labelledBy' | 'reopenedBy'> {
  const labelling = history.findLastIndex(({ addedLabelIds }) =>
    labels.some(({ id }) => addedLabelIds?.includes(id)),
  );
  const reopening = history.slice(labelling + 1).findLast(isReopening);
  return {
    labelledBy: actionAccount(history[labelling] ?? creation),
    ...(reopening === undefined ? {} : { reopenedBy: actionAccount(reopening) }),
  };
}

/**
 * Restoring an issue, or moving it into the team, also makes it active. A state that has been
 * deleted may have been a closed one.
 */
function isReopening({
  fromStateId,
  fromState,
  toState,
  toTeamId,
  archived,
  trashed,
}: Change): boolean {
  const wasClosed =
    fromStateId !== null && (fromState === null || CLOSED_STATES.includes(fromState.type));
  return (
    (wasClosed && !CLOSED_STATES.includes(toState?.type ?? '')) ||
    toTeamId !== null ||
    archived === false ||
    trashed === false
  );
}

/**
 * The data from which a polled issue's version is computed: the issue, and the latest comment that
 * is not Skein's. If the fetched page is full of Skein's own comments, another comment may be
 * hidden behind them. The whole page is then used, so that no change is missed.
 */
function withoutOwnComments({ comments: { nodes }, ...issue }: Issue): unknown {
  const other = nodes.find((each) => each !== null && !isMarked(each));
  return [issue, other ?? (nodes.length < COMMENTS_POLLED ? null : nodes)];
}

function isOpen({ state, trashed }: Issue): boolean {
  return trashed !== true && !CLOSED_STATES.includes(state.type);
}

/** The author does not matter, because Skein may have used another account before. */
function isMarked({ id }: LinearComment): boolean {
  return id.startsWith(OWN_ID_PREFIX);
}

/** The end of the id of Skein's comment with this key. */
function idSuffix(issue: Pick<Issue, 'id'>, key: string): string {
  return digest([issue.id, checkKey(key)]).slice(0, 12);
}

function isOwn(comment: LinearComment): boolean {
  return comment.user?.isMe === true && isMarked(comment);
}

function oldestFirst<T extends Action>(actions: readonly T[]): T[] {
  return actions.toSorted((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt));
}

/**
 * The account behind an action, or the empty string if it is unknown. An integration counts as a
 * bot and not as the user who installed it, since it may relay anyone's text.
 */
function actionAccount({ user, botActor, externalUser }: Action): string {
  if (externalUser) return '';
  if (botActor !== null) return `${botActor.name ?? botActor.type}[bot]`.toLowerCase();
  return user === null ? '' : userAccount(user);
}

function userAccount({ email, app }: User): string {
  return email.toLowerCase() + (app ? '[bot]' : '');
}
