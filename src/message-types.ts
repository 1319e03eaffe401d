/** The types of `describe`, `find` and `stream`, which `skein/fleet` and `skein/client` both export. */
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
} from './features/flow/index.ts';
