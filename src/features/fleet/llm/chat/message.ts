/** The message that starts a turn of a chat, and its contract. */
import { Type } from 'typebox';
import { type Contract, defineContract } from '../../../../core/protocol/index.ts';
import type { Threaded } from '../../engine/core/threads.ts';
import type { ChatFile } from './attachments.ts';

/** One message to a chat agent. */
export interface ChatMessage {
  /**
   * The id of the conversation. Each user has their own, unless the agent has the option `group`.
   */
  readonly chat: string;
  /** What the user says. It may be empty if there are files. */
  readonly text: string;
  /** The files that the user has attached. */
  readonly files?: readonly ChatFile[];
  /**
   * The fields of the page's `body` that `bodyFields` of `chatHandler` names. The user controls
   * them, so validate them.
   */
  readonly body?: Readonly<Record<string, unknown>>;
  /** The `metadata` of the page's message. The user controls it too. */
  readonly metadata?: unknown;
  /**
   * The id of the user, whose chat and memory the turn uses. Default: the user of `forUser`, or of
   * the calling message.
   */
  readonly user?: string;
  /** @internal The page's id of the user's message. */
  readonly messageId?: string;
  /**
   * @internal Set when the user edits or regenerates a message. This turn then replaces the earlier
   *   turn with the same `messageId`, and all turns after that.
   */
  readonly replaces?: boolean;
  /**
   * @internal Earlier turns that were stopped or have failed. They committed no state, so this turn
   *   adds them to the history.
   */
  readonly unfinished?: readonly UnfinishedTurn[];
}

export interface UnfinishedTurn extends Pick<ChatMessage, 'messageId' | 'replaces'> {
  readonly id: string;
  /**
   * The user's text and a summary of the answer. Absent if the turn is left out of the model's
   * history.
   */
  readonly exchange?: { readonly text: string; readonly answer: string };
}

export function chatContract(
  name: string,
  isGroup = false,
  stableKeys = false,
): Contract<ChatMessage, string> {
  const identity = {
    messageId: Type.Optional(Type.String()),
    replaces: Type.Optional(Type.Boolean()),
  };
  const exchange = Type.Optional(Type.Object({ text: Type.String(), answer: Type.String() }));
  // An SDK would fetch any other URL than a data URL.
  const url = Type.String({ pattern: '^data:[^,]*;base64,' });
  const file = Type.Object(
    { mediaType: Type.String(), filename: Type.Optional(Type.String()), url },
    { additionalProperties: false },
  );
  const fields = {
    chat: Type.String({ minLength: 1, maxLength: 200 }),
    text: Type.String(),
    files: Type.Optional(Type.Array(file, { minItems: 1 })),
    body: Type.Optional(Type.Record(Type.String(), Type.Unknown())),
    metadata: Type.Optional(Type.Unknown()),
    user: Type.Optional(Type.String()),
    ...identity,
    unfinished: Type.Optional(
      Type.Array(Type.Object({ id: Type.String(), ...identity, exchange })),
    ),
  };
  const schema = Type.Object(fields, {
    anyOf: [{ properties: { text: { minLength: 1 } } }, { required: ['files'] }],
  });
  // A user's own chat has a key of its own, which `inPrivateThread` puts into `chat`.
  const keys = { orderingKey: 'chat', user: 'user', statePerUser: false, stableKeys };
  const contract = defineContract(name, schema, { ...keys, result: Type.String() });
  const threads: Threaded['threads'] = isGroup ? 'group' : 'private';
  const historyFields: Threaded['historyFields'] = ['unfinished', 'skeinChange'];
  return Object.freeze({
    ...contract,
    hash: contract.hash,
    resultHash: contract.resultHash,
    threads,
    historyFields,
  });
}
