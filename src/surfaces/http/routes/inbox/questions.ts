/**
 * The routes that list and answer the questions to the people of a fleet, that is, to its members
 * from `person()`.
 */
import { randomUUID } from 'node:crypto';
import type { Static } from 'typebox';
import { copyJson } from '../../../../core/kernel/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { type OpenQuestion, readQuestions } from '../../../../features/fleet/inspect/questions.ts';
import { iso } from '../../../shared/iso-time.ts';
import type { ApiContext } from '../../context.ts';
import { ApiError } from '../../errors.ts';
import { askFleet, FleetParams } from '../../fleet-requests.ts';
import { Page, PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { CachedSource, Unreadable } from './inbox-sources.ts';

const REASON_CHARS_MAX = 2_000;
/** The last part of the path by which each role answers. */
const ACTIONS = { operator: 'answer', approver: 'decide' } as const;

export const MemberQuestion = Type.Object(
  {
    fleet: Type.String(),
    member: Type.String(),
    id: Type.String({ description: 'The id of its message' }),
    type: Type.String(),
    title: Type.Optional(
      Type.String({ description: "The title or description of the contract's schema" }),
    ),
    data: Type.Optional(
      Type.Unknown({ description: 'A list leaves out the data of a large message' }),
    ),
    schema: Type.Optional(Type.Unknown({ description: 'The JSON Schema of the answer' })),
    role: Type.Enum(['operator', 'approver']),
    people: Type.Optional(
      Type.Array(Type.String(), { description: 'The only holders of the role who may answer' }),
    ),
    user: Type.Optional(Type.String({ description: 'The end user of the message' })),
    correlation: Type.String(),
    askedAt: Type.String(),
    until: Type.Union([Type.String(), Type.Null()], {
      description: 'When it expires. Its caller may withdraw it earlier',
    }),
  },
  { title: 'MemberQuestion' },
);
export type MemberQuestion = Static<typeof MemberQuestion>;

/** The cached list of open questions, which the console's inbox uses too. */
export const QUESTIONS = new CachedSource<MemberQuestion>(
  'the questions to people',
  1000,
  (context, reading) =>
    reading.addFleets(context, async (fleet, { source, outline }) => {
      if (outline.agents.some(({ person }) => person !== undefined)) {
        reading.unreadable.push(...source.unread);
      }
      return (await readQuestions(source, outline)).map((one) => toQuestion(fleet, one));
    }),
);

const params = Type.Object({
  ...FleetParams.properties,
  member: Type.String(),
  id: Type.String({ pattern: '^[0-9a-f]{32}$' }),
});

export const QUESTION_ROUTES: readonly Route[] = [
  route({
    id: 'listQuestions',
    method: 'GET',
    path: '/questions',
    summary: 'List the questions that wait for a person, oldest first',
    role: 'viewer',
    live: 1000,
    query: Type.Object({
      ...PAGE,
      fleet: Type.Optional(Type.String()),
      member: Type.Optional(Type.String()),
    }),
    response: Type.Object({ ...Page(MemberQuestion).properties, unreadable: Unreadable }),
    async handle({ context, query }) {
      const { items, unreadable } = await QUESTIONS.read(context);
      const chosen = items.filter(
        ({ fleet, member }) =>
          fleet === (query.fleet ?? fleet) && member === (query.member ?? member),
      );
      return {
        ...paginate(chosen, query, ({ askedAt, fleet, member, id }) => [
          askedAt,
          fleet,
          member,
          id,
        ]),
        unreadable,
      };
    },
  }),
  route({
    id: 'getQuestion',
    method: 'GET',
    path: '/fleets/:fleet/questions/:member/:id',
    summary: 'Read an open question with all its data',
    role: 'viewer',
    params,
    response: MemberQuestion,
    handle: ({ context, params: address }) => findQuestion(context, address, 404),
  }),
  answerRoute('operator'),
  answerRoute('approver'),
];

function answerRoute(role: MemberQuestion['role']): Route {
  return route({
    id: `${ACTIONS[role]}Question`,
    method: 'POST',
    path: `/fleets/:fleet/questions/:member/:id/${ACTIONS[role]}`,
    summary: `Answer or decline a question to a person whose role is ${role}`,
    role,
    params,
    body: Type.Object(
      {
        value: Type.Optional(Type.Unknown({ description: 'The answer' })),
        decline: Type.Optional(
          Type.String({
            maxLength: REASON_CHARS_MAX,
            description: 'The reason, which may be empty',
          }),
        ),
      },
      { additionalProperties: false },
    ),
    response: Type.Object({ id: Type.String(), by: Type.String(), declined: Type.Boolean() }),
    async handle({
      context,
      person: { name: by },
      params: address,
      body: { value, decline },
      signal,
    }) {
      if ((value === undefined) === (decline === undefined)) {
        throw new ApiError(
          422,
          'invalid-request',
          'the request body needs either "value" or "decline"',
        );
      }
      const {
        fleet,
        member,
        id,
        type,
        role: needed,
        people,
      } = await findQuestion(context, address, 409);
      if (needed !== role) {
        throw new ApiError(403, 'forbidden', `answering for ${member} needs the role ${needed}`, {
          next: `post to the path that ends in /${ACTIONS[needed]}`,
        });
      }
      if (people?.includes(by) === false) {
        throw new ApiError(
          403,
          'forbidden',
          `only ${people.join(', ')} may answer for ${member}, and you are ${by}`,
        );
      }
      const reply =
        decline === undefined
          ? { by, value: copyJson(value, 'the answer') }
          : { by, declined: decline };
      const request = { op: 'answer', member, id, type, reply, token: randomUUID() } as const;
      const isTaken = await QUESTIONS.change(context, async () =>
        askFleet(await context.fleet(fleet), request, signal),
      );
      if (!isTaken) throw notOpenError(409);
      return { id, by, declined: decline !== undefined };
    },
  });
}

async function findQuestion(
  context: ApiContext,
  address: Static<typeof params>,
  status: 404 | 409,
): Promise<MemberQuestion> {
  const { fleet } = address;
  const stored = await (await context.deployments.forFleet(fleet)).fleet(fleet);
  const [found] =
    stored === null ? [] : await readQuestions(stored.source, stored.outline, address);
  if (found !== undefined) return toQuestion(fleet, found);
  const unread = stored?.source.unread ?? [];
  if (unread.length === 0) throw notOpenError(status);
  throw new ApiError(
    503,
    'unreadable',
    'the question was not found, but not every region could be read',
    { details: unread },
  );
}

function notOpenError(status: number): ApiError {
  return new ApiError(
    status,
    'not-waiting',
    'the question is not open: it was answered or withdrawn, or never asked',
  );
}

function toQuestion(
  fleet: string,
  { askedAt, until, people, ...question }: OpenQuestion,
): MemberQuestion {
  const times = { askedAt: iso(askedAt), until: until === null ? null : iso(until) };
  return { fleet, ...question, ...(people && { people: [...people] }), ...times };
}
