/**
 * The deterministic part of a fleet: the cursors of its subscriptions, the positions of its
 * sources, and its feature flags.
 */
export {
  CURSOR_ACTOR,
  CURSOR_TABLE,
  type CursorMove,
  CursorActor,
  MoveCursor,
  NO_CURSOR,
  slowestCursor,
} from './cursors.ts';
export {
  ChangeFlag,
  FLAG_ACTOR,
  FLAG_TABLE,
  type FlagChange,
  FlagActor,
  type FlagSetting,
} from './flags.ts';
export {
  POSITION_ACTOR,
  PositionActor,
  type PositionChange,
  SavePositions,
  type SourcePosition,
  type SourceStart,
} from './positions.ts';
export type { FleetEffects } from './tables.ts';
