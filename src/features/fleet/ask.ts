/**
 * Queries the actors that run beside the flow actor. Each has a single query, which its `query`
 * method declares.
 */
import { type Askable, actorAsker } from '../../platform/ask.ts';
import type { AnswerTo } from '../../core/kernel/index.ts';
import {
  CURSOR_ACTOR,
  type CursorActor,
  FLAG_ACTOR,
  type FlagActor,
  POSITION_ACTOR,
  type PositionActor,
} from './core/index.ts';

export const askCursor: (
  host: Askable,
  name: string | null,
) => Promise<AnswerTo<CursorActor, 'query'>> = actorAsker(CURSOR_ACTOR);
export const askFlags: (host: Askable, question: null) => Promise<AnswerTo<FlagActor, 'query'>> =
  actorAsker(FLAG_ACTOR);
export const askPositions: (
  host: Askable,
  source: string,
) => Promise<AnswerTo<PositionActor, 'query'>> = actorAsker(POSITION_ACTOR);
