/**
 * Combines a reviewer's message and line comments into the single reply that a coding agent
 * receives.
 */
import type { Static } from 'typebox';
import { work } from '../../../../features/runs/contracts/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { ApiError } from '../../errors.ts';
import { UploadedImages } from './uploaded-images.ts';

const ReplyText = Type.String({ pattern: '\\S', maxLength: work.REPLY_CHARS_MAX });
const LineComment = Type.Object(
  {
    path: Type.String({ minLength: 1 }),
    line: Type.Integer({ minimum: 1 }),
    side: Type.Optional(
      Type.Enum(['before', 'after'], {
        description: 'The version that `line` counts in. Default: after',
      }),
    ),
    quote: Type.Optional(
      Type.String({
        description: 'The text of the line, by which the agent finds it if it has moved',
      }),
    ),
    text: ReplyText,
  },
  { title: 'LineComment', additionalProperties: false },
);

export const Reply = Type.Object(
  {
    text: Type.Optional(ReplyText),
    comments: Type.Optional(Type.Array(LineComment)),
    id: Type.Optional(
      Type.String({
        pattern: '^[!-~]{1,100}$',
        description: 'A reply with the same id is taken only once',
      }),
    ),
  },
  { title: 'TaskReply', description: 'Needs `text` or `comments`', additionalProperties: false },
);

export const RunReply = Type.Object(
  { ...Reply.properties, images: Type.Optional(UploadedImages) },
  {
    title: 'RunTaskReply',
    description: 'Needs `text`, `comments` or `images`',
    additionalProperties: false,
  },
);

/** The reply as Markdown. Throws 422 if it is too long, or is empty and has no images. */
export function formatReply({ text, comments = [], images = [] }: Static<typeof RunReply>): string {
  const reply = [...(text === undefined ? [] : [text]), ...comments.map(formatComment)].join(
    '\n\n',
  );
  if (reply === '' && images.length === 0) {
    throw new ApiError(422, 'invalid-request', 'a reply needs "text" or "comments"');
  }
  if (reply.length <= work.REPLY_CHARS_MAX) return reply;
  const detail = `nothing was sent: the reply has ${reply.length} characters with its quoted lines, and the limit is ${work.REPLY_CHARS_MAX}`;
  throw new ApiError(422, 'invalid-request', detail);
}

function formatComment({ path, line, side, quote = '', text }: Static<typeof LineComment>): string {
  const place = `Comment on \`${JSON.stringify(path).slice(1, -1)}\`, ${side === 'before' ? 'removed line' : 'line'} ${line}:`;
  return [
    place,
    ...(quote.trim() === '' ? [] : [quote.trim().replaceAll(/^/gm, '    ')]),
    text,
  ].join('\n\n');
}
