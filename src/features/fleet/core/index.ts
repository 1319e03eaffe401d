/** The deterministic part of a fleet: the cursors of its subscriptions, and its feature flags. */
export { CURSOR_ACTOR, type CursorMove, CursorActor, MoveCursor } from './cursors.ts';
export { ChangeFlag, FLAG_ACTOR, FLAG_TABLE, type FlagChange, FlagActor, type FlagSetting } from './flags.ts';
