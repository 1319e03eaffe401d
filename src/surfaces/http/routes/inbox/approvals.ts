/**
 * The routes that list, approve and reject the messages that a policy holds for approval, in a
 * state directory and in its cluster.
 */
import type { Static } from 'typebox';
import {
  COMMENT_CHARS_MAX,
  type FlowApprovals,
  toApprovalRequest,
} from '../../../../features/fleet/engine/approvals/approval-store.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { referencedBlob } from '../../../../core/protocol/stored-payload.ts';
import {
  decideApprovals,
  filterApprovals,
  type StoredApprovals,
} from '../../../../operations/index.ts';
import { withIsoRejections } from '../../../shared/rejections.ts';
import { iso } from '../../../shared/iso-time.ts';
import type { ApiContext } from '../../context.ts';
import { ApiError } from '../../errors.ts';
import { requestUser, USER } from '../../fleet-requests.ts';
import { Page, PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { explainMissingKey } from '../halts-key.ts';
import { ReadResult, CachedSource, Unreadable } from './inbox-sources.ts';

export const Approval = Type.Object(
  {
    id: Type.String({
      description: '`approval/` and the start of `hash`, so the id also names the content',
    }),
    fleet: Type.String(),
    agents: Type.Array(Type.String(), {
      description: 'Who handles the message once it is approved. Empty for an output',
    }),
    reason: Type.String({ description: "The text of the policy's `@approval` annotation" }),
    type: Type.String(),
    data: Type.Optional(
      Type.Unknown({ description: 'A list leaves out the data of a large message' }),
    ),
    user: Type.Optional(Type.String({ description: 'The end user of the message' })),
    messageId: Type.String(),
    correlation: Type.String(),
    askedBy: Type.Optional(
      Type.String({
        description: 'For a tool call: the message that has asked, unless that is the input',
      }),
    ),
    hash: Type.String(),
    requestedAt: Type.String(),
    rejections: Type.Optional(
      Type.Array(
        Type.Object({
          by: Type.String(),
          comment: Type.String(),
          at: Type.String(),
          isSameRequest: Type.Boolean({
            description: 'False if it was about other data of the same contract',
          }),
          retriedAt: Type.Optional(
            Type.String({ description: 'Absent if the handler has asked again by itself' }),
          ),
          retriedBy: Type.Optional(
            Type.String({ description: 'Absent if a program has retried it' }),
          ),
        }),
        {
          description:
            'The latest 16 rejections that have led up to this request, oldest first. A user token gets none',
        },
      ),
    ),
  },
  { title: 'Approval' },
);
export type Approval = Static<typeof Approval>;

/**
 * One undecided approval request. `record` is the request, and `flow` the flow that holds it.
 * `stored` has all requests of the same deployment, from which `decide` selects this one.
 */
interface PendingRequest {
  readonly flow: FlowApprovals;
  readonly record: FlowApprovals['records'][number];
  readonly stored: StoredApprovals;
}

/**
 * The cached list of undecided requests, which is refreshed at most once a second. The console's
 * inbox uses it too.
 */
export const APPROVALS = new CachedSource<Approval>(
  'the approvals',
  1000,
  async (context, reading) => {
    const { items, unreadable } = await readWaiting(context, null);
    reading.unreadable.push(...unreadable);
    for (const one of items) reading.items.push(toApproval(one, false));
  },
);

const params = Type.Object({
  approval: Type.String({ description: 'The id, with or without `approval/`' }),
});
const hash = Type.Optional(
  Type.String({ description: 'Refuses the decision unless the message has this hash' }),
);
const comment = Type.String({ maxLength: COMMENT_CHARS_MAX });
const tellUser = Type.Optional(
  Type.Boolean({
    description: 'The end user and the model get the comment. Default: only staff do',
  }),
);
/**
 * The response to a decision. A running fleet applies the decision `now`, and a stopped one when it
 * next starts.
 */
const Decided = Type.Object(
  {
    id: Type.String(),
    decision: Type.Enum(['approve', 'reject']),
    by: Type.String(),
    applied: Type.Enum(['now', 'on-next-start']),
  },
  { title: 'ApprovalDecision' },
);

export const APPROVAL_ROUTES: readonly Route[] = [
  route({
    id: 'listApprovals',
    method: 'GET',
    path: '/approvals',
    summary: 'List the messages that wait for approval, oldest first',
    role: 'viewer',
    live: 1000,
    query: Type.Object({ ...PAGE, ...USER, fleet: Type.Optional(Type.String()) }),
    response: Type.Object({ ...Page(Approval).properties, unreadable: Unreadable }),
    async handle({ context, query }) {
      const { items, unreadable } = await APPROVALS.read(context);
      const wanted = requestUser(query);
      const chosen = items.filter(
        ({ fleet, user }) => fleet === (query.fleet ?? fleet) && user === (wanted ?? user),
      );
      return { ...paginate(chosen, query, ({ requestedAt, id }) => [requestedAt, id]), unreadable };
    },
  }),
  route({
    id: 'getApproval',
    method: 'GET',
    path: '/approvals/:approval',
    summary: 'Read a waiting message with all its data',
    role: 'viewer',
    params,
    response: Approval,
    handle: async ({ context, params: { approval } }) =>
      toApproval(await findWaiting(context, approval, 404), true),
  }),
  route({
    id: 'approveMessage',
    method: 'POST',
    path: '/approvals/:approval/approve',
    summary: 'Release a waiting message',
    role: 'approver',
    params,
    body: Type.Object({ hash, comment: Type.Optional(comment) }, { additionalProperties: false }),
    response: Decided,
    handle: ({ context, person, params: { approval }, body }) =>
      decide(context, approval, 'approve', body, person.name),
  }),
  route({
    id: 'rejectMessage',
    method: 'POST',
    path: '/approvals/:approval/reject',
    summary: 'Turn a waiting message into a dead letter',
    role: 'approver',
    params,
    body: Type.Object({ hash, comment, tellUser }, { additionalProperties: false }),
    response: Decided,
    handle({ context, person, params: { approval }, body }) {
      if (body.comment.trim() === '') {
        throw new ApiError(422, 'invalid-request', 'a rejection needs a reason in "comment"', {
          fields: [{ path: '/comment', problem: 'must give the reason for the rejection' }],
        });
      }
      return decide(context, approval, 'reject', body, person.name);
    },
  }),
];

/**
 * Reads all undecided requests. In a cluster, the complete message data is loaded only for the
 * request whose id is `fullDataId`.
 */
async function readWaiting(
  context: ApiContext,
  fullDataId: string | null,
): Promise<ReadResult<PendingRequest>> {
  const reading = new ReadResult<PendingRequest>();
  await reading.addAll(context, async (deployment) => {
    const stored = filterApprovals(
      await deployment.approvals((id) => id === fullDataId),
      () => true,
    );
    reading.unreadable.push(...stored.unreadable);
    return stored.flows.flatMap((flow) => flow.records.map((record) => ({ flow, record, stored })));
  });
  return reading;
}

/** Finds an undecided request, or throws an error with the HTTP `status`. */
async function findWaiting(
  context: ApiContext,
  idParam: string,
  status: 404 | 409,
): Promise<PendingRequest> {
  const id = idParam.startsWith('approval/') ? idParam : `approval/${idParam}`;
  const reading = await readWaiting(context, id);
  const found = reading.items.find(({ record }) => record.id === id);
  if (found !== undefined) return found;
  throw reading.missing(
    status,
    'not-waiting',
    'the request is not waiting: it was already decided, or there is no such request',
  );
}

/**
 * Converts a request for the response. The data of a large message is stored as a blob, and is
 * included only if `withAllData` is set.
 */
function toApproval({ flow, record }: PendingRequest, withAllData: boolean): Approval {
  const stored = record.message.data;
  const { data, agents, requestedAt, ...request } = withIsoRejections(
    toApprovalRequest(flow.name, record, withAllData ? flow.load(stored) : stored),
  );
  return {
    ...request,
    agents: [...agents],
    requestedAt: iso(requestedAt),
    ...(withAllData || referencedBlob(stored) === null ? { data } : {}),
  };
}

/**
 * Signs and delivers a decision, and clears the cached list. `key: null` selects the state
 * directory's own signing key.
 */
function decide(
  context: ApiContext,
  idParam: string,
  decision: 'approve' | 'reject',
  body: { readonly hash?: string; readonly comment?: string; readonly tellUser?: boolean },
  person: string,
): Promise<Static<typeof Decided>> {
  return APPROVALS.change(context, async () => {
    const { record, stored } = await findWaiting(context, idParam, 409);
    if (record.hash !== (body.hash ?? record.hash)) {
      throw new ApiError(
        409,
        'changed',
        'nothing was decided: the request has changed since it was shown',
        {
          step: { action: 'try-again' },
        },
      );
    }
    const one = filterApprovals(stored, (id) => id === record.id);
    const { id, by, applied } = (
      await explainMissingKey(
        decideApprovals(one, decision, {
          comment: body.comment ?? '',
          tellUser: body.tellUser === true,
          key: null,
          person,
        }),
      )
    )[0]!;
    return { id, decision, by, applied };
  });
}
