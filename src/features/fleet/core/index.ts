/** The deterministic part of a fleet: the cursors of its subscriptions, and its feature flags. */
export { CURSOR_ROOM, type CursorMove, CursorRoom, MoveCursor } from './cursors.ts';
export { ChangeFlag, FLAG_ROOM, FLAG_TABLE, type FlagChange, FlagRoom, type FlagSetting } from './flags.ts';
