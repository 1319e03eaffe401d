/** The deterministic part of a fleet: the cursors of its subscriptions. */
export { CURSOR_ROOM, type CursorMove, CursorRoom, MoveCursor } from './cursors.ts';
