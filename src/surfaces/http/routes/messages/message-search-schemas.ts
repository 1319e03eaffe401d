/**
 * The schemas of the filter and the result rows, which the searches for messages and for dead
 * letters share.
 */
import { Type } from '../../../../core/protocol/index.ts';
import { MessageState } from '../fleets/fleets-schemas.ts';

const optional = (description: string) => Type.Optional(Type.String({ description }));
const orNull = (description: string) => Type.Union([Type.String(), Type.Null()], { description });
const TIME = 'an age such as `2h`, an ISO 8601 time, or milliseconds since the epoch';

export const Notes = Type.Array(Type.String(), {
  description: 'What is missing from this answer, in sentences',
});

/**
 * The query parameters that filter messages. In their descriptions, "it" is the message, and `at`
 * is the field of `MessageRow`.
 */
export const FILTER = {
  q: optional(
    'A whole id, key, user, attribute value, agent, type or state, `name=value`, or words of the error. Ignores case',
  ),
  id: optional('Its own id, the one that its sender chose, or that of the input that caused it'),
  key: optional('The ordering key or the idempotency key'),
  user: optional('The end user'),
  attribute: Type.Optional(
    Type.Array(Type.String(), { maxItems: 64, description: '`name=value`' }),
  ),
  error: optional('Consecutive words of the error, its class or its step. Ignores case'),
  agent: optional('The agent that handles it'),
  type: optional('The type of its contract, or the name in that'),
  since: optional(`The earliest \`at\`: ${TIME}`),
  until: optional(`Excludes this \`at\` and later ones: ${TIME}`),
};

export const LetterAddress = Type.Object(
  { host: Type.String(), key: Type.String() },
  { title: 'DeadLetterAddress' },
);

export const MessageRow = Type.Object(
  {
    fleet: orNull('Null only for a dead letter of a run or another host'),
    id: Type.String(),
    agent: Type.String(),
    type: Type.String(),
    state: MessageState,
    at: Type.Number({
      description:
        'When it finished, or else when it reached the agent, in milliseconds since the epoch',
    }),
    correlation: Type.String({ description: 'The id of the input that caused it, or its own' }),
    name: orNull('The id that its sender chose'),
    key: orNull('The ordering key'),
    idempotencyKey: orNull(
      'Of an input. One that a cluster has moved to another partition has it only if the filter names it',
    ),
    user: orNull('The end user'),
    attributes: Type.Unsafe<Record<string, string | number | boolean>>(
      Type.Object(
        {},
        { additionalProperties: Type.Union([Type.String(), Type.Number(), Type.Boolean()]) },
      ),
    ),
    preview: Type.Optional(
      orNull(
        'One line of its data, if the request asks for it. Null if the data could not be read',
      ),
    ),
    error: orNull('The last error'),
    errorClass: orNull('Of a failed message'),
    step: orNull('The step that failed'),
    deadLetter: Type.Union([LetterAddress, Type.Null()], {
      description: 'Null once it is retried or dropped',
    }),
  },
  { title: 'MessageRow' },
);
