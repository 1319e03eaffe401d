/**
 * The types of `describe`, `find`, `stream` and the tokens, which `skein/fleet` and `skein/client`
 * both export.
 */
export type {
  Attributes,
  ChunkEvent,
  DecideOptions,
  DiscardEvent,
  EndEvent,
  FindOptions,
  FoundMessages,
  MessageInfo,
  MessageMethods,
  MessagePhase,
  MessageStream,
  MessageWait,
  StreamEvent,
  StreamOptions,
  UserView,
} from '../features/fleet/engine/index.ts';
export type { MessageMetadata } from '../core/structures/message-metadata.ts';
export type {
  MemberToken,
  MemberTokenOptions,
  UserToken,
  UserTokenMethods,
  UserTokenOptions,
} from '../features/fleet/users/token-types.ts';
